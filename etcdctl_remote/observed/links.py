"""Links between members that stand although a member's metrics deny them: a new connection from its host tells.

etcd calls a peer inactive when a message to it fails, and active when it connects to it. A message from before a short
cut may fail after both have connected again. Then `etcd_network_active_peers` stays 0, however well the link works,
until it breaks the next time.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from urllib.parse import urlsplit

from ..errors import Problem
from ..pki.generation import Generation
from ..pki.profiles import Kind
from ..remote.fleet import Fleet
from ..remote.host import Host
from .certificates.tls import call, peer
from .certificates.wire import LINK_SECONDS, own
from .state import ClusterState, HostState, clock

CONNECTED = 5.0
"""Seconds after its start in which a member connects to all peers that it reaches: it tries ten times a second."""
AGAIN = 5.0
"""Seconds until a link that was not proven is tried again: a port that drops packets costs a look more than a second."""


@dataclass(frozen=True)
class Link:
    """The way from one member to another, as etcd goes it."""

    node: str
    id: int
    """Whom it leads to."""
    urls: tuple[str, ...]
    """The peer URLs of that member, as the members list them."""


def denied(now: ClusterState) -> Iterator[Link]:
    """Find the links of which members do not tell, and would have by now."""
    urls = {member.id: member.peer_urls for member in now.members}
    grown = {
        name: host for name, host in now.hosts.items() if host.serving and (host.unit.age or 0) > CONNECTED
    }
    for name, host in grown.items():
        if host.wire is None or host.wire.links is None:
            continue
        others = {other.member_id for peer, other in grown.items() if peer != name}
        yield from (Link(name, id, urls[id]) for id in urls if id in others - host.wire.links)


@dataclass(frozen=True)
class Prover:
    """Tries denied links, each now and then."""

    fleet: Fleet
    failed: dict[Link, float] = field(default_factory=dict)
    """When a link was last tried in vain, by `clock`."""

    def proven(self, held: Generation, now: ClusterState) -> ClusterState:
        """Count a denied link as standing where a connection such as etcd makes is let in."""
        links = {
            f"{link.node} to {link.id:x}": link
            for link in denied(now)
            if own(held, (link.node, Kind.PEER)) and clock() - self.failed.get(link, -AGAIN) >= AGAIN
        }
        found: dict[str, set[int]] = {}
        answers = self.fleet.spread(links, lambda link: _let_in(self.fleet.hosts[link.node], link, held))
        for name, answer in answers.items():
            if isinstance(answer, Exception):
                raise answer
            if answer:
                found.setdefault(links[name].node, set()).add(links[name].id)
            else:
                self.failed[links[name]] = clock()
        return replace(
            now, hosts={name: _linked(host, found.get(name, set())) for name, host in now.hosts.items()}
        )


def _let_in(host: Host, link: Link, held: Generation) -> bool:
    """Whether a peer takes the host's certificate, and shows a good one. Where sshd forbids forwarding nobody can tell."""
    for url in map(urlsplit, link.urls):
        with suppress(Problem, OSError, EOFError):
            address = url.hostname or ""
            tunnel = host.dial(address, url.port or 2380, LINK_SECONDS)
            try:
                call(tunnel, peer(held, link.node), address, LINK_SECONDS)
                return True
            finally:
                with suppress(OSError, EOFError):
                    tunnel.close()
    return False


def _linked(host: HostState, more: set[int]) -> HostState:
    if not more or host.wire is None or host.wire.links is None:
        return host
    return replace(host, wire=replace(host.wire, links=host.wire.links | more))
