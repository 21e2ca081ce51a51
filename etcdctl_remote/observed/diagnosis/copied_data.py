"""Recognise a host that runs a copy of another member's data directory. Pure.

A member's id is in its data. So the copy answers as the original, and writes its own name into the original's entry in the
member list. If they were believed, these answers would make every task mistake one member for the other.
"""

from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...values.finding import Finding
from ...values.fix import on_host, run
from ..member.matching import member_at_url, peer_url
from ..member.member_state import Member
from ..state import ClusterState, HostState
from .remedies import STOP_ETCD


def without_copies(cluster: ClusterSpec, state: ClusterState) -> ClusterState:
    """Drop the answers of copies, and give the members whose data was copied their own names back."""
    node_names = {node.name for node in cluster.nodes}
    owners = {  # the node of each member id: by its peer URL if it is unreachable, or else by its marker file
        member.id: node.name
        for node in cluster.nodes
        if node.name in state.unreachable
        and (member := member_at_url(state.members, peer_url(cluster, node)))
    }
    owners_by_marker = {
        host.marker.member_id: name
        for name, host in state.hosts.items()
        if host.marker and host.marker.name == name
    }
    owners |= owners_by_marker

    def with_own_name(member: Member) -> Member:
        name = owners_by_marker.get(member.id, member.name)
        has_name_of_copy = member.name in node_names and member.name != name
        return replace(member, name=name, listed_as=member.name) if has_name_of_copy else member

    def without_copy(host: HostState) -> HostState:
        owner = owners.get(host.data_member_id or 0, host.node)
        has_own_member = host.node in owners_by_marker.values()
        runs_copy = owner != host.node and host.unit.running and has_own_member
        if not runs_copy:
            return replace(host, members=host.members and tuple(map(with_own_name, host.members)))
        error = f"it runs a copy of {owner}'s data"
        silent = replace(host, endpoint=None, members=None, listed_by=None)
        return replace(silent, copy_of=owner, endpoint_error=error, no_answer=None)

    return replace(state, hosts={name: without_copy(host) for name, host in state.hosts.items()})


def describe_copied_data(state: ClusterState, host: HostState) -> Finding:
    """Say what a running copy does, and the way out. Without the original, the quorum may depend on the copy."""
    owner = host.copy_of
    problem = f"runs a copy of {owner}'s data, so it takes the place of {owner}, and its own member is down"
    stop = on_host(host.node, STOP_ETCD)
    rejoin = run("replace-node", name=host.node)
    if owner in state.serving:
        return Finding("wrong-data", problem, stop.then(rejoin))
    fix = (
        run("backup")
        .also(f"be ready to start {owner}")
        .then(stop)
        .then(f"wait until {owner} is healthy")
        .also(rejoin)
    )
    return Finding("wrong-data", problem, fix, details=("The quorum may depend on the copy",))
