"""One observation of every host and of the cluster, as frozen data.

Its parts are in `unit_state`, `member_state` and `file_state`.
None always means "not seen", never "no": unknown is not healthy, absent is not new.
Ids are integers here and hex strings wherever a person or a script reads them.
"""

import time
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, StrEnum, auto
from functools import cached_property

from ..etcd.api.responses import DENIAL
from ..values.finding import Finding
from ..values.fix import NO_FIX, Fix
from ..values.groups import grouped
from .diagnosis.log_reader import Failure
from .diagnosis.next_start import NextStart
from .health import Health
from .host.file_state import Disk, Marker, Mount, PathState
from .host.foreign import Foreign
from .host.unit_state import ClearedKey, Directories, UnitConfig, UnitState, WrongDataDir
from .member.member_state import Endpoint, FromAfar, Member, Wire

MAX_ANSWER_AGE = 2.0
"""Seconds after which the members' answers are too old for a gate, unless the operator has confirmed an outage."""
EMPTY_DATABASE = 32 << 10
"""Bytes that the database of an etcd without keys does not exceed. One with a few keys is no larger."""


class AllLinks(tuple[str, ...]):
    """All nodes, to be asked for their links. Those in `shown` are also asked for their certificates."""

    shown: Collection[str]

    def __new__(cls, nodes: Iterable[str], shown: Collection[str] = ()) -> AllLinks:
        """Take the names of the nodes."""
        instance = super().__new__(cls, nodes)
        instance.shown = shown
        return instance


def clock() -> float:
    """Seconds of a monotonic clock that, on Linux, also counts while this computer sleeps."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


class Data(StrEnum):
    """What the data directory of a host holds, as `data/directory.py` judges it."""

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
        """Whether it is proven that nothing of etcd's is there."""
        return self in (Data.ABSENT, Data.EMPTY, Data.OTHER)


class NoAnswer(Enum):
    """Why a member's answer is missing, where that matters to a task. `diagnosis/split.py` drops those of a split."""

    LEADERLESS = auto()
    SPLIT = auto()
    SERVES_ALONE = auto()


