"""The copies of a cluster's data, and which of them is the best. Pure.

A *history* is one line of writes; a restore or a split begins another. Copies are ranked only within one. Members are
compared by the ends of their logs, as in raft. A backup has no log, so it wins only with a provably higher revision.

Revisions cannot rank members, because they miss changes of users and leases. Equal IDs do not prove a common history,
so copies that contradict each other are kept apart.

All tasks use this one ranking. A task that looked only at members, or only at backups, could give up what another task
would save.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum
from math import inf

AFTER_LOSS = "anew"
"""The label of members that serve although they have lost the cluster's history, and of backups taken from them."""
ENDED = "ended"
"""The label of copies whose newest writes the operator gave up, by going on with the cluster at a lower revision."""
_CLOCK_TOLERANCE = timedelta(minutes=5)
_NO_LOG = (0, 0)


class CopyKind(StrEnum):
    """Where a copy lies. Among equal copies the earlier kind wins. JSON shows the values: never change one."""

    MEMBER = "member"
    BACKUP = "backup"
    TIMER = "timer"
    MOVED_ASIDE = "moved-aside"
    STRAY = "stray"
    """A directory in which a member was seen to run, and that its unit no longer names."""


@dataclass(frozen=True)
class DataCopy:
    name: str
    """A node, or else what `restore --from` takes."""
    kind: CopyKind
    condition: str
    cluster_id: int = 0
    """0 if unknown."""
    history_label: str = ""
    """Tells apart histories that have one cluster ID, which etcd keeps through a split and through an empty start.
    Usually empty; otherwise `AFTER_LOSS`, `ENDED`, or the node's name in a split."""
    revision: int | None = None
    """The highest revision that it can give; None if unknown. An upper bound: a write in a log may have changed nothing."""
    proven_revision: int = 0
    """A revision that it surely has."""
    position: tuple[int, int] = _NO_LOG
    """The term and the index of the last log entry that it can give."""
    committed: int = 0
    """The last entry that it knows to be committed."""
    keys: int | None = None
    written: datetime | None = None
    usable: bool = True
    """Whether it can give a state that the cluster really had."""
    damaged: bool = False
    """Whether it gives that state only through a salvage."""
    complete: bool = True
    """Whether that state is all that its member had received."""
    members: int = 0
    """How many members its own data lists; 0 if unknown."""
    unconfirmed: bool = False
    """Whether it is a backup that was taken without a quorum. Its member may have been far behind."""
    held_by: tuple[str, ...] = ()
    """The nodes that had a backup's data when it was taken; empty if unknown."""
    is_latest: bool = False
    """Whether it is the backup that `--from latest` takes."""
    is_undone: bool = False
    """Whether it is a backup from between a restore and its undo."""

    @property
    def is_member(self) -> bool:
        return self.kind is CopyKind.MEMBER


@dataclass(frozen=True)
class CopyHistory:
    """Copies that descend from each other, the best first."""

    copies: tuple[DataCopy, ...]

    @property
    def best(self) -> DataCopy | None:
        return self.copies[0] if self.copies[0].usable else None

    @property
    def cluster_id(self) -> int:
        return self.copies[0].cluster_id

    @property
    def usable_members(self) -> tuple[DataCopy, ...]:
        """The members' copies, the best first."""
        return members_by_log(copy for copy in self.copies if copy.usable)


@dataclass(frozen=True)
class CopyRanking:
    """All copies by history. The histories in `candidates` come first."""

    histories: tuple[CopyHistory, ...] = ()
    candidates: tuple[CopyHistory, ...] = ()
    """The histories with a usable copy that may be the cluster's last one. Among several, the operator chooses."""

    @property
    def copies(self) -> tuple[DataCopy, ...]:
        return tuple(copy for history in self.histories for copy in history.copies)

    @property
    def best(self) -> DataCopy | None:
        """The copy to rebuild the cluster from; None if there is none, or if the operator must choose."""
        return self.candidates[0].best if len(self.candidates) == 1 else None

    def history_of(self, copy: DataCopy) -> tuple[DataCopy, ...]:
        return next(history.copies for history in self.histories if copy in history.copies)


def rank(copies: Sequence[DataCopy], last_id: int = 0) -> CopyRanking:
    """Sort copies into histories, and rank those of each. `last_id` is the ID that the hosts last had; 0 if unknown.

    An earlier history with another ID is no candidate: a restore has ended it on purpose.
    """
    histories = [CopyHistory(_best_first(group)) for group in _group(_mark_ended(copies))]
    usable = [history for history in histories if history.best and history.best.history_label != ENDED]
    current_ids = _current_ids(usable, last_id)
    candidates = [history for history in usable if history.cluster_id in current_ids] or usable
    if len({history.cluster_id for history in candidates}) > 1:
        candidates.sort(key=_last_written, reverse=True)
    others = [history for history in histories if history not in candidates]
    return CopyRanking((*candidates, *sorted(others, key=_last_written, reverse=True)), tuple(candidates))


def members_by_log(copies: Iterable[DataCopy]) -> tuple[DataCopy, ...]:
    """Return the members' copies in the order in which raft would elect them."""
    return tuple(sorted((copy for copy in copies if copy.is_member), key=_log_order, reverse=True))


