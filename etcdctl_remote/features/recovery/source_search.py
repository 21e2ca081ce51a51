"""Find where deleted keys still are: in the cluster's history, or in a backup.

The history is read from a snapshot. Reads at old revisions would miss keys that lived between two of them, and a watch
does not say when it has caught up.
"""

import shutil
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import cast

from ...engine.session.progress import StageReporter, single_stage
from ...errors import Problem, Refused, UsageError
from ...etcd.api.grpc import Grpc
from ...etcd.files.revisions import Revision, Revisions
from ...observed.data.copies import CopyKind, DataCopy, rank, written_at
from ...observed.data.keys import Selection
from ...observed.host.unit_state import Connect
from ...observed.state import ClusterState
from ...plan.step import Note
from ...values import untrusted
from ...values.codes import Coded
from ...values.quantities import pluralize
from ..backups.backup_copies import fetch_copy, list_backups
from ..backups.source import choose_member, save_from_member
from .deletions import Deletion, find_deletions, is_lasting, is_rival, likely_deletions
from .key_source import FormerKeys, KeyReader, KeyRequest, TooManyKeys, digests, read_former
from .kubernetes.source_checks import active_namespaces, describe_similar, namespace_names

MAX_LISTED = 5
"""How many of the likely deletions a refusal lists."""

Source = tuple[KeyRequest, FormerKeys]
"""A request with a source, and what that source has."""


@dataclass(frozen=True)
class KeyHistory:
    """What the cluster remembers of the wanted keys."""

    deletions: Sequence[Deletion]
    """Oldest first."""
    start: int
    """The oldest revision that is not compacted."""
    end: int
    """The present revision."""
    keys: Set[bytes]
    """The keys that have existed at any of these revisions."""

    @property
    def undoable(self) -> list[Deletion]:
        return [deletion for deletion in self.deletions if deletion.before >= self.start]


