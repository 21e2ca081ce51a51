"""Find the deletions of some keys in a cluster's history, and say which of them the operator may mean. Pure.

etcd records neither who deleted a key, nor when. So a *deletion* is recognised by its shape. It is one of these:

- One revision that deletes several keys, as `del --prefix` does.
- A *series* of revisions that delete one key each, in close succession, as a script does.
- All that happens to a namespace of Kubernetes once it is terminating.

Only *lasting* keys count. Those with a lease, and what Kubernetes' controllers make and remove, go all the time.

The last deletion is the one to undo. Each earlier one whose keys are still missing is its *rival*: a routine deletion may
have followed the mistake, or a write may have cut one loop in two. Only a deletion that took all keys outweighs one that
is far smaller, and long past.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby

from ...etcd.files.revisions import Revision
from ...observed.data.keys import KeyValue
from ...values.quantities import pluralize
from .key_source import Wanted
from .kubernetes.controllers import is_left_to_controllers
from .kubernetes.objects import read_object
from .kubernetes.places import NAMESPACE_FOLDERS, place_of

MAX_GAP = 10
"""How many revisions apart two steps of a series may be."""
FEW_WRITES = 100
"""Deletions that are no more revisions apart may be one mistake."""
FAR_SMALLER = 10
"""By what factor a deletion is smaller than one that outweighs it."""
MAX_RIVALS_LISTED = 5

AreApart = Callable[[int, int], bool]
"""Says whether time has passed between two revisions."""


@dataclass
class Deletion:
    first: int
    last: int
    """Its first and its last revision. If only a backup shows it, it lies somewhere between them."""
    size: int = 0
    """How many keys it has deleted."""
    missing: set[bytes] = field(default_factory=set)
    """Those of them that nobody has written since."""
    took_all: bool = False
    """Whether it left none of the keys."""
    is_series: bool = False
    backup: str = ""
    """The backup that has its keys; empty if the cluster's history has them."""

    @property
    def before(self) -> int:
        """The last revision that has all its keys."""
        return self.first - 1

    @property
    def source(self) -> str | int:
        return self.backup or self.before

    def __str__(self) -> str:
        keys = pluralize(self.size, "key")
        if self.backup:
            return f"{keys} after {self.backup}"
        if self.first == self.last:
            return f"{keys} in revision {self.first}"
        return f"{keys} in revisions {self.first} to {self.last}"


def find_deletions(
    writes: Iterable[Revision], parts: Iterable[Wanted], are_apart: AreApart
) -> dict[Wanted, list[Deletion]]:
    """List the deletions of each part of the keys, oldest first. What happens to other keys does not concern a part."""
    finders = {part: _Finder(are_apart) for part in parts}
    for number, group in groupby(writes, key=lambda write: write.number):
        of_revision = list(group)
        for part, finder in finders.items():
            finder.add(number, (write for write in of_revision if write.key in part))
    return {part: finder.deletions for part, finder in finders.items()}


def likely_deletions(oldest_first: Sequence[Deletion]) -> list[Deletion]:
    """Return the last deletion and its largest rivals, the newest first.

    The last one counts even if its keys are back. Otherwise each further run would undo an older deletion.
    """
    if not oldest_first:
        return []
    *earlier, last = oldest_first
    still_missing = _join_series(deletion for deletion in earlier if deletion.missing)
    rivals = [deletion for deletion in still_missing if not _outweighs(last, deletion)]
    # Among equals the oldest stay: a slow loop is many deletions, and only its first has all keys.
    largest = sorted(rivals, key=lambda deletion: len(deletion.missing), reverse=True)[:MAX_RIVALS_LISTED]
    return [last, *sorted(largest, key=lambda deletion: deletion.first, reverse=True)]


def _outweighs(last: Deletion, earlier: Deletion) -> bool:
    is_long_past = last.first - earlier.last > FEW_WRITES
    return last.took_all and is_long_past and FAR_SMALLER * len(earlier.missing) <= last.size


def _join_series(oldest_first: Iterable[Deletion]) -> list[Deletion]:
    """Make one choice of series that only a few writes divide."""
    joined: list[Deletion] = []
    for deletion in oldest_first:
        run = joined[-1] if joined else None
        if run and run.is_series and deletion.is_series and deletion.first - run.last <= FEW_WRITES:
            run.last = deletion.last
            run.size += deletion.size
            run.missing |= deletion.missing
        else:
            joined.append(replace(deletion, missing=set(deletion.missing)))
    return joined


def is_lasting(entry: KeyValue) -> bool:
    obj = read_object(entry)
    return not (entry.leased or (obj and is_left_to_controllers(obj)))


@dataclass
class _Finder:
    are_apart: AreApart
    deletions: list[Deletion] = field(default_factory=list)
    lasting: set[bytes] = field(default_factory=set)
    """The lasting keys that exist."""
    gone: dict[bytes, Deletion] = field(default_factory=dict)
    """The missing keys, each with its deletion."""
    terminated: dict[bytes, Deletion] = field(default_factory=dict)
    """The missing keys that Kubernetes has marked for deletion. A namespace among them takes its objects along."""
    series: Deletion | None = None
    """The series that the next deleted key may continue."""

    def add(self, number: int, writes: Iterable[Revision]) -> None:
        """Take all writes of one revision."""
        deleted = [write for write in writes if self._deletes(write)]
        shared = None
        for write in deleted:
            deletion = self._of_namespace(write.key)
            if deletion is None:
                deletion = shared = shared or self._continue_or_begin(number, deleted)
            deletion.last = number
            deletion.size += 1
            deletion.missing.add(write.key)
            deletion.took_all = not self.lasting
            self.gone[write.key] = deletion
            if not write.deleted:
                self.terminated[write.key] = deletion

    def _deletes(self, write: Revision) -> bool:
        """Follow one write, and say whether it ends a lasting key. An object ends when it is marked for deletion."""
        was_lasting = write.key in self.lasting
        self.lasting.discard(write.key)
        if write.deleted:
            return was_lasting
        entry = KeyValue(write.key, *write.content())
        obj = read_object(entry)
        is_routine = entry.leased or bool(obj and is_left_to_controllers(replace(obj, deleting=False)))
        if obj and obj.deleting:
            return not is_routine and write.key not in self.gone
        self.terminated.pop(write.key, None)
        if deletion := self.gone.pop(write.key, None):
            deletion.missing.discard(write.key)
        if not is_routine:
            self.lasting.add(write.key)
            self.series = None  # the revision before the series lacks this write
        return False

    def _of_namespace(self, key: bytes) -> Deletion | None:
        place = place_of(key)
        return self.terminated.get(place.namespace_key) if place else None

    def _continue_or_begin(self, number: int, deleted: Sequence[Revision]) -> Deletion:
        is_step = len(deleted) == 1 and not deleted[0].key.startswith(NAMESPACE_FOLDERS)
        series = self.series if is_step else None
        if series and number - series.last <= MAX_GAP and not self.are_apart(series.last, number):
            return series
        deletion = Deletion(number, number, is_series=is_step)
        self.deletions.append(deletion)
        self.series = deletion if is_step else None
        return deletion
