"""Why an object would not stay, or would not work, if it were written now.

`writes` are the objects to write, `former` those of the backup, and `live` reads those in the cluster.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from ....values import untrusted
from ....values.groups import grouped
from ....values.quantities import join_words
from . import places
from .live import LiveObjects
from .naming import Naming, by_kind, join_limited
from .objects import KubeObject, Objects, OwnerIndex

MAX_REPORT = 400
"""The most characters that are shown of a controller's message."""


@dataclass(frozen=True)
class KubeObstacle:
    """Why some objects cannot come back as they were, and what removes the cause."""

    objects: tuple[KubeObject, ...]
    cause: str
    remedy: str
    harms_others: bool = True
    """Whether writing them anyway would break objects that work now."""


def after_writes(writes: Objects, live: LiveObjects, keys: Iterable[bytes]) -> Objects:
    """Return the objects at these keys as they will be after the writes, without those that are being deleted."""
    wanted = set(keys)
    objects = {**live.get(wanted - writes.keys()), **{key: writes[key] for key in wanted & writes.keys()}}
    return {key: obj for key, obj in objects.items() if not obj.deleting}


def taken_addresses(writes: Objects, live: LiveObjects, naming: Naming) -> Iterator[KubeObstacle]:
    """Find the Services whose cluster IP or node port another one has now. The API server would accept both."""
    services = [obj for obj in writes.values() if obj.addresses]  # an address: a cluster IP or a node port
    others = (obj for obj in live.like(services) if obj.key not in writes)
    holders = {address: other for other in others for address in other.addresses}
    for service in services:
        taken = {address: holders[address] for address in service.addresses if address in holders}
        causes = (
            f"{naming.the(holder)} has the {'port' if address.isdigit() else 'address'} {untrusted.key(address)} now"
            for address, holder in taken.items()
        )
        if taken:
            remedy = "free that first, or create the Service anew with kubectl"
            yield KubeObstacle((service,), join_words(causes), remedy)


def missing_definitions(writes: Objects, live: LiveObjects) -> Iterator[KubeObstacle]:
    """Find the custom resources that no API server could show. A single one in an unknown version makes listing fail."""
    custom = (obj for obj in writes.values() if obj.place.definition_key)
    by_definition = grouped(((obj.place.definition_key, obj.version), obj) for obj in custom)
    definitions = after_writes(writes, live, (key for key, _ in by_definition))
    for (key, version), objects in sorted(by_definition.items()):
        name = f"the CustomResourceDefinition {untrusted.key(key.rpartition(b'/')[2])}"
        if key not in definitions:
            yield KubeObstacle(
                tuple(objects), f"{name} is gone", "install that definition first", harms_others=False
            )
        elif version and not definitions[key].opaque and version not in definitions[key].versions:
            cause = f"{name} no longer has the version {untrusted.key(version)}"
            yield KubeObstacle(tuple(objects), cause, "add that version to the definition first")


def orphans(writes: Objects, former: Objects, live: LiveObjects) -> Objects:
    """Find the objects that the garbage collector would delete, because none of their owners would be there."""
    staying = (obj for obj in writes.values() if not obj.deleting)
    index = OwnerIndex((*staying, *_live_owners(writes, former, live)))
    owners = {key: {owner.key for owner in index.owners_of(obj)} for key, obj in writes.items() if obj.owners}
    dependents = grouped((owner_key, key) for key, owner_keys in owners.items() for owner_key in owner_keys)
    orphan_keys = [key for key, owner_keys in owners.items() if not owner_keys]  # no owner is left
    for orphan in orphan_keys:  # the list grows during the loop: an orphan's dependents may be orphans too
        for key in dependents.get(orphan, ()):
            owners[key].remove(orphan)
            if not owners[key]:
                orphan_keys.append(key)
    return {key: writes[key] for key in orphan_keys}


def find_disowned(overwrites: Objects, writes: Objects, live: LiveObjects) -> Objects:
    """Find the live objects that lose all their owners, because those get other UIDs."""
    present = live.get(overwrites).values()
    replaced = [obj for obj in present if not obj.opaque and obj.uid != overwrites[obj.key].uid]
    if not replaced:
        return {}
    possible_dependents = _possible_dependents(replaced, live)
    owned = {key: obj for key, obj in possible_dependents.items() if obj.owners and not obj.deleting}
    orphans_now = orphans(owned, possible_dependents, live)
    orphans_afterwards = orphans({**owned, **writes}, possible_dependents, live)
    return {key: obj for key, obj in orphans_afterwards.items() if not (key in orphans_now or key in writes)}


def _possible_dependents(owners: list[KubeObject], live: LiveObjects) -> Objects:
    """Read the objects that these may own. A Namespace is taken to own nothing in other namespaces."""
    namespaces = {obj.place.namespace for obj in owners}
    for obj in owners:
        if obj.place.resource == places.NAMESPACES:
            namespaces.add(obj.place.name)
        elif not obj.place.namespace:  # a cluster-wide object may own objects anywhere
            return live.find(lambda place: True)
    return live.find(lambda place: place.namespace in namespaces)


def _live_owners(writes: Objects, former: Objects, live: LiveObjects) -> list[KubeObject]:
    """Read the live objects that may own the writes. A reference has no key: take it from `former`, or search by name."""
    index = OwnerIndex(former.values())
    keys = set()
    names = set()
    for obj in writes.values():
        for owner in obj.owners:
            if former_owners := index.find(obj, owner):
                keys |= {match.key for match in former_owners}
            else:
                names |= {(obj.place.namespace, owner.name), (b"", owner.name)}  # same namespace, or none
    by_name = live.find(lambda place: (place.namespace, place.name) in names) if names else {}
    candidates = {**live.get(keys - writes.keys()), **by_name}
    return [obj for key, obj in candidates.items() if key not in writes and not obj.deleting]


def describe_terminating(namespace_keys: Iterable[bytes], live: LiveObjects) -> Iterator[str]:
    """Name those namespaces that are being deleted, each with what holds that up."""
    namespaces = {obj.place.name: obj for obj in live.get(namespace_keys).values() if obj.deleting}
    remaining = live.find(lambda place: place.namespace in namespaces) if namespaces else {}
    for name, namespace in sorted(namespaces.items()):
        contents = [obj for obj in remaining.values() if obj.place.namespace == name]
        waits_for = "; ".join(_deletion_blockers(namespace, contents)) or "kube-controller-manager"
        yield f"the namespace {untrusted.key(name)} is terminating, and waits for {waits_for}"


def _deletion_blockers(namespace: KubeObject, remaining: list[KubeObject]) -> Iterator[str]:
    naming = Naming(namespace.place.name)
    finalizers = [
        f"the finalizer {untrusted.key(finalizer)} of {naming.word(obj)}"
        for obj in (namespace, *remaining)
        for finalizer in obj.finalizers
    ]
    if finalizers:
        yield join_limited(finalizers)
    if others := [obj for obj in remaining if not obj.finalizers]:
        yield f"the deletion of {by_kind(others)}"
    for failure in namespace.failures:
        text = untrusted.line(failure.decode(errors="replace"), MAX_REPORT).replace("`", "'")
        yield f'the end of this error: "{text}"'