def _current_ids(histories: Sequence[CopyHistory], last_id: int) -> set[int]:
    """Return the cluster IDs that no restore is known to have ended.

    A host that has missed a restore keeps the old ID. So the ID of a backup that is newer than the members' data counts
    too. The ID of a moved-aside folder does not: the undo of a restore may have moved that folder aside on purpose.
    """
    with_members = [history for history in histories if history.usable_members]
    members_last_written = max(map(_last_written, with_members), default=inf)
    backups = (
        copy for history in histories for copy in history.copies if copy.kind is not CopyKind.MOVED_ASIDE
    )
    later_ids = (copy.cluster_id for copy in backups if written_at(copy) > members_last_written)
    ids = {last_id, *(history.cluster_id for history in with_members), *later_ids}
    return ids | _id_of_last_backup([copy for history in histories for copy in history.copies], ids)


def _id_of_last_backup(copies: Sequence[DataCopy], ids: set[int]) -> set[int]:
    """Return the ID of the last backup that was not undone, if the copies with these IDs are older, or began after a loss.

    After a restore, a member that starts empty gets the first ID again, and an outdated inventory still has it.
    """
    if not any(copy.cluster_id in ids for copy in copies):  # then every history is a candidate
        return set()
    before_loss = [copy for copy in copies if copy.history_label != AFTER_LOSS and not copy.is_undone]
    rivals = [copy for copy in before_loss if copy.cluster_id in ids]
    backups = [copy for copy in before_loss if copy.kind is CopyKind.BACKUP and copy.usable]
    last = max((*rivals, *backups), key=written_at, default=None)
    return {last.cluster_id} if last else set()


def is_provably_newer(copy: DataCopy, other: DataCopy) -> bool:
    """Whether a copy has an acknowledged write that another copy of its history lacks."""
    _, own_index = copy.position
    _, other_index = other.position
    has_more_entries = bool(other_index) and min(copy.committed, own_index) > other_index
    return has_more_entries or (other.revision is not None and copy.proven_revision > other.revision)


def _mark_ended(copies: Sequence[DataCopy]) -> Iterator[DataCopy]:
    """Mark a copy as `ENDED` if a later backup with a quorum has a lower revision: the operator accepted that loss."""
    stored = (copy for copy in copies if copy.kind is CopyKind.BACKUP and copy.usable and copy.revision)
    with_quorum = [copy for copy in stored if not copy.unconfirmed and copy.history_label != AFTER_LOSS]
    for copy in copies:
        tolerance = 0 if copy.kind is CopyKind.BACKUP else _CLOCK_TOLERANCE.total_seconds()
        later = (backup for backup in with_quorum if written_at(backup) > written_at(copy) + tolerance)
        has_ended = not copy.is_member and any(
            backup.cluster_id == copy.cluster_id and is_provably_newer(copy, backup) for backup in later
        )
        yield replace(copy, history_label=ENDED) if has_ended else copy


def _group(copies: Iterable[DataCopy]) -> list[list[DataCopy]]:
    """Put each copy into the first history that it does not contradict. The members come first."""
    groups: list[list[DataCopy]] = []
    for copy in sorted(copies, key=lambda copy: (copy.is_member, copy.revision or 0), reverse=True):
        fitting = (group for group in groups if not any(_are_apart(copy, other) for other in group))
        if (group := next(fitting, None)) is None:
            groups.append([copy])
        else:
            group.append(copy)
    return groups


def _are_apart(one: DataCopy, other: DataCopy) -> bool:
    """Whether two copies cannot share a history. In raft, the log that ends later has every acknowledged write."""
    if (one.cluster_id, one.history_label) != (other.cluster_id, other.history_label):
        return True
    earlier, later = sorted((one, other), key=lambda copy: copy.position)
    return _NO_LOG < earlier.position < later.position and is_provably_newer(earlier, later)


def _best_first(copies: Sequence[DataCopy]) -> tuple[DataCopy, ...]:
    """Sort by revision, but put the best first: the copy whose log ends last, unless one without a log is newer."""
    by_revision = sorted(copies, key=_revision_order, reverse=True)
    best = max((copy for copy in by_revision if copy.usable), key=_log_order, default=None)
    for copy in by_revision:
        if best and copy.usable and copy.position == _NO_LOG and is_provably_newer(copy, best):
            best = copy
    return tuple(sorted(by_revision, key=lambda copy: copy is not best))


def _log_order(copy: DataCopy) -> tuple[tuple[int, int], bool, bool, bool, int, str]:
    """Rank by the end of the log. Among equals a member wins, then an undamaged copy, then a complete one.

    A member that was restored by hand has the log of an empty one, so its revision counts next.
    """
    revision, name = (copy.revision or 0, copy.name) if copy.is_member else (0, "")
    return copy.position, copy.is_member, not copy.damaged, copy.complete, revision, name


def _revision_order(copy: DataCopy) -> tuple[bool, int, int, bool, float]:
    kind = -list(CopyKind).index(copy.kind)  # negative, so that the earlier kind ranks higher
    return copy.usable, copy.revision or 0, kind, not copy.unconfirmed, written_at(copy)


def _last_written(history: CopyHistory) -> float:
    return max(map(written_at, history.copies))


def written_at(copy: DataCopy) -> float:
    """Return when a copy was last written, in seconds since 1970; 0 if unknown."""
    return copy.written.timestamp() if copy.written else 0.0