@dataclass(frozen=True)
class HostState:
    """Everything that one round trip to a host returns."""

    node: str
    arch: str = ""
    clock: float = 0.0
    """Unix time on the host, seconds."""
    asked_at: float = 0.0
    """Unix time on this computer, half-way through the round trip."""
    read_at: float = field(default=0.0, compare=False)
    """When the host's answer arrived, by `clock`. Its member may have been asked again since."""
    user_exists: bool = False
    releases: frozenset[str] = frozenset()
    """Versions whose directory is complete."""
    builds: Mapping[str, str] = field(default_factory=dict)
    """For versions from the distribution: the version of their package."""
    paths: Mapping[str, PathState] = field(default_factory=dict)
    unit: UnitState = field(default_factory=UnitState)
    installed: UnitConfig | None = None
    """None: no etcd of ours is installed, and `data` is about the wanted directory."""
    old_unit: str = ""
    """During an adoption: the unit of the old installation, while it manages the member. `unit` then describes the old
    unit, and `installed` the unit that will replace it."""
    has_backup_timer: bool = False
    """Whether it has the timer and the script of `backup.schedule`."""
    dropins_hash: str = ""
    """Digest of the operator's drop-ins, empty if there are none."""
    dropins: tuple[str, ...] = ()
    """The paths of the operator's drop-ins."""
    missing_files: tuple[str, ...] = ()
    """Missing binaries and certificates of the installed etcd. It keeps running, but would not start again."""
    wrong_dir: WrongDataDir | None = None
    """Set if the unit or a drop-in points etcd away from its data. `installed` and `data` then describe the real data."""
    former_directories: tuple[str, ...] = ()
    """Directories with an older state of this member, from before it continued in another directory."""
    stray: Directories | None = None
    """Where the member has its present data, if the inventory names other directories."""
    cleared_keys: tuple[ClearedKey, ...] = ()
    """The keys cleared by drop-ins, among those that mark a member, guard its data, or configure its first start."""
    data: Data = Data.ABSENT
    wal: Data = Data.ABSENT
    moved_aside: tuple[str, ...] = ()
    """The folders with old data in or beside those two directories. Only looked for if the data is missing."""
    foreign: tuple[Foreign, ...] = ()
    """Members of other installations. Not looked for where our etcd is installed."""
    disk: Disk | None = None
    """None: unknown."""
    inodes: Disk | None = None
    """None: unknown, or the file system has no fixed number."""
    next_start: NextStart = field(default_factory=NextStart)
    overrides: tuple[Finding, ...] = ()
    """Settings with which its next start would change the member's identity, membership or data."""
    forbidden_version: Finding | None = None
    """Set if its program was replaced by a version with which it must not start."""
    failure: Failure | None = None
    """What the journal says about an unhealthy etcd. Only `examine` reads it."""
    own_members: tuple[Member, ...] = ()
    """The member list as this member has it, which may be out of date. `examine` asks for it if there is no quorum."""
    unlinked_log: bool = False
    """Whether `paths.wal` has the files of an adopted log, but not the link through which etcd reads them."""
    unmounted: tuple[Mount, ...] = ()
    """Unmounted file systems that should hold the member's data. Only looked for if the data is missing."""
    db_file_bytes: int = 0
    """Bytes of its largest snapshot or database during startup. A joining member receives it all before it responds."""
    marker: Marker | None = None
    ids_in_log: tuple[int, int] | None = None
    """The ids of cluster and member that its log names; only looked for where no marker has them, or no etcd is ready."""
    log_id: str = ""
    """Tells its log from one that begins anew in the same place; empty without a log, or if unknown."""
    copy_of: str = ""
    """The other node, if this host runs a copy of another node's data. This host's answers are then left out."""
    endpoint: Endpoint | None = None
    endpoint_error: str = ""
    no_answer: NoAnswer | None = None
    unasked: bool = False
    """Whether it has no answer here although it may have one: our connection has failed, or it is in a split."""
    members: tuple[Member, ...] | None = None
    """The member list by a linearizable read through this member; None if that read failed."""
    members_error: str = ""
    zombies: tuple[Member, ...] = ()
    """Former members that this member lists too. `members` has them only if they vote: see `diagnosis/member_lists.py`."""
    listed_by: tuple[int, int] | None = None
    """The cluster id and member id of the member that returned `members`."""
    wire: Wire | None = None
    """None: no connection was tried."""
    booted: float | None = None
    """Seconds since the host, or its container, came up; None is unknown, not long ago."""
    halting: str = ""
    """What takes the host down, and when; empty if nothing does."""
    packaging: str = ""
    """Which process has a package manager's lock; empty if none has."""
    up: float | None = None
    """The machine's uptime at `read_at`, in seconds. Unlike the time of day, it cannot be set."""
    systemd: int = 0
    """The version of systemd; 0 if unknown."""
    selinux: bool = False
    """Whether SELinux is set up, in any mode: it may be enforcing at etcd's next start."""

    @property
    def denied(self) -> Mapping[str, str]:
        """The requests that etcd's auth denies, with etcd's message for each."""
        asked = (
            ("endpoint status", self.endpoint, self.endpoint_error),
            ("member list", self.members, self.members_error),
        )
        return {
            name: match[1]
            for name, answer, error in asked
            if answer is None and (match := DENIAL.search(error))
        }

    @cached_property
    def health(self) -> Health:
        leaderless = self.no_answer is NoAnswer.LEADERLESS
        return Health(self.unit, self.endpoint, self.members is not None, self.denied, leaderless)

    @property
    def may_be_serving(self) -> bool:
        """Whether its member may serve clients, although it could not be asked. Silence is an answer."""
        return self.unasked and self.health.uncertain

    @property
    def has_lost_data(self) -> bool:
        """Whether it has a marker but no data. Its disk may only be unmounted."""
        return self.marker is not None and self.data is not Data.MEMBER

    @property
    def shows_keys(self) -> bool:
        """Whether its member answers that a key was written. Keys of the v2 API do not show."""
        return self.endpoint is not None and self.endpoint.revision > 1

    @property
    def token(self) -> str | None:
        """The cluster token in the installed unit; two clusters of one name differ in it."""
        return (self.installed.token or None) if self.installed else None

    @property
    def cluster_id(self) -> int | None:
        """The id of the cluster that etcd answers for; None if it gives no answer."""
        return self.endpoint.cluster_id if self.endpoint else self.listed_by and self.listed_by[0]

    @property
    def member_id(self) -> int | None:
        """The id of the member that answers; None if none does."""
        return self.endpoint.member_id if self.endpoint else self.listed_by and self.listed_by[1]

    @property
    def data_member_id(self) -> int | None:
        """The id of the member whose data is on the host; None if there is no data or the id is unknown."""
        if self.data is not Data.MEMBER:
            return None
        written = self.ids_in_log[1] if self.ids_in_log else None
        marked = self.marker.member_id if self.marker and not self.unit.running else None
        return self.member_id or written or marked


