"""Links of which members tell although their peer's port is closed by now: a new connection from the host tells.

Where a firewall begins to drop packets, `etcd_network_active_peers` stays 1 for a minute and longer, and no message comes
through. Only the connection is tried, no certificate: what one of those costs is told where leaves are looked at. Where
sshd forbids forwarding, or a host gives no clear answer, the member is believed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from urllib.parse import urlsplit

from ..errors import Problem
from ..remote.fleet import Fleet
from ..remote.host import Host
from .certificates.wire import LINK_SECONDS
from .links import AGAIN, Link
from .state import ClusterState, HostState, clock

MOST = 9
"""Members among which all ways are tried: their number grows with the square, and etcd advises no more than seven."""


@dataclass(frozen=True)
class Tried:
    """How a way was found, and when, by `clock`."""

    at: float
    closed: bool


def claimed(now: ClusterState) -> Iterator[Link]:
    """List the links between members that serve, as these tell of them."""
    urls = {member.id: member.peer_urls for member in now.members}
    serving = {name: host for name, host in now.hosts.items() if host.serving and host.member_id in urls}
    for name, host in serving.items() if len(serving) <= MOST else ():
        told = (host.wire and host.wire.links) or frozenset()
        others = {other.member_id for peer, other in serving.items() if peer != name}
        yield from (Link(name, id, urls[id]) for id in sorted(told) if id in others)


@dataclass(frozen=True)
class Doubter:
    """Tries the links that members claim, each now and then."""

    fleet: Fleet
    tried: dict[Link, Tried] = field(default_factory=dict)

    def doubted(self, now: ClusterState) -> ClusterState:
        """Count no link whose peer port is closed."""
        links = {
            f"{link.node} to {link.id:x}": link for link in claimed(now) if link.node in self.fleet.hosts
        }
        due = {
            name: link
            for name, link in links.items()
            if link not in self.tried or clock() - self.tried[link].at >= AGAIN
        }
        for name, answer in self.fleet.spread(
            due, lambda link: _closed(self.fleet.hosts[link.node], link)
        ).items():
            if isinstance(answer, Exception):
                raise answer
            self.tried[due[name]] = Tried(clock(), answer)
        lost: dict[str, set[int]] = {}
        for link in links.values():
            if self.tried[link].closed:
                lost.setdefault(link.node, set()).add(link.id)
        return replace(
            now, hosts={name: _without(host, lost.get(name, set())) for name, host in now.hosts.items()}
        )


def _closed(host: Host, link: Link) -> bool:
    """Whether a host surely does not reach any address of a peer."""
    return bool(link.urls) and all(_refuses(host, url) for url in link.urls)


def _refuses(host: Host, url: str) -> bool:
    """Try an address; twice where nothing comes back, as a busy host and a lost packet look like a firewall."""
    return _refused(host, url, or_late=lambda: _refused(host, url, or_late=lambda: True))


def _refused(host: Host, url: str, or_late: Callable[[], bool]) -> bool:
    parts, began = urlsplit(url), clock()
    try:
        tunnel = host.dial(parts.hostname or "", parts.port or 2380, LINK_SECONDS)
    except (Problem, PermissionError, EOFError):
        return False
    except TimeoutError:  # sooner it is another channel's answer
        return clock() - began > LINK_SECONDS * 0.9 and or_late()
    except OSError:
        return True
    with suppress(OSError, EOFError):
        tunnel.close()
    return False


def _without(host: HostState, lost: set[int]) -> HostState:
    if not lost or host.wire is None or host.wire.links is None:
        return host
    return replace(host, wire=replace(host.wire, links=host.wire.links - lost))
