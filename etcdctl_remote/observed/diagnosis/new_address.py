"""Advise what to do when the host of a member that we manage has a new address. Pure."""

from collections.abc import Iterator

from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...values.finding import Finding
from ...values.fix import by_hand, run
from ..host.addresses import addresses_in
from ..member.matching import advise_peer_url, member_of, other_port, peer_url
from ..state import ClusterState, HostState


def lost_address(host: HostState) -> str:
    """Name the address that etcd still listens on, although its host has lost it; empty if there is none.

    etcd's first client URL is normally the endpoint. If the host has lost that address, `lib/listens.sh` reports the last.
    """
    first, *others = host.unit.settings.get("listen-client-urls", "").split(",")
    if not (host.installed and others and others[-1] == host.installed.endpoint):
        return ""
    return min(addresses_in([first]) - addresses_in([others[-1]]), default="")  # the set has at most one


def describe_lost_address(node: NodeSpec, host: HostState) -> Finding | None:
    """Describe a member whose host has lost its address. It still answers on the loopback, and so looks healthy."""
    lost = lost_address(host)
    if not (lost and host.health.ok):
        return None
    fix = run("readdress")
    if lost == node.address:
        fix = by_hand(f"write the new one into `nodes.{node.name}`").then(fix)
    problem = f"{node.name} does not have the address {lost}, so clients cannot reach its etcd there"
    return Finding("new-address", problem, fix)


def outdated_peer_urls(cluster: ClusterSpec, state: ClusterState) -> Iterator[Finding]:
    """Find the serving members whose peer URL in the member list has another address than the inventory gives."""
    for node in cluster.nodes:
        member = member_of(cluster, state, node)
        if not member or node.name not in state.serving or other_port(cluster, node, member):
            continue
        if peer_url(cluster, node) not in ("", *member.peer_urls):  # "": the node's address is unknown
            message = f"{node.name}: the member list still has its peer URL {','.join(member.peer_urls)}"
            yield Finding("new-address", message, advise_peer_url(cluster, node, member))
