"""Which objects Kubernetes' controllers make and remove by themselves. Pure."""

from __future__ import annotations

from ....observed.kubernetes import places
from ....observed.kubernetes.objects import KubeObject

_SHORT_LIVED = (b"events", b"leases")
_DISPOSABLE = (places.PODS, b"endpointslices")
"""Their owners remove them at any time, and make others, mostly under new names."""
_REMADE_IN_PLACE = (b"replicasets", b"controllerrevisions")
"""Their owners make the current one again under the same name. The others are history, which nothing makes again."""
_RUN_WHEN_WRITTEN = (places.JOBS, places.PODS)


def is_left_to_controllers(each: KubeObject) -> bool:
    """Whether an object describes a moment that has passed, or was being deleted anyway."""
    return each.deleting or each.place.resource in _SHORT_LIVED or is_disposable(each)


def is_disposable(each: KubeObject) -> bool:
    """Whether a controller routinely removes an object, and makes what it needs instead.

    The API server does that with the IPAddress of each Service.
    """
    resource = each.place.resource
    return resource == b"ipaddresses" or (resource in _DISPOSABLE and bool(each.owners))


def is_replaceable(each: KubeObject) -> bool:
    """Whether a controller's object under the same key does the same work."""
    return is_disposable(each) or (each.place.resource in _REMADE_IN_PLACE and bool(each.owners))


def may_be_written_twice(each: KubeObject) -> bool:
    """A Job or a Pod may be gone because it has done its work, and would do it again."""
    return not is_left_to_controllers(each) and each.place.resource not in _RUN_WHEN_WRITTEN
