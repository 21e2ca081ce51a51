"""The URLs that a member listens on.

An entry of the inventory's `listen` is `[SCHEME://]HOST[:PORT]`. As HOST, the word `address` (`OWN_ADDRESS`) stands for the
node's own address. A missing scheme is taken from the inventory's `tls`, and a missing port from its `ports`.
"""

from collections.abc import Iterable, Iterator
from urllib.parse import urlsplit

from ..inventory.model import ClusterSpec, NodeSpec, url
from ..inventory.value_checks import OWN_ADDRESS, is_loopback


def loopback(node: NodeSpec) -> str:
    """Return a loopback address of the node's own IP version. The host may lack the other one, and etcd would fail."""
    if is_loopback(node.bind_address):
        return node.bind_address
    return "::1" if ":" in node.bind_address else "127.0.0.1"


def client_urls(cluster: ClusterSpec, node: NodeSpec) -> tuple[str, ...]:
    """Return the URLs for clients, by default the node's address and the loopback. Our scripts connect to the first."""
    entries = cluster.listen.client or (
        OWN_ADDRESS,
        f"[{loopback(node)}]" if ":" in node.bind_address else loopback(node),
    )
    urls: list[str] = []
    if cluster.tls.clients != "off":
        urls += _urls(entries, node, cluster.ports.client, plain=False)
    if cluster.tls.clients != "on":  # with `both` and `preferred`, one port serves https and http
        urls += _urls(entries, node, cluster.ports.client, plain=True)
    return tuple(dict.fromkeys(urls))


def peer_urls(cluster: ClusterSpec, node: NodeSpec) -> tuple[str, ...]:
    """Return the URLs for other members, by default the node's address."""
    entries = cluster.listen.peer or (OWN_ADDRESS,)
    return tuple(_urls(entries, node, cluster.ports.peer, plain=cluster.tls.plain_peers))


def metrics_urls(cluster: ClusterSpec, node: NodeSpec) -> tuple[str, ...]:
    """Return the URLs for metrics, by default none.

    A bare number in `ports.metrics` means https if clients use TLS: an http port is open to everyone who can reach it.
    On https, etcd rejects a client whose certificate lists addresses but not the one that it connects from.
    """
    port = cluster.ports.metrics
    default = (OWN_ADDRESS,) if port else ()
    entries = cluster.listen.metrics or default
    return tuple(_urls(entries, node, port or 0, plain=cluster.tls.plain_clients))


def _urls(entries: Iterable[str], node: NodeSpec, port: int, *, plain: bool) -> Iterator[str]:
    for entry in entries:
        parts = urlsplit(entry if "://" in entry else f"//{entry}")
        host = node.bind_address if parts.hostname == OWN_ADDRESS else parts.hostname or ""
        is_http = parts.scheme == "http" if parts.scheme else plain
        yield url(host, parts.port or port, plain=is_http)
