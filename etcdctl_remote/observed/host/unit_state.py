"""etcd.service on one host: its process, and what the installed unit and its drop-ins say."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from ...desired.inventory.model import TlsSpec
from ...desired.layout import Layout
from ...remote.host import Host
from ...remote.runners import OUR_UNIT, Runner

if TYPE_CHECKING:
    from ...etcd.api.grpc import Grpc

Connect = Callable[[Host, float], "Grpc"]
"""A function that connects from a host to its member. Its second argument is the timeout of each answer, in seconds."""
Client = tuple[str, ...] | Connect
"""How to reach a member: either the command line of our etcdctl on its host, without a sub-command, or a `Connect`."""

YOUNG = 30.0
"""A process younger than this many seconds can be in a crash loop. systemd never resets its count of restarts."""


@dataclass(frozen=True)
class Directories:
    """Where a member keeps its data, named as `paths.data` and `paths.wal` would."""

    data: str
    wal: str = ""

    def __str__(self) -> str:
        return " and ".join(filter(None, (self.data, self.wal)))


@dataclass(frozen=True)
class UnitState:
    """etcd.service as systemd sees it."""

    active: str = "inactive"
    sub: str = "dead"
    enabled: str = ""
    fragment: str = ""
    needs_reload: bool = False
    result: str = ""
    pid: int = 0
    job: int = 0
    """The job that systemd has queued or is running for the unit; 0 for none."""
    age: float | None = None
    """Seconds since the main process was started; None if unknown."""
    digest: str | None = None
    """The digest in the *running process's* environment: what etcd really started with."""
    program: str | None = None
    """The binary the running process executes, links resolved."""
    flags: tuple[str, ...] | None = None
    """The running process's command line, `--name=value` each; None where a drop-in of the operator's gives it."""
    directories: Directories | None = None
    """The directories on the running process's command line, whoever gives it; None if it names no valid ones."""
    crashes: int = 0
    """How often systemd has restarted it after a crash since it was last started explicitly."""
    load: str = ""
    """systemd's LoadState: whether it accepts the unit."""
    frozen: str = ""
    """What holds the process still: `signal` or `freezer`; empty if nothing does."""
    start_timeout: str = ""
    """How long systemd waits for an attached member to get ready, in its own words; empty if for ever."""
    stray: str = ""
    """Names an etcd process that has the member's database open, and does not belong to the unit."""

    @property
    def running(self) -> bool:
        """Whether an etcd process exists (ready or still starting)."""
        return self.pid > 0

    @property
    def settings(self) -> dict[str, str]:
        """The values of `flags`, by their names without dashes."""
        return dict(flag.lstrip("-").partition("=")[::2] for flag in self.flags or ())

    @property
    def tls(self) -> TlsSpec | None:
        """Which ports use TLS, by the process's command line; None if there is no such process of ours."""
        flags = self.settings
        clients, peers = (flags.get(f"listen-{kind}-urls", "").split(",") for kind in ("client", "peer"))
        if not (clients[0] and peers[0]):
            return None
        tls = TlsSpec()
        if clients[0].startswith("http://"):
            tls = replace(tls, clients="off")
        elif clients[0].replace("https://", "http://") in clients:
            preferred = flags.get("advertise-client-urls", "").startswith("https://")
            tls = replace(tls, clients="preferred" if preferred else "both")
        if peers[0].startswith("http://"):
            tls = replace(tls, peers="ready" if "peer-cert-file" in flags else "off")
        return tls

    @property
    def idle(self) -> bool:
        """Whether systemd neither runs the unit nor is about to."""
        return self.active in ("inactive", "failed")

    @property
    def stopped(self) -> bool:
        """Whether it is idle, and no process is left."""
        return self.idle and not self.running

    @property
    def stopped_cleanly(self) -> bool:
        """Whether systemd holds no failure against it: someone has stopped it, whatever its log ends with."""
        return self.stopped and self.result == "success"

    @property
    def retrying(self) -> bool:
        """Whether etcd has crashed, and systemd is about to start it again."""
        return not self.running and self.active == "activating"

    @property
    def preparing(self) -> bool:
        """Whether systemd is running `ExecStartPre=`. The operator's own commands there may be slow."""
        return self.sub == "start-pre"

    @property
    def ending(self) -> bool:
        """Whether the process is stopping or about to stop. The next process may have other settings."""
        return self.running and (self.active == "deactivating" or (self.active == "active" and self.job > 0))


@dataclass(frozen=True)
class UnitConfig:
    """What the installed unit says: etcd's paths, and which cluster it belongs to."""

    data: str
    wal: str
    config: str
    etcdctl: str
    endpoint: str
    token: str = ""
    """`--initial-cluster-token`: random, created once for each cluster."""
    initial_cluster: tuple[str, ...] = ()
    """`--initial-cluster` as `NAME=URL` entries; empty if unknown. Tasks keep it equal to the member list."""
    runner: Runner = OUR_UNIT
    connect: Connect | None = field(default=None, compare=False, repr=False)
    """Set for a member that we do not manage. Its host has no `config` or `etcdctl` of ours, and `wal` is its `wal-dir`."""
    quota_source: str = ""
    """For a member that we do not manage: where its owner has to set the quota."""
    peer_url: str = ""
    """For a member that we do not manage: the first peer URL that its settings advertise."""
    by_hand: bool = False
    """Whether only its owner stops and starts an attached member."""
    start_erases: bool = False
    """Whether the script that starts an attached member may delete its data directory."""
    has_api_server: bool = False
    """Whether an API server of Kubernetes on its host uses only this member."""
    unused_settings: tuple[str, ...] = ()
    """Describes the URLs that an attached member's unit has got since its start."""
    fellow_members: tuple[str, ...] = ()
    """The names of the cluster's other members on its host."""

    @property
    def client(self) -> Client:
        return self.connect or self.argv

    @property
    def paths(self) -> Layout:
        """Where things lie for this member. The inventory may say otherwise by now."""
        return Layout(self.etcdctl.removesuffix("/etcdctl"), self.config, self.data, self.wal or None)

    @property
    def argv(self) -> tuple[str, ...]:
        """The etcdctl command line that reaches this member as it runs now, without a sub-command."""
        return self.paths.argv(self.endpoint, self.etcdctl)


@dataclass(frozen=True)
class WrongDataDir:
    """The directories that etcd would start with, although its member's data is elsewhere."""

    directories: str
    """The directories that it is given."""
    drop_in: str = ""
    """The drop-in that gives them; empty where the unit itself was edited."""
    has_new_log: bool = False
    """Whether the etcd of an attached member has begun a log there."""

    def __str__(self) -> str:
        """Word the fault as an entry of `HostState.missing_files`, which also lists missing binaries and certificates."""
        return f"the right --data-dir or --wal-dir in {self.drop_in or 'etcd.service'}"


@dataclass(frozen=True)
class ClearedKey:
    """A key without a value in a drop-in: systemd drops what our unit says under it."""

    file: str
    key: str

    def __str__(self) -> str:
        return f"{self.file}:{self.key}="
