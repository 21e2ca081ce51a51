"""Which addresses are connected to a member's client port. etcd does not tell, so the kernel's tables are read."""

import ipaddress
import socket
from collections.abc import Iterable, Mapping
from contextlib import suppress

from ... import scripts
from ...remote.host import Command, Host

Socket = tuple[str, str]
"""An address and a port."""
Connections = Mapping[tuple[Socket, Socket], str]
"""The process that holds each connection, by its local and its remote end."""


def read_client_addresses(host: Host, port: int, pid: int) -> set[str]:
    return {address for address, _ in read_client_sockets(host, port, pid)}


def read_client_sockets(host: Host, port: int, pid: int) -> set[Socket]:
    """Return the clients' end of each connection. `pid` is etcd's."""
    command = Command(
        scripts.load("observe/connections"), (str(port),), about="list connections", writes=False
    )
    connections = read_connections(host.run(command).text.splitlines())
    non_clients = own_ends(connections, pid)
    clients = {remote for (_, local_port), remote in connections if local_port == str(port)}
    return clients - non_clients


def is_this_computer(address: str) -> bool:
    """Whether an IP address belongs to this computer.

    It does if the kernel, asked for a route to it, chooses that same address as the source. No packet is sent.
    """
    try:
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as route:
            route.connect((address, 1))
            return bool(route.getsockname()[0] == address)
    except OSError:
        return False


def own_ends(connections: Connections, pid: int) -> set[Socket]:
    """Return the local ends of the connections held by etcd (`pid`) or by sshd, which forwards our own requests."""
    return {
        local
        for (local, _), process in connections.items()
        if f"pid={pid}," in process or '(("sshd' in process
    }


def read_connections(lines: Iterable[str]) -> dict[tuple[Socket, Socket], str]:
    """Read the lines of `ss`: two queue sizes, the local end, the remote end, and the process."""
    connections = {}
    for words in map(str.split, lines):
        if len(words) >= 4 and (ends := read_sockets(words[2:4])):
            local, remote = ends
            connections[local, remote] = words[-1]
    return connections


def read_sockets(words: Iterable[str]) -> list[Socket]:
    """Read words such as `10.0.0.1:2379` or `[::ffff:10.0.0.1]:2379`, which are equal. Return nothing if any is not one."""
    sockets = []
    with suppress(ValueError):
        for word in words:
            text, _, port = word.rpartition(":")
            address = ipaddress.ip_address(text.partition("%")[0].strip("[]"))  # without `%INTERFACE`
            sockets.append((str(getattr(address, "ipv4_mapped", None) or address), str(int(port))))
        return sockets
    return []
