"""Find the deletions of some keys in a cluster's history, and say which of them the operator may mean. Pure.

etcd records neither who deleted a key, nor when. So a *deletion* is recognised by its shape. It is one of these:

- One revision that deletes several keys, as `del --prefix` does.
- A *series* of revisions that delete one key each, in close succession, as a script does.
- All that happens to a namespace of Kubernetes once it is terminating.

Only *lasting* keys count. Those with a lease, and what Kubernetes' controllers make and remove, go all the time.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from itertools import groupby

from ...etcd.files.revisions import Revision
from ...observed.data.keys import KeyValue
from ...values.quantities import pluralize
from .kubernetes.controllers import is_left_to_controllers
from .kubernetes.objects import read_object
from .kubernetes.places import NAMESPACE_FOLDERS, place_of

MAX_GAP = 10
"""How many revisions apart two steps of a series may be."""


@dataclass
class Deletion:
    first: int
    last: int
    """Its first and its last revision."""
    size: int = 0
    """How many keys it has deleted."""
    missing: int = 0
    """How many of them nobody has written since."""

    @property
    def before(self) -> int:
        """The last revision that has all its keys."""
        return self.first - 1

    def __str__(self) -> str:
        when = (
            f"revision {self.first}" if self.first == self.last else f"revisions {self.first} to {self.last}"
        )
        return f"{pluralize(self.size, 'key')} in {when}"


def find_deletions(writes: Iterable[Revision], are_apart: Callable[[int, int], bool]) -> list[Deletion]:
    """List the deletions among these writes, oldest first. `are_apart` says if time has passed between two revisions."""
    finder = _Finder(are_apart)
    for number, of_revision in groupby(writes, key=lambda write: write.number):
        finder.add(number, of_revision)
    return finder.deletions


def likely_deletions(oldest_first: Sequence[Deletion]) -> list[Deletion]:
    """Return the last deletion, and then the earlier ones whose loss is more than half as large, the largest first.

    The last one counts even if its keys are back. Otherwise each further run would undo an older deletion.
    """
    *earlier, last = oldest_first
    rivals = (deletion for deletion in earlier if is_rival(deletion.missing, last.size))
    return [last, *sorted(rivals, key=lambda deletion: deletion.missing, reverse=True)]


def is_rival(missing: int, size_of_last: int) -> bool:
    """Whether an earlier deletion, of which so many keys are missing, is as likely meant as the last one."""
    return 2 * missing > size_of_last


def is_lasting(entry: KeyValue) -> bool:
    obj = read_object(entry)
    return not (entry.leased or (obj and is_left_to_controllers(obj)))


@dataclass
class _Finder:
    are_apart: Callable[[int, int], bool]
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
            deletion.missing += 1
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
            deletion.missing -= 1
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
        deletion = Deletion(number, number)
        self.deletions.append(deletion)
        self.series = deletion if is_step else None
        return deletion
