"""Look up the objects that a cluster has now. Each call asks the member again, and reads no more than it needs."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from ....observed.data.keys import KeyValue, Selection
from ....values.groups import grouped
from .objects import KubeObject, Objects, read_object
from .places import ROOTS, KubePlace, place_of

SINGLE_KEYS = 16
"""Each key costs a round trip. If more are needed from one folder (`RESOURCE/NAMESPACE/`), all of it is read."""


@dataclass(frozen=True)
class LiveObjects:
    """The present Kubernetes objects. `read` gets keys with their values from a member, and `names` only the keys."""

    read: Callable[[Selection], Iterator[KeyValue]]
    names: Callable[[Selection], Iterator[bytes]]

    def get(self, keys: Iterable[bytes]) -> Objects:
        needed = set(keys)
        by_folder = grouped((place.folder, place.key) for place in map(place_of, sorted(needed)) if place)
        folders = tuple(folder for folder, group in by_folder.items() if len(group) > SINGLE_KEYS)
        singles = tuple(key for group in by_folder.values() if len(group) <= SINGLE_KEYS for key in group)
        selection = Selection(prefixes=folders, keys=singles)
        return {each.key: each for each in self._objects(selection) if each.key in needed}

    def get_undeleted(self, keys: Iterable[bytes]) -> Objects:
        """Return the objects that exist at these keys, and are not being deleted."""
        return {key: each for key, each in self.get(keys).items() if not each.deleting}

    def like(self, examples: Iterable[KubeObject]) -> Iterator[KubeObject]:
        """List all objects of the same resources as the examples, in any namespace: given one Service, all Services."""
        folders = {each.place._replace(namespace=b"").folder for each in examples}
        return self._objects(Selection(tuple(sorted(folders))))

    def find(self, matches: Callable[[KubePlace], bool]) -> Objects:
        """Return the objects whose place matches. This lists the names of all objects, so it is the slow way."""
        places = filter(None, map(place_of, self.names(Selection(ROOTS))))
        return self.get(place.key for place in places if matches(place))

    def _objects(self, selection: Selection) -> Iterator[KubeObject]:
        return filter(None, map(read_object, self.read(selection) if selection.ranges else ()))
