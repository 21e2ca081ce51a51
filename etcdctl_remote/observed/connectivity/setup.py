"""One member's etcd flags and URLs, in one form for managed and attached clusters. Pure."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from urllib.parse import urlsplit

from ...desired.inventory.model import NodeSpec
from ...desired.inventory.model import url as spelled_url
from ...desired.layout import Layout
from ...pki.authority import Credential
from ...pki.profiles import Address
from ...remote.host import Host
from ...remote.runners import OUR_UNIT, Runner
from ...values import untrusted
from ...values.finding import Trait
from ..host.owners_files import ROOT, Reader
from ..state import HostState
from .sockets import as_address


@dataclass(frozen=True, order=True)
class Url:
    """An http or https URL of a member."""

    scheme: str
    host: str
    port: int

    def __str__(self) -> str:
        return spelled_url(self.host, self.port, plain=not self.has_tls)

    @property
    def has_tls(self) -> bool:
        return self.scheme == "https"

    @property
    def is_address(self) -> bool:
        return as_address(self.host) is not None

    @property
    def is_everywhere(self) -> bool:
        """Whether its host is 0.0.0.0 or `::`. A listener then takes all addresses, and a connection stays local."""
        address = as_address(self.host)
        return address is not None and address.is_unspecified

    @property
    def is_local(self) -> bool:
        """Whether a connection to it stays on the host that makes it."""
        address = as_address(self.host)
        return self.host == "localhost" or self.is_everywhere or (address is not None and address.is_loopback)

    def takes(self, url: Url, address: Address | None) -> bool:
        """Whether a listener at this URL gets the connection to `url`, which leads to `address`. The scheme is ignored."""
        return self.port == url.port and (
            self.is_everywhere or self.host == url.host or as_address(self.host) == address
        )


def urls_in(*texts: str) -> tuple[Url, ...]:
    """Parse comma-separated lists of URLs. Unix sockets and invalid entries are left out."""
    entries = (entry.strip().rstrip("/") for text in texts for entry in text.split(","))
    parts = (urlsplit(untrusted.url(entry)) for entry in entries)
    return tuple(
        Url(part.scheme, part.hostname, part.port)
        for part in parts
        if part.scheme in ("http", "https") and part.hostname and part.port
    )


def founders_in(initial_cluster: str) -> dict[str, set[Url]]:
    """Parse `initial-cluster`, which is `NAME=URL,NAME=URL,…`, into the peer URLs of each member name."""
    by_name: dict[str, set[Url]] = {}
    for entry in filter(None, initial_cluster.split(",")):
        name, url = untrusted.name_and_value(entry.strip())
        by_name.setdefault(name, set()).update(urls_in(url))
    return by_name


def public(urls: tuple[Url, ...]) -> tuple[Url, ...]:
    """Select the URLs that are meant for other hosts. Those on the loopback count only if there is no other."""
    return tuple(url for url in urls if not url.is_local) or urls


def names_in_inventory(node: NodeSpec) -> frozenset[str]:
    """Collect the names and addresses that the inventory has for a node's host."""
    names = (node.host, node.address, node.advertise, node.dns_name, *node.names)
    return frozenset(name.lower() for name in names if name)


class Port(StrEnum):
    PEER = "peer"
    CLIENT = "client"

    @property
    def listen(self) -> str:
        return f"listen-{self}-urls"

    @property
    def advertise(self) -> str:
        return "initial-advertise-peer-urls" if self is Port.PEER else "advertise-client-urls"

    @property
    def trait(self) -> Trait:
        return Trait.PEER_PORT if self is Port.PEER else Trait.CLIENT_PORT

    def flag(self, name: str) -> str:
        """Return this port's variant of a TLS flag, such as `peer-cert-file` for `cert-file`."""
        return f"peer-{name}" if self is Port.PEER else name


DEFAULT_URLS = {
    **dict.fromkeys((Port.PEER.listen, Port.PEER.advertise), "http://localhost:2380"),
    **dict.fromkeys((Port.CLIENT.listen, Port.CLIENT.advertise), "http://localhost:2379"),
}


def makes_own_certificate(flags: Mapping[str, str], side: Port) -> bool:
    """Whether `auto-tls` is in force. etcd then ignores the port's other settings for TLS, even its CA."""
    return flags.get(side.flag("auto-tls")) == "true" and side.flag("cert-file") not in flags


def uses_tls_files(flags: Mapping[str, str], side: Port) -> bool:
    """Whether a port has TLS with the files that the settings name."""
    has_tls = any(url.has_tls for url in urls_in(flags.get(side.listen, "")))
    return has_tls and not makes_own_certificate(flags, side)


@dataclass(frozen=True)
class MemberSetup:
    """A member's settings, where they are written, and the certificates with which we can connect to it."""

    node: str
    flags: Mapping[str, str]
    """The values by etcd's flag names. Paths are as the host sees them."""
    place: Callable[[str], str] = field(compare=False, repr=False)
    """Says where the operator finds a flag, such as `ETCD_NAME in /etc/default/etcd`."""
    files_of: Callable[[str], Sequence[str]] = field(
        default=lambda flag: (Layout.UNIT,), compare=False, repr=False
    )
    """Names the files in which a flag may be set."""
    addresses: frozenset[str] = frozenset()
    """The names and addresses that the inventory has for its host, and those that the host is known to have."""
    runner: Runner = OUR_UNIT  # what starts and stops it
    reader: Reader = ROOT  # the user and process as which its files are read
    config_file: str = ""
    """The file from which `flags` were read. It may have been edited since the member started."""
    has_own_network: bool = False
    """Whether it runs in a container that has other addresses and names than its host."""
    former_data_dir: str = ""
    """The data directory in the inventory, if its settings name another."""
    client_credential: Credential | None = None
    """A certificate that its client port should accept."""
    client_cas: bytes = b""
    peer_credential_in_store: Credential | None = None
    from_inventory: bool = False
    """Whether its settings and files come from our inventory and store. Its keys then never leave its host."""

    def urls(self, flag: str) -> tuple[Url, ...]:
        return urls_in(self.flags.get(flag, DEFAULT_URLS.get(flag, "")))

    def is_on(self, flag: str) -> bool:
        return self.flags.get(flag) == "true"

    def has_tls(self, side: Port) -> bool:
        return any(url.has_tls for url in self.urls(side.listen))

    def uses_tls_files(self, side: Port) -> bool:
        return uses_tls_files(self.flags, side)

    @property
    def chooses_source_address(self) -> bool:
        """Whether it connects to its peers from its own peer address, instead of the one that the route gives."""
        gates = self.flags.get("feature-gates", "").lower()
        return "setmemberlocaladdr=true" in gates or self.is_on("experimental-set-member-localaddr")

    @property
    def initial_cluster(self) -> dict[str, set[Url]]:
        """The peer URLs of each name in `initial-cluster`."""
        return founders_in(self.flags.get("initial-cluster", ""))

    def file(self, flag: str) -> str:
        """Name a file together with the setting that chooses it."""
        return self.flags[flag] if self.from_inventory else f"{self.flags[flag]} ({self.place(flag)})"


@dataclass(frozen=True)
class Subject:
    """A member to test."""

    host: Host
    setup: MemberSetup
    observed: HostState
    was_asked: bool = False
    """Whether the member was already asked for its own member list, so that asking again would not help."""
