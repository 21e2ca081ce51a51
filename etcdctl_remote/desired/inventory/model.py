"""What the operator wants: the inventory after validation, as frozen data.

Nothing here knows YAML, files or hosts. Settings are etcd flags by name, without the
dashes; their values are the strings that go on the command line.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path
from typing import Literal

from ...values.secret import Login, split_login
from ..layout import Layout

KeyType = Literal["ecdsa-p256", "ecdsa-p384", "rsa-2048", "rsa-3072", "rsa-4096"]


@dataclass(frozen=True, order=True)
class Version:
    """An etcd release, ordered as numbers: 3.10.0 is newer than 3.9.0."""

    major: int
    minor: int
    patch: int

    @classmethod
    def parse(cls, text: str) -> Version:
        """Read `X.Y.Z` (a leading `v` is allowed); ValueError on anything else."""
        parts = text.removeprefix("v").split(".")
        if len(parts) != 3 or not all(part.isascii() and part.isdigit() for part in parts):
            raise ValueError(f"not a version number X.Y.Z: {text!r}")
        return cls(*(int(part) for part in parts))

    @classmethod
    def parse_leading(cls, text: str) -> Version:
        """Read a member's version without its suffix: 3.5.16 from `3.5.16+dfsg`, 3.7.0 from `3.7.0-rc.1`."""
        return cls.parse(text.partition("-")[0].partition("+")[0])

    @property
    def minor_version(self) -> str:
        """`3.6` for 3.6.14."""
        return f"{self.major}.{self.minor}"

    def __str__(self) -> str:
        return f"{self.major}.{self.minor}.{self.patch}"


@dataclass(frozen=True)
class SshSpec:
    """How one host is reached. None means: what OpenSSH's own configuration says."""

    user: str | None = None
    port: int | None = None
    key: Path | None = None
    jump: tuple[str, ...] = ()
    """Hops in OpenSSH's order, first hop first; each `[user@]host[:port]`."""
    known_hosts: Path | None = None
    host_keys: Literal["strict", "accept-new"] | None = None
    timeout: float = 10.0
    """Seconds to wait for the TCP connection, and again for the login."""


@dataclass(frozen=True)
class NodeSpec:
    """One member: its etcd name, its addresses, how SSH reaches it."""

    name: str
    host: str
    """The host that SSH connects to: an address, or a name from the operator's OpenSSH configuration."""
    address: str | None = None
    """What etcd binds; None until the host has reported the address of `interface` or `dns_name`."""
    interface: str | None = None
    advertise: str | None = None
    """The IP address or host name that others connect to, if it differs from `address` (NAT)."""
    names: tuple[str, ...] = ()  # more DNS names or IP addresses for its certificates
    settings: Mapping[str, str] = field(default_factory=dict)
    """All etcd settings of this node: the node's own override the cluster's, and those override our defaults."""
    ssh: SshSpec = SshSpec()
    written_settings: tuple[Mapping[str, object], ...] = field(default=(), compare=False, repr=False)
    """The cluster's and the node's settings as written in the inventory, for `settings.at_release`."""
    dns_name: str | None = None
    """The name that the inventory gives instead of an address."""

    @property
    def bind_address(self) -> str:
        """The address etcd binds; ValueError while only the host knows it."""
        if self.address is None:
            raise ValueError(
                f"{self.name}: the address of {self.interface or self.dns_name} is not known yet"
            )
        return self.address

    @property
    def advertised(self) -> str:
        """The address or name that other members and clients connect to."""
        return self.advertise or self.bind_address


@dataclass(frozen=True)
class ReleaseSpec:
    """Where the etcd archive comes from; see `desired.etcd.release`."""

    url: str = "https://github.com/etcd-io/etcd/releases/download"
    """Never contains a login, so that the URL can be shown. See `login`."""
    archive: str | None = None
    """A local path with `{version}` and `{arch}`, or None to download."""
    sha256: Mapping[str, str] = field(default_factory=dict)
    login: Login | None = None
    from_distribution: bool = False
    """Whether each host takes etcd from its own package mirror instead."""
    fetched_by_hosts: bool = False
    """Whether each host downloads the archive from `url` itself."""
    system: str = "linux"
    """The system that the archive is for. It is not Linux only for the binaries that run on this computer."""

    def __post_init__(self) -> None:
        """Move a `user:password@` from `url` to `login`."""
        url, login = split_login(self.url)
        if login:
            object.__setattr__(self, "url", url)
            object.__setattr__(self, "login", login)


@dataclass(frozen=True)
class PortsSpec:
    """TCP ports; `metrics` None means no extra listener."""

    client: int = 2379
    peer: int = 2380
    metrics: int | None = None


ClientTls = Literal["off", "both", "preferred", "on"]
"""In this order a deploy moves a client port from http (`off`) to https (`on`). `TlsSpec.clients` explains the others."""