@dataclass(frozen=True)
class ClusterState:
    """One observation of all hosts of the inventory."""

    hosts: Mapping[str, HostState]
    unreachable: Mapping[str, str] = field(default_factory=dict)
    """Why a host gave no observation, by node."""
    taken_at: float = 0.0
    """When we *began* to ask the members, by `clock`."""
    hints: Mapping[str, Finding] = field(default_factory=dict)
    """For the unreachable hosts that have refused us or are not ours: why, and what helps."""
    foreign_hosts: frozenset[str] = frozenset()
    """The unreachable hosts that belong to another cluster or installation. No task observes them."""
    busy_hosts: frozenset[str] = frozenset()
    """The unreachable hosts that were refused for now, as while a command of an earlier run is at work there."""
    inventory_cluster_id: int | None = None
    """Which of several clusters that answer is the inventory's; None if that cannot be told, or one answers."""
    rebuild_advice: Fix = NO_FIX
    """How the best copy of the data comes back, if all copies were ranked and a start of the members is not enough."""
    may_have_zombies: bool = False
    """Whether a member without a node is listed, and the leader could not be asked whether raft knows it."""
    from_afar: Mapping[str, FromAfar] = field(default_factory=dict)
    """How the members of unreachable hosts look from the other hosts. Only `examine` asks, and only with a quorum."""

    @property
    def endpoints(self) -> dict[str, Endpoint]:
        """The status of each member that responds, by node."""
        return {node: host.endpoint for node, host in self.hosts.items() if host.endpoint}

    @property
    def serving(self) -> dict[str, HostState]:
        """The hosts whose member serves reads."""
        return {name: host for name, host in self.hosts.items() if host.health.serves_reads}

    @property
    def installed(self) -> dict[str, UnitConfig]:
        """What the unit says on each host where our etcd is installed."""
        return {name: host.installed for name, host in self.hosts.items() if host.installed}

    @property
    def up_but_not_serving(self) -> tuple[str, ...]:
        return tuple(name for name, host in sorted(self.hosts.items()) if host.health.stalled)

    @property
    def uncertain(self) -> tuple[str, ...]:
        return tuple(name for name, host in sorted(self.hosts.items()) if host.health.uncertain)

    @property
    def members(self) -> tuple[Member, ...]:
        """The member list that most healthy members report; empty without a quorum."""
        lists = [host.members for host in self.serving.values() if host.members]
        return max(lists, key=lists.count, default=())

    @property
    def last_members(self) -> tuple[Member, ...]:
        """The member list; without a quorum, that of the member which has applied most. Empty if none gave one."""
        with_list = [host for host in self.hosts.values() if host.own_members]
        most_applied = max(
            with_list, key=lambda host: host.endpoint.raft_applied if host.endpoint else 0, default=None
        )
        return self.members or (most_applied.own_members if most_applied else ())

    def voter_count(self, fallback: int) -> int:
        """How many voters the cluster has, by its member list or else by the units of its members.

        The inventory's count, `fallback`, is the last resort: a node is in the inventory before it joins.
        """
        with_data = [host for host in self.hosts.values() if host.data is Data.MEMBER]
        sizes = [len(host.installed.initial_cluster) for host in with_data if host.installed]
        # A member that could not be asked may have a newer list than those that were.
        unasked = self.unreachable or any(host.unit.idle for host in with_data)
        voters = sum(not member.learner for member in (self.members if unasked else self.last_members))
        return voters or min(filter(None, sizes), default=fallback)

    @property
    def has_quorum(self) -> bool:
        """Whether at least one member answered a linearizable read."""
        return bool(self.serving)

    @property
    def may_have_quorum(self) -> bool:
        """Whether it has a quorum, or etcd's auth may hide one from us."""
        return self.has_quorum or bool(self.denied)

    @property
    def formed(self) -> bool:
        """Whether this cluster has ever had a leader. From then on no host counts as new.

        systemd marks a host the first time etcd is ready there, which needs a quorum. So data
        without a marker means: started, and still waiting for its first quorum.
        """
        return any(host.marker or (host.endpoint and host.endpoint.leader) for host in self.hosts.values())

    @property
    def denied(self) -> tuple[str, ...]:
        """Nodes whose etcd answers, but its own auth denies us what we ask."""
        return tuple(name for name, host in sorted(self.hosts.items()) if host.denied)

    @property
    def leader(self) -> str | None:
        """The leader's node, or None if none of our nodes reports that it is the leader."""
        return next((node for node, endpoint in self.endpoints.items() if endpoint.leads), None)

    def among(self, names: Iterable[str]) -> ClusterState:
        return replace(self, hosts={name: self.hosts[name] for name in names})

    @property
    def cluster_ids(self) -> dict[int, tuple[str, ...]]:
        """Every cluster id that answers, with the nodes that gave it."""
        answers = grouped((host.cluster_id, node) for node, host in sorted(self.hosts.items()))
        return {id: tuple(nodes) for id, nodes in answers.items() if id is not None}

    @property
    def voters(self) -> tuple[Member, ...]:
        """Every voting member of the list: dead and unstarted ones count too."""
        return tuple(member for member in self.members if not member.learner)

    @property
    def largest_database(self) -> int:
        """The size of the largest database in bytes; 0 if no member responds."""
        return max((endpoint.db_size for endpoint in self.endpoints.values()), default=0)

    @property
    def commit_index(self) -> int:
        """The last committed log entry according to the voters.

        A single voter could report a wrong index. A quorum has every committed entry, so if more voters than a quorum
        respond, at least two of them have it, and the second highest index is taken.
        """
        voters = {member.id for member in self.voters}
        of_voters = [
            endpoint for endpoint in self.endpoints.values() if endpoint.member_id in voters or not voters
        ]
        indexes = sorted(max(endpoint.raft_index, endpoint.raft_applied) for endpoint in of_voters)
        return indexes[-2] if voters and len(indexes) > quorum(len(voters)) else max(indexes, default=0)

    def entries_apart(self, node: str) -> int:
        """How many entries a node is from `commit_index`. An index far ahead is as suspect as one far behind."""
        endpoint = self.hosts[node].endpoint
        return abs(self.commit_index - endpoint.raft_applied) if endpoint else self.commit_index

    @property
    def tolerates(self) -> int | None:
        """How many more voters may be lost before writes stop; -1 if they have stopped, None if unknown."""
        if not self.has_quorum:
            return None if self.denied else -1
        serving = {host.member_id for host in self.serving.values()}
        alive = sum(member.id in serving for member in self.voters)
        return alive - quorum(len(self.voters))

    def runs_unreached(self, node: str) -> bool:
        """Whether a node's member is known to run, although its host is unreachable."""
        return self.from_afar.get(node) in (FromAfar.HEALTHY, FromAfar.RUNS)

    def why_unseen(self, node: str) -> str:
        """Say why there is no observation of a node's host."""
        return self.unreachable.get(node, "not observed")

    def node_of(self, member: Member) -> str | None:
        """The node that runs a member, by the id it reports."""
        return next((node for node, host in self.hosts.items() if host.member_id == member.id), None)


def quorum(voters: int) -> int:
    """Return the smallest majority of `voters`."""
    return voters // 2 + 1
