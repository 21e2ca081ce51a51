"""Find why one connection fails: its name, address, listener, route or answer. Pure.

Two members are *linked* if both are healthy, and neither reports that it lacks a connection to the other.
"""

from collections import Counter
from dataclasses import dataclass, replace

from ...values.basis import Basis
from ...values.finding import Finding, Trait
from ...values.fix import Fix, by_hand, run, see, steps, when
from ...values.quantities import join_words
from . import differences, identity_rules, tls_rules
from .attempt import Reach
from .cause import at, edit
from .evidence import Attempt, ConnectionEvidence, MemberFacts
from .host_facts import ListeningSocket
from .routes import proxy_variable
from .setup import Port, Url

RESERVED_FILES = 150
"""The file descriptors that etcd keeps for itself. Only the rest are available for clients."""


@dataclass(frozen=True)
class Hop:
    """An attempt, with the members at its ends."""

    evidence: ConnectionEvidence
    attempt: Attempt

    @property
    def source(self) -> MemberFacts:
        return self.evidence.members[self.attempt.path.source]

    @property
    def target(self) -> MemberFacts:
        return self.evidence.members[self.attempt.path.target]

    @property
    def side(self) -> Port:
        return self.attempt.path.side

    @property
    def url(self) -> Url:
        return self.attempt.path.url

    @property
    def is_translated(self) -> bool:
        """Whether the connection went through NAT: to an address of the inventory that the target's host lacks."""
        tried = self.attempt.reply.outcome is not Reach.UNTRIED
        return tried and not self.url.is_local and self.attempt.address not in self.target.host.addresses

    @property
    def listener(self) -> ListeningSocket | None:
        """The socket that takes this connection on the target's host. Behind NAT, only its port can be compared."""
        on_port = [each for each in self.target.host.listeners or () if each.port == self.url.port]
        fitting = (
            each for each in on_port if self.is_translated or each.takes(self.attempt.address, each.port)
        )
        return next(fitting, None)

    @property
    def is_linked(self) -> bool:
        return self.source.is_linked_to(self.target)

    @property
    def basis(self) -> Basis:
        """How we know that this connection fails. An address that may be a NAT's is not tried: its failure is inferred."""
        attempt = self.attempt
        if attempt.unresolved or attempt.reply.outcome is not Reach.UNTRIED:
            return Basis.SEEN
        address = attempt.address
        # An address that is local, or is another node's, surely does not lead to the target.
        if address and (self.url.is_local or address.is_loopback or self.evidence.owner_of(address)):
            return Basis.CERTAIN
        both_serve = self.source.observed.health.ok and self.target.observed.health.ok
        has_lost_link = self.side is Port.PEER and both_serve and not self.is_linked
        return Basis.SEEN if has_lost_link else Basis.INFERRED  # a lost link is etcd's own failed attempt

    @property
    def url_origin(self) -> str:
        """A sentence that says where the URL comes from."""
        target = self.target
        if self.side is Port.CLIENT:
            return (
                f"{target.node} advertises {self.url} to clients ({target.setup.place(self.side.advertise)})"
            )
        if self.url in target.setup.urls(self.side.advertise):
            return f"{target.node} is known to its peers at {self.url}"
        founders = self.source.setup.place("initial-cluster")
        return (
            f"{target.node} is known to {self.source.node} at {self.url}, from {founders} or a member change"
        )

    def cause(
        self, member: MemberFacts, topic: str, problem: str, fix: Fix | str, traits: Trait = Trait.NONE
    ) -> Finding:
        """Blame one end. Only a failed connection between peers makes members unhealthy."""
        code = "no-peer-link" if self.side is Port.PEER else "client-url-fails"
        victims = (self.source.node, self.target.node) if self.side is Port.PEER else ()
        cause = at(
            member, topic, Finding(code, problem, steps(fix), basis=self.basis), self.side.trait | traits
        )
        return replace(cause, victims=frozenset(victims))


def first_fault(hop: Hop) -> Finding | None:
    """Return the first thing that is wrong with a failed connection. Firewalls are checked later."""
    if hop.basis is Basis.INFERRED and hop.side is Port.PEER and hop.is_linked:
        return None  # the members are linked, so the inference is wrong
    if hop.attempt.reply.connected:
        return _listener_fault(hop) or _answer_fault(hop)
    return _name_fault(hop) or _address_fault(hop) or _listener_fault(hop) or _route_fault(hop)


