"""The shape of `inventory.yaml`: keys, types, defaults, and a sentence on each.

pydantic is slow to load, so only code that reads an inventory or writes its JSON schema imports this module. A
`BeforeValidator` expands a short form: `section` reads an empty section as `{}`, `address_as_map` X as `{address: X}`.
"""

from typing import Annotated, Literal

from pydantic import AfterValidator, BeforeValidator, Field

from ..layout import Layout
from .attached import Attach, ClusterId
from .model import (
    CaKeySpec,
    ClientKind,
    ClientTls,
    KeepSpec,
    KeyType,
    PkiSpec,
    PortsSpec,
    ReleaseSpec,
    SshSpec,
)
from .schema_types import (
    Advertised,
    Alternative,
    Archive,
    Argv,
    ClientName,
    CommandLine,
    Count,
    Days,
    Hops,
    Interface,
    Interval,
    Limit,
    Listener,
    Listeners,
    LocalPath,
    Login,
    Name,
    OwnPath,
    Place,
    Places,
    Port,
    Recipient,
    Release_,
    RemotePath,
    Seconds,
    Section,
    Service,
    Settings,
    Sha256,
    Size,
    Source,
    Span,
    SshHost,
    Texts,
    Url,
    User,
    address_as_map,
    as_on_off,
    port_as_map,
    require_port,
    section,
)


class Ssh(Section):
    """How to connect to the hosts. Anything not set here comes from your OpenSSH configuration."""

    user: Login | None = Field(None, description="login name")
    port: Port | None = Field(None, description="TCP port of sshd")
    key: LocalPath | None = Field(None, description="private key file, ~ allowed")
    jump: Hops | None = Field(None, description="jump hosts, first hop first: [user@]host[:port]")
    known_hosts: LocalPath | None = Field(None, description="file of known host keys")
    host_keys: Literal["strict", "accept-new"] | None = Field(
        None, description="strict refuses unknown host keys; accept-new accepts and records them"
    )
    timeout: Seconds = Field(
        SshSpec().timeout, description="seconds to wait for the connection, and again for the login"
    )


class Release(Section):
    """Where the etcd archive comes from; its checksum is always verified."""

    source: Literal["archive", "distribution"] = Field(
        "archive", alias="from", description="distribution: each host takes etcd from its own package mirror"
    )
    url: Url = Field(
        ReleaseSpec().url,
        description="URL of the official downloads or of a mirror with the same layout; http needs `sha256`",
    )
    fetch: Literal["laptop", "hosts"] = Field(
        "laptop",
        description="hosts: each host downloads from `url` itself, and gets an upload only if it cannot",
    )
    archive: Archive | None = Field(
        None,
        description="local release archive to use instead of a download; {version} and {arch} are filled in",
    )
    sha256: dict[str, Sha256] = Field(
        default_factory=dict,
        description="checksums by archive file name; the default is the SHA256SUMS file next to the archive",
    )


class Node(Section):
    """One member of the cluster."""

    address: Advertised | None = Field(
        None, description="IPv4 or IPv6 address that etcd listens on and advertises, or a DNS name for it"
    )
    interface: Interface | None = Field(
        None, description="take the address from this network interface instead"
    )
    advertise: Advertised | None = Field(
        None,
        description="address or name that members and clients connect to, if it differs from `address` (NAT)",
    )
    host: SshHost | None = Field(None, description="host that SSH connects to, if it differs from `address`")
    names: list[Alternative] = Field(
        default_factory=list, description="extra names and addresses for this node's certificates"
    )
    settings: Settings = Field(default_factory=dict)
    ssh: Annotated[Ssh, BeforeValidator(section)] = Field(
        default_factory=Ssh, description="overrides the cluster's `ssh` for this node, key by key"
    )
    remove: bool = Field(False, description="true: `deploy` removes the member, and uninstalls it")


Member = Annotated[Node, BeforeValidator(address_as_map, json_schema_input_type=Advertised | Node)]


class Paths(Section):
    """Directories on the hosts."""

    bin: RemotePath = Field(Layout().bin, description="directory for the symbolic links to etcd's binaries")
    config: OwnPath = Field(Layout().config, description="directory for certificates and etcdctl.env")
    data: OwnPath = Field(Layout().data, description="etcd's data directory")
    wal: OwnPath | None = Field(
        None, description="directory for the write-ahead log, to put it on a separate disk"
    )


class MetricsPort(Section):
    """An extra port for /metrics and /health."""

    port: Port = Field(description="its number")
    tls: bool = Field(True, description="false serves it by http, without a client certificate")


class Ports(Section):
    """TCP ports, the same on every node."""

    client: Port = Field(PortsSpec().client, description="port for clients")
    peer: Port = Field(PortsSpec().peer, description="port for traffic between members")
    metrics: Annotated[
        MetricsPort | None, BeforeValidator(port_as_map, json_schema_input_type=Port | MetricsPort | None)
    ] = Field(
        None, description="extra port for /metrics and /health; a bare number requires a client certificate"
    )


