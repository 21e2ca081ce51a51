"""What a restore needs to know of an object: its metadata, and a few fields of six built-in kinds. Pure.

A pair such as `(5, "uid")` is a field's protobuf number (k8s.io's `generated.proto`) and its JSON name. Texts stay bytes.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from hashlib import sha256
from typing import NamedTuple

from ....observed.data.keys import KeyValue
from ....values.groups import grouped
from . import places
from .places import KubePlace, place_of
from .stored_value import Fields, decode, encryption_key

_METADATA = (1, "metadata")
_SPEC = (2, "spec")
_STATUS = (3, "status")
_HIGHEST_PORT = 65535


class OwnerReference(NamedTuple):
    """An entry of `ownerReferences`. The owner is in the same namespace, or in none."""

    kind: bytes
    name: bytes
    uid: bytes


@dataclass(frozen=True, slots=True)
class KubeObject:
    """An object, without its content. Of an encrypted one, only the key is known."""

    key: bytes
    place: KubePlace
    digest: bytes  # of its stored value
    created: int
    """The revision at which its key was created; only known from a member."""
    encryption_key: bytes
    kind: bytes
    version: bytes
    """The version of its API group in which it is stored."""
    uid: bytes
    owners: tuple[OwnerReference, ...]
    deleting: bool
    finalizers: tuple[bytes, ...]
    addresses: tuple[bytes, ...] = ()
    """Of a Service: its cluster IPs and its node ports."""
    bound_to: bytes = b""
    """Of a claim, the key of its volume. Of a volume, the key of its claim."""
    claim_uid: bytes = b""
    """Of a volume: the UID of its claim, unless it is only reserved for that name."""
    retained: bool = False
    """Of a volume: whether its disk outlives its claim."""
    unfinished: bool = False
    """Of a Job: whether it has neither completed nor failed."""
    failures: tuple[bytes, ...] = ()
    """Of a namespace: what the controller that deletes its objects reports as failed."""
    versions: tuple[bytes, ...] = ()
    """Of a CustomResourceDefinition: the versions of its custom resource."""

    @property
    def opaque(self) -> bool:
        """Whether its metadata cannot be read, as when it is encrypted."""
        return not self.uid

    def is_named_by(self, owner: OwnerReference) -> bool:
        """Whether a reference with this object's name refers to it. Without a UID, the resource must fit the kind."""
        if self.opaque:
            # Drop a final y, because the kind `NetworkPolicy` has the resource `networkpolicies`.
            return self.place.plural.startswith(owner.kind.lower().removesuffix(b"y"))
        return self.uid == owner.uid


Objects = Mapping[bytes, KubeObject]
"""Objects by their keys."""


class OwnerIndex:
    def __init__(self, objects: Iterable[KubeObject]) -> None:
        self._by_name = grouped(((each.place.namespace, each.place.name), each) for each in objects)

    def owners_of(self, dependent: KubeObject) -> list[KubeObject]:
        return [match for owner in dependent.owners for match in self.find(dependent, owner)]

    def find(self, dependent: KubeObject, owner: OwnerReference) -> list[KubeObject]:
        namespaces = dict.fromkeys((dependent.place.namespace, b""))  # its own, then cluster-wide
        named = (each for namespace in namespaces for each in self._by_name.get((namespace, owner.name), ()))
        return [each for each in named if each.is_named_by(owner)]


def read_objects(entries: Iterable[KeyValue]) -> dict[bytes, KubeObject]:
    """Read those entries that are Kubernetes'."""
    return {each.key: each for each in map(read_object, entries) if each}


def read_object(entry: KeyValue) -> KubeObject | None:
    """Read an entry; None if its key is not Kubernetes'."""
    place = place_of(entry.key)
    if place is None:
        return None
    type_meta, body = decode(entry.value)
    metadata = next(iter(body.at(_METADATA)), Fields())
    generic = KubeObject(
        entry.key,
        place,
        sha256(entry.value).digest(),
        entry.created,
        encryption_key(entry.value),
        kind=type_meta.text((2, "kind")),
        version=type_meta.text((1, "apiVersion")).rpartition(b"/")[2],
        uid=metadata.text((5, "uid")),
        owners=tuple(map(_owner, metadata.at((13, "ownerReferences")))),
        deleting=bool(metadata.at((9, "deletionTimestamp"))),
        finalizers=tuple(metadata.texts((14, "finalizers"))),
    )
    read_more = _READERS.get(place.resource)
    return read_more(generic, body) if read_more and not generic.opaque else generic


def _owner(reference: Fields) -> OwnerReference:
    kind, name, uid = map(reference.text, ((1, "kind"), (3, "name"), (4, "uid")))
    return OwnerReference(kind, name, uid)


def _service(service: KubeObject, body: Fields) -> KubeObject:
    ips = [*body.texts(_SPEC, (3, "clusterIP")), *body.texts(_SPEC, (18, "clusterIPs"))]
    ports = body.numbers(_SPEC, (1, "ports"), (5, "nodePort"))
    ports += body.numbers(_SPEC, (12, "healthCheckNodePort"))
    addresses = [ip for ip in ips if ip not in (b"", b"None")]  # `None`: a headless Service
    addresses += [b"%d" % port for port in ports if 0 < port <= _HIGHEST_PORT]
    return replace(service, addresses=tuple(dict.fromkeys(addresses)))


def _claim(claim: KubeObject, body: Fields) -> KubeObject:
    volume = body.text(_SPEC, (3, "volumeName"))
    return replace(claim, bound_to=claim.place.key_of(places.VOLUMES, volume)) if volume else claim


def _volume(volume: KubeObject, body: Fields) -> KubeObject:
    fields = ((2, "namespace"), (3, "name"), (4, "uid"))
    namespace, name, uid = (body.text(_SPEC, (4, "claimRef"), field) for field in fields)
    claim = volume.place.key_of(places.CLAIMS, name, namespace)
    retained = body.text(_SPEC, (5, "persistentVolumeReclaimPolicy")) == b"Retain"
    return replace(volume, bound_to=claim, claim_uid=uid, retained=retained) if name else volume


def _job(job: KubeObject, body: Fields) -> KubeObject:
    conditions = _true_conditions(body.at(_STATUS, (1, "conditions")))
    return replace(job, unfinished=b"Complete" not in conditions and b"Failed" not in conditions)


def _namespace(namespace: KubeObject, body: Fields) -> KubeObject:
    conditions = _true_conditions(body.at(_STATUS, (2, "conditions")))
    failed = (condition for name, condition in conditions.items() if name.endswith(b"Failure"))
    return replace(namespace, failures=tuple(condition.text((6, "message")) for condition in failed))


def _definition(definition: KubeObject, body: Fields) -> KubeObject:
    return replace(definition, versions=tuple(body.texts(_SPEC, (7, "versions"), (1, "name"))))


def _true_conditions(conditions: Iterable[Fields]) -> dict[bytes, Fields]:
    return {each.text((1, "type")): each for each in conditions if each.text((2, "status")) == b"True"}


_READERS = {
    places.SERVICES: _service,
    places.CLAIMS: _claim,
    places.VOLUMES: _volume,
    places.JOBS: _job,
    places.NAMESPACES: _namespace,
    places.DEFINITIONS: _definition,
}