@dataclass(frozen=True)
class TlsSpec:
    """Which ports use TLS. Only an adopted cluster can be without it."""

    clients: ClientTls = "on"
    """With `both` and `preferred` the port serves http and https. `both` advertises http, and `preferred` https."""
    peers: Literal["off", "ready", "on"] = "on"
    """`ready` is a state within a deploy: members listen on http, but have the files to connect by https."""

    @property
    def plain_clients(self) -> bool:
        """Whether the client port serves only http."""
        return self.clients == "off"

    @property
    def plain_peers(self) -> bool:
        """Whether the peer port serves http."""
        return self.peers != "on"


@dataclass(frozen=True)
class ListenSpec:
    """What etcd listens on, each `[SCHEME://]HOST[:PORT]`: see `desired.host.listeners`. Empty: the default."""

    client: tuple[str, ...] = ()
    peer: tuple[str, ...] = ()
    metrics: tuple[str, ...] = ()


@dataclass(frozen=True)
class CaKeySpec:
    """How CA keys are stored on this computer."""

    protect: Literal["none", "passphrase", "age"] = "none"
    passphrase: str = "ask"  # noqa: S105 (where it comes from, not what it is)
    """`ask`, `env:NAME` or `fd:NUMBER`."""
    recipients: tuple[str, ...] = ()  # age recipients, and SSH public keys
    identity: Path | None = None
    """The file that decrypts what was encrypted for `recipients`."""


@dataclass(frozen=True)
class ExternalSpec:
    """A CA whose key is not on this computer: which roots to trust, and how requests get signed."""

    trust: Path
    peer_trust: Path | None = None
    folder: Path | None = None
    """Where requests wait to be signed; None if a command signs them."""
    command: tuple[str, ...] = ()
    """Takes a request on its standard input and writes the chain to its standard output."""
    peer_command: tuple[str, ...] = ()


@dataclass(frozen=True)
class SharedSpec:
    """Where a team shares the certificate store, and the age keys that encrypt and decrypt it there."""

    at: str  # a location, as in `BackupSpec.to`
    recipients: tuple[str, ...]
    identity: Path


@dataclass(frozen=True)
class PkiSpec:
    """What certificates look like. Lifetimes in days."""

    peer_ca: Literal["separate", "same"] = "separate"
    key: KeyType = "ecdsa-p256"
    ca_days: int = 3650
    leaf_days: int = 365
    names: tuple[str, ...] = ()
    """More SANs for every server and peer certificate: DNS names or IP addresses."""
    ca_key: CaKeySpec = CaKeySpec()
    external: ExternalSpec | None = None
    shared: SharedSpec | None = None


@dataclass(frozen=True)
class KeepSpec:
    """Which backups to keep: the last few, and the newest of each recent hour, day, week and month."""

    last: int = 7
    hourly: int = 0
    daily: int = 7
    weekly: int = 5
    monthly: int = 12


@dataclass(frozen=True)
class ScheduleSpec:
    """What the inventory or the flags ask of the hosts' backup timer. None leaves a value as the hosts have it."""

    every: timedelta | None = None
    keep: int | None = None
    days: int | None = None
    max_size: int | None = None


@dataclass(frozen=True)
class BackupSpec:
    """Where backups go, which keys they are encrypted for, and how old the newest may be."""

    to: tuple[str, ...] = ("backups",)
    """Folders, absolute once the inventory is read, or addresses: `sftp://`, `s3://`, `gs://`, `az://`."""
    encrypt: tuple[str, ...] = ()
    """age recipients and SSH public keys. If empty, backups are stored unencrypted."""
    identity: Path | None = None
    """The file that decrypts what was encrypted for `encrypt`."""
    keep: KeepSpec = KeepSpec()
    max_age: timedelta = timedelta(days=1)
    with_pki: bool = False
    """Whether every backup includes the certificate store."""
    schedule: ScheduleSpec | Literal[False] | None = None
    """False: the hosts have no timer. None: the inventory leaves the timer as it is."""


ClientKind = Literal["grpc", "gateway", "patroni", "apiserver", "prometheus"]


@dataclass(frozen=True)
class ClientSpec:
    """An application that uses the cluster, and gets its files from us."""

    name: str
    to: str
    """The directory of its files: on its hosts, or on this computer if it has none."""
    kind: ClientKind = "grpc"
    hosts: tuple[NodeSpec, ...] = ()
    """Only `name`, `host` and `ssh` of these hosts are used."""
    group: str | None = None
    prefixes: tuple[str, ...] = ()  # with `auth`: the prefixes of the keys that it may use
    access: Literal["readwrite", "read"] = "readwrite"
    is_limited: bool = False  # whether the inventory itself limits its keys or forbids writes
    reload: str = ""  # the command that runs when its files have changed
    ready: str = ""  # the command that must succeed before the next host reloads

    @property
    def uses_gateway(self) -> bool:
        """Whether the client uses etcd's JSON gateway, which takes no user from a certificate."""
        return self.kind in ("patroni", "gateway")

    @property
    def may_miss_renewal(self) -> bool:
        """Whether nothing makes the application use a new certificate. These two kinds read theirs again by themselves."""
        return not self.reload and not (self.hosts and self.kind in ("apiserver", "prometheus"))


