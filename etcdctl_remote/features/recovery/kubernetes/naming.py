"""How messages name and count objects. All names come from a backup or a cluster, so they are escaped here. Pure."""

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from ....values import untrusted
from ....values.quantities import join_first
from .objects import KubeObject

MAX_NAMES = 100
"""The most objects that a message names."""
_USUALLY_ENCRYPTED = {b"secrets": b"Secret", b"configmaps": b"ConfigMap"}  # encryption hides the kind


@dataclass(frozen=True)
class Naming:
    """Names objects. Those outside the namespace that is being restored get their namespace too."""

    home: bytes = b""  # the namespace that is being restored

    def name(self, obj: KubeObject) -> str:
        """Write `web`, or `shop/web`."""
        namespace = obj.place.namespace
        parts = (obj.place.name,) if namespace in (b"", self.home) else (namespace, obj.place.name)
        return "/".join(map(untrusted.key, parts))

    def the(self, obj: KubeObject) -> str:
        """Write `the Service web`."""
        return f"the {kind_of(obj)} {self.name(obj)}"

    def word(self, obj: KubeObject) -> str:
        """Write `Service/web`, for lists."""
        return f"{kind_of(obj)}/{self.name(obj)}"

    def listed(self, objects: Iterable[KubeObject]) -> str:
        return join_limited(sorted(map(self.word, objects)))


def kind_of(obj: KubeObject) -> str:
    """Name an object's kind, or else its resource."""
    return untrusted.key(obj.kind or _USUALLY_ENCRYPTED.get(obj.place.resource, obj.place.plural), 64)


def by_kind(objects: Iterable[KubeObject]) -> str:
    """Write `2 Deployments, 1 Service`."""
    counts = sorted(Counter(map(kind_of, objects)).items())
    return join_limited([f"{count} {kind if count == 1 else _plural(kind)}" for kind, count in counts])


def join_limited(words: list[str]) -> str:
    return join_first(words, MAX_NAMES)


def _plural(kind: str) -> str:
    if kind.endswith("s"):
        return f"{kind}es" if kind.endswith("ss") else kind  # Ingress: Ingresses; Endpoints stays
    return re.sub("(?<=[^aeiou])y$", "ie", kind) + "s"  # Policy: Policies; Gateway: Gateways
