"""Try URLs from an application's host, step by step: name, route, port, TLS and APIs. Connects only to members."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from ...observed.certificates.verification import Bundle
from ...observed.connectivity import firewall, routes
from ...observed.connectivity.attempt import BLOCKED, Destination, Reach, opens_for_etcd
from ...observed.connectivity.host_facts import HostFacts
from ...observed.connectivity.routes import IpRoute
from ...observed.connectivity.setup import Port, Url
from ...observed.host.owners_files import ROOT, Reader
from ...pki.profiles import Address
from ...remote.fleet import Fleet
from ...remote.host import Host
from ...remote.resolver import resolve
from ...remote.runners import MissingRunner
from ...values.basis import Basis
from ...values.finding import Finding
from ...values.fix import by_hand, run, see, steps
from ...values.quantities import join_words
from .client_port import ClientPort, PortClient
from .members import MemberDemands
from .settings import Setting, client_fault


@dataclass(frozen=True)
class ClientEndpoint:
    """A URL that a client uses, and the setting or member that names it."""

    url: Url
    setting: Setting | None = None
    scheme: Setting | None = None
    """The application's settings for the URL and for its scheme; None if a member advertises it."""
    advertiser: MemberDemands | None = None


@dataclass(frozen=True)
class ReachedMember:
    """A member at a URL, as an application's host has seen it."""

    host: ApplicationHost
    url: Url
    member: MemberDemands
    port: ClientPort

    @property
    def chain(self) -> Bundle:
        """The certificates that the member showed at this URL. If we got none, those that it showed on its own host."""
        return (self.port.greeting.chain or self.member.port.greeting.chain) if self.url.has_tls else ()


@dataclass(frozen=True)
class ApplicationHost:
    """The host of an application, and the members that it should reach."""

    host: Host
    facts: HostFacts
    cluster: str
    members: Sequence[MemberDemands]
    nodes: Fleet  # the members' hosts

    @property
    def name(self) -> str:
        return self.host.name

    def advertised(
        self, select: Callable[[tuple[Url, ...]], tuple[Url, ...]] = tuple
    ) -> list[ClientEndpoint]:
        return [
            ClientEndpoint(url, advertiser=member)
            for member in self.members
            for url in select(member.advertised)
        ]

    def follow(
        self, endpoints: Sequence[ClientEndpoint], reader: Reader = ROOT, *, has_own_network: bool = False
    ) -> list[tuple[Url, ReachedMember | Finding]]:
        """Try all endpoints at once, resolving names as `reader` does. Each leads to a member, or to a fault.

        With `has_own_network`, the application is in a container: its loopback is not the host's, and leads to no member.
        """
        routes_by_name = routes.ask(self.host, reader, sorted({endpoint.url.host for endpoint in endpoints}))

        def follow_one(endpoint: ClientEndpoint) -> ReachedMember | Finding:
            choices = routes_by_name[endpoint.url.host]
            for route in choices:
                stays_in_container = has_own_network and _stays_on_host(route.address)
                if not stays_in_container and (member := self._member_at(route)):
                    return _NetworkPath(self, endpoint, member, route, reader).follow()
            return _not_a_member(self, endpoint) if has_own_network else self._dead_end(endpoint, choices)

        numbered = {str(number): endpoint for number, endpoint in enumerate(endpoints)}
        outcomes, problems = self.nodes.ask(numbered, follow_one, "try the endpoints")
        if problems:
            raise next(iter(problems.values()))
        return [(numbered[number].url, outcome) for number, outcome in outcomes.items()]

    def _member_at(self, route: IpRoute) -> MemberDemands | None:
        """Find the member at an address.

        An address of this host may exist on other hosts too (Docker's bridge). So it leads to a member only if that
        member's host has exactly the addresses of this host.
        """
        if _stays_on_host(route.address) or route.address in self.facts.addresses:
            own = self.facts.addresses
            return next((member for member in self.members if own and member.host.addresses == own), None)
        return next((member for member in self.members if route.address in member.addresses), None)

    def _dead_end(self, endpoint: ClientEndpoint, choices: Sequence[IpRoute]) -> Finding:
        """Explain a URL that leads to no member."""
        url = endpoint.url
        if not choices and self._resolves_slowly(url.host):
            problem = f"the name {url.host} resolves only after seconds, so it was not tried"
            return client_fault(
                "client-endpoint", problem, "check the name servers in /etc/resolv.conf", basis=Basis.INFERRED
            )
        if not choices:
            return _wrong_url(
                endpoint, f"the name {url.host} does not resolve", "add the name to DNS or /etc/hosts"
            )
        if all(_stays_on_host(route.address) for route in choices) and _nothing_listens(self.facts, url.port):
            return _wrong_url(
                endpoint, f"{url} leads to {self.name} itself, where nothing listens on that port"
            )
        return _not_a_member(self, endpoint)

    def _resolves_slowly(self, name: str) -> bool:
        """Resolve the name again: if a name server is down, `routes.ask` gives up before the resolver does."""
        return bool(resolve(self.host, name))


