"""Find the node or member that `--name` means, and refuse where that is ambiguous. Pure."""

from collections.abc import Iterator
from dataclasses import dataclass

from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...engine.rollout.membership import claimed_ids, member_label, nodes_by_id
from ...errors import Refused, UsageError
from ...observed.diagnosis.other_clusters import describe_cloned_host
from ...observed.member.matching import advise_name, member_of, own_peer_url
from ...observed.member.member_state import Member
from ...observed.state import ClusterState


@dataclass(frozen=True)
class Target:
    """What a task acts on: a node, a member, or a node and its member."""

    name: str
    """How plans and safety checks name it: by the node's name, else the member's own name, else its id in hex."""
    node: NodeSpec | None
    member: Member | None


def find(cluster: ClusterSpec, state: ClusterState, name: str) -> Target:
    """Find a node, or a member without a node by its name or id; UsageError if there is none."""
    node = next((node for node in cluster.nodes if node.name == name), None)
    if node:
        member = member_of(cluster, state, node)
        refuse_ambiguous(cluster, state, node, member)
        return Target(member_label(state, member) if member else name, node, member)
    node_by_member_id = nodes_by_id(cluster, state)
    without_node = [member for member in state.members if member.id not in node_by_member_id]
    matches = [member for member in without_node if name in (member.name, f"{member.id:x}")]
    if len(matches) > 1:
        ids = ", ".join(f"{member.id:x}" for member in matches)
        raise UsageError(f"{len(matches)} members are named {name}", f"name one by its id: {ids}")
    if matches:
        return Target(member_label(state, matches[0]), node=None, member=matches[0])
    for member in state.members:
        if member.id in node_by_member_id and name == f"{member.id:x}":
            owner = node_by_member_id[member.id].name
            raise UsageError(f"member {name} is the node {owner}", f"use its name: --name {owner}")
    choices = [node.name for node in cluster.nodes]
    choices += [member.name or f"{member.id:x}" for member in without_node]
    raise UsageError.unchanged(f"no node or member is named {name}", f"choose one of: {', '.join(choices)}")


def is_unknown(cluster: ClusterSpec, state: ClusterState, name: str) -> bool:
    """Whether no node has this name, and no listed member this name or id."""
    is_member = any(name in (member.name, f"{member.id:x}") for member in state.members)
    is_node = any(node.name == name for node in cluster.nodes)
    return not (is_member or is_node)


def refuse_ambiguous(
    cluster: ClusterSpec, state: ClusterState, node: NodeSpec, member: Member | None
) -> None:
    """Refuse unless it is certain which member a node is: the wrong member could be changed."""
    if reasons := list(_ambiguities(cluster, state, node, member)):
        raise Refused.unchanged(
            f"it is not certain which member {node.name} is",
            "`members` lists all members; you can also name a member by its id",
            {node.name: "; ".join(reasons)},
        )


def _ambiguities(
    cluster: ClusterSpec, state: ClusterState, node: NodeSpec, member: Member | None
) -> Iterator[str]:
    host = state.hosts.get(node.name)
    if clone := describe_cloned_host(state, node.name):
        yield f"it {clone}"
    elif host and host.marker and host.marker.name and host.marker.name != node.name:
        advice = advise_name(cluster, node.name, host.marker.name)
        yield f"its host is marked as the member {host.marker.name}: {advice}"
    if member:
        yield from _conflicts(cluster, state, node, member)
    nodes = nodes_by_id(cluster, state)
    for namesake in state.members:
        if namesake.name == node.name and (member is None or namesake.id != member.id):
            owner = nodes.get(namesake.id)
            fix = (
                f"it belongs to node {owner.name}"
                if owner
                else f"run `remove-node --name {namesake.id:x}` first"
            )
            yield f"member {namesake.id:x} at {' '.join(namesake.peer_urls)} is also named {node.name}: {fix}"
    without_node = [entry for entry in state.members if entry.id not in nodes]
    if member is None and host is None and without_node:
        listing = ", ".join(f"{entry.id:x} ({entry.name or 'never started'})" for entry in without_node)
        yield (
            f"its host cannot be asked, and these members belong to no node: {listing}. "
            f"If {node.name} is one of them, remove that member first with `remove-node --name NAME`"
        )


def _conflicts(cluster: ClusterSpec, state: ClusterState, node: NodeSpec, member: Member) -> Iterator[str]:
    """Say what contradicts that `member` is this node's: another host has its id, or both its name and URL differ."""
    claimants = [
        name for name, host in state.hosts.items() if name != node.name and member.id in claimed_ids(host)
    ]
    if claimants:
        yield f"{', '.join(claimants)} also claims to be member {member.id:x}: one host has a copy of the other's disk"
    if member.name not in ("", node.name) and own_peer_url(cluster, state, node) not in member.peer_urls:
        yield f"member {member.id:x} is named {member.name} and is at {' '.join(member.peer_urls)}"