class Listen(Section):
    """What etcd listens on, if not the default: [http://]HOST[:PORT] each, where `address` is the node's own."""

    client: Listeners = Field([], description="for clients; the default is the address and the loopback")
    peer: Listeners = Field([], description="for members; the default is the address")
    metrics: list[Annotated[Listener, AfterValidator(require_port)]] = Field(
        [], description="for /metrics and /health, each with its port; replaces `ports.metrics`"
    )


class Tls(Section):
    """Which ports use TLS. Only a cluster that was adopted without it can have it off."""

    clients: Annotated[
        ClientTls,
        BeforeValidator(as_on_off, json_schema_input_type=ClientTls | bool),
    ] = Field("on", description="both and preferred serve http and https; preferred advertises https")
    peers: Annotated[
        Literal["off", "on"], BeforeValidator(as_on_off, json_schema_input_type=Literal["off", "on"] | bool)
    ] = Field("on", description="whether members use TLS with each other")


class CaKey(Section):
    """How the CA keys are stored on this computer: encrypted with `age`, or unencrypted and readable only by their owner."""

    protect: Literal["none", "passphrase", "age"] = Field(
        CaKeySpec().protect,
        description="how CA keys are encrypted: not at all, with a passphrase, or for age recipients",
    )
    passphrase: Source = Field(
        CaKeySpec().passphrase, description="where to read the passphrase from: ask, env:NAME or fd:NUMBER"
    )
    recipients: list[Recipient] = Field(
        default_factory=list,
        description="age1… recipients and SSH public keys that CA keys are encrypted for",
    )
    identity: LocalPath | None = Field(
        None, description="file with an age identity or an SSH private key that decrypts the CA keys"
    )


class External(Section):
    """A CA whose key is not on this computer."""

    trust: LocalPath = Field(description="PEM file of the root CA that clients and servers trust")
    peer_trust: LocalPath | None = Field(
        None, description="PEM file of the root CA for peers, with `peer_ca: separate`"
    )
    folder: LocalPath | None = Field(
        None, description="folder where signing requests are written and signed certificates are picked up"
    )
    command: Argv | None = Field(
        None,
        description="command that signs, instead of `folder`; it reads a request on stdin and writes the chain to stdout",
    )
    peer_command: Argv | None = Field(
        None, description="command that signs peer certificates, if it differs from `command`"
    )


class Shared(Section):
    """An encrypted copy of the certificate store, from which other folders catch up."""

    at: Place = Field(description="where it is kept: a folder, sftp://, s3://, gs:// or az://")
    recipients: list[Recipient] = Field(
        min_length=1, description="age1… recipients and SSH public keys of all operators"
    )
    identity: LocalPath = Field(description="file with your own age identity or SSH private key")


class Pki(Section):
    """Certificate settings."""

    peer_ca: Literal["separate", "same"] = Field(
        PkiSpec().peer_ca,
        description="separate gives peers their own CA, so a client certificate cannot act as a member",
    )
    key: KeyType = Field(PkiSpec().key, description="type of every private key")
    ca_days: Days = Field(PkiSpec().ca_days, description="lifetime of a CA, in days")
    leaf_days: Days = Field(
        PkiSpec().leaf_days, description="lifetime of the certificates that a CA issues, in days"
    )
    names: list[Alternative] = Field(
        default_factory=list, description="extra names and addresses for every server and peer certificate"
    )
    ca_key: Annotated[CaKey, BeforeValidator(section)] = Field(default_factory=CaKey)
    external: External | None = Field(
        None, description="an external CA that signs, so that no CA key is on this computer"
    )
    shared: Shared | None = Field(
        None, description="keep the certificate store where other folders can get it"
    )


class Keep(Section):
    """Which backups `backup.prune` keeps: the last few, and the newest of each hour, day, week and month."""

    last: Count = Field(KeepSpec().last, description="how many of the newest backups to keep")
    hourly: Count = Field(KeepSpec().hourly, description="how many hourly backups to keep")
    daily: Count = Field(KeepSpec().daily, description="how many daily backups to keep")
    weekly: Count = Field(KeepSpec().weekly, description="how many weekly backups to keep")
    monthly: Count = Field(KeepSpec().monthly, description="how many monthly backups to keep")


class BackupSchedule(Section):
    """The backups that the hosts take on their own. A value that is omitted stays as the hosts have it."""

    every: Interval | None = Field(None, description="how often, from 5m to 1d; 6h for a new schedule")
    keep: Limit | None = Field(None, description="the most backups on each host; 14 for a new schedule")
    days: Days | None = Field(None, description="older backups are deleted; 30 for a new schedule")
    max_size: Size | None = Field(
        None, description="the size of all backups on a host; 10G for a new schedule"
    )


