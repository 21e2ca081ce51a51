"""Match members to nodes, and advise how to fix a wrong name or address. Pure.

A member is matched by the id that its host reports or has in its marker file, or else by its whole peer URL. A part of an
address never counts, and the name counts only as a last resort.
"""

from collections.abc import Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...values.fix import Fix, by_hand, run, steps
from ..state import ClusterState, HostState
from .member_state import Member

READDRESS = run("readdress").remark("to move the members to their addresses in the inventory")


def peer_url(cluster: ClusterSpec, node: NodeSpec) -> str:
    """The peer URL a node should have; empty while its address is not known."""
    return cluster.peer_url(node) if node.address or node.advertise else ""


def own_peer_url(cluster: ClusterSpec, state: ClusterState, node: NodeSpec) -> str:
    """The peer URL in the settings of a member that we do not manage; otherwise the inventory's."""
    config = state.installed.get(node.name)
    return (config.peer_url if config else "") or peer_url(cluster, node)


def case_matched(cluster: ClusterSpec, state: ClusterState) -> ClusterState:
    """Write observed peer URLs in the inventory's case, so that they compare equal: DNS names have no case.

    The inventory cannot be lower-cased instead, because member ids and units derive from its spelling.
    """
    inventory_urls = {url.lower(): url for node in cluster.nodes if (url := peer_url(cluster, node))}

    def respell(url: str) -> str:
        return inventory_urls.get(url.lower(), url)

    def respell_all(members: Sequence[Member]) -> tuple[Member, ...]:
        return tuple(replace(member, peer_urls=tuple(map(respell, member.peer_urls))) for member in members)

    def respell_host(host: HostState) -> HostState:
        members = host.members and respell_all(host.members)  # None stays None
        host = replace(host, members=members, own_members=respell_all(host.own_members))
        if host.installed:
            pairs = (pair.partition("=") for pair in host.installed.initial_cluster)  # NAME=URL
            initial = tuple(f"{name}={respell(url)}" for name, _, url in pairs)
            host = replace(host, installed=replace(host.installed, initial_cluster=initial))
        return host

    return replace(state, hosts={name: respell_host(host) for name, host in state.hosts.items()})


def member_at_url(members: Sequence[Member], url: str) -> Member | None:
    return next((member for member in members if url and url in member.peer_urls), None)


def member_of(cluster: ClusterSpec, state: ClusterState, node: NodeSpec) -> Member | None:
    """Find a node's entry in the member list; None if it has none.

    A marker of another node's member, as on a copied disk, is ignored.
    """
    host = state.hosts.get(node.name)
    listed = {member.id: member for member in state.members}
    if host and host.member_id is not None:
        return listed.get(host.member_id)
    marker = host.marker if host and host.marker and host.marker.name == node.name else None
    if marker and marker.member_id in listed:
        return listed[marker.member_id]
    at_url = member_at_url(state.members, own_peer_url(cluster, state, node))
    if at_url and any(other.member_id == at_url.id for other in state.hosts.values()):  # a copied setting
        at_url = member_at_url(state.members, peer_url(cluster, node))
    if at_url:
        return at_url
    return None if marker else _by_name(cluster, state, node)  # with a marker, a namesake is another member


def _by_name(cluster: ClusterSpec, state: ClusterState, node: NodeSpec) -> Member | None:
    """Find the only member that has the node's name and is not at another node's address."""
    other_urls = {peer_url(cluster, other) for other in cluster.nodes if other.name != node.name}
    namesakes = [
        member
        for member in state.members
        if member.name == node.name and not other_urls & set(member.peer_urls)
    ]
    return namesakes[0] if len(namesakes) == 1 else None


def name_argument(cluster: ClusterSpec, state: ClusterState, id: int) -> str:
    """Return the `--name` for a member that is not in the inventory: its name, or its id if the name is ambiguous."""
    name = next((member.name for member in state.members if member.id == id), "")
    taken = {node.name for node in cluster.nodes}
    taken |= {member.name for member in state.members if member.id != id}
    return name if name and name not in taken else f"{id:x}"


def other_port(cluster: ClusterSpec, node: NodeSpec, member: Member) -> bool:
    """Whether a member is listed at its node's address, with another peer port or scheme."""
    desired = urlsplit(peer_url(cluster, node))
    listed = [urlsplit(url) for url in member.peer_urls]
    return bool(listed) and all(
        url.hostname == desired.hostname and (url.scheme, url.port) != (desired.scheme, desired.port)
        for url in listed
    )


def advise_peer_url(cluster: ClusterSpec, node: NodeSpec, member: Member) -> Fix:
    """Advise what to do when a member's peer URL differs from the inventory's."""
    fix = READDRESS
    if other_port(cluster, node, member):
        same_port = all(urlsplit(url).port == cluster.ports.peer for url in member.peer_urls)
        fix = run("deploy").which(
            f"moves the members to the new peer {'scheme' if same_port else 'port'}, one at a time"
        )
    return run("promote", name=node.name).then(fix) if member.learner else fix


def advise_name(cluster: ClusterSpec, node: str, name: str) -> Fix:
    """Advise what to do when a node's host runs a member of another name. A member cannot be renamed."""
    from ...desired.inventory import editing  # noqa: PLC0415 (showing a report loads no parser)

    where = f"{editing.line_of(cluster.source, node)}, `{name}` instead of `{node}`"
    if name in [other.name for other in cluster.nodes]:
        return steps(
            f"if names were swapped in the inventory, put the old ones back ({where})",
            "if the host has a copy of that member's disk, remove the host from the inventory by hand",
        )
    return by_hand(f"if the node was renamed in the inventory, put the old name back ({where})")


def outsiders(cluster: ClusterSpec, state: ClusterState) -> set[str]:
    """Name the nodes that the member list lacks; none if no member has reported it."""
    return {node.name for node in cluster.nodes if state.members and not member_of(cluster, state, node)}