@dataclass(frozen=True)
class _NetworkPath:
    """The network path from an application's host to a member's host."""

    source: ApplicationHost
    endpoint: ClientEndpoint
    member: MemberDemands
    route: IpRoute
    reader: Reader

    @property
    def url(self) -> Url:
        return self.endpoint.url

    def follow(self) -> ReachedMember | Finding:
        """Connect, unless the settings already show a fault: etcd would log a failure that looks like the application's."""
        if fault := self._other_port() or self._stopped_fault() or self._other_scheme() or self._no_route():
            return fault
        address = str(self.route.address)
        port = PortClient(self.source.host, self.url, address, self.member.setup.client_credential).ask_all()
        greeting = port.greeting
        # Where sshd forbids forwarding, bash relays the connection, and a failed one looks silent or closed.
        is_unclear = greeting.outcome is Reach.UNTRIED or (
            greeting.relayed and not (port.apis or greeting.certificate)
        )
        if greeting.outcome in BLOCKED or is_unclear:
            # A firewall may treat the application's user differently, so try as that user.
            if not opens_for_etcd(self.source.host, self.reader, Destination(address, self.url.port)):
                return self._blocked_fault(greeting.outcome)
        elif greeting.outcome is Reach.SILENT:
            return self._silence_fault()
        return ReachedMember(self.source, self.url, self.member, port)

    def _other_port(self) -> Finding | None:
        member = self.member
        number = self.url.port
        ports = sorted({url.port for url in (*member.listening, *member.advertised)})
        if number in ports:
            return None
        if member.listening and number in (url.port for url in member.setup.urls(Port.PEER.listen)):
            return _wrong_url(
                self.endpoint, f"port {number} is etcd's port for peers; clients use {ports[0]}"
            )
        if member.listening and not member.setup.has_own_network and _nothing_listens(member.host, number):
            return _wrong_url(
                self.endpoint, f"nothing listens on port {number}; etcd's clients use {ports[0]}"
            )
        return _not_a_member(self.source, self.endpoint)

    def _stopped_fault(self) -> Finding | None:
        problem = f"etcd does not run on {self.member.node}"
        return client_fault("client-endpoint", problem, see("status")) if self.member.is_down else None

    @property
    def _listening_there(self) -> list[Url]:
        """The member's listen URLs that take this connection."""
        address = self.route.address
        return [
            url
            for url in self.member.listening
            if url.takes(self.url, address)
            or (url.port == self.url.port and url.is_local and _stays_on_host(address))
        ]

    def _other_scheme(self) -> Finding | None:
        schemes = {url.scheme for url in self._listening_there}
        if not schemes or self.url.scheme in schemes:
            return None
        problem = f"etcd serves {min(schemes)} on port {self.url.port}, and not {self.url.scheme}"
        if self.endpoint.scheme is None:
            return _wrong_url(self.endpoint, problem)
        return client_fault("client-endpoint", problem, f"use {min(schemes)} there", self.endpoint.scheme)

    def _no_route(self) -> Finding | None:
        if self.route.exists:
            return None
        address = self.route.address
        problem = f"there is no route to {address}, the address of {self.member.node}"
        return client_fault("client-endpoint", problem, f'see "ip route get {address}" there, and add one')

    def _blocked_fault(self, outcome: Reach) -> Finding:
        member = self.member
        number = self.url.port
        address = self.route.address
        is_behind_nat = address not in member.host.addresses and not _stays_on_host(address)
        may_listen_there = self._listening_there or member.setup.has_own_network or is_behind_nat
        if member.listening and not may_listen_there:
            problem = f"{member.node} listens only on {join_words(member.listening)}"
            return _wrong_url(
                self.endpoint, problem, f"add that URL to {member.setup.place(Port.CLIENT.listen)}"
            )
        how = f" ({outcome})" if outcome in BLOCKED else ""
        problem = f"no connection to port {number} comes about{how}"
        return self._blame_firewall(problem)

    def _blame_firewall(self, problem: str) -> Finding:
        source = self.source
        node = self.member.node
        hosts = {**source.nodes.hosts, source.name: source.host}
        rules = firewall.read_rules(Fleet(hosts), (source.name, node))
        address = str(self.route.source or min(source.facts.addresses, key=str, default=""))
        near = firewall.HostRules(source.name, address, rules.get(source.name, firewall.Rules()))
        far = firewall.HostRules(node, str(self.route.address), rules.get(node, firewall.Rules()))
        by_rules = steps(*firewall.opening_fixes([(near, far, self.url.port)]).values())
        fix = by_rules or firewall.advise_without_rule(node, far.rules.services, [address], self.url.port)
        return client_fault("client-port-closed", problem, fix, basis=Basis.SEEN)

    def _silence_fault(self) -> Finding:
        node = self.member.node
        problem = f"{node} takes the connection, but no answer arrives"
        fix = (  # with `url`, the member has answered on its own host, so the network is at fault
            "compare the MTU of the hosts and of the way between them" if self.member.url else see("status")
        )
        return client_fault("client-endpoint", problem, fix, basis=Basis.SEEN)