def _read_schedule(value: object) -> BackupSchedule | Literal[False] | None:
    """Read a bare interval as a map with only `every`. A union would report a mistake once for each of its branches."""
    if value is None or value is False:
        return value
    if value is True:
        raise ValueError(
            "`schedule` does not say how often; expected an interval such as 6h, a map, or false"
        )
    return BackupSchedule.model_validate(value if isinstance(value, dict) else {"every": value})


class Backup(Section):
    """Where backups are stored, how they are encrypted, and which ones are kept."""

    to: Places = Field(
        ["backups"], description="one or more backup locations: a folder, sftp://, s3://, gs:// or az://"
    )
    encrypt: list[Recipient] = Field(
        default_factory=list,
        description="age1… recipients and SSH public keys that backups are encrypted for",
    )
    identity: LocalPath | None = Field(
        None, description="file with an age identity or an SSH private key that decrypts the backups"
    )
    with_pki: bool = Field(False, description="add the certificate store to every backup; needs `encrypt`")
    keep: Annotated[Keep, BeforeValidator(section)] = Field(default_factory=Keep)
    max_age: Span = Field(
        "24h",
        description="maximum age of the newest backup that passed a drill (test restore), such as 90m, 24h or 7d",
    )
    schedule: Annotated[
        BackupSchedule | Literal[False] | None,
        BeforeValidator(
            _read_schedule, json_schema_input_type=Interval | BackupSchedule | Literal[False] | None
        ),
    ] = Field(
        None, description="the hosts' backup timer: 6h, a map, or false; without this key it stays as it is"
    )


class ClientHost(Section):
    """A host on which an application runs."""

    address: SshHost | None = Field(
        None,
        description="host that SSH connects to; the default is the node of this name, or the name itself",
    )
    host: SshHost | None = Field(None, description="host that SSH connects to, if it differs from `address`")
    ssh: Annotated[Ssh, BeforeValidator(section)] = Field(
        default_factory=Ssh, description="overrides the cluster's `ssh` for this host, key by key"
    )


_Host = Annotated[
    ClientHost, BeforeValidator(address_as_map, json_schema_input_type=SshHost | ClientHost | None)
]
ClientHosts = Annotated[
    dict[SshHost, _Host],
    BeforeValidator(section, json_schema_input_type=dict[SshHost, _Host] | list[SshHost]),
]


class Client(Section):
    """An application that uses the cluster."""

    kind: ClientKind = Field("grpc", description="decides its certificate and its piece of configuration")
    hosts: ClientHosts = Field(
        default_factory=dict, description="where it runs; without hosts, its files are put on this computer"
    )
    to: LocalPath | None = Field(None, description="directory for its files")
    group: User | None = Field(None, description="group that may read its key and password")
    prefix: Texts = Field([], description="with `auth`: the prefixes of the keys that it may use")
    access: Literal["readwrite", "read"] = Field("readwrite", description="what it may do with those keys")
    reload: CommandLine | None = Field(
        None, description="command that runs when its files changed, one host at a time"
    )
    ready: CommandLine | None = Field(None, description="command that must succeed before the next host")
    remove: bool = Field(False, description="true: `deploy` ends its access, and removes its files")


class Inventory(Section):
    """An etcd cluster that `etcdctl-remote` deploys and manages."""

    cluster: Name = Field(description="the cluster's name, used in its certificates, journal and token")
    version: Release_ = Field(description='the etcd version in quotes, such as "3.6.18"')
    nodes: dict[Name, Member] = Field(
        description="the members by name, each with an address or a map", min_length=1, max_length=50
    )
    ssh: Annotated[Ssh, BeforeValidator(section)] = Field(default_factory=Ssh)
    release: Annotated[Release, BeforeValidator(section)] = Field(default_factory=Release)
    settings: Settings = Field(default_factory=dict)
    service: Service = Field(default_factory=dict)
    paths: Annotated[Paths, BeforeValidator(section)] = Field(default_factory=Paths)
    ports: Annotated[Ports, BeforeValidator(section)] = Field(default_factory=Ports)
    listen: Annotated[Listen, BeforeValidator(section)] = Field(default_factory=Listen)
    tls: Annotated[Tls, BeforeValidator(section)] = Field(default_factory=Tls)
    user: User = Field("etcd", description="system user and group that etcd runs as, created if missing")
    pki: Annotated[Pki, BeforeValidator(section)] = Field(default_factory=Pki)
    backup: Annotated[Backup, BeforeValidator(section)] = Field(default_factory=Backup)
    auth: bool | None = Field(
        None, description="whether etcd's auth is on; without this key it stays as it is"
    )
    clients: Annotated[
        dict[ClientName, Annotated[Client, BeforeValidator(section)]], BeforeValidator(section)
    ] = Field(default_factory=dict, description="the applications that use the cluster, by name")
    managed: bool = Field(True, description="false: another tool runs the members")
    cluster_id: ClusterId | None = Field(
        None, description="with `managed: false`: etcd's ID of the cluster, in quotes"
    )
    attach: Annotated[Attach, BeforeValidator(section)] = Field(default_factory=Attach)
