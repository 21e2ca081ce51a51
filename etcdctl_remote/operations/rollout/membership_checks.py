"""Where inventory and member list do not agree, and the task that puts each difference right. Pure."""

from __future__ import annotations

from ...observed.data_loss import joining
from ...observed.state import ClusterState, Data, HostState, Member
from . import pending_change
from .desired_state import Wish
from .membership import elsewhere, ported, way_back


def interrupted(want: Wish, now: ClusterState) -> dict[str, str]:
    """Name the unfinished removal or replacement that explains why a node differs from the member list."""
    pending = pending_change.advice(want.cluster, now)
    return {name: line for name, line in pending.items() if name in undeployable(want, now)}


def undeployable(want: Wish, now: ClusterState) -> dict[str, str]:
    """Leave out those that the plan moves; who is elsewhere has to move before anything else is judged by its address."""
    going = moving(want, now)
    found = {name: what for name, what in strangers(want, now).items() if name not in going}
    away = elsewhere(want.cluster, now).keys() - going.keys()
    return {name: what for name, what in found.items() if name in away} or found


def moving(want: Wish, now: ClusterState) -> dict[str, Member]:
    """Find the voters that a plan takes to another peer URL: to another port all, to another address whom it is about."""
    away, other_port = elsewhere(want.cluster, now), ported(want.cluster, now)
    return {name: member for name, member in away.items() if name in want.moving or name in other_port}


def strangers(want: Wish, now: ClusterState) -> dict[str, str]:
    """Nodes that are no member, members that are in no inventory, and those that are listed elsewhere."""
    if not now.members:
        return {}
    wanted = {want.cluster.peer_url(node): node.name for node in want.cluster.nodes}
    listed = {peer: member for member in now.members for peer in member.peer_urls}
    elsewhere = _elsewhere(want, now)
    seen = {
        name: f"{peer} is no member of the cluster: `{_task(now, name)} --name {name}`"
        for peer, name in wanted.items()
        if peer not in listed
    }
    seen |= {
        node: f"the inventory gives it {want.cluster.peer_url(want.cluster.node(node))}, its membership says "
        f"{' '.join(member.peer_urls)}: {way_back(want.cluster, want.cluster.node(node), member)}"
        for node, member in elsewhere.items()
    }
    for peer, member in listed.items():
        if member in elsewhere.values():
            continue
        name = wanted.get(peer)
        if (
            name
            and not member.started
            and _fresh(now, name)
            and (what := _unstarted(want, now, name, member))
        ):
            seen[name] = what
        if name and (id := _former(now, now.hosts[name])):
            seen[name] = (
                f"is listed as member {member.id:x}, and has the data of member {id:x}, which was removed for good: "
                f"`replace-node --name {name}` moves that aside and adds it anew"
            )
        if name is None:
            seen[member.name or f"{member.id:x}"] = (
                f"member {member.id:x} at {peer} is in no inventory: put it there, or "
                f"`remove-node --name {member.name or format(member.id, 'x')}`"
            )
    return seen


def _former(now: ClusterState, host: HostState) -> int | None:
    """Return the id of the member whose data lies there, if it was removed; of another cluster's others speak."""
    if host.written_by and host.written_by[0] not in now.cluster_ids:
        return None
    return host.holds if all(member.id != host.holds for member in now.members) else None


def _unstarted(want: Wish, now: ClusterState, name: str, member: Member) -> str:
    """Say why a deploy does not start a member for the first time; empty for one of the first, as long as all are listed.

    etcd makes the id of a cluster of its first members: where another list is given it begins another cluster.
    """
    cluster, founding = want.bootstrap_ids(want.cluster.node(name))
    if member.id != founding:
        return (
            f"is listed as member {member.id:x}, which somebody added and nobody started: "
            f"`add-node --name {name}` goes on with it"
        )
    if now.cluster_ids and cluster not in now.cluster_ids:
        return (
            "is one of the first members and never started, and the inventory names others than the first by now: it "
            f"would begin a cluster of its own: `replace-node --name {name}` adds it anew"
        )
    return ""


def _task(now: ClusterState, name: str) -> str:
    """Name the task for a node that is not listed: it may have been a member, by its data or by the name of one that is."""
    listed = any(member.name == name for member in now.members)
    return "replace-node" if listed else joining(now.hosts[name])


def _elsewhere(want: Wish, now: ClusterState) -> dict[str, Member]:
    """Find the nodes whose own member, by the id they report, is listed at another peer URL than the wanted."""
    found = {}
    for node in want.cluster.nodes:
        host = now.hosts[node.name]
        id = host.marker.member_id if host.marker and host.member_id is None else host.member_id
        member = next((member for member in now.members if member.id == id), None)
        if member and want.cluster.peer_url(node) not in member.peer_urls:
            found[node.name] = member
    return found


def _fresh(now: ClusterState, name: str) -> bool:
    return now.hosts[name].data is not Data.MEMBER and now.hosts[name].marker is None
