"""One observation of every host and of the cluster, as frozen data.

None always means "not seen", never "no": unknown is not healthy, absent is not new.
Ids are integers here and hex strings wherever a person or a script reads them.
"""

from __future__ import annotations

import hashlib
import re
import ssl
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from ..desired.layout import Layout
from .diagnosis.log_reader import Failure
from .diagnosis.next_start import NextStart
from .foreign import Foreign


@dataclass(frozen=True)
class PathState:
    """A path on a host. `sha256` and `text` are filled for regular files we asked about."""

    kind: str
    """`file`, `directory`, `link` or `other`."""
    mode: int = 0
    owner: str = ""
    group: str = ""
    sha256: str | None = None
    text: str | None = None
    """The content of files that hold no secret, for diffs."""
    target: str | None = None
    content: bytes | None = None
    """Filled only for the revocation lists in use."""
    others: tuple[str, ...] = ()
    """For a directory: some of its entries that none of our tasks creates."""

    @property
    def orphan(self) -> bool:
        """Whether its owner or group was deleted. A newly created user or group may then get it."""
        return "UNKNOWN" in (self.owner, self.group)

    def takes_files_of(self, user: str) -> bool:
        """Whether a user, with a group of the same name, can create files there. A link is assumed to allow it."""
        shift = 6 if self.owner == user else 3 if self.group == user else 0
        return self.kind == "link" or (
            self.kind == "directory" and (self.orphan or self.mode >> shift & 0o3 == 0o3)
        )

    def holds_files_for(self, user: str) -> bool:
        """Whether root's files there are safe, and a user with a group of the same name can reach them."""
        shift = 3 if self.group == user else 0
        writable = self.mode & (0o002 if self.group == "root" else 0o022)
        return self.owner == "root" and not writable and bool(self.mode >> shift & 0o1)


IDLE = ("inactive", "failed")
"""systemd's states of a unit that neither runs nor is about to."""

YOUNG = 30.0
"""A process younger than this many seconds can be in a crash loop. systemd never resets its count of restarts."""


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
    crashes: int = 0
    """How often systemd has restarted it after a crash since it was last started explicitly."""
    load: str = ""
    """systemd's LoadState: whether it accepts the unit."""
    frozen: str = ""
    """What holds the process still: `signal` or `freezer`; empty if nothing does."""

    @property
    def running(self) -> bool:
        """Whether an etcd process exists (ready or still starting)."""
        return self.pid > 0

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
    listed: tuple[str, ...] = ()
    """`--initial-cluster` as `NAME=URL` entries; empty if unknown. Tasks keep it equal to the member list."""

    @property
    def paths(self) -> Layout:
        """Where things lie for this member. The inventory may say otherwise by now."""
        return Layout(self.etcdctl.removesuffix("/etcdctl"), self.config, self.data, self.wal or None)

    @property
    def argv(self) -> tuple[str, ...]:
        """etcdctl against this member as it runs now, up to the sub-command."""
        return self.paths.argv(self.endpoint, self.etcdctl)


@dataclass(frozen=True)
class Marker:
    """The file outside the data directory that remembers which member this host became."""

    cluster: str
    cluster_id: int
    member_id: int
    name: str


@dataclass(frozen=True)
class Member:
    """One line of the member list. A member that never started has no name and no client URLs."""

    id: int
    name: str
    peer_urls: tuple[str, ...]
    client_urls: tuple[str, ...]
    learner: bool = False
    odd: bool = False
    """Whether one of its peer URLs is invalid. That URL is left out of `peer_urls`."""

    @property
    def started(self) -> bool:
        """Whether the member ever published itself."""
        return bool(self.name and self.client_urls)


_ALARM = re.compile(r"(?:memberID:([0-9]{1,20})\s+)?alarm:(\w+)")
"""`endpoint status` has alarms only as Go's text form of AlarmMember, every member's in each
answer: `memberID:1234 alarm:NOSPACE`; 3.7 puts one or two spaces between, at random
(`Status` in server/etcdserver/api/v3rpc/maintenance.go). Where members differ and no majority
agrees, and before 3.6 always, it names no member: `alarm:CORRUPT` (`corrupt.go`)."""
CORRUPT = "CORRUPT"
"""The alarm of a member whose data differs from the others'."""
NO_ID = 0
"""The member id of an alarm that names no member."""


