"""Where a member listens now. A new address or port takes effect only when it restarts. Pure."""

import re
from dataclasses import replace
from urllib.parse import urlsplit

from ...desired.inventory.model import ClusterSpec, NodeSpec, PortsSpec
from ...values import untrusted
from ..state import ClusterState, Data, HostState

_PORT = re.compile(r":([0-9]{1,5})$")
LOOPBACK = ("127.0.0.1", "::1")
"""`outdated_binds` also reports one of these for a member that listens on all addresses, and is asked there."""
_LISTEN_PEER_URLS = "listen-peer-urls"
_ADVERTISE_PEER_URLS = "initial-advertise-peer-urls"


def ports_in_use(host: HostState) -> dict[str, int]:
    """Return a member's client and peer port. A port that is not known is left out."""
    client = host.installed.endpoint if host.installed else ""
    matches = {"client": _PORT.search(client), "peer": _PORT.search(_first_url(host, _LISTEN_PEER_URLS))}
    return {kind: int(port[1]) for kind, port in matches.items() if port}


def ports_of(host: HostState, desired: PortsSpec) -> PortsSpec:
    """Return the ports that a member uses, or the desired ones where they are unknown."""
    in_use = ports_in_use(host)
    return PortsSpec(in_use.get("client", desired.client), in_use.get("peer", desired.peer), desired.metrics)


def as_running(cluster: ClusterSpec, host: HostState) -> ClusterSpec:
    """Return the cluster with the current address, ports and schemes of this host's member, as far as they are known."""
    bound = _address(host, _LISTEN_PEER_URLS)
    advertised = _address(host, _ADVERTISE_PEER_URLS)
    current = replace(cluster, ports=ports_of(host, cluster.ports), tls=host.unit.tls or cluster.tls)
    if not bound:
        return current
    advertise = advertised if advertised not in ("", bound) else None  # only set if it differs

    def as_bound(node: NodeSpec) -> NodeSpec:
        same = advertise == (node.advertise or "").lower()  # then keep the inventory's upper and lower case
        return replace(node, address=bound, advertise=node.advertise if same else advertise)

    nodes = tuple(as_bound(node) if node.name == host.node else node for node in cluster.nodes)
    return replace(current, nodes=nodes)


def outdated_binds(cluster: ClusterSpec, state: ClusterState) -> dict[str, str]:
    """Find members that bind another address than the inventory's, by their process or else their unit.

    Returns the bound address by node. The member list cannot show this difference if the members advertise DNS names.
    """
    addresses = {}
    for node in cluster.nodes:
        host = state.hosts.get(node.name)
        if not (node.address and host and host.installed and host.data is Data.MEMBER):
            continue
        bound = _address(host, _LISTEN_PEER_URLS) or urlsplit(host.installed.endpoint).hostname
        if bound and bound != node.address:
            addresses[node.name] = bound
    return addresses


def _address(host: HostState, flag: str) -> str:
    """Read an address from the running process's command line; empty if it has none, or listens everywhere."""
    address = urlsplit(_first_url(host, flag)).hostname or ""
    return "" if address in ("0.0.0.0", "::") else address  # noqa: S104 (recognised, not bound)


def _first_url(host: HostState, flag: str) -> str:
    """Return a flag's first URL. Only that one is certain to have the node's address and the cluster's port."""
    return untrusted.url(host.unit.settings.get(flag, "").partition(",")[0])
