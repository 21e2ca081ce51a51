"""Find where deleted keys still are: in the cluster's history, or in a backup.

Each prefix, key or namespace of a request is a *part*, and gets the source from just before its own last deletion. That is
a guess if the operator may mean an earlier deletion, a *rival*. `source_choice.py` then makes it a danger.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import pairwise

from ...errors import Problem, Refused, UsageError
from ...observed.data.copies import CopyKind, DataCopy
from ...values.codes import Coded
from .deletions import Deletion
from .key_backups import KeyBackups, has_any
from .key_history import KeyHistory, fetch_history
from .key_source import TooManyKeys, Wanted, describe_wanted, joined, parts_of, read_former
from .kubernetes.source_checks import namespace_names
from .source_advice import give_up

MAX_OLDER_BACKUPS = 10
MIN_OLDER_BACKUPS = 2
OLDER_BACKUPS_BYTES = 256 << 20
"""How much is downloaded to look for rivals, within the two limits above."""


@dataclass(frozen=True)
class Found:
    """The deletions of one part."""

    part: Wanted
    last: Deletion
    earlier: Sequence[Deletion]
    """Those that can be undone too, the oldest first."""
    copy: DataCopy | None = None
    """The backup from before the last one; None if the cluster's history reaches back so far."""


@dataclass
class SourceSearch:
    """One search for the keys of the request for which `backups` are read."""

    backups: KeyBackups

    @cached_property
    def history(self) -> KeyHistory:
        backups = self.backups
        wanted = backups.request.wanted
        return fetch_history(backups.member, backups.state, backups.folder, wanted, backups.has_one_between)

    def find_all(self) -> list[Found]:
        """Find the deletions of each part. A part may be without one only if it seems intact."""
        by_part = {part: self._find(part) for part in parts_of(self.backups.request.wanted)}
        found = list(filter(None, by_part.values()))
        not_found = [part for part, deletions in by_part.items() if deletions is None]
        self._refuse_other_history(not_found, found)
        unexplained = [part for part in not_found if not self._seems_intact(part)]
        if unexplained or not found:
            raise self._nothing_found(unexplained or not_found, found, intact=not unexplained)
        return found

    def _find(self, part: Wanted) -> Found | None:
        undoable = self.history.undoable(part)
        if undoable:
            older = self._deleted_before(self.history.start, part, undoable, over_by=self.history.start)
            *earlier, last = *older, *undoable
            return Found(part, last, earlier)
        copies = self.backups.up_to(self.history.last_intact(part))
        for copy, loss in self.backups.look_into(copies, part):
            if loss.size:
                return self._found_in(copy, loss, part)
        return None

    def _found_in(self, copy: DataCopy, loss: Deletion, part: Wanted) -> Found:
        quiet_since = self.backups.open(copy).history.quiet_since(part)
        source, last = self._verified_twin(copy, loss, part) or (copy, loss)
        earlier = self._deleted_before(copy.proven_revision, part, [loss], over_by=quiet_since)
        return Found(part, last, earlier, source)

    def _verified_twin(
        self, copy: DataCopy, loss: Deletion, part: Wanted
    ) -> tuple[DataCopy, Deletion] | None:
        """For a backup that needs `--allow`, such as a timer's, find one that does not, and gives the same keys."""
        unverified = self.backups.open(copy)
        if not unverified.backup.unproven:
            return None
        older = self.backups.up_to(copy.proven_revision)
        stored = [other for other in older if other.kind is CopyKind.BACKUP and other is not copy]
        for twin, its_loss in self.backups.look_into(stored, part):
            if its_loss.missing != loss.missing:
                break
            opened = self.backups.open(twin)
            if any(opened.former.entries[key] != unverified.former.entries[key] for key in loss.missing):
                break
            if not opened.backup.unproven:
                return twin, its_loss
        return None

    def _deleted_before(
        self, revision: int, part: Wanted, later: Sequence[Deletion], *, over_by: int
    ) -> list[Deletion]:
        """Find missing keys that only backups from before `revision` have: routine deletions may have followed a mistake."""
        known = {key for deletion in later for key in deletion.missing}
        deletions = []
        with suppress(TooManyKeys):  # the source itself can be restored
            for copy, loss in self.backups.look_into(self._telling_backups(revision - 1), part):
                if gone := loss.missing - known:
                    deletions.append(replace(loss, last=over_by, size=len(gone), missing=gone))
                known |= gone
                over_by = min(over_by, copy.proven_revision)
        return deletions[::-1]

    def _telling_backups(self, revision: int) -> list[DataCopy]:
        """Choose the last backup up to a revision, and those after which the cluster lost most keys. The newest first."""
        by_revision = {copy.proven_revision: copy for copy in reversed(self.backups.up_to(revision))}
        copies = list(reversed(by_revision.values()))
        fall = {older: max(0, (older.keys or 0) - (newer.keys or 0)) for newer, older in pairwise(copies)}
        db_size = self.backups.state.endpoints[self.backups.member.node].db_size
        count = min(max(OLDER_BACKUPS_BYTES // max(db_size, 1), MIN_OLDER_BACKUPS), MAX_OLDER_BACKUPS)
        chosen = [*copies[:1], *sorted(fall, key=fall.__getitem__, reverse=True)][:count]
        return [copy for copy in copies if copy in chosen]

    def _seems_intact(self, part: Wanted) -> bool:
        """Whether the cluster has such keys, and no unread backup may show a deletion that is compacted."""
        present = read_former(replace(self.backups.request, wanted=part), self.backups.member)
        self.backups.namespaces |= namespace_names(present)
        return has_any(present, part) and not self._may_be_hidden()

    def _may_be_hidden(self) -> bool:
        return self.history.start > 1 and bool(self.backups.unreadable or self.backups.unlisted)

    def _refuse_other_history(self, parts: Sequence[Wanted], found: Sequence[Found]) -> None:
        """Leave it to the operator whether keys that only another history has are wanted in this one."""
        if commands := dict(self._in_other_history(parts)):
            message = Coded("other-history", "only a backup of another history has the missing keys")
            hint = f"if you want them, run that; add `-n` to see them{self._for_the_rest(found)}"
            raise Refused.unchanged(message, hint, commands)

    def _in_other_history(self, parts: Sequence[Wanted]) -> Iterator[tuple[str, str]]:
        for part in parts:
            for copy, loss in self.backups.look_into(self.backups.others, part):
                if loss.missing:
                    command = replace(self.backups.request, wanted=part).command(copy.name)
                    yield f"{describe_wanted(part)} in {copy.name}", command
                    break

    def _nothing_found(self, parts: Sequence[Wanted], found: Sequence[Found], *, intact: bool) -> Problem:
        message = (
            f"found no deletion of {describe_wanted(joined(parts))} to undo in the cluster's history, which begins at "
            f"revision {self.history.start}, or in a backup"
        )
        if intact:
            hint = (
                "the cluster has such keys. If others are missing, they may be newer than all backups. For older "
                "values, give `--from` or `--revision`"
            )
        else:
            hint = give_up(self.backups, self.backups.all, parts[0])
        if found or self._may_be_hidden():
            return Refused.unchanged(Coded("keys-not-found", message), hint + self._for_the_rest(found))
        return UsageError.unchanged(message, hint)

    def _for_the_rest(self, found: Sequence[Found]) -> str:
        if not found:
            return ""
        rest = replace(self.backups.request, wanted=joined([each.part for each in found]))
        return f". For the other keys, run {rest.command()}"
