"""How messages name and count objects. All names come from a backup or a cluster, so they are escaped here. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from ....observed.kubernetes.objects import KubeObject
from ....values import untrusted

MAX_NAMES = 100
"""The most objects that a message names."""
_USUALLY_ENCRYPTED = {b"secrets": b"Secret", b"configmaps": b"ConfigMap"}


@dataclass(frozen=True)
class Naming:
    """Names objects. Those outside the namespace that is being restored get their namespace too."""

    home: bytes = b""

    def name(self, each: KubeObject) -> str:
        """Write `web`, or `shop/web`."""
        namespace = each.place.namespace
        parts = (each.place.name,) if namespace in (b"", self.home) else (namespace, each.place.name)
        return "/".join(map(untrusted.key, parts))

    def the(self, each: KubeObject) -> str:
        """Write `the Service web`."""
        return f"the {kind_of(each)} {self.name(each)}"

    def word(self, each: KubeObject) -> str:
        """Write `Service/web`, for lists."""
        return f"{kind_of(each)}/{self.name(each)}"

    def listed(self, objects: Iterable[KubeObject]) -> str:
        return shortened(sorted(map(self.word, objects)))


def kind_of(each: KubeObject) -> str:
    """Name an object's kind, or else its resource."""
    return untrusted.key(each.kind or _USUALLY_ENCRYPTED.get(each.place.resource, each.place.plural), 64)


def by_kind(objects: Iterable[KubeObject]) -> str:
    """Write `2 Deployments, 1 Service`."""
    counts = sorted(Counter(map(kind_of, objects)).items())
    return shortened([f"{count} {kind if count == 1 else _plural(kind)}" for kind, count in counts])


def shortened(words: list[str]) -> str:
    more = f" and {len(words) - MAX_NAMES} more" if len(words) > MAX_NAMES else ""
    return ", ".join(words[:MAX_NAMES]) + more


def _plural(kind: str) -> str:
    if kind.endswith("s"):
        return f"{kind}es" if kind.endswith("ss") else kind
    return re.sub("(?<=[^aeiou])y$", "ie", kind) + "s"