def _name_fault(hop: Hop) -> Finding | None:
    name = hop.url.host
    route = hop.attempt.route
    source = hop.source.node
    setting = hop.target.setup.place(hop.side.advertise)
    if hop.attempt.unresolved:
        fix = steps("correct DNS or /etc/hosts", when("if the name is wrong", _advise_url(hop)))
        return hop.cause(hop.source, "names", f"{source} cannot resolve {name}: {hop.url_origin}", fix)
    if route is None or hop.url.is_address or hop.url.is_local or route.address in hop.target.host.addresses:
        return None
    line = f" (line {route.hosts_line} of /etc/hosts)" if route.hosts_line else ""
    problem = f"{name} resolves to {route.address} on {source}{line}, but {hop.target.node} has {_addresses(hop.target)}"
    fix = steps(f"correct DNS or /etc/hosts, or else {setting}", "behind NAT, open etcd's ports on the way")
    return hop.cause(hop.source, "names", f"{problem}{_untried_note(hop)}", fix)


def _address_fault(hop: Hop) -> Finding | None:
    route = hop.attempt.route
    target = hop.target
    if route is None or not target.host.addresses or route.address in target.host.addresses:
        return None
    if hop.url.is_local and hop.source is target:
        return None
    is_nat_in_inventory = hop.is_translated and target.setup.from_inventory
    works_for_etcd = hop.side is Port.PEER and hop.is_linked and not hop.is_translated
    if is_nat_in_inventory or works_for_etcd:
        return None
    fix = _advise_url(hop)
    if hop.url.is_local:
        problem = f"{hop.url_origin}, which leads every other host to itself"
    elif owner := hop.evidence.owner_of(route.address):
        problem = f"{hop.url_origin}, which is an address of {owner}"
    else:
        problem = f"{hop.url_origin}, but its host has {_addresses(target)}{_untried_note(hop)}"
        fix = when("unless NAT or a load balancer forwards that address", fix)
    if hop.side is Port.CLIENT:
        return hop.cause(target, hop.side.advertise, problem, edit(target, fix), Trait.NEEDS_RESTART)
    is_wrong_at_source = hop.url not in target.setup.urls(hop.side.advertise)
    return hop.cause(hop.source if is_wrong_at_source else target, hop.side.advertise, problem, fix)


def _addresses(member: MemberFacts) -> str:
    return join_words(sorted(map(str, member.host.addresses))[:4])


def _untried_note(hop: Hop) -> str:
    return ", so it was not tried" if hop.attempt.reply.outcome is Reach.UNTRIED else ""


def _advise_url(hop: Hop) -> Fix:
    setup = hop.target.setup
    if hop.side is Port.CLIENT:
        return by_hand(f"correct {setup.place(hop.side.advertise)}")
    correct = f"correct {differences.places(setup, (hop.side.advertise, 'initial-cluster'))}"
    if hop.evidence.never_served:
        return steps(correct, identity_rules.advise_after_correction(hop.evidence))
    return by_hand(f"{correct}, and the member list with etcdctl's `member update`")


def _listener_fault(hop: Hop) -> Finding | None:
    """Blame the listen URLs if etcd has opened its ports, but does not listen at this URL."""
    target = hop.target
    setup = target.setup
    listeners = target.host.listeners or ()
    has_opened_ports = any(listener.is_etcd for listener in listeners)
    if hop.attempt.reply.outcome is Reach.UNTRIED or setup.has_own_network or not has_opened_ports:
        return None
    listen_urls = _listen_urls(hop)
    if listen_urls and hop.listener and hop.listener.is_etcd:
        return None
    place = setup.place(hop.side.listen)
    if listen_urls:
        problem = f"{hop.url_origin}, but does not listen there, although {place} says so now"
        fix = f"check {place}"
    else:
        actual = join_words(setup.urls(hop.side.listen))
        problem = f"{hop.url_origin}, but listens only on {actual}"
        fix = (
            f"correct {place}"
            if hop.side is Port.PEER
            else f"correct {place}, or {setup.place(hop.side.advertise)}"
        )
    return hop.cause(target, hop.side.listen, problem, edit(target, fix), Trait.NEEDS_RESTART)


def _listen_urls(hop: Hop) -> list[Url]:
    """Select the target's listen URLs that fit the connection. Behind NAT, any address but a local one may."""
    return [
        url
        for url in hop.target.setup.urls(hop.side.listen)
        if (url.scheme, url.port) == (hop.url.scheme, hop.url.port)
        and (url.takes(hop.url, hop.attempt.address) or (hop.is_translated and not url.is_local))
    ]


