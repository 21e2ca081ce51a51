"""Check the links that members report in their metrics, by new connections from their hosts.

The gate, our safety check before a member is disturbed, relies on `etcd_network_active_peers`. That can err both ways:

- It stays 0 for a working link after a brief outage, if an old message fails once both ends have reconnected.
  Such a link counts once the peer accepts a TLS connection with the member's certificate, unless etcd uses a proxy.
- It stays 1 for a minute and longer after a firewall begins to drop packets. Such a link stops counting once
  a plain connection fails, also as etcd's user. Certificates are not tried here: `trials/peer_links` does that
  before a restart.

Where sshd forbids forwarding, or a host gives no clear answer, the metrics are believed.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from itertools import permutations
from ssl import SSLContext
from urllib.parse import urlsplit

from ...errors import Problem
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...remote.fleet import Fleet
from ...remote.host import Host
from ..certificates.tls import peer
from ..connectivity.attempt import BLOCKED, Destination, PortRequest, Reach, opens_for_etcd, try_port
from ..connectivity.wire import LINK_SECONDS, credential_to_present
from ..host.owners_files import Reader
from ..state import ClusterState, HostState, clock

CONNECT_SECONDS = 5.0
"""Seconds after its start within which a member connects to all reachable peers. It tries ten times a second."""
RETRY_SECONDS = 5.0
"""Seconds until a link is tried again: a port that drops packets delays an observation by more than a second."""
MAX_MEMBERS_FOR_ALL_LINKS = 9
"""The largest cluster in which all reported links are tried. Their number grows with the square; etcd advises seven."""

PeerContext = Callable[[str], SSLContext | None]
"""Returns the TLS context with which a node's member connects to its peers; None if we cannot connect as it does."""


@dataclass(frozen=True)
class PeerLink:
    """The connection from one member to another."""

    node: str
    id: int
    """The id of the member that the link leads to."""
    urls: tuple[str, ...]
    """The peer URLs that the link leads to, as the members list them."""
    reported: bool
    """Whether the metrics of `node` say that it is up."""
    pid: int = 0
    """The process of the member on `node`."""


@dataclass(frozen=True)
class LinkTrial:
    """Whether a link was up, and when it was tried, in the seconds of `clock()`."""

    at: float
    up: bool


def links_to_try(state: ClusterState) -> Iterator[PeerLink]:
    """List the links between healthy members to try. A missing link is tried once both ends had time to connect."""
    urls = {member.id: member.peer_urls for member in state.members}
    serving = [host for host in state.serving.values() if host.member_id in urls]
    for host, other in permutations(serving, 2):
        if host.wire is None or host.wire.links is None or other.member_id is None:
            continue
        reported = other.member_id in host.wire.links
        had_time = all((end.unit.age or 0) > CONNECT_SECONDS for end in (host, other))
        worth_trying = (len(serving) <= MAX_MEMBERS_FOR_ALL_LINKS) if reported else had_time
        if worth_trying:
            yield PeerLink(host.node, other.member_id, urls[other.member_id], reported, host.unit.pid)


@dataclass(frozen=True)
class LinkProbe:
    """Tries links, and keeps each result for `RETRY_SECONDS` seconds."""

    fleet: Fleet
    trials: dict[PeerLink, LinkTrial] = field(default_factory=dict)

    def correct_links(self, context_of: PeerContext, state: ClusterState) -> ClusterState:
        """Return the observation with its links corrected by new connections."""
        links = [link for link in links_to_try(state) if link.node in self.fleet.hosts]
        due = {f"{link.node} to {link.id:x}": link for link in links if self._is_due(link)}
        answers = self.fleet.spread(due, lambda link: _is_up(self.fleet.hosts[link.node], link, context_of))
        for name, answer in answers.items():
            if isinstance(answer, Exception):
                raise answer
            self.trials[due[name]] = LinkTrial(clock(), answer)
        hosts = dict(state.hosts)
        for link in links:
            hosts[link.node] = _with_link(hosts[link.node], link.id, up=self.trials[link].up)
        return replace(state, hosts=hosts)

    def _is_due(self, link: PeerLink) -> bool:
        """Whether to try it now. A link that is up although the metrics say down is tried every time."""
        last = self.trials.get(link)
        return last is None or clock() - last.at >= RETRY_SECONDS or (last.up and not link.reported)


def stored_contexts(generation: Generation) -> PeerContext:
    """Take the members' peer certificates from our store."""

    def context_of(node: str) -> SSLContext | None:
        return peer(generation, node) if credential_to_present(generation, (node, Kind.PEER)) else None

    return context_of


def _is_up(host: Host, link: PeerLink, context_of: PeerContext) -> bool:
    if link.reported:
        all_blocked = bool(link.urls) and all(_is_blocked(host, link.pid, url) for url in link.urls)
        return not all_blocked
    try:
        context = context_of(link.node)
    except Problem, OSError:
        return False
    return context is not None and any(
        _peer_accepts(host, url, context) and _dials_directly(host, link.pid, url) for url in link.urls
    )


def _dials_directly(host: Host, pid: int, url: str) -> bool:
    """Whether etcd takes the way that we have tried. Its environment may send it to a proxy."""
    from ..connectivity import host_facts, routes, setup  # noqa: PLC0415 (only for a link that seems down)

    try:
        proxies = host_facts.ask(host, reader=Reader(pid=pid)).proxies
    except Problem:
        return False
    return not any(routes.proxy_variable(proxies, each) for each in setup.urls_in(url))


def _peer_accepts(host: Host, url: str, context: SSLContext) -> bool:
    """Whether the peer accepts the host's certificate and presents a valid one."""
    request = PortRequest(context if urlsplit(url).scheme == "https" else None, seconds=LINK_SECONDS)
    return _try(host, url, request) is Reach.OK


def _is_blocked(host: Host, pid: int, url: str) -> bool:
    """Whether it is certain that the member does not reach this address.

    A blocked connection is repeated as etcd's user. So neither a busy host nor a lost packet looks like a firewall.
    """
    as_etcd = Reader("nobody", pid=pid)  # the script takes the real user from this process
    return _try(host, url) in BLOCKED and not opens_for_etcd(host, as_etcd, _destination(url))


def _try(host: Host, url: str, request: PortRequest | None = None) -> Reach:
    try:
        return try_port(host, _destination(url), request).outcome
    except Problem:
        return Reach.UNTRIED


def _destination(url: str) -> Destination:
    parts = urlsplit(url)
    return Destination(parts.hostname or "", parts.port or 2380, LINK_SECONDS, may_relay=False)


def _with_link(host: HostState, id: int, *, up: bool) -> HostState:
    if host.wire is None or host.wire.links is None:
        return host
    links = host.wire.links | {id} if up else host.wire.links - {id}
    return replace(host, wire=replace(host.wire, links=links))