@dataclass(frozen=True)
class MemberPlace:
    """What starts a member of an attached cluster (one that another tool runs), and where its data is on the host."""

    run_by: str | None = None
    data_dir: str | None = None


@dataclass(frozen=True)
class AttachSpec:
    """How to reach the members of a cluster that we do not manage. None: as found on each host."""

    endpoint: str | None = None
    cert: str | None = None
    key: str | None = None
    root_password: str | None = None
    """`ask`, `env:NAME` or `fd:NUMBER`; None if no password is needed."""
    members: Mapping[str, MemberPlace] = field(default_factory=dict, hash=False)
    """What `attach` has found, by node."""


@dataclass(frozen=True)
class ClusterSpec:
    """The whole inventory. `nodes` keeps the inventory's order, which has no meaning."""

    name: str
    version: Version
    nodes: tuple[NodeSpec, ...]
    source: Path
    """The inventory file. Certificates and the journal are stored next to it."""
    release: ReleaseSpec = ReleaseSpec()
    service: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Options of the unit's [Service] section: defaults with the operator's merged over them."""
    paths: Layout = field(default_factory=Layout)
    ports: PortsSpec = PortsSpec()
    listen: ListenSpec = ListenSpec()
    tls: TlsSpec = TlsSpec()
    user: str = "etcd"
    pki: PkiSpec = PkiSpec()
    backup: BackupSpec = BackupSpec()
    warnings: tuple[str, ...] = ()
    auth: bool | None = None
    """None: the inventory leaves etcd's auth as it is."""
    clients: tuple[ClientSpec, ...] = ()
    retired_nodes: tuple[NodeSpec, ...] = ()
    """The nodes with `remove: true`. A session has one in `nodes` too, until its removal has ended."""
    retired_clients: tuple[ClientSpec, ...] = ()
    """The clients with `remove: true`. They are never in `clients`."""
    managed: bool = True
    """False for an attached cluster: another tool runs its members."""
    cluster_id: int | None = None
    """The ID by which an attached cluster is recognised."""
    restored_ids: frozenset[int] = frozenset()
    """An attached cluster's IDs before and after our restores, as its hosts have recorded them."""
    attach: AttachSpec = AttachSpec()
    ssh: SshSpec = SshSpec()
    """How to reach a host that the inventory does not list."""

    @property
    def releases_dir(self) -> str:
        """The directory on the hosts where we unpack etcd."""
        return Layout.RELEASES if self.managed else Layout.RESTORE_RELEASES

    @property
    def knows_certificates(self) -> bool:
        """Whether etcd takes a gRPC client's user from its certificate."""
        checked = all(node.settings.get("client-cert-auth", "true") == "true" for node in self.nodes)
        return checked and not self.tls.plain_clients

    @property
    def leaving(self) -> tuple[str, ...]:
        """The retired nodes whose removal has not ended."""
        retired = {node.name for node in self.retired_nodes}
        return tuple(node.name for node in self.nodes if node.name in retired)

    def node(self, name: str) -> NodeSpec:
        return {node.name: node for node in self.nodes}[name]

    def without(self, names: Collection[str]) -> ClusterSpec:
        """Return the cluster without these nodes."""
        return replace(self, nodes=tuple(node for node in self.nodes if node.name not in names))

    def with_addresses(self, addresses: Mapping[str, str]) -> ClusterSpec:
        """Fill in the addresses that hosts reported, by node name."""
        nodes = tuple(replace(node, address=node.address or addresses.get(node.name)) for node in self.nodes)
        return replace(self, nodes=nodes)

    def peer_url(self, node: NodeSpec) -> str:
        """The URL that other members connect to."""
        return url(node.advertised, self.ports.peer, plain=self.tls.plain_peers)

    def client_url(self, node: NodeSpec) -> str:
        """The URL that clients connect to."""
        return url(node.advertised, self.ports.client, plain=self.tls.clients in ("off", "both"))

    def endpoint(self, host: str) -> str:
        """The URL by which our own tasks reach the client port at an address: https wherever it is served."""
        return url(host, self.ports.client, plain=self.tls.plain_clients)

    @property
    def election_timeout(self) -> float:
        """etcd's `election-timeout`, in seconds; the longest where nodes differ."""
        return max(float(node.settings.get("election-timeout", "1000")) for node in self.nodes) / 1000

    @property
    def initial_cluster(self) -> str:
        """etcd's `initial-cluster`, sorted by name: reordering the inventory is no change."""
        pairs = sorted((node.name, self.peer_url(node)) for node in self.nodes)
        return ",".join(f"{name}={peer}" for name, peer in pairs)


def url(host: str, port: int, *, plain: bool = False) -> str:
    """An https URL, or a `plain` http one, with brackets around an IPv6 address."""
    scheme = "http" if plain else "https"
    if ":" in host:
        host = f"[{host}]"
    return f"{scheme}://{host}:{port}"