@dataclass(frozen=True)
class Endpoint:
    """`endpoint status` of one member: local, answers without a quorum too. Sizes in bytes."""

    cluster_id: int
    member_id: int
    version: str
    leader: int
    raft_term: int
    raft_index: int
    raft_applied: int
    db_size: int
    db_in_use: int
    learner: bool
    revision: int
    errors: tuple[str, ...] = ()
    storage: str = ""
    """Version of the format of its database; empty before 3.6."""
    downgrade: str = ""
    """The target version of a downgrade in progress; empty if there is none, and before 3.6."""

    @property
    def alarms(self) -> tuple[tuple[int, str], ...]:
        """Every alarm that is raised in the cluster: by which member, perhaps `NO_ID`, and its kind."""
        return tuple((int(id or NO_ID), kind) for error in self.errors for id, kind in _ALARM.findall(error))

    @property
    def complaints(self) -> tuple[str, ...]:
        """The errors that it reports about itself, except alarms."""
        return tuple(error for error in self.errors if not _ALARM.search(error))


def clock() -> float:
    """Seconds of a monotonic clock that, on Linux, also counts while this computer sleeps."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


class Data(StrEnum):
    """What the data directory of a host holds: `data_directory.py` judges."""

    ABSENT = "absent"
    EMPTY = "empty"
    MEMBER = "member"
    """A log with records: etcd has run here."""
    NO_LOG = "without a log"
    """etcd files, but no record in a log. With a marker the log is lost; without one the first start is unfinished."""
    OTHER = "other"
    """Files, but none of etcd's."""
    UNKNOWN = "unknown"
    """The host did not report it. Never treated as empty."""

    @property
    def blank(self) -> bool:
        """Whether it is proven that nothing is there."""
        return self in (Data.ABSENT, Data.EMPTY)


DENIAL = re.compile(r"etcdserver: (user name not found|user name is empty|permission denied)")
"""What etcd's auth answers when a certificate's common name is not a user, or the user lacks the role."""


@dataclass(frozen=True)
class Served:
    """What one port of a member shows to a new TLS connection."""

    certificate: bytes = b""
    """PEM of the leaf; empty if none was seen."""
    accepted: bool = False
    """Whether it accepted our certificate and responded."""
    error: str = ""
    carried: bytes | None = None
    """PEM of the chain that it sent after the leaf; None if unknown."""
    closed: bool = False
    """Whether it closed the connection without sending anything."""

    @property
    def refused(self) -> bool:
        """Whether it responded but rejected us. In TLS 1.2 that happens before we know its certificate."""
        return not self.accepted and (bool(self.certificate) or "alert" in self.error)

    @property
    def fingerprint(self) -> str:
        """SHA-256 of the DER, hex; empty if none was seen."""
        der = ssl.PEM_cert_to_DER_cert(self.certificate.decode()) if self.certificate else b""
        return hashlib.sha256(der).hexdigest() if der else ""


@dataclass(frozen=True)
class Wire:
    """A member seen through new connections."""

    client: Served
    peer: Served
    links: frozenset[int] | None = None
    """Ids of the peers that it is connected to, by its metrics or a new connection (`observed.links`).

    None if unknown."""
    cluster_version: str = ""
    """The version the members agreed on: their lowest minor version, once all are known. Empty if unknown."""


@dataclass(frozen=True)
class Disk:
    """The file system under a member's data, or its log: its bytes, or its inodes."""

    mount: str
    size: int
    free: int


@dataclass(frozen=True)
class Mount:
    """A file system that systemd should mount but has not mounted."""

    unit: str
    path: str


@dataclass(frozen=True)
class WrongDataDir:
    """The directories that etcd would start with, although its member's data is elsewhere."""

    sent: str
    """The directories that it is given."""
    by: str = ""
    """The drop-in that gives them; empty where the unit itself was edited."""

    def __str__(self) -> str:
        """Name it as an entry of `HostState.missing`, next to binaries and certificates."""
        return f"the right --data-dir or --wal-dir in {self.by or 'etcd.service'}"


@dataclass(frozen=True)
class ClearedKey:
    """A key without a value in a drop-in: systemd drops what our unit says under it."""

    file: str
    key: str

    def __str__(self) -> str:
        return f"{self.file}:{self.key}="


