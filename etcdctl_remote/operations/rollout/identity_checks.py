"""Find hosts whose etcd or data is not the member that the inventory names. Pure.

Each check returns a sentence for every host that fails it.
"""

from __future__ import annotations

from collections.abc import Collection

from ...observed.diagnosis import data_loss
from ...observed.diagnosis.other_clusters import advise_other_clusters, describe_other_data
from ...observed.disk import unmounted
from ...observed.foreign import STAYS
from ...observed.matching import advise_name, member_of
from ...observed.state import ClusterState, Data
from ..ownership import foreign, installed_by_others, other_cluster_reason
from .desired_state import DesiredState
from .membership import lost_data


def undeployed(want: DesiredState, now: ClusterState) -> dict[str, str]:
    return {
        name: "etcdctl-remote has not installed etcd on this host: run `deploy` first"
        for name, host in now.hosts.items()
        if host.installed is None
    }


def foreign_process(want: DesiredState, now: ClusterState) -> dict[str, str]:
    installed = {name: installed_by_others(want.cluster, host) for name, host in now.hosts.items()}
    return {
        name: f"{what}: {STAYS}"
        for name, host in now.hosts.items()
        if (what := installed[name])
        or (
            host.unit.running
            and host.unit.digest is None
            and host.token != want.generation.token
            and (
                what := "etcd runs from a unit that etcdctl-remote did not install "
                f"({host.unit.fragment}, {host.unit.program})"
            )
        )
    }


def foreign_data(want: DesiredState, now: ClusterState) -> dict[str, str]:
    return {name: what for name in now.hosts if (what := _foreign(want, now, name))}


