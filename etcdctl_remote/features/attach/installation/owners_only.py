"""Decide which attached members no task may stop, and say what their owner does instead. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass

from ....engine.installation.discovery.found import FoundEtcd
from ....engine.installation.discovery.platforms import WITH_ETCDUTL
from ....errors import Refused
from ....remote.runners import Stoppable
from ....values.codes import Coded
from .locate import Located

_NO_VOLUME = "its data is in no volume that the host can reach, so it may be lost with its container"
_GIVE_VOLUME = "run `backup` while it runs. If that succeeds, create it again with a volume, and run `restore --from latest`"


@dataclass(frozen=True)
class OwnersOnly:
    """Why only its owner stops and starts a member, and the advice on how to restore its data by hand."""

    reason: str
    restore: str


def owners_only(node: str, etcd: FoundEtcd) -> OwnersOnly | None:
    """Return None if tasks may stop and start the member."""
    platform = etcd.platform
    if platform and platform.restore:
        return OwnersOnly(f"etcd is a part of {platform.name}", platform.fill_in(platform.restore, etcd.data))
    if not isinstance(etcd.runner, Stoppable):
        return OwnersOnly("nothing on the host would start etcd", f"first {etcd.runner.advise_start(node)}")
    if _lacks_volume(etcd):
        return OwnersOnly(_NO_VOLUME, _GIVE_VOLUME)
    if etcd.why_stop_unsafe:
        return OwnersOnly(etcd.why_stop_unsafe, "run `backup`, change that, and run the task again")
    if etcd.fellow_members:
        restore = WITH_ETCDUTL.format(stop="stop all members", data=etcd.data)
        return OwnersOnly(_describe_shared_host(etcd), restore)
    return None


def refuse_owners_restore(node: str, member: Located) -> None:
    if restriction := owners_only(node, member.etcd):
        raise Refused.unchanged(
            f"{node} cannot be restored in place: {restriction.reason}", restriction.restore
        )


def refuse_owners_restart(node: str, member: Located) -> None:
    if restriction := owners_only(node, member.etcd):
        message = f"only its owner restarts {node}: {restriction.reason}"
        raise Refused.unchanged(message, f"`may --act restart --node {node}` says when that is safe")


def refuse_shared_hosts(members: Mapping[str, Located]) -> None:
    """Refuse any change where a host has several members: the safety check sees only one of them."""
    for node, member in members.items():
        if member.etcd.fellow_members:
            message = f"{node}: {_describe_shared_host(member.etcd)}, so tasks only look at it and back it up"
            raise Refused.unchanged(Coded("not-managed", message))


def volume_warning(node: str, etcd: FoundEtcd) -> str:
    return f"{node}: {_NO_VOLUME}. To be safe, {_GIVE_VOLUME}" if _lacks_volume(etcd) else ""


def _lacks_volume(etcd: FoundEtcd) -> bool:
    return not etcd.has_volume and not etcd.why_settings_unknown  # unknown settings hide the volumes too


def _describe_shared_host(etcd: FoundEtcd) -> str:
    return f"it shares its host with {' and '.join(etcd.fellow_members)}"
