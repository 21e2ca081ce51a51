"""Read the kernel's TCP tables, and compare a peer's source address with its certificate. Pure."""

import ipaddress
import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from ...pki.profiles import Address

ESTABLISHED = "01"  # the states as /proc/net/tcp writes them
LISTEN = "0A"


@dataclass(frozen=True)
class End:
    address: Address
    port: int


@dataclass(frozen=True)
class Socket:
    """One line of /proc/net/tcp or tcp6."""

    local: End
    remote: End
    state: str
    inode: int


def parse(lines: Iterable[str]) -> tuple[Socket, ...]:
    """Read lines of /proc/net/tcp and tcp6; lines that describe no socket are left out."""
    return tuple(_socket(match) for line in lines if (match := _LINE.match(line)))


_END = r"((?:[0-9A-F]{8}|[0-9A-F]{32}):[0-9A-F]{4})"  # ADDRESS:PORT in hex, for IPv4 or IPv6
# `NUMBER: LOCAL REMOTE STATE`, five other columns, and the inode.
_LINE = re.compile(rf"\s*[0-9]+: {_END} {_END} ([0-9A-F]{{2}})(?:\s+\S+){{5}}\s+([0-9]{{1,20}})(?:\s|$)")


def _socket(match: re.Match[str]) -> Socket:
    local, remote, state, inode = match.groups()
    return Socket(_end(local), _end(remote), state, int(inode))


def _end(text: str) -> End:
    """Read `0B01000A:094B`: 32-bit words as a little-endian machine writes them (amd64, arm64)."""
    digits, _, port = text.partition(":")
    words = bytes.fromhex(digits)
    packed = b"".join(words[at : at + 4][::-1] for at in range(0, len(words), 4))
    return End(plain(ipaddress.ip_address(packed)), int(port, 16))


def plain(address: Address) -> Address:
    """Convert an IPv4-mapped IPv6 address to IPv4."""
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return mapped or address


def as_address(text: str) -> Address | None:
    """Read an address, None if it is a host name; a zone (`%eth0`) is left out."""
    try:
        return plain(ipaddress.ip_address(text.partition("%")[0]))
    except ValueError:
        return None


def grep(ports: Iterable[int], state: str = ESTABLISHED) -> str:
    """Build the extended regular expression for sockets in this state whose local or remote port is given."""
    hex_ports = "|".join(f"{port:04X}" for port in sorted(set(ports)))
    matching_end = f"[0-9A-F]+:({hex_ports})"
    any_end = "[0-9A-F]+:[0-9A-F]+"
    return f": ({matching_end} {any_end}|{any_end} {matching_end}) {state} "


@dataclass(frozen=True)
class Source:
    """The source addresses that a server sees for one client. `certain` is false if several are possible."""

    addresses: frozenset[Address]
    certain: bool = True


def source_of(dialled: Collection[End], accepted: Collection[End], explained: Collection[End]) -> Source:
    """Find the source addresses that a server sees for one client.

    `dialled` are this client's local ends of its connections to the server, and `explained` the local ends of all
    clients. `accepted` are the remote ends that the server sees.

    An end that both sides list means no NAT. Otherwise NAT has rewritten it into an accepted end that no client lists.
    Among those, take the ones with a port of this client, because NAT keeps the port if it can. If there is none, take
    all but those at another client's address: the tables are not read at one instant, so its table may lack its own end.
    """
    if same := frozenset(dialled) & frozenset(accepted):
        return Source(frozenset(end.address for end in same))
    unexplained = [end for end in accepted if end not in explained]
    ports = {end.port for end in dialled}
    same_port = [end for end in unexplained if end.port in ports]
    of_others = {end.address for end in explained} - {end.address for end in dialled}
    unknown = [end for end in unexplained if end.address not in of_others]
    addresses = frozenset(end.address for end in same_port or unknown)
    return Source(addresses, certain=len(addresses) == 1)


def is_admitted(source: Address, names: Collection[str], resolved: Collection[Address] = ()) -> bool:
    """Whether etcd admits a peer from this address with these names in its certificate.

    This follows etcd's `checkCertSAN`. A certificate without any IP address or DNS name passes. Otherwise it must list
    the source address, or a DNS name that resolves to it. `resolved` is what its DNS names resolve to on the server.
    """
    listed = [name for name in names if not name.startswith("urn:")]  # our certificates also have a URI
    if not listed:
        return True
    return source in [as_address(name) for name in listed] or source in resolved
