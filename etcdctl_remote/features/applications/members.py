"""What each member demands of a client, by its settings and by requests from its own host."""

import ssl
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace

from ...desired.inventory.abilities import has_store
from ...engine.session.session import Session
from ...local.background import start_in_background
from ...observed.certificates.pem_files import read_ca_file
from ...observed.certificates.tls import HTTP2, unverified_context
from ...observed.certificates.verification import Bundle
from ...observed.connectivity import host_facts
from ...observed.connectivity.attempt import Destination, PortRequest, Reach, try_port
from ...observed.connectivity.client_check import address_of
from ...observed.connectivity.host_facts import HostFacts
from ...observed.connectivity.setup import MemberSetup, Port, Url, names_in_inventory, public, urls_in
from ...observed.connectivity.sockets import as_address
from ...observed.host.owners_files import read_files
from ...observed.state import ClusterState
from ...pki.crl import parse_serials
from ...pki.profiles import Address
from ...remote.host import Host
from .client_port import ClientPort, PortClient

TLS_1_2 = "TLSv1.2"
TLS_1_3 = "TLSv1.3"


@dataclass(frozen=True)
class MemberDemands:
    """One member, as its clients see it. A field that could not be observed keeps its default."""

    setup: MemberSetup
    advertised: tuple[Url, ...]
    """Its client URLs in the member list, or else in its settings."""
    is_down: bool = False
    host: HostFacts = field(default_factory=HostFacts)  # its addresses and listening ports
    client_cas: Bundle = ()
    revoked: frozenset[str] = frozenset()
    """The serial numbers in its revocation list."""
    url: Url | None = None
    """The URL at which a request from its own host succeeded. The fields below describe that URL."""
    port: ClientPort = field(default_factory=ClientPort)
    needs_certificate: bool | None = None
    needs_login: bool | None = None
    tls_versions: tuple[str, ...] = ()

    @property
    def node(self) -> str:
        return self.setup.node

    @property
    def addresses(self) -> frozenset[Address]:
        """The addresses of its host, and those in the inventory."""
        return self.host.addresses.union(filter(None, map(as_address, self.setup.addresses)))

    @property
    def listening(self) -> tuple[Url, ...]:
        """The URLs on which it listens for clients; none if its settings are unknown."""
        if not self.setup.flags:
            return ()
        return (*self.setup.urls(Port.CLIENT.listen), *self.setup.urls("listen-client-http-urls"))

    @property
    def reads_common_names(self) -> bool:
        """Whether it takes a client's user from its certificate."""
        return self.setup.is_on("client-cert-auth")


def read_members(session: Session, state: ClusterState) -> list[MemberDemands]:
    """Describe every node of the inventory. If a node's host fails, only its addresses are known."""
    listed = {node.name: _listed_member(session, state, node.name) for node in session.cluster.nodes}
    reachable = {
        name: member for name, member in listed.items() if name in state.hosts and member.setup.flags
    }
    members, _ = session.fleet.ask(reachable, lambda member: _read(session, member), "ask what clients need")
    return list((listed | members).values())  # a member that was read replaces its bare entry


def _listed_member(session: Session, state: ClusterState, node: str) -> MemberDemands:
    observed = state.hosts.get(node)
    setup = session.observer.member_setup(node, observed) if observed else None
    entries = (member for member in state.members if state.node_of(member) == node)
    advertised = urls_in(*(url for member in entries for url in member.client_urls))
    is_down = observed is not None and not observed.unit.running
    if setup is None:
        spec = session.cluster.node(node)
        unknown = MemberSetup(node, flags={}, place="--{}".format, addresses=names_in_inventory(spec))
        is_ours = has_store(session.cluster) and spec.address
        in_inventory = urls_in(session.cluster.client_url(spec)) if is_ours else ()
        return MemberDemands(unknown, advertised or in_inventory, is_down)
    return MemberDemands(setup, advertised or setup.urls(Port.CLIENT.advertise), is_down)


def _read(session: Session, member: MemberDemands) -> MemberDemands:
    host = session.fleet.hosts[member.node]
    setup = member.setup
    facts = start_in_background(host_facts.ask, host, setup)
    cas = start_in_background(_read_cas, host, setup)
    revoked = start_in_background(_read_revoked, host, setup)
    if not member.is_down:
        urls = (*public(member.advertised), *urls_in(session.observer.asked_url(member.node)))
        member = next(_ask_at_urls(host, member, dict.fromkeys(urls)), member)  # the first URL that works
    return replace(member, host=facts.result(), client_cas=cas.result(), revoked=revoked.result())


def _read_cas(host: Host, setup: MemberSetup) -> Bundle:
    path = setup.flags.get("trusted-ca-file")
    if not (path and setup.uses_tls_files(Port.CLIENT)):
        return ()
    return read_ca_file(read_files(host, setup.reader, "certificates", [path]).get(path)).leaves


def _read_revoked(host: Host, setup: MemberSetup) -> frozenset[str]:
    if path := setup.flags.get("client-crl-file"):
        with suppress(ValueError):
            return parse_serials(read_files(host, setup.reader, "whole", [path]).get(path, b""))
    return frozenset()


def _ask_at_urls(host: Host, member: MemberDemands, urls: dict[Url, None]) -> Iterator[MemberDemands]:
    """Yield the member with its answers, for each URL that lets us in."""
    for url in urls:
        if address := address_of(host, member.setup, url):
            client = PortClient(host, url, address, member.setup.client_credential)
            if (port := client.ask_all()).apis:
                yield replace(
                    member,
                    url=url,
                    port=port,
                    needs_certificate=_needs_certificate(client),
                    needs_login=client.needs_login(),
                    tls_versions=_tls_versions(client, member.setup, port.greeting.tls_version),
                )


def _needs_certificate(client: PortClient) -> bool | None:
    if not (client.url.has_tls and client.own):
        return False
    outcome = replace(client, own=None).greet().outcome  # connect again, without our own certificate
    return {Reach.OK: False, Reach.REJECTED: True, Reach.CLOSED: True}.get(outcome)


def _tls_versions(client: PortClient, setup: MemberSetup, newest: str) -> tuple[str, ...]:
    """List the accepted TLS versions. If the settings forbid 1.2, it is not tried: etcd would log a rejected client."""
    if newest != TLS_1_3 or setup.flags.get("tls-min-version") == "TLS1.3":
        return (newest,) if newest else ()
    request = PortRequest(unverified_context(client.own, HTTP2, ssl.TLSVersion.TLSv1_2), path=None)
    reply = try_port(client.host, Destination(client.address, client.url.port), request)
    return (TLS_1_2, TLS_1_3) if reply.outcome is Reach.OK else (TLS_1_3,)
