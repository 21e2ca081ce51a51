"""Why an object would not stay, or would not work, if it were written now."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from ....observed.kubernetes import places
from ....observed.kubernetes.live import LiveObjects
from ....observed.kubernetes.objects import KubeObject, Objects, OwnerIndex
from ....values import untrusted
from ....values.quantities import join_words
from .naming import Naming, by_kind, shortened

MAX_REPORT = 400
"""The most characters that are shown of a controller's message."""


@dataclass(frozen=True)
class KubeObstacle:
    """Why some objects cannot come back as they were, and what removes the cause."""

    objects: tuple[KubeObject, ...]
    cause: str
    remedy: str


def after(writes: Objects, live: LiveObjects, keys: Iterable[bytes]) -> Objects:
    """Return the objects at these keys as they will be after the writes, without those that are being deleted."""
    wanted = set(keys)
    found = {**live.get(wanted - writes.keys()), **{key: writes[key] for key in wanted & writes.keys()}}
    return {key: each for key, each in found.items() if not each.deleting}


def taken_addresses(writes: Objects, live: LiveObjects, naming: Naming) -> Iterator[KubeObstacle]:
    """Find the Services whose cluster IP or node port another one has now. The API server would accept both."""
    services = [each for each in writes.values() if each.addresses]
    others = (each for each in live.like(services) if each.key not in writes)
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
    """Find the custom resources that no API server could show. One in an unknown version breaks the list of all."""
    custom = defaultdict(list)
    for each in writes.values():
        if key := each.place.definition_key:
            custom[key, each.version].append(each)
    definitions = after(writes, live, (key for key, _ in custom))
    for (key, version), objects in sorted(custom.items()):
        name = f"the CustomResourceDefinition {untrusted.key(key.rpartition(b'/')[2])}"
        if key not in definitions:
            yield KubeObstacle(tuple(objects), f"{name} is gone", "install that definition first")
        elif version and not definitions[key].opaque and version not in definitions[key].versions:
            cause = f"{name} no longer has the version {untrusted.key(version)}"
            yield KubeObstacle(tuple(objects), cause, "add that version to the definition first")


def orphans(writes: Objects, former: Objects, live: LiveObjects) -> Objects:
    """Find the objects that the garbage collector would delete, because none of their owners would be there."""
    staying = (each for each in writes.values() if not each.deleting)
    index = OwnerIndex((*staying, *_live_owners(writes, former, live)))
    owners = {
        key: {owner.key for owner in index.owners_of(each)} for key, each in writes.items() if each.owners
    }
    dependents = defaultdict(list)
    for key, owner_keys in owners.items():
        for owner_key in owner_keys:
            dependents[owner_key].append(key)
    found = [key for key, owner_keys in owners.items() if not owner_keys]
    for orphan in found:  # which grows meanwhile
        for key in dependents[orphan]:
            owners[key].remove(orphan)
            if not owners[key]:
                found.append(key)
    return {key: writes[key] for key in found}


def disowned(overwrites: Objects, writes: Objects, live: LiveObjects) -> Objects:
    """Find the live objects that lose all their owners, because those get other UIDs."""
    present = live.get(overwrites).values()
    replaced = [now for now in present if not now.opaque and now.uid != overwrites[now.key].uid]
    if not replaced:
        return {}
    nearby = _possible_dependents(replaced, live)
    owned = {key: each for key, each in nearby.items() if each.owners and not each.deleting}
    not_lost = writes.keys() | orphans(owned, nearby, live).keys()
    return {
        key: each for key, each in orphans({**owned, **writes}, nearby, live).items() if key not in not_lost
    }


def _possible_dependents(owners: list[KubeObject], live: LiveObjects) -> Objects:
    """Read the objects that these may own. A Namespace is taken to own nothing in other namespaces."""
    homes = {each.place.namespace for each in owners}
    for each in owners:
        if each.place.resource == places.NAMESPACES:
            homes.add(each.place.name)
        elif not each.place.namespace:
            return live.find(lambda place: True)
    return live.find(lambda place: place.namespace in homes)


def _live_owners(writes: Objects, former: Objects, live: LiveObjects) -> list[KubeObject]:
    """Read the objects that may be owners. A reference has no key, so an owner that `former` lacks is found by name."""
    index = OwnerIndex(former.values())
    keys = set()
    names = set()
    for each in writes.values():
        for owner in each.owners:
            if known := index.find(each, owner):
                keys |= {found.key for found in known}
            else:
                names |= {(each.place.namespace, owner.name), (b"", owner.name)}
    by_name = live.find(lambda place: (place.namespace, place.name) in names) if names else {}
    found = {**live.get(keys - writes.keys()), **by_name}
    return [each for key, each in found.items() if key not in writes and not each.deleting]


def terminating(namespace_keys: Iterable[bytes], live: LiveObjects) -> Iterator[str]:
    """Name those namespaces that are being deleted, each with what holds that up."""
    namespaces = {each.place.name: each for each in live.get(namespace_keys).values() if each.deleting}
    left = live.find(lambda place: place.namespace in namespaces) if namespaces else {}
    for name, namespace in sorted(namespaces.items()):
        holds = _holds(namespace, [each for each in left.values() if each.place.namespace == name])
        waits_for = "; ".join(holds) or "kube-controller-manager"
        yield f"the namespace {untrusted.key(name)} is terminating, and waits for {waits_for}"


def _holds(namespace: KubeObject, left: list[KubeObject]) -> Iterator[str]:
    naming = Naming(namespace.place.name)
    held = [
        f"the finalizer {untrusted.key(finalizer)} of {naming.word(each)}"
        for each in (namespace, *left)
        for finalizer in each.finalizers
    ]
    if held:
        yield shortened(held)
    if others := [each for each in left if not each.finalizers]:
        yield f"the deletion of {by_kind(others)}"
    for failure in namespace.failures:
        text = untrusted.line(failure.decode(errors="replace"), MAX_REPORT).replace("`", "'")
        yield f'the end of this error: "{text}"'
