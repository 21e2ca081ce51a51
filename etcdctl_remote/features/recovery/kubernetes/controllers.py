"""Which objects Kubernetes' controllers make and remove by themselves. Pure."""

from . import places
from .objects import KubeObject

_SHORT_LIVED = (b"events", b"leases")
_DISPOSABLE = (places.PODS, b"endpointslices")
"""Resources whose owners remove them at any time, and make others, mostly under new names."""
_REMADE_IN_PLACE = (b"replicasets", b"controllerrevisions")
"""Resources whose owners make the current object again under the same name. Nothing makes the older ones again."""
_RUN_WHEN_WRITTEN = (places.JOBS, places.PODS)


def is_left_to_controllers(obj: KubeObject) -> bool:
    """Whether an object is not worth restoring: it is short-lived, disposable, or was being deleted anyway."""
    return obj.deleting or obj.place.resource in _SHORT_LIVED or is_disposable(obj)


def is_disposable(obj: KubeObject) -> bool:
    """Whether a controller routinely removes an object, and makes what it needs instead.

    An IPAddress counts even without an owner: the API server keeps one for each Service.
    """
    resource = obj.place.resource
    return resource == b"ipaddresses" or (resource in _DISPOSABLE and bool(obj.owners))


def is_replaceable(obj: KubeObject) -> bool:
    """Whether it does no harm if a controller makes its own object under this key, in place of the restored one."""
    return is_disposable(obj) or (obj.place.resource in _REMADE_IN_PLACE and bool(obj.owners))


def may_be_written_twice(obj: KubeObject) -> bool:
    """Whether a second write is safe. A Job or a Pod may be gone because it has done its work, and would do it again."""
    return not is_left_to_controllers(obj) and obj.place.resource not in _RUN_WHEN_WRITTEN
