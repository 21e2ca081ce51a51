"""Connect to a member's ports from its own host, to see its certificates and which peers it is connected to.

Files on disk say what will be served; only a connection says what is served now. Any certificate is accepted
at first and judged afterwards, so that an expired or wrong one can be named.
"""

import http.client
import re
from collections.abc import Mapping
from dataclasses import replace
from urllib.parse import urlsplit

from ...desired.inventory.model import ClusterSpec
from ...etcd.api.responses import DIAL_SECONDS
from ...local.background import start_in_background
from ...pki.authority import Credential
from ...pki.generation import Generation, Slot
from ...pki.profiles import Kind
from ...remote.host import Host
from ..certificates import on_node
from ..certificates.on_node import NodeCertificates
from ..certificates.tls import unverified_context
from ..member.member_state import Served, Wire
from .attempt import Destination, PortRequest, Reach, try_port

LINK_SECONDS = 1.2
"""The timeout when only a member's links are needed: a safety check uses no observation older than two seconds."""

_ACTIVE = re.compile(r'^etcd_network_active_peers\{Local="\w+",Remote="(\w+)"\} (\d+)', re.M)


def read_certificates(cluster: ClusterSpec, generation: Generation | None, host: Host) -> NodeCertificates:
    """Read a node's disk, and connect to its member's two ports; Problem if the host does not respond."""
    return replace(on_node.read(cluster, host), wire=probe_ports(cluster, generation, host))


def probe_ports(cluster: ClusterSpec, generation: Generation | None, host: Host) -> Wire:
    """Connect to both ports of a member, with its node's certificates if the store has them.

    Never raises: the result contains any error.
    """
    peer_request = start_in_background(_ask_versions, cluster, generation, host)
    client, metrics = _ask_metrics(cluster, generation, host)
    peer, versions = peer_request.result()
    return Wire(
        client,
        peer,
        active_peers(metrics),
        cluster_version=parse_version(versions, "etcdcluster"),
        member_version=parse_version(versions, "etcdserver"),
    )


def links(cluster: ClusterSpec, generation: Generation | None, host: Host) -> Wire:
    """Ask a member only which peers it is connected to. That takes one connection, to its client port."""
    client, metrics = _ask_metrics(cluster, generation, host, LINK_SECONDS)
    return Wire(client, Served(error="no connection was tried"), active_peers(metrics))


def _ask_metrics(
    cluster: ClusterSpec, generation: Generation | None, host: Host, seconds: float | None = None
) -> tuple[Served, str]:
    address = cluster.node(host.name).bind_address
    own = credential_to_present(generation, (host.name, Kind.CLIENT))
    return request_port(
        host, address, cluster.ports.client, own, "/metrics", seconds, plain=cluster.tls.plain_clients
    )


def _ask_versions(cluster: ClusterSpec, generation: Generation | None, host: Host) -> tuple[Served, str]:
    address = cluster.node(host.name).bind_address
    own = credential_to_present(generation, (host.name, Kind.PEER))
    return request_port(host, address, cluster.ports.peer, own, "/version", plain=cluster.tls.plain_peers)


def credential_to_present(generation: Generation | None, slot: Slot) -> Credential | None:
    """Choose the certificate to present; None if its key does not match, since the handshake would fail."""
    if generation is None or slot not in generation.leaves:
        return None
    return None if generation.leaves[slot].key_matches is False else generation.credentials.get(slot)


def request_port(
    host: Host,
    address: str,
    port: int,
    own: Credential | None,
    path: str,
    seconds: float | None = None,
    *,
    plain: bool = False,
) -> tuple[Served, str]:
    """Connect to a port from `host`, presenting `own`. Return the port's certificate and its response to a GET.

    In TLS 1.3 the server's certificate comes first, so it is seen even if the server refuses `own` or gets
    none. In TLS 1.2 only the refusal is seen.
    """
    seconds = seconds or DIAL_SECONDS
    request = PortRequest(None if plain else unverified_context(own), path, seconds)
    reply = try_port(host, Destination(address, port, seconds), request)
    error = reply.detail
    if reply.outcome is Reach.SILENT:
        error = f"no response in {seconds:g} s"
    elif isinstance(reply.error, TimeoutError):
        error = f"{host.name} cannot connect to {address} port {port}: timed out; check its firewall"
    if not reply.connected:
        return Served(error=error), ""
    sent_nothing = isinstance(reply.error, http.client.RemoteDisconnected) or not str(reply.error)
    served = Served(
        reply.certificate,
        accepted=reply.outcome is Reach.OK,
        error=error,
        sent_chain=reply.intermediates,
        closed=reply.outcome is Reach.CLOSED and sent_nothing,
        plain=plain,
        sent_tls_alert="ALERT" in str(getattr(reply.error, "reason", "")),  # a constant of OpenSSL
    )
    return served, reply.body


def request_peer_url(
    host: Host, url: str, own: Credential | None, path: str, seconds: float | None = None
) -> tuple[Served, str]:
    """Connect to a peer URL from `host` with `own`; return the certificate and the response to a GET."""
    parts = urlsplit(url)
    plain = parts.scheme == "http"
    return request_port(host, parts.hostname or "", parts.port or 2380, own, path, seconds, plain=plain)


def responds(host: Host, peer_url: str, own: Credential | None, seconds: float) -> bool:
    """Whether a server responds at a peer URL. If `own` is None, a refused handshake counts as a response.

    An open port proves little: etcd binds its ports early, and does handshakes while it still loads its data.
    """
    served, _ = request_peer_url(host, peer_url, own, "/version", seconds)
    return served.accepted or (own is None and served.refused)


def parse_version(answer: str, field: str) -> str:
    """Read one version from a member's response to `/version`; empty if it has none."""
    match = re.search(rf'"{field}":\s*"([0-9]{{1,4}}(?:\.[0-9]{{1,4}}){{2}})"', answer)
    return match[1] if match else ""


def active_peers(metrics: str) -> frozenset[int] | None:
    """Read from a member's metrics which peers it is connected to; None if the metrics are missing."""
    by_peer: Mapping[str, str] = dict(_ACTIVE.findall(metrics))
    if "etcd_server_id" not in metrics:
        return None
    return frozenset(int(peer, 16) for peer, active in by_peer.items() if active != "0")