def foreign_to_restore(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """Describe the data on hosts that belong to another cluster, or to an unknown one.

    An interrupted restore onto a blank host leaves data and its note, but perhaps no unit yet.
    """
    token, cluster = want.generation.token, want.cluster
    foreign = {
        name: _foreign(want, now, name)
        for name, host in now.hosts.items()
        if host.token != token
        and (cluster.paths.restore_note not in host.paths or Data.UNKNOWN in (host.data, host.wal))
    }
    others = {name: other_cluster_reason(cluster, host, token) for name, host in now.hosts.items()}
    return {name: what for name, what in (*foreign.items(), *others.items()) if what}


def _foreign(want: DesiredState, now: ClusterState, name: str) -> str:
    """Describe data on a host that is not, or may not be, ours, and what to do about it."""
    return _reinstalled(want, now, name) or foreign(want.cluster, now.hosts[name], want.generation.token)


def _reinstalled(want: DesiredState, now: ClusterState, name: str) -> str:
    """Give the advice for a member whose host was reinstalled and has data that is not that member's."""
    host, peer = now.hosts[name], want.cluster.peer_url(want.cluster.node(name))
    listed = now.has_quorum and any(peer in member.peer_urls for member in now.members)
    if not listed or host.data is not Data.MEMBER or host.installed or host.marker or host.foreign:
        return ""
    paths = want.cluster.paths
    old = {paths.data: "member"} | ({paths.wal: "[0-9]*"} if paths.wal else {})
    aside = " && ".join(
        f"mkdir -m 700 {path}/moved-aside.old && mv {path}/{what} {path}/moved-aside.old/"
        for path, what in old.items()
    )
    return (
        f"the cluster has a member on this host, but the data in {' and '.join(old)} belongs to another or an older "
        f"member. Move it aside with `sudo sh -c '{aside}'`, then run `replace-node --name {name}`"
    )


def other_cluster(want: DesiredState, now: ClusterState) -> dict[str, str]:
    identity, seen = want.cluster.paths.identity, {}
    fresh = want.generation.new_authorities
    for name, host in now.hosts.items():
        marker = host.marker
        if marker and not marker.cluster:
            seen[name] = (
                f"{identity} is missing or unreadable, so the cluster of this member is unknown. Put the file back, or "
                "write it again with the ids that `status` shows"
            )
        elif marker and marker.cluster != want.cluster.name:
            seen[name] = other_cluster_reason(want.cluster, host, None)
        elif marker and marker.name != name:
            seen[name] = (
                f"is member {marker.name}, not {name}: {advise_name(want.cluster, name, marker.name)}"
            )
        elif marker and not _known(want, now, name) and [host.cluster_id] != [marker.cluster_id]:
            seen[name] = (
                f"reports cluster id {host.cluster_id:x}, but {identity} has {marker.cluster_id:x}. If it was restored "
                f"from a snapshot, run `sudo sed -i s/{marker.cluster_id:x}/{host.cluster_id:x}/ {identity}` on {name}. "
                f"If not, stop etcd on {name} and move its data aside"
            )
        elif not fresh and (whose := other_cluster_reason(want.cluster, host, want.generation.token)):
            seen[name] = whose
    return seen


def _known(want: DesiredState, now: ClusterState, name: str) -> bool:
    """Whether other evidence shows that the host's cluster is ours. The deploy then corrects the host's marker."""
    id, held = now.hosts[name].cluster_id, want.generation.formed
    others = {host.marker.cluster_id for other, host in now.hosts.items() if host.marker and other != name}
    return list(now.cluster_ids) != [id] or (held is not None and held.cluster_id == id) or others == {id}


def other_members_data(want: DesiredState, now: ClusterState) -> dict[str, str]:
    return {name: what for name, host in now.hosts.items() if (what := describe_other_data(now, host))}


def two_clusters(want: DesiredState, now: ClusterState) -> dict[str, str]:
    return advise_other_clusters(now)


def former_member(names: Collection[str], want: DesiredState, now: ClusterState) -> dict[str, str]:
    """A member that was removed or has lost its data cannot rejoin under its old id."""
    seen = {}
    for name, host in ((name, now.hosts[name]) for name in names):
        mine = next(
            (m for m in now.members if want.cluster.peer_url(want.cluster.node(name)) in m.peer_urls), None
        )
        marked = host.marker.member_id if host.marker else host.member_id
        if host.data is Data.MEMBER and marked is not None and (mine is None or mine.id != marked):
            seen[name] = (
                f"has the data of member {marked:x}, which is not in the member list: run "
                f"`replace-node --name {name}` to move this data aside and add it as a new member"
            )
        elif mine and lost_data(mine, host):
            seen[name] = (
                f"was member {mine.id:x}, but {data_loss.describe_missing(want.cluster, host)}. "
                f"Run `replace-node --name {name}`. If its disk is just not mounted, mount it instead"
            )
    return seen


def wiped(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """Find members that lost their data or log. A reinstalled host has no marker, so the member list counts too."""
    paths, seen = want.cluster.paths, {}
    for name, host in now.hosts.items():
        lost = [(paths.data, host.data)] if host.data is not Data.MEMBER else []
        lost += [(paths.wal, host.wal)] if paths.wal and host.wal is not Data.MEMBER else []
        id = host.marker.member_id if host.marker else _published(want, now, name)
        if lost and data_loss.runs_without_data(want.cluster, host):
            seen[name] = data_loss.runs_without_data_advice(
                name, data_loss.describe_missing(want.cluster, host)
            )
        elif lost and (fix := unmounted(host)):
            seen[name] = f"was a member, but {fix}"
        elif lost and id is not None:
            what = " and ".join(f"{path} {data_loss.HOLDS[data]}" for path, data in lost)
            fix = f"replace it with `replace-node --name {name}`"
            if not (now.has_quorum or now.uncertain):
                fix = f"get the quorum back first: {data_loss.advise_start(want.cluster, now)}"
            seen[name] = f"was member {id:x}, but {what}. {data_loss.NEVER_START} {fix}"
    return seen


def _published(want: DesiredState, now: ClusterState, name: str) -> int | None:
    """Return the id of a node's member in the member list, at any address, if it has ever been ready."""
    member = member_of(want.cluster, now, want.cluster.node(name))
    return member.id if member and member.started else None
