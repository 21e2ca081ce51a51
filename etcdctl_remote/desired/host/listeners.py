"""The URLs that a member listens on.

An entry of `listen` is `[SCHEME://]HOST[:PORT]`. The host `address` is the node's own. Without a scheme an entry follows
`tls`, and without a port it follows `ports`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from urllib.parse import urlsplit

from ..inventory.model import ClusterSpec, NodeSpec, url
from ..inventory.words import OWN_ADDRESS, is_loopback


def loopback(node: NodeSpec) -> str:
    """Return the loopback of the node's own family. The other may not exist, and etcd would not start."""
    return node.bind if is_loopback(node.bind) else "::1" if ":" in node.bind else "127.0.0.1"


def client_urls(cluster: ClusterSpec, node: NodeSpec) -> tuple[str, ...]:
    """By default the node's address and the loopback. The first URL is the one that our scripts ask."""
    entries = cluster.listen.client or (
        OWN_ADDRESS,
        f"[{loopback(node)}]" if ":" in node.bind else loopback(node),
    )
    plain = {"on": [False], "off": [True]}.get(cluster.tls.clients, [False, True])
    found = (each for scheme in plain for each in _urls(entries, node, cluster.ports.client, plain=scheme))
    return tuple(dict.fromkeys(found))


def peer_urls(cluster: ClusterSpec, node: NodeSpec) -> tuple[str, ...]:
    """By default the node's address."""
    entries = cluster.listen.peer or (OWN_ADDRESS,)
    return tuple(_urls(entries, node, cluster.ports.peer, plain=cluster.tls.plain_peers))


def metrics_urls(cluster: ClusterSpec, node: NodeSpec) -> tuple[str, ...]:
    """None by default. A bare `ports.metrics` is https, because http is open to everyone who can reach it.

    On https, etcd checks that a client's address is among its certificate's, if that names any.
    """
    port = cluster.ports.metrics
    entries = cluster.listen.metrics or ((OWN_ADDRESS,) if port else ())
    return tuple(_urls(entries, node, port or 0, plain=cluster.tls.plain_clients))


def _urls(entries: Iterable[str], node: NodeSpec, port: int, *, plain: bool) -> Iterator[str]:
    for entry in entries:
        parts = urlsplit(entry if "://" in entry else f"//{entry}")
        host = node.bind if parts.hostname == OWN_ADDRESS else parts.hostname or ""
        yield url(host, parts.port or port, plain=parts.scheme == "http" if parts.scheme else plain)
