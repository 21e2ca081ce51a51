"""Judge the side effects of writing objects: on access, Jobs, volumes and encryption.

A claim's `bound_to` is the key of its volume, and a volume's that of its claim. An `opaque` object's metadata cannot be
read, as when it is encrypted. `writes` are the objects that the restore writes; `live` reads those in the cluster.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from ....plan.step import Note, Plan
from ....values import untrusted
from ....values.dangers import Circumstance, Danger
from ....values.groups import grouped
from . import places
from .live import LiveObjects
from .naming import Naming, by_kind
from .objects import KubeObject, Objects
from .obstacles import after_writes

MAX_WARNINGS = 20
"""The most warnings of one kind."""
_BINDINGS = (b"rolebindings", b"clusterrolebindings")
_WARNED_OF = (places.NAMESPACES, places.SERVICES, places.CLAIMS, places.VOLUMES, places.JOBS)


@dataclass(frozen=True)
class Writes:
    """The objects that a restore writes, and those that it leaves without owners."""

    objects: Objects
    orphans: Objects
    """The written ones whose owners are gone. The garbage collector deletes them at once."""
    disowned: Objects
    """The live ones that lose all their owners. It may delete them at any time."""
    foreign: bool
    """Whether another cluster may have written the values."""
    resumed: bool = False
    """Whether an interrupted run has already brought their namespace back."""


def judge(writes: Writes, live: LiveObjects, naming: Naming) -> Plan:
    """Return the notes and dangers of these writes. They are the same for `--namespace`, `--prefix` and `--key`."""
    objects = writes.objects
    unfinished = (obj for obj in objects.values() if obj.unfinished)
    notes: list[str | Note] = [
        *as_warnings(f"{naming.the(job)} was unfinished, and will run again" for job in unfinished),
        *as_warnings(_claims_without_volume(objects, live, naming)),
    ]
    if unchecked := [obj for obj in objects.values() if obj.opaque and obj.place.resource in _WARNED_OF]:
        notes.append(
            f"these are encrypted or unreadable, so the plan cannot warn of them: {by_kind(unchecked)}"
        )
    plan = (
        _bindings(writes, live, naming)
        .then(Plan("", notes=tuple(notes)))
        .then(_volumes(writes, live, naming))
    )
    plan = plan.with_dangers(_unknown_encryption(objects, live, foreign=writes.foreign))
    return plan.with_dangers(_lost_dependents(writes.disowned, naming))


def _bindings(writes: Writes, live: LiveObjects, naming: Naming) -> Plan:
    """Name all role bindings. One that comes back with its namespace is no danger: any other was revoked on its own."""
    bindings = [obj for obj in writes.objects.values() if obj.place.resource in _BINDINGS]
    if not bindings:
        return Plan("")
    names = ", ".join(sorted(map(naming.word, bindings)))
    sentence = f"these bindings grant their roles again, even if they were revoked: {names}"
    is_cluster_wide = any(not obj.place.namespace for obj in bindings)
    namespace_stayed = live.get({obj.place.namespace_key for obj in bindings}) and not writes.resumed
    if is_cluster_wide or namespace_stayed:
        return Plan("").with_dangers([Danger(Circumstance.LETS_IN, sentence)])
    return Plan("", notes=(Note.loss(sentence),))


def _volumes(writes: Writes, live: LiveObjects, naming: Naming) -> Plan:
    """Name the volumes that are left without a claim. That is a danger unless their disks are retained."""
    harmless = []
    harmful = []
    for volume in _volumes_without_claim(writes.objects, {**writes.orphans, **writes.disowned}, live):
        fate = "may lose its claim" if volume.bound_to in writes.disowned else "will have no claim"
        if volume.retained:
            harmless.append(f"{naming.the(volume)} {fate}, but its disk is retained")
        else:
            harmful.append(f"{naming.the(volume)} {fate}, and Kubernetes then deletes its disk")
    dangers = (Danger(Circumstance.DELETES_DISK, note.text) for note in as_warnings(harmful))
    return Plan("", notes=tuple(as_warnings(harmless))).with_dangers(dangers)


def as_warnings(sentences: Iterable[str]) -> Iterator[Note]:
    """Turn sentences of one kind into warnings. The last that is shown counts the others."""
    lines = list(sentences)
    if len(lines) > MAX_WARNINGS:
        lines[MAX_WARNINGS - 1] += f" (and {len(lines) - MAX_WARNINGS} more of this kind)"
    return map(Note.loss, lines[:MAX_WARNINGS])


def _claims_without_volume(writes: Objects, live: LiveObjects, naming: Naming) -> Iterator[str]:
    claims = _bound_objects(writes.values(), places.CLAIMS)
    volumes = after_writes(writes, live, (claim.bound_to for claim in claims))
    for claim in claims:
        volume = volumes.get(claim.bound_to)
        lost = f"{naming.the(claim)} will be Lost: its volume {_volume_name(claim)}"
        if volume is None:
            yield (
                f"{lost} is gone. If the disk still exists, bring the volume back afterwards: "
                f"`restore --key {untrusted.key(claim.bound_to)}`"
            )
        elif _is_taken(volume, claim):
            yield f"{lost} belongs to another claim"


def kept_claim_warnings(kept: Objects, present: Objects, live: LiveObjects, naming: Naming) -> Iterator[str]:
    """Warn of claims that were created again, and lack the former volume. `kept` has their former, unwritten versions."""
    claims = _bound_objects(kept.values(), places.CLAIMS)
    volumes = live.get_undeleted(claim.bound_to for claim in claims)
    for claim in claims:
        live_claim = present.get(claim.key)
        volume = volumes.get(claim.bound_to)
        if live_claim is None or live_claim.opaque:
            continue
        asks_for_former_volume = live_claim.bound_to == claim.bound_to
        is_taken_from_it = volume and _is_taken(volume, live_claim)
        if asks_for_former_volume and not is_taken_from_it:
            continue
        if volume is None or _is_taken(volume, claim):
            advice = f"That volume {'belongs to another claim' if volume else 'is gone'}"
        else:
            advice = (
                "To get that data back, save what you need from the present claim, whose own data may be deleted with "
                "it. Then delete the workload and the claim with kubectl, and run the task again"
            )
        yield (
            f"{naming.the(claim)} is kept, but does not have its former volume {_volume_name(claim)}, so the "
            f"application will not see its old data. {advice}"
        )


def _volumes_without_claim(writes: Objects, doomed: Objects, live: LiveObjects) -> Iterator[KubeObject]:
    """Find the volumes that will have no claim: written ones, and those whose claim is overwritten or doomed."""
    written_claims = (key for key, obj in writes.items() if obj.place.resource == places.CLAIMS)
    vanishing_claims = _bound_objects((*live.get(written_claims).values(), *doomed.values()), places.CLAIMS)
    their_volumes = after_writes(writes, live, (claim.bound_to for claim in vanishing_claims))
    bound_volumes = _bound_objects({**writes, **their_volumes}.values(), places.VOLUMES)
    volumes = [volume for volume in bound_volumes if volume.claim_uid]  # not those that are only reserved
    their_claims = after_writes(writes, live, (volume.bound_to for volume in volumes))
    claims = _without_doomed(their_claims, writes, doomed, live)
    for volume in volumes:
        claim = claims.get(volume.bound_to)
        if claim is None or not _is_bound(volume, claim):
            yield volume


def _without_doomed(objects: Objects, writes: Objects, doomed: Objects, live: LiveObjects) -> Objects:
    """Leave out the objects that Kubernetes will delete, for themselves or with their namespace."""
    namespace_keys = {obj.place.namespace_key for obj in objects.values()}
    namespaces = {**live.get(namespace_keys), **{key: writes[key] for key in namespace_keys & writes.keys()}}
    deleted = {*doomed, *(key for key, obj in namespaces.items() if obj.deleting)}
    return {key: obj for key, obj in objects.items() if deleted.isdisjoint((key, obj.place.namespace_key))}


def _bound_objects(objects: Iterable[KubeObject], resource: bytes) -> list[KubeObject]:
    return [obj for obj in objects if obj.place.resource == resource and obj.bound_to]


def _is_bound(volume: KubeObject, claim: KubeObject) -> bool:
    # A volume without a `claim_uid` is only reserved for that name, so any claim of that name fits.
    return volume.bound_to == claim.key and (claim.opaque or volume.claim_uid in (b"", claim.uid))


def _is_taken(volume: KubeObject, claim: KubeObject) -> bool:
    return bool(volume.bound_to) and not _is_bound(volume, claim)


def _volume_name(claim: KubeObject) -> str:
    return untrusted.key(claim.bound_to.rpartition(b"/")[2])


def _lost_dependents(disowned: Objects, naming: Naming) -> Iterator[Danger]:
    """Warn of objects whose owners get other UIDs. The garbage collector does not notice that at once."""
    if disowned:
        is_one = len(disowned) == 1
        owners, they, them = ("its owner", "It", "it") if is_one else ("their owners", "They", "them")
        yield Danger(
            Circumstance.DELETES_DEPENDENTS,
            f"{by_kind(disowned.values())} will lose {owners}, because `--overwrite` changes UIDs: "
            f"{naming.listed(disowned.values())}. {they} may keep running beside the restored objects, or block "
            f"those. Kubernetes may delete {them} at any later time, even a claim with its data. The clean way: save "
            "the data that you need, delete the re-created objects or their namespace with kubectl, and restore "
            "without `--overwrite`",
        )


def _unknown_encryption(writes: Objects, live: LiveObjects, *, foreign: bool) -> Iterator[Danger]:
    """Warn of values encrypted differently from all live ones of their resource. Only the API server knows its keys.

    If the values may be `foreign`, a key's name proves nothing: kubespray calls every cluster's key `key`.
    """
    by_resource = grouped(((obj.place.root, obj.place.resource), obj) for obj in writes.values())
    by_encryption_key = defaultdict(list)
    for objects in by_resource.values():
        unused = _unused_keys(objects, live)
        for obj in objects:
            if obj.encryption_key in unused or (foreign and obj.encryption_key):
                by_encryption_key[obj.encryption_key].append(obj)
    doubt = "a key of that name may be another key in this cluster" if foreign else "none in the cluster"
    for name, objects in sorted(by_encryption_key.items()):
        finding = (
            f"the key {untrusted.key(name)} encrypts {by_kind(objects)} of this plan, but {doubt}"
            if name
            else f"this plan has {by_kind(objects)} without encryption, but all in the cluster are encrypted"
        )
        needed = "that key" if name else "the provider `identity`"
        yield Danger(
            Circumstance.UNKNOWN_ENCRYPTION_KEY,
            f"{finding}. Unless the API servers' `--encryption-provider-config` has {needed}, every list that "
            "includes them will fail",
        )


def _unused_keys(of_one_resource: list[KubeObject], live: LiveObjects) -> set[bytes]:
    """Return these objects' encryption keys that no live one uses. b"" (unencrypted) counts only if live ones exist."""
    unused = {obj.encryption_key for obj in of_one_resource}
    has_objects = False
    for obj in live.like(of_one_resource):
        has_objects = True
        unused.discard(obj.encryption_key)
        if not unused:
            break
    return unused if has_objects else unused - {b""}
