"""Read from the kernels' tables each node's source address, as its peers see it, and the round-trip times."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence

from .. import scripts
from ..errors import Problem
from ..observed.connectivity import sockets
from ..observed.connectivity.connections import Connection
from ..observed.connectivity.sockets import Socket, Source, as_address
from ..pki.generation import Generation
from ..pki.profiles import Address, Kind
from ..remote.fleet import HOSTS, Fleet
from ..remote.host import Command, Host
from .facts import Facts
from .latency import Trips, round_trips

Sources = Mapping[tuple[str, str], Source]
"""By dialler (the node that connects) and acceptor (its target): the dialler's address as seen on the peer port."""


def read_tables(fleet: Fleet, hosts: Mapping[str, Host], port: int) -> dict[str, list[str] | Exception]:
    """Read every host's table of connections, while those to the peer port are open."""
    args = (sockets.grep([port]), str(port))
    command = Command(
        scripts.load("preflight/connections"),
        args,
        about="read the TCP table",
        root=False,
        writes=False,
        timeout=10,
    )
    return fleet.spread(hosts, lambda host: host.run(command).text.splitlines(), HOSTS)


def read(
    port: int, opened: Sequence[Connection], lines: Mapping[str, Sequence[str]], facts: Mapping[str, Facts]
) -> tuple[Sources, Trips]:
    """Find the source addresses and the round-trip times in the tables of both ends."""
    times = {name: round_trips(table) for name, table in lines.items()}
    trips = {
        (conn.source, conn.target): times[conn.source][address]
        for conn in opened
        for address in _target_addresses(conn, facts)
        if address in times.get(conn.source, {})
    }
    parsed = {name: _drop_stale(sockets.parse(table), facts[name]) for name, table in lines.items()}
    return sources(port, opened, parsed, lambda conn: _target_addresses(conn, facts)), trips


def _drop_stale(table: Collection[Socket], facts: Facts) -> list[Socket]:
    """Drop connections from an address that the host has lost: both kernels list them for minutes."""
    host_addresses = {as_address(text.partition("/")[0]) for _, text in facts.addresses}
    if not host_addresses:  # they are not known
        return list(table)
    return [row for row in table if row.local.address in host_addresses or row.local.address.is_loopback]


def _target_addresses(conn: Connection, facts: Mapping[str, Facts]) -> set[Address]:
    """Return the addresses that the dialler's table may show as the far end of this connection."""
    texts = facts[conn.source].names.get(conn.host, (conn.host,))
    return {address for text in texts if (address := as_address(text))}


def sources(
    port: int,
    opened: Sequence[Connection],
    tables: Mapping[str, Collection[Socket]],
    addresses: Callable[[Connection], Collection[Address]],
) -> dict[tuple[str, str], Source]:
    """Join the dialler's table with the acceptor's, for each connection to a peer port."""
    dialled = {
        conn: {
            entry.local
            for entry in tables.get(conn.source, ())
            if entry.remote.port == port and entry.remote.address in addresses(conn)
        }
        for conn in opened
    }
    # Running members have connections of their own, also where the probe opened none.
    explained = {entry.local for table in tables.values() for entry in table if entry.remote.port == port}
    by_pair: dict[tuple[str, str], Source] = {}
    for conn in opened:
        accepted = {entry.remote for entry in tables.get(conn.target, ()) if entry.local.port == port}
        source = sockets.source_of(dialled[conn], accepted, explained)
        if source.addresses:
            by_pair[conn.source, conn.target] = source
    return by_pair


def resolve(
    generation: Generation, fleet: Fleet, hosts: Mapping[str, Host], by_pair: Sources
) -> dict[str, frozenset[Address]]:
    """Have each acceptor resolve the DNS names in the certificates of peers whose source address is not listed there."""
    names_by_acceptor: dict[str, set[str]] = {}
    for (dialler, acceptor), source in by_pair.items():
        names = generation.leaf(dialler, Kind.PEER).names
        if not all(sockets.is_admitted(address, names) for address in source.addresses):
            # A colon marks a URI.
            dns = {name for name in names if as_address(name) is None and ":" not in name}
            names_by_acceptor.setdefault(acceptor, set()).update(dns)

    def ask(host: Host) -> frozenset[Address]:
        names = tuple(sorted(names_by_acceptor[host.name]))
        command = Command(
            scripts.load("preflight/resolve"),
            names,
            about="resolve names",
            root=False,
            writes=False,
            timeout=10,
        )
        lines = host.run(command).text.splitlines()
        first_words = [line.split()[0] for line in lines if line.split()]
        return frozenset(filter(None, map(as_address, first_words)))

    try:
        answers = fleet.spread({name: hosts[name] for name in names_by_acceptor}, ask)
    except Problem:
        return {}
    return {name: answer for name, answer in answers.items() if isinstance(answer, frozenset)}
