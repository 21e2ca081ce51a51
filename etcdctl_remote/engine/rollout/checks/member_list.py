"""Differences between the inventory and the member list, and the task that fixes each. Pure."""

from ....desired.inventory.model import ClusterSpec, NodeSpec
from ....errors import Refused
from ....observed.diagnosis.data_loss import task_to_join
from ....observed.member.matching import (
    advise_name,
    advise_peer_url,
    member_at_url,
    member_of,
    other_port,
    peer_url,
)
from ....observed.member.member_state import Member
from ....observed.state import ClusterState, Data, HostState
from ....values.codes import reports
from ....values.finding import Finding
from .. import pending_change
from ..desired_state import DesiredState


def interrupted_changes(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Name the unfinished removal or replacement that explains why a node differs from the member list."""
    pending = pending_change.advice(desired.cluster, state)
    return {
        name: finding.sentence for name, finding in pending.items() if name in undeployable(desired, state)
    }


@reports("members-differ")
def unexplained_differences(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Return the differences that no unfinished task explains: the usual advice could undo such a task."""
    pending = interrupted_changes(desired, state)
    return {name: reason for name, reason in undeployable(desired, state).items() if name not in pending}


def undeployable(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Return the differences that a deploy does not resolve. If voters are at wrong addresses, return only those."""
    movers = moving_voters(desired, state)
    unresolved = {name: reason for name, reason in differences(desired, state).items() if name not in movers}
    misplaced = misplaced_voters(desired.cluster, state)
    return {name: reason for name, reason in unresolved.items() if name in misplaced} or unresolved


def missing_nodes(desired: DesiredState, state: ClusterState) -> list[str]:
    """Name the reachable nodes that are not members, are learners, or were added and never started."""
    return [
        node.name
        for node in desired.cluster.without(desired.cluster.leaving).nodes
        if node.name in state.hosts and _is_missing(desired, state, node)
    ]


def _is_missing(desired: DesiredState, state: ClusterState, node: NodeSpec) -> bool:
    """Whether a node needs `add-node`. A founding member that never started does not: `deploy` starts it."""
    member = member_of(desired.cluster, state, node)
    if member is None or member.learner:
        return True
    return not member.started and member.id != desired.bootstrap_member_id(node)


def moving_voters(desired: DesiredState, state: ClusterState) -> dict[str, Member]:
    """Find the voters whose peer URL a deploy changes: those in `desired.moving`, and all whose port changes."""
    return {
        name: member
        for name, member in misplaced_voters(desired.cluster, state).items()
        if name in desired.moving or other_port(desired.cluster, desired.cluster.node(name), member)
    }


def misplaced_voters(cluster: ClusterSpec, state: ClusterState) -> dict[str, Member]:
    """Find the voters that are listed at another peer URL than the inventory gives their nodes."""
    misplaced = {}
    for node in cluster.nodes:
        member = member_of(cluster, state, node)
        if member is None or not member.started or member.learner:
            continue
        if peer_url(cluster, node) not in ("", *member.peer_urls):  # empty if the address is unknown
            misplaced[node.name] = member
    return misplaced


def refuse_misplaced(cluster: ClusterSpec, state: ClusterState) -> None:
    """Refuse while voters are not at their inventory addresses: a new member would not find them."""
    if misplaced := misplaced_voters(cluster, state):
        advice = [advise_peer_url(cluster, cluster.node(name), member) for name, member in misplaced.items()]
        raise Refused.unchanged(
            f"the inventory has a new address for {', '.join(misplaced)}",
            "; ".join(dict.fromkeys(map(str, advice))),
            {name: f"is still at {' '.join(member.peer_urls)}" for name, member in misplaced.items()},
        )


def misnamed_nodes(cluster: ClusterSpec, state: ClusterState) -> dict[str, Finding]:
    """Find the nodes whose hosts run a member of this cluster with another name."""
    markers = {name: host.marker for name, host in state.hosts.items() if host.marker}
    return {
        name: Finding(
            "wrong-name", f"is member {marker.name}, not {name}", advise_name(cluster, name, marker.name)
        )
        for name, marker in markers.items()
        if marker.cluster == cluster.name and marker.name not in ("", name)
    }


@reports("members-differ")
def differences(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Give advice for nodes that are not members, members that are not nodes, and members at other URLs."""
    if not state.members:
        return {}
    cluster = desired.cluster
    displaced = _displaced_members(desired, state)  # listed at another peer URL than their node has
    other_members = [member for member in state.members if member not in displaced.values()]
    reasons: dict[str, str] = {}
    for node in cluster.nodes:
        name = node.name
        peer = cluster.peer_url(node)
        listed = member_at_url(other_members, peer)
        if listed and (reason := _why_undeployable(desired, state, node, listed)):
            reasons[name] = reason
        elif displaced_member := displaced.get(name):
            reasons[name] = (
                f"its peer URL is {peer} in the inventory, but {' '.join(displaced_member.peer_urls)} in the member list: "
                f"{advise_peer_url(cluster, node, displaced_member)}"
            )
        elif member_at_url(state.members, peer) is None:
            task = _task_to_add(state, name)
            reasons[name] = f"{peer} is not in the member list: run `{task} --name {name}`"
    inventory_urls = {cluster.peer_url(node) for node in cluster.nodes}
    for member in other_members:
        name = member.name or f"{member.id:x}"
        if peer := next((url for url in member.peer_urls if url not in inventory_urls), ""):
            reasons[name] = (
                f"member {member.id:x} at {peer} is not in the inventory: add it there, with `remove: true` if it "
                f"is to leave, or run `remove-node --name {name}`"
            )
    return reasons


def _why_undeployable(desired: DesiredState, state: ClusterState, node: NodeSpec, member: Member) -> str:
    """Say why a deploy cannot run the member that is listed at a node's address; empty if it can."""
    host = state.hosts[node.name]
    if removed := _removed_member_id(state, host):
        return (
            f"is member {member.id:x} in the member list, but has the data of the removed member {removed:x}: run "
            f"`replace-node --name {node.name}` to move this data aside and add it as a new member"
        )
    blank = host.data is not Data.MEMBER and host.marker is None
    return _why_no_first_start(desired, state, node.name, member) if blank and not member.started else ""


def _removed_member_id(state: ClusterState, host: HostState) -> int | None:
    """Return the id of the removed member whose data the host has; another cluster's data is not judged here."""
    if host.ids_in_log:  # the cluster ID and member ID in its log
        log_cluster_id, _ = host.ids_in_log
        if log_cluster_id not in state.cluster_ids:
            return None
    is_listed = any(member.id == host.data_member_id for member in state.members)
    return None if is_listed else host.data_member_id


def _why_no_first_start(desired: DesiredState, state: ClusterState, name: str, member: Member) -> str:
    """Say why a deploy does not start a member for the first time; empty for a founding member.

    etcd derives the cluster id from the founding members: started with another list, it founds another cluster.
    """
    cluster_id, founding_id = desired.bootstrap_ids(desired.cluster.node(name))
    if member.id != founding_id:
        return (
            f"was added as member {member.id:x} but never started: "
            f"run `add-node --name {name}` to finish adding it"
        )
    if state.cluster_ids and cluster_id not in state.cluster_ids:
        return (
            "is a founding member that never started, and the inventory's nodes have changed since. Starting it now "
            f"would create a second cluster. Run `replace-node --name {name}` to add it as a new member"
        )
    return ""


def _task_to_add(state: ClusterState, name: str) -> str:
    """Name the task for a node that is not listed: `replace-node` if it has been a member."""
    listed = any(member.name == name for member in state.members)
    return "replace-node" if listed else task_to_join(state.hosts[name])


def _displaced_members(desired: DesiredState, state: ClusterState) -> dict[str, Member]:
    """Find the nodes whose member, matched by id, has another peer URL than the inventory's."""
    displaced = {}
    for node in desired.cluster.nodes:
        host = state.hosts[node.name]
        member_id = host.marker.member_id if host.marker and host.member_id is None else host.member_id
        member = next((member for member in state.members if member.id == member_id), None)
        if member and desired.cluster.peer_url(node) not in member.peer_urls:
            displaced[node.name] = member
    return displaced