@dataclass(frozen=True)
class HostState:
    """Everything that one round trip to a host returns."""

    node: str
    arch: str = ""
    clock: float = 0.0
    """Unix time on the host, seconds."""
    asked_at: float = 0.0
    """Unix time on the laptop, half-way through the round trip."""
    user_exists: bool = False
    releases: frozenset[str] = frozenset()
    """Versions whose directory is complete."""
    paths: Mapping[str, PathState] = field(default_factory=dict)
    unit: UnitState = UnitState()
    installed: UnitConfig | None = None
    """None: no etcd of ours is installed, and `data` is about the wanted directory."""
    dropins_hash: str = ""
    """Digest of the operator's drop-ins, empty if there are none."""
    dropins: tuple[str, ...] = ()
    """Their paths on disk."""
    missing: tuple[str, ...] = ()
    """Missing binaries and certificates of the installed etcd. It keeps running, but would not start again."""
    wrong_dir: WrongDataDir | None = None
    """Set if the unit or a drop-in points etcd away from its data. `installed` and `data` then describe the real data."""
    former: tuple[str, ...] = ()
    """Directories with an older state of this member, from before it continued in another directory."""
    emptied: tuple[ClearedKey, ...] = ()
    """The keys cleared by drop-ins, among those that mark a member, guard its data, or configure its first start."""
    data: Data = Data.ABSENT
    wal: Data = Data.ABSENT
    foreign: tuple[Foreign, ...] = ()
    """Members of other installations. Not looked for where our etcd is installed."""
    disk: Disk | None = None
    """None: unknown."""
    inodes: Disk | None = None
    """None: unknown, or the file system has no fixed number."""
    next_start: NextStart = field(default_factory=NextStart)
    failure: Failure | None = None
    """What the journal says about an unhealthy etcd. Only `examine` reads it."""
    own_members: tuple[Member, ...] = ()
    """The member list as this member has it, which may be out of date. `examine` asks for it if there is no quorum."""
    unmounted: tuple[Mount, ...] = ()
    """Unmounted file systems that should hold the member's data. Only looked for if the data is missing."""
    received: int = 0
    """Bytes of its largest snapshot or database during startup. A joining member receives it all before it responds."""
    marker: Marker | None = None
    written_by: tuple[int, int] | None = None
    """The ids of cluster and member that its log names; only looked for where there is no marker, or no etcd runs."""
    endpoint: Endpoint | None = None
    endpoint_error: str = ""
    members: tuple[Member, ...] | None = None
    """The member list by a linearizable read through this member; None if that read failed."""
    members_error: str = ""
    listed_by: tuple[int, int] | None = None
    """The cluster id and member id of the member that returned that list."""
    wire: Wire | None = None
    """None: no connection was tried."""
    booted: float | None = None
    """Seconds since the host, or its container, came up; None is unknown, not long ago."""
    halting: str = ""
    """What takes the host down, and when; empty if nothing does."""
    packaging: str = ""
    """Which process has a package manager's lock; empty if none has."""
    up: float | None = None
    """The machine's uptime at the observation, in seconds. Unlike the time of day, it cannot be set."""
    systemd: int = 0
    """The version of systemd; 0 if unknown."""

    @property
    def denied(self) -> Mapping[str, str]:
        """The requests that etcd's auth denies, with etcd's message for each."""
        asked = (
            ("endpoint status", self.endpoint, self.endpoint_error),
            ("member list", self.members, self.members_error),
        )
        return {
            name: found[1]
            for name, answer, error in asked
            if answer is None and (found := DENIAL.search(error))
        }

    @property
    def serving(self) -> bool:
        """Whether a linearizable read through this very member succeeded, and it knows a leader.

        Where etcd's auth denies us the status, the read alone has to prove it.
        """
        if self.endpoint is None:
            return self.members is not None and bool(self.denied)
        return self.endpoint.leader != 0 and self.members is not None

    @property
    def well(self) -> bool:
        """Whether it is healthy for its role. A learner only has to follow a leader: it serves no reads."""
        return self.serving or self.learns

    @property
    def learns(self) -> bool:
        """Whether it reports that it is a learner and has a leader."""
        return self.endpoint is not None and self.endpoint.learner and self.endpoint.leader != 0

    @property
    def cluster_id(self) -> int | None:
        """The id of the cluster that etcd answers for; None if it gives no answer."""
        return self.endpoint.cluster_id if self.endpoint else self.listed_by and self.listed_by[0]

    @property
    def member_id(self) -> int | None:
        """The id of the member that answers; None if none does."""
        return self.endpoint.member_id if self.endpoint else self.listed_by and self.listed_by[1]

    @property
    def holds(self) -> int | None:
        """The id of the member whose data is on the host; None if there is no data or the id is unknown."""
        if self.data is not Data.MEMBER:
            return None
        written = self.written_by[1] if self.written_by else None
        marked = self.marker.member_id if self.marker and not self.unit.running else None
        return self.member_id or written or marked


