"""Which addresses are connected to a member's client port. etcd does not tell, so the kernel's tables are read."""

from __future__ import annotations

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


def connected(host: Host, port: int, pid: int) -> set[str]:
    """Return the address of each client. `pid` is etcd's."""
    command = Command(
        scripts.load("observe/connections"), (str(port),), about="list connections", writes=False
    )
    found = read_connections(host.run(command).text.splitlines())
    own = own_ends(found, pid)
    return {client[0] for server, client in found if server[1] == str(port) and client not in own}


def is_this_computer(address: str) -> bool:
    """Whether an IP address is our own: only the route to such a one starts at itself. Nothing is sent."""
    try:
        with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM) as route:
            route.connect((address, 1))
            return bool(route.getsockname()[0] == address)
    except OSError:
        return False


def own_ends(found: Connections, pid: int) -> set[Socket]:
    """Return the ends that are no client's: those of etcd itself, and ours through sshd."""
    return {local for (local, _), by in found.items() if f"pid={pid}," in by or '(("sshd' in by}


def read_connections(lines: Iterable[str]) -> dict[tuple[Socket, Socket], str]:
    """Read the lines of `ss`."""
    return {
        (ends[0], ends[1]): words[-1]
        for words in map(str.split, lines)
        if len(words) >= 4 and (ends := read_sockets(words[2:4]))
    }


def read_sockets(words: Iterable[str]) -> list[Socket]:
    """Read words of the form `ADDRESS:PORT`; nothing if one is not."""
    found = []
    with suppress(ValueError):
        for word in words:
            text, _, port = word.rpartition(":")
            address = ipaddress.ip_address(text.partition("%")[0].strip("[]"))
            found.append((str(getattr(address, "ipv4_mapped", None) or address), str(int(port))))
        return found
    return []
