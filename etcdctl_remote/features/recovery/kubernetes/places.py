"""Where Kubernetes stores an object: `ROOT/RESOURCE/NAMESPACE/NAME`, without the namespace if it has none. Pure.

RESOURCE is one word (`pods`), or two after `services` or a dotted API group (`example.com/widgets`). Only the position
tells a namespace from a name: `/registry/clusterroles/shop` is not in the namespace `shop`.
"""

import re
from dataclasses import dataclass
from typing import NamedTuple

REGISTRY = b"/registry/"
OPENSHIFT = b"/kubernetes.io/"
ROOTS = (REGISTRY, OPENSHIFT, b"/openshift.io/")
"""OpenShift keeps Kubernetes' resources below the second, and its own below the third."""

NAMESPACES = b"namespaces"
SERVICES = b"services/specs"
ENDPOINTS = b"services/endpoints"
CLAIMS = b"persistentvolumeclaims"
VOLUMES = b"persistentvolumes"
JOBS = b"jobs"
PODS = b"pods"
DEFINITIONS = b"apiextensions.k8s.io/customresourcedefinitions"
_API_SERVICES = b"apiregistration.k8s.io/apiservices"

NAMESPACE_FOLDERS = tuple(root + NAMESPACES + b"/" for root in (REGISTRY, OPENSHIFT))
NAMESPACE_NAME = re.compile("[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
_KEY = re.compile(
    b"(%s)" % b"|".join(map(re.escape, ROOTS))  # ROOT/
    + rb"((?:services|[^/.]*\.[^/]*)/[^/]+|[^/]+)/"  # RESOURCE/, of two words or one
    + rb"(?:([^/]+)/)?([^/]+)"  # [NAMESPACE/]NAME
)


class KubePlace(NamedTuple):
    """The parts of an object's key."""

    root: bytes
    resource: bytes
    namespace: bytes
    name: bytes

    @property
    def folder(self) -> bytes:
        """The prefix of all objects with this resource and this namespace."""
        return self.root + b"".join(part + b"/" for part in (self.resource, self.namespace) if part)

    @property
    def key(self) -> bytes:
        return self.folder + self.name

    @property
    def plural(self) -> bytes:
        """The resource as kubectl calls it. A few old names differ: nodes are stored as `minions`."""
        return b"services" if self.resource == SERVICES else self.resource.rpartition(b"/")[2]

    def key_of(self, resource: bytes, name: bytes, namespace: bytes = b"") -> bytes:
        """Return the key of a built-in object in the same cluster."""
        return KubePlace(REGISTRY if self.root == REGISTRY else OPENSHIFT, resource, namespace, name).key

    @property
    def namespace_key(self) -> bytes:
        """The key of the object's namespace; empty if it has none."""
        return self.key_of(NAMESPACES, self.namespace) if self.namespace else b""

    @property
    def service_key(self) -> bytes:
        """The key of the Service to which Endpoints belong; empty for any other resource."""
        return self.key_of(SERVICES, self.name, self.namespace) if self.resource == ENDPOINTS else b""

    @property
    def definition_key(self) -> bytes:
        """The key of a custom resource's definition; empty for a built-in resource."""
        group, _, plural = self.resource.rpartition(b"/")
        is_custom = b"." in group and self.resource not in (DEFINITIONS, _API_SERVICES)
        return self.key_of(DEFINITIONS, plural + b"." + group) if is_custom else b""


def place_of(key: bytes) -> KubePlace | None:
    """Split a key; None if it is not Kubernetes'."""
    match = _KEY.fullmatch(key)
    return KubePlace(*match.groups(b"")) if match else None


@dataclass(frozen=True)
class NamespaceKeys:
    """The key of a namespace, and the keys of all objects in it."""

    name: bytes

    def __contains__(self, key: object) -> bool:
        # Look for the name as a substring before parsing the key: a backup has millions of keys.
        place = place_of(key) if isinstance(key, bytes) and self.name in key else None
        if place is None:
            return False
        return self.name == (place.name if place.resource == NAMESPACES else place.namespace)