@dataclass(frozen=True)
class ClusterState:
    """One observation of all hosts of the inventory."""

    hosts: Mapping[str, HostState]
    unreachable: Mapping[str, str] = field(default_factory=dict)
    """Why a host gave no observation, by node."""
    taken_at: float = 0.0
    """Monotonic seconds at the *start* of the observation."""
    hints: Mapping[str, str] = field(default_factory=dict)
    """Advice for unreachable hosts, where there is any."""
    theirs: frozenset[str] = frozenset()
    """The unreachable hosts that belong to another cluster or installation. No task observes them."""
    own: int | None = None
    """Which of several clusters that answer is the inventory's; None if that cannot be told, or one answers."""

    @property
    def members(self) -> tuple[Member, ...]:
        """The member list that most healthy members report; empty without a quorum."""
        lists = [host.members for host in self.hosts.values() if host.serving and host.members]
        return max(lists, key=lists.count, default=())

    @property
    def last_members(self) -> tuple[Member, ...]:
        """The member list; without a quorum, that of the member which has applied most. Empty if none gave one."""
        having = [host for host in self.hosts.values() if host.own_members]
        best = max(having, key=lambda host: host.endpoint.raft_applied if host.endpoint else 0, default=None)
        return self.members or (best.own_members if best else ())

    def size(self, nodes: int) -> int:
        """How many members the cluster has, by its member list or else by the units of its members.

        The inventory's count, `nodes`, is the last resort: a node is in the inventory before it joins.
        """
        sizes = [
            len(host.installed.listed)
            for host in self.hosts.values()
            if host.installed and host.data is Data.MEMBER
        ]
        # A member that could not be asked may have a newer list than those that were.
        unasked = self.unreachable or any(
            h.data is Data.MEMBER and h.unit.active in IDLE for h in self.hosts.values()
        )
        voters = sum(not member.learner for member in (self.members if unasked else self.last_members))
        return voters or min(filter(None, sizes), default=nodes)

    @property
    def has_quorum(self) -> bool:
        """Whether at least one member answered a linearizable read."""
        return any(host.serving for host in self.hosts.values())

    @property
    def formed(self) -> bool:
        """Whether this cluster has ever had a leader. From then on no host counts as new.

        systemd marks a host the first time etcd is ready there, which needs a quorum. So data
        without a marker means: started, and still waiting for its first quorum.
        """
        return any(host.marker or (host.endpoint and host.endpoint.leader) for host in self.hosts.values())

    @property
    def uncertain(self) -> tuple[str, ...]:
        """Nodes that may have a quorum behind them although we cannot see it.

        systemd reports them ready, so they once had one. A member that has lost its quorum reports no leader.
        Anything else (a refused login, a late answer) is unknown.
        """
        return tuple(
            name
            for name, host in sorted(self.hosts.items())
            if host.unit.running
            and host.unit.active == "active"
            and not host.serving
            and not (host.endpoint and host.endpoint.leader == 0)
        )

    @property
    def denied(self) -> tuple[str, ...]:
        """Nodes whose etcd answers, but its own auth denies us what we ask."""
        return tuple(name for name, host in sorted(self.hosts.items()) if host.denied)

    @property
    def leader(self) -> str | None:
        """The leader's node, or None if none of our nodes reports that it is the leader."""
        for node, host in self.hosts.items():
            if host.endpoint and host.endpoint.leader and host.endpoint.leader == host.endpoint.member_id:
                return node
        return None

    @property
    def cluster_ids(self) -> dict[int, tuple[str, ...]]:
        """Every cluster id that answers, with the nodes that gave it."""
        found: dict[int, tuple[str, ...]] = {}
        for node, host in sorted(self.hosts.items()):
            if host.cluster_id is not None:
                found[host.cluster_id] = (*found.get(host.cluster_id, ()), node)
        return found

    @property
    def voters(self) -> tuple[Member, ...]:
        """Every voting member of the list: dead and unstarted ones count too."""
        return tuple(member for member in self.members if not member.learner)

    @property
    def furthest(self) -> int:
        """The last committed log entry according to the voters. A single voter could report anything.

        A quorum has every committed entry. So if more voters than a quorum respond, at least two of them have it.
        """
        voters = {member.id for member in self.voters}
        ends = (host.endpoint for host in self.hosts.values())
        indexes = sorted(
            max(end.raft_index, end.raft_applied)
            for end in ends
            if end and (end.member_id in voters or not voters)
        )
        return indexes[-2] if voters and len(indexes) > quorum(len(voters)) else max(indexes, default=0)

    def apart(self, node: str) -> int:
        """How many entries a node is from `furthest`. Claiming to be far ahead is as bad as being behind."""
        end = self.hosts[node].endpoint
        return abs(self.furthest - end.raft_applied) if end else self.furthest

    @property
    def tolerates(self) -> int | None:
        """How many more voters may be lost before writes stop; -1 if they have stopped, None if unknown."""
        if not self.has_quorum:
            return None if self.denied else -1
        serving = {host.member_id for host in self.hosts.values() if host.serving}
        alive = sum(member.id in serving for member in self.voters)
        return alive - quorum(len(self.voters))

    def node_of(self, member: Member) -> str | None:
        """The node that runs a member, by the id it reports."""
        for node, host in self.hosts.items():
            if host.member_id == member.id:
                return node
        return None


def quorum(voters: int) -> int:
    """Return the smallest majority of `voters`."""
    return voters // 2 + 1
