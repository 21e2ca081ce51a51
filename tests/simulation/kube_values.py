"""Keys and values as an API server stores them. The tests with a real API server confirm the field numbers."""

import json
from dataclasses import dataclass, field, replace
from typing import Any

from etcdctl_remote.etcd.api.protobuf import message
from etcdctl_remote.observed.data.keys import KeyValue

RESOURCES = {
    "Service": "services/specs",
    "Endpoints": "services/endpoints",
    "Widget": "example.com/widgets",
    "Tenant": "example.com/tenants",
    "CustomResourceDefinition": "apiextensions.k8s.io/customresourcedefinitions",
}
"""The resource names that are not simply the plural of their kind."""
_CLUSTER_WIDE = ("Namespace", "PersistentVolume", "Tenant", "CustomResourceDefinition", "ClusterRoleBinding")
# Protobuf field numbers, by the name of the enclosing field. The empty name is the object itself.
_NUMBERS = {
    "": {"metadata": 1, "spec": 2, "status": 3, "padding": 99},
    "metadata": {"name": 1, "uid": 5, "deletionTimestamp": 9, "ownerReferences": 13, "finalizers": 14},
    "ownerReferences": {"kind": 1, "name": 3, "uid": 4},
    "spec": {
        "ports": 1,
        "clusterIP": 3,
        "volumeName": 3,
        "claimRef": 4,
        "persistentVolumeReclaimPolicy": 5,
        "healthCheckNodePort": 12,
        "clusterIPs": 18,
    },
    "ports": {"nodePort": 5},
    "claimRef": {"namespace": 2, "name": 3, "uid": 4},
    "conditions": {"type": 1, "status": 2, "message": 6},
}


@dataclass(frozen=True)
class Stored:
    """One Kubernetes object as etcd stores it."""

    kind: str
    name: str
    namespace: str = "shop"
    life: str = "old"
    """Distinguishes an object from one that is created again under the same name."""
    owners: tuple[Stored, ...] = ()
    deleting: bool = False
    finalizers: tuple[str, ...] = ()
    body: dict[str, Any] = field(default_factory=dict, hash=False)
    encrypted: str = ""
    """The name of the key that encrypts it; empty if it is not encrypted."""
    as_json: bool = False
    root: str = "/registry"

    @property
    def resource(self) -> str:
        return RESOURCES.get(self.kind, f"{self.kind.lower()}s")

    @property
    def home(self) -> str:
        """The namespace in the object's key; empty for a cluster-wide object."""
        return "" if self.kind in _CLUSTER_WIDE else self.namespace

    @property
    def key(self) -> bytes:
        return "/".join(filter(None, (self.root, self.resource, self.home, self.name))).encode()

    @property
    def uid(self) -> str:
        return f"{self.life} {self.kind} {self.home} {self.name}"

    @property
    def value(self) -> bytes:
        plain = self._plain()
        # Reversing the bytes stands in for encryption.
        return f"k8s:enc:aesgcm:v1:{self.encrypted}:".encode() + plain[::-1] if self.encrypted else plain

    @property
    def entry(self) -> KeyValue:
        return KeyValue(self.key, self.value)

    def but(self, **changes: Any) -> Stored:
        return replace(self, **changes)

    def _plain(self) -> bytes:
        owners = [{"kind": each.kind, "name": each.name, "uid": each.uid} for each in self.owners]
        metadata = {
            "name": self.name,
            "uid": self.uid,
            "ownerReferences": owners,
            "finalizers": list(self.finalizers),
        }
        if self.deleting:
            metadata["deletionTimestamp"] = "2027-01-01T00:00:00Z"
        document = {"metadata": metadata, **self.body}
        # Custom resources, whose group has a dot, are stored as JSON.
        if self.as_json or "." in self.resource:
            return json.dumps({"apiVersion": "example.com/v1", "kind": self.kind, **document}).encode()
        numbers = _NUMBERS | {"status": {"conditions": 2 if self.kind == "Namespace" else 1}}
        type_meta = message({1: b"v1", 2: self.kind.encode()})
        return b"k8s\0" + message({1: type_meta, 2: _encode("", document, numbers)})


def _encode(name: str, value: Any, numbers: dict[str, dict[str, int]]) -> Any:
    if not isinstance(value, dict):
        return value.encode() if isinstance(value, str) else value
    return b"".join(
        message({numbers[name][key]: _encode(key, item, numbers)})
        for key, items in value.items()
        for item in (items if isinstance(items, list) else [items])
    )


def definition(plural: str = "widgets", version: str = "v1") -> Stored:
    return Stored(
        "CustomResourceDefinition", f"{plural}.example.com", body={"spec": {"versions": [{"name": version}]}}
    )


def service(name: str, ip: str, port: int = 0, **fields: Any) -> Stored:
    spec = {"clusterIP": ip, "clusterIPs": [ip], "ports": [{"nodePort": port}]}
    return Stored("Service", name, body={"spec": spec}, **fields)


def claim_and_volume(name: str, **fields: Any) -> tuple[Stored, Stored]:
    claim = Stored("PersistentVolumeClaim", name, body={"spec": {"volumeName": f"disk-{name}"}}, **fields)
    reference = {"namespace": claim.namespace, "name": name, "uid": claim.uid}
    return claim, Stored("PersistentVolume", f"disk-{name}", body={"spec": {"claimRef": reference}})