def _route_fault(hop: Hop) -> Finding | None:
    route = hop.attempt.route
    if route is None or route.exists:
        return None
    problem = f"{hop.source.node} has no route to {route.address}, the address of {hop.target.node}"
    return hop.cause(hop.source, "routes", problem, f'see "ip route get {route.address}" there, and add one')


def _answer_fault(hop: Hop) -> Finding | None:
    """Explain a connection that reaches etcd, and gets no answer."""
    if hop.attempt.outcome in (Reach.REJECTED, Reach.CLOSED) and hop.url.has_tls:
        return tls_rules.rejection(hop.evidence, hop.attempt)
    answers_locally = bool(hop.target.member_list)  # it has told us its member list
    if hop.attempt.reply.outcome is not Reach.SILENT or not answers_locally:
        return None
    if hop.side is Port.PEER and hop.is_linked:
        return None  # a busy host
    target = hop.target.node
    from_own_host = replace(hop.attempt.path, source=target)
    works_on_own_host = any(each.works for each in hop.evidence.attempts if each.path == from_own_host)
    if hop.side is Port.PEER or works_on_own_host:
        problem = (
            f"{hop.url} of {target} takes connections from {hop.source.node}, but no answer arrives there, "
            "although etcd answers on its own host"
        )
        return hop.cause(
            hop.target, "mtu", problem, "compare the MTU of the hosts and of the way between them"
        )
    if not hop.target.observed.health.serves_reads:
        return None  # etcd serves no client before it is ready
    problem = f"{hop.url_origin} and listens there, but does not answer, although it serves at another URL"
    return hop.cause(
        hop.target, "no answer", problem, see("logs", node=target), Trait.BLOCKS_CLIENTS | Trait.NEEDS_RESTART
    )


def is_blocked(hop: Hop) -> bool:
    """Whether only a firewall can be the cause: the port is open, but the connection does not reach it."""
    if hop.target.host.listeners is None:  # without `ss`, only the settings of the running etcd tell
        return hop.attempt.is_blocked and bool(_listen_urls(hop))
    return hop.attempt.is_blocked and hop.listener is not None


def proxy_fault(hop: Hop) -> Finding | None:
    """Blame a proxy if our direct connection works, but the members still have no link."""
    source = hop.source
    variable = proxy_variable(source.host.proxies, hop.url)
    if hop.side is Port.CLIENT or not variable or hop.is_linked:
        return None
    place = source.host.proxy_file or "its environment, or systemd's"
    problem = (
        f"{source.node} sends its connections to peers to the proxy {source.host.proxies[variable]}: "
        f"{variable} is set in {place}"
    )
    fix = f"remove {variable}, or add the members' addresses to NO_PROXY"
    cause = hop.cause(source, variable, problem.replace("`", "'"), fix, Trait.NEEDS_RESTART)
    has_failed = any("proxyconnect" in complaint.text for complaint in source.complaints)
    return replace(
        cause, basis=Basis.SEEN if has_failed else Basis.INFERRED, details=("Without the proxy they work",)
    )


def file_limit_fault(member: MemberFacts) -> Finding | None:
    """Blame the limit on open files, if clients have used up their share of it, or etcd has used up all of it."""
    host = member.host
    if not (host.file_limit and member.runs):
        return None
    holders: Counter[str] = Counter()
    for port in {url.port for url in member.setup.urls(Port.CLIENT.listen)}:
        holders += host.connections.get(port, Counter())
    room = host.file_limit - RESERVED_FILES
    has_room_for_clients = min(holders.total(), host.open_files) < room
    if has_room_for_clients and host.open_files < host.file_limit:
        return None
    limit = host.limits.get("LimitNOFILE")
    source = (
        f"{limit.setting} in {limit.file}"
        if limit
        else f"its limit of {host.file_limit} open files (LimitNOFILE)"
    )
    top_holders = join_words(f"{address} holds {count}" for address, count in holders.most_common(2))
    problem = f"{member.node} takes no more connections: {source} leaves room for {max(room, 0)} of clients"
    if_ours = by_hand("raise `service.LimitNOFILE`").also(run("deploy"))
    raising = when("if they are all needed", edit(member, "raise LimitNOFILE", if_ours))
    fix = steps("restart an application that leaks connections", raising)
    if top_holders:
        problem += f", and {top_holders}"
    finding = Finding("connection-limit", problem, fix, basis=Basis.CERTAIN)
    return at(member, "LimitNOFILE", finding, Trait.CLIENT_PORT | Trait.BLOCKS_CLIENTS | Trait.NEEDS_RESTART)
