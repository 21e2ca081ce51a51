"""Find the clients that still use http on a member's client port.

The kernel's tables do not show whether a connection uses TLS, and etcd counts both kinds together. So a script watches
the first bytes of the packets for a while. A connection that stays silent, such as an idle etcd watch, may be plain. It is
reported, unless another connection from its address is seen to use TLS.
"""

from collections.abc import Collection, Mapping

from ... import scripts
from ...observed.clients.connections import own_ends, read_connections, read_sockets
from ...remote.host import Command, Host

SECONDS = 11
"""How long packets are watched. Patroni talks to etcd every ten seconds."""
ObservedClients = set[tuple[str, str]]
"""Addresses, each with what one of its connections showed: tls, plain or silent."""


def watch(host: Host, port: int, pid: int, http_addresses: Collection[str]) -> ObservedClients:
    """Watch one member's clients. `pid` is etcd's. Connections to `http_addresses` are ignored: http stays on there."""
    about = "watch for connections without TLS"
    words = (str(port), str(SECONDS))
    command = Command(scripts.load("deploy/plain_clients"), words, about=about, writes=False)
    return read(host.run(command).text, port, pid, http_addresses)


def read(output: str, port: int, pid: int, http_addresses: Collection[str] = ()) -> ObservedClients:
    """Read the script's output. Connections of etcd to itself, and ours through sshd, do not count."""
    answer = scripts.sections(output)
    before = read_connections(answer.get("before", []))
    after = read_connections(answer.get("after", []))
    non_clients = own_ends(before | after, pid)
    # Only a connection that was open before and after can count as silent: others may have had no time to send.
    kinds = {
        client: "silent"
        for (server_address, server_port), client in before.keys() & after.keys()
        if server_port == str(port) and server_address not in http_addresses
    }
    for words in map(str.split, answer.get("packets", [])):  # tls|plain SERVER:PORT CLIENT:PORT
        if len(words) == 3 and (ends := read_sockets(words[1:])):
            (server_address, _), client = ends
            if server_address not in http_addresses:
                has_used_tls = words[0] == "tls" or kinds.get(client) == "tls"
                kinds[client] = "tls" if has_used_tls else "plain"
    return {
        (address, kind)
        for (address, client_port), kind in kinds.items()
        if (address, client_port) not in non_clients
    }


def plain_clients(by_node: Mapping[str, ObservedClients]) -> dict[str, list[str]]:
    """Describe, for each node that has some, the addresses that use http or may do so."""
    with_tls = {address for observed in by_node.values() for address, kind in observed if kind == "tls"}

    def describe(connections: ObservedClients) -> list[str]:
        plain = {address for address, kind in connections if kind == "plain"}
        silent = {address for address, _ in connections} - plain - with_tls
        return sorted((*plain, *(f"{address} (silent, so perhaps TLS)" for address in silent)))

    return {node: addresses for node, connections in by_node.items() if (addresses := describe(connections))}