def _stays_on_host(address: Address) -> bool:
    return address.is_loopback or address.is_unspecified


def _nothing_listens(host: HostFacts, port: int) -> bool:
    return host.listeners is not None and all(listener.port != port for listener in host.listeners)


def _wrong_url(endpoint: ClientEndpoint, problem: str, other_fix: str = "") -> Finding:
    """Blame the source of the URL: the application's setting, or the member that advertises it."""
    fix = by_hand("correct that setting")
    if member := endpoint.advertiser:
        problem = f"{member.node} advertises {endpoint.url} to its clients, but {problem}"
        runner = member.setup.runner
        restart = run("restart")
        if isinstance(runner, MissingRunner):
            restart = by_hand(f"restart etcd yourself, with its data in {runner.data}")
        fix = by_hand(f"on {member.node}, correct {member.setup.place(Port.CLIENT.advertise)}").also(restart)
        if member.setup.from_inventory:
            fix = by_hand(f"correct `nodes.{member.node}` in the inventory").also(run("deploy"))
    return client_fault(
        "client-endpoint", problem, fix.or_else(other_fix) if other_fix else fix, endpoint.setting
    )


def _not_a_member(source: ApplicationHost, endpoint: ClientEndpoint) -> Finding:
    """Report an endpoint that is no member. It may be a proxy or another cluster, so the fault is only inferred."""
    problem = f"an endpoint leads to no member of {source.cluster}, so it was not tried"
    members = ",".join(str(entry.url) for entry in source.advertised())
    fix = f"change nothing if it is a proxy or another cluster. The members advertise {members}"
    return client_fault("foreign-endpoint", problem, fix, endpoint.setting, Basis.INFERRED)
