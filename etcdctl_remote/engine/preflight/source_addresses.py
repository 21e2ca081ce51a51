"""Read from the kernels' tables each node's source address, as its peers see it, and the round-trip times.

The network probe connects each node (the *dialler*) to the peer port of each other (the *acceptor*). Both kernels then list
the connection. Behind NAT the acceptor sees another source address, which etcd must find in the dialler's certificate.
"""

from collections.abc import Callable, Collection, Mapping, Sequence

from ... import scripts
from ...observed.connectivity import sockets
from ...observed.connectivity.connections import Connection
from ...observed.connectivity.sockets import Socket, Source, as_address
from ...pki.generation import Generation
from ...pki.profiles import Address, Kind
from ...remote import resolver
from ...remote.fleet import HOSTS, Fleet
from ...remote.host import Command, Host
from .facts import Facts
from .latency import Trips, round_trips
from .names import addresses

Sources = Mapping[tuple[str, str], Source]
"""By dialler and acceptor: the dialler's address as the acceptor sees it."""


def read_tables(fleet: Fleet, hosts: Mapping[str, Host], port: int) -> dict[str, list[str] | Exception]:
    """Read every host's table of connections, while those to the peer port are open."""
    command = Command(
        scripts.load("preflight/connections"),
        (sockets.grep([port]), str(port)),
        about="read the TCP table",
        root=False,
        writes=False,
        timeout=10,
    )
    return fleet.spread(hosts, lambda host: host.run(command).text.splitlines(), HOSTS)


def read(
    port: int, opened: Sequence[Connection], lines: Mapping[str, Sequence[str]], facts: Mapping[str, Facts]
) -> tuple[Sources, Trips]:
    """Find the source addresses and round-trip times of the `opened` connections. `lines` has each node's table."""
    times_by_node = {name: round_trips(table) for name, table in lines.items()}
    trips = {
        (conn.source, conn.target): times_by_node[conn.source][address]
        for conn in opened
        for address in _target_addresses(conn, facts)
        if address in times_by_node.get(conn.source, {})
    }
    parsed = {name: _drop_stale(sockets.parse(table), facts[name]) for name, table in lines.items()}
    return sources(port, opened, parsed, lambda conn: _target_addresses(conn, facts)), trips


def _drop_stale(table: Collection[Socket], facts: Facts) -> list[Socket]:
    """Drop connections from an address that the host has lost: both kernels list them for minutes."""
    host_addresses = addresses(cidr.partition("/")[0] for _, cidr in facts.addresses)
    if not host_addresses:  # they are not known
        return list(table)
    return [row for row in table if row.local.address in host_addresses or row.local.address.is_loopback]


def _target_addresses(conn: Connection, facts: Mapping[str, Facts]) -> frozenset[Address]:
    """Return the addresses that the dialler's table may show as the far end of this connection."""
    return addresses(facts[conn.source].names.get(conn.host, (conn.host,)))  # an IP address stands for itself


def sources(
    port: int,
    opened: Sequence[Connection],
    tables: Mapping[str, Collection[Socket]],
    addresses_of: Callable[[Connection], Collection[Address]],
) -> dict[tuple[str, str], Source]:
    """Join the dialler's table with the acceptor's, for each connection. `addresses_of` gives those of its acceptor."""
    local_ends = {
        conn: {
            entry.local
            for entry in tables.get(conn.source, ())
            if entry.remote.port == port and entry.remote.address in addresses_of(conn)
        }
        for conn in opened
    }
    # These include the running members' own connections, which the acceptor must not mistake for ones that NAT rewrote.
    all_local_ends = {row.local for table in tables.values() for row in table if row.remote.port == port}
    by_pair: dict[tuple[str, str], Source] = {}
    for conn in opened:
        accepted = {entry.remote for entry in tables.get(conn.target, ()) if entry.local.port == port}
        source = sockets.source_of(local_ends[conn], accepted, all_local_ends)
        if source.addresses:
            by_pair[conn.source, conn.target] = source
    return by_pair


def resolve(
    generation: Generation, fleet: Fleet, hosts: Mapping[str, Host], by_pair: Sources
) -> dict[str, frozenset[Address]]:
    """If a dialler's certificate lacks its source address, have the acceptor resolve its DNS names, as etcd would."""
    names_by_acceptor: dict[str, set[str]] = {}
    for (dialler, acceptor), source in by_pair.items():
        names = generation.leaf(dialler, Kind.PEER).names
        if not all(sockets.is_admitted(address, names) for address in source.addresses):
            # A colon marks a URI.
            dns = {name for name in names if as_address(name) is None and ":" not in name}
            names_by_acceptor.setdefault(acceptor, set()).update(dns)

    def ask(host: Host) -> frozenset[Address]:
        return addresses(resolver.resolve(host, *sorted(names_by_acceptor[host.name])))

    answers = fleet.spread({name: hosts[name] for name in names_by_acceptor}, ask)
    return {name: answer for name, answer in answers.items() if isinstance(answer, frozenset)}