@dataclass
class SourceSearch:
    """One search for the keys of `request`. Downloads go into `folder`."""

    request: KeyRequest
    member: KeyReader
    state: ClusterState
    folder: Path
    _searched: set[str] = field(default_factory=set)
    """The backups that were read."""
    _namespaces: set[str] = field(default_factory=set)
    """The namespaces that were seen, also terminating ones."""

    def choose(self) -> Source:
        """Take the history just before the last deletion, or else the newest backup from before it."""
        history = self._read_history()
        last = history.deletions[-1] if history.deletions else None
        if last and last in history.undoable:
            source = self._before(self._only_likely(history), history)
            return self._compare_with_backup(source, last.size, history, history.start)
        # A deletion that ends before the history begins is only a mark that a finalizer holds, perhaps for months.
        own = self._backups_up_to(last.before if last and last.last > history.start else history.end)
        for copy, (request, former) in self._look_into(own):
            if lost := self._count_lost_keys(copy, former):
                source = replace(request, reasons=(_why_backup(copy, history),)), former
                return self._compare_with_backup(source, lost, history, copy.proven_revision)
        raise self._nothing_found(history, [copy for copy in self._backups if copy not in own])

    def advise(self, former: FormerKeys) -> str:
        """Name the sources that have the keys which the request's own source lacks. `former` is what that has."""
        self._namespaces |= namespace_names(former)
        in_history = self._name_revision()
        if in_history and isinstance(self.request.source, int):
            return in_history
        others = [copy for copy in self._backups if copy.name != self.request.origin]
        ways = "; ".join(filter(None, (in_history, self._name_backup(others))))
        return ways or self._give_up(others)

    def _read_history(self) -> KeyHistory:
        path = self.folder / "history.db"
        reporter = StageReporter(self.member.session, total=2)
        source = replace(self.member, node=choose_member(self.state))
        save_from_member(reporter, self.state, source.node, path, _client_in_dry_run(source))
        keys: set[bytes] = set()

        def wanted_writes(writes: Iterable[Revision]) -> Iterator[Revision]:
            for write in writes:
                if write.key in self.request.wanted:
                    if not write.deleted:
                        keys.add(write.key)
                    yield write

        with reporter.stage("look for deletions"):
            revisions = Revisions(path)
            deletions = find_deletions(wanted_writes(revisions), self._has_backup_between)
        path.unlink()
        return KeyHistory(deletions, max(revisions.compacted, 1), revisions.current, keys)

    def _has_backup_between(self, earlier: int, later: int) -> bool:
        """Whether time has passed. On a quiet cluster, two revisions in a row may be days apart."""
        return any(earlier <= copy.proven_revision < later for copy in self._own_backups)

    def _only_likely(self, history: KeyHistory) -> Deletion:
        likely = likely_deletions(history.undoable)
        if len(likely) == 1:
            return likely[0]
        listed = sorted(likely[:MAX_LISTED], key=lambda deletion: deletion.first, reverse=True)
        message = f"the cluster's history has {len(likely)} likely deletions"
        if len(likely) > len(listed):
            message += ". These are the last and the largest"
        commands = {str(deletion): self.request.command(deletion.before) for deletion in listed}
        raise _several_deletions(message, commands)

    def _compare_with_backup(self, source: Source, size: int, history: KeyHistory, revision: int) -> Source:
        """Look into the last backup before `revision`: a routine deletion of `size` keys may have followed the mistake."""
        request, former = source
        with suppress(TooManyKeys):  # the source itself can be restored
            for copy, (_, older) in self._look_into(self._backups_up_to(revision - 1)[:1]):
                gone = older.entries.keys() - former.entries.keys() - history.keys
                missing = sum(is_lasting(older.entries[key]) for key in gone)
                count = pluralize(missing, "key")
                command = self.request.command(copy.name)
                if is_rival(missing, size):
                    last = request.source if isinstance(request.source, int) else request.origin
                    commands = {
                        f"{pluralize(size, 'key')} after {request.origin}": self.request.command(last),
                        f"{count} after {copy.name}": command,
                    }
                    raise _several_deletions("the history and the backups show 2 likely deletions", commands)
                if missing:
                    note = f"deletions before the history begins are not undone ({count}). For them, run {command}"
                    request = replace(request, reasons=(*request.reasons, note))
        return request, former

    def _nothing_found(self, history: KeyHistory, other_backups: Sequence[DataCopy]) -> UsageError:
        message = (
            f"found no deletion to undo in the cluster's history, which begins at revision {history.start}, or in a "
            "backup of this history"
        )
        present = read_former(self.request, self.member)
        self._namespaces |= namespace_names(present)
        if self._has_wanted(present):
            hint = "the cluster has such keys. For older values, or keys of another history, give `--from` or `--revision`"
        else:
            hint = self._name_backup(other_backups) or self._give_up(self._backups)
        return UsageError.unchanged(message, hint)

    def _before(self, deletion: Deletion, history: KeyHistory) -> Source:
        reasons = tuple(self._why_revision(deletion, history))
        request = replace(self.request, source=deletion.before, reasons=reasons)
        return request, read_former(request, self.member)

    def _why_revision(self, deletion: Deletion, history: KeyHistory) -> Iterator[str | Note]:
        yield Note.fact(
            f"revision {deletion.before} is the cluster's history just before the last deletion: {deletion}"
        )
        earlier = [other for other in history.undoable if other is not deletion and other.missing]
        if earlier:
            largest = max(earlier, key=lambda other: other.missing)
            count = pluralize(sum(other.missing for other in earlier), "key")
            yield (
                f"earlier deletions are not undone ({count}). For the largest, {largest}, run "
                f"{self.request.command(largest.before)}"
            )
        if history.start > 1:
            yield Note.fact(
                f"the history begins at revision {history.start}. For keys that were deleted earlier, give `--from` a "
                "backup from `backup.list`"
            )

    @cached_property
    def _backups(self) -> list[DataCopy]:
        """All backups, the newest first."""
        return sorted(
            list_backups(self.member.session, self.state, sys.maxsize), key=written_at, reverse=True
        )

    @cached_property
    def _own_backups(self) -> list[DataCopy]:
        """The backups of the history that the cluster has now: not from before a restore, and not of another side."""
        cluster_id = self.state.endpoints[self.member.node].cluster_id
        trusted = (copy for copy in rank(self._backups).copies if copy.usable and not copy.unconfirmed)
        return [copy for copy in trusted if copy.cluster_id == cluster_id and not copy.history_label]

    def _backups_up_to(self, revision: int) -> list[DataCopy]:
        """List this history's backups, the newest first. Among equal ones a timer's comes last: it is unsigned."""
        older = (copy for copy in self._own_backups if 0 < copy.proven_revision <= revision)
        return sorted(
            older,
            key=lambda copy: (copy.proven_revision, copy.kind is CopyKind.BACKUP, written_at(copy)),
            reverse=True,
        )

    def _look_into(self, copies: Iterable[DataCopy]) -> Iterator[tuple[DataCopy, Source]]:
        """Read the usable backups one by one, and yield those that have any of the keys."""
        session = self.member.session
        usable = [copy for copy in copies if copy.usable]
        if usable:
            session.ui.tell(
                f"looking into up to {pluralize(len(usable), 'backup')}, newest first. Ctrl-C is safe"
            )
        for copy in usable:
            if (source := self._read_backup(copy)) is None:
                continue
            _, former = source
            self._searched.add(copy.name)
            self._namespaces |= namespace_names(former)
            if self._has_wanted(former):
                yield copy, source

    def _read_backup(self, copy: DataCopy) -> Source | None:
        """Fetch a backup in place of the previous one; None if it cannot be read."""
        session = self.member.session
        folder = self.folder / "backup"
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(mode=0o700)
        try:
            with single_stage(session, f"look into {copy.name}") as sent:
                request = replace(self.request, source=fetch_copy(session, copy, folder, sent))
                return request, read_former(request, self.member)
        except TooManyKeys:
            raise
        except Problem as problem:
            session.ui.warn(f"{copy.name} may have the keys, but cannot be read: {problem.what}")
            return None

    def _has_wanted(self, former: FormerKeys) -> bool:
        wanted = self.request.wanted
        if isinstance(wanted, Selection):
            return bool(former.entries)
        return untrusted.key(wanted.name) in active_namespaces(former)

    def _count_lost_keys(self, backup: DataCopy, former: FormerKeys) -> int:
        """Count the keys deleted after a backup. They may be back: a second run must not go on to older backups."""
        present = digests(self.member.read(former.selection))
        kept = {key for key, entry in present.items() if entry.created <= backup.proven_revision}
        return sum(key not in kept and is_lasting(entry) for key, entry in former.entries.items())

    def _name_revision(self) -> str:
        try:
            deletions = self._read_history().undoable
        except Problem as problem:
            self.member.session.ui.warn(f"the cluster's history cannot be searched: {problem.what}")
            return ""
        likely = likely_deletions(deletions)[:MAX_LISTED] if deletions else []
        return "; ".join(
            f"to undo the deletion of {deletion}, run {self.request.command(deletion.before)}"
            for deletion in likely
        )

    def _name_backup(self, copies: Iterable[DataCopy]) -> str:
        for copy, _ in self._look_into(copies):
            return (
                f"the newest backup that has the keys is {copy.name}: run {self.request.command(copy.name)}"
            )
        return ""

    def _give_up(self, copies: Sequence[DataCopy]) -> str:
        """Say how far the search has come, and what else may be wrong."""
        unread = sum(copy.name not in self._searched for copy in copies)
        hint = f"{pluralize(len(self._searched), 'backup')} searched in vain"
        if unread:
            hint += f", and {unread} could not be read"
        if not (copies or self._searched):
            hint = "there is no backup to search"
        wanted = self.request.wanted
        if isinstance(wanted, Selection):
            return f"{hint}; check the spelling"
        if untrusted.key(wanted.name) in self._namespaces:
            return hint
        return f"{hint}; {describe_similar(wanted, self._namespaces) or 'check the spelling'}"


def _client_in_dry_run(member: KeyReader) -> Connect | None:
    """etcdctl compresses a snapshot, but needs a temporary directory on the host. So a dry run uses etcd's API."""
    if member.session.ui.skipped_checks is None:  # only a dry run collects them
        return None
    return lambda host, seconds: cast(Grpc, member.connect())


def _several_deletions(message: str, commands: Mapping[str, str]) -> Refused:
    hint = "run one of these. Each brings back all missing keys that its source has; add `-n` to see them"
    return Refused.unchanged(Coded("several-deletions", message), hint, commands)


def _why_backup(copy: DataCopy, history: KeyHistory) -> Note:
    return Note.fact(
        f"the cluster's history begins at revision {history.start}, too late for these keys. {copy.name}, taken on "
        f"{copy.written:%Y-%m-%d at %H:%M} UTC, is its newest backup from before their deletion"
    )
