"""Is a member healthy? Every meaning that this question has, each under its own name. Pure.

- `Health`: by the member's own answers in one observation. Tasks decide by it, as `host.health`.
- `MemberView.sound`: whether it responds, and no alarm calls its data corrupt.
- `MemberView.counts_for_quorum`: whether the gate may rely on it while another member is away.
- `StatusRow.unresponsive`: whether `status` misses its answer.
- `EndpointHealth`: by a new read, for the task `health`. Only there does an alarm make it unhealthy.

`report.cluster_state` judges the whole cluster.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Literal

from ..values.codes import Coded
from .member.member_state import Endpoint

if TYPE_CHECKING:
    from .host.unit_state import UnitState


@dataclass(frozen=True)
class Health:
    """What one member answered, and what follows from that."""

    unit: UnitState
    status: Endpoint | None
    read: bool
    """Whether a linearizable read through it returned the member list."""
    denied: Mapping[str, str]
    leaderless_by_metrics: bool = False
    """Metrics are read only if it gives no status."""

    @property
    def serves_reads(self) -> bool:
        """Whether the read succeeded, and it knows a leader. If etcd's auth denies us the status, the read is enough."""
        return self.read and (self.status.leader != 0 if self.status else bool(self.denied))

    @property
    def learning(self) -> bool:
        """Whether it reports that it is a learner and has a leader."""
        return self.status is not None and self.status.learner and self.status.leader != 0

    @property
    def ok(self) -> bool:
        """Whether it is healthy for its role. A learner only has to follow a leader: it serves no reads."""
        return self.serves_reads or self.learning

    @property
    def unheard(self) -> bool:
        """Whether it is healthy, but systemd still waits to hear that, and will stop it at a timeout."""
        return self.ok and self.unit.sub == "start" and bool(self.unit.start_timeout)

    @property
    def lacks_leader(self) -> bool:
        """Whether it reports that it has no leader."""
        return self.status.leader == 0 if self.status else self.leaderless_by_metrics

    @property
    def may_vote(self) -> bool:
        """Whether its process may be voting: it runs, and does not report that it has no leader."""
        return self.unit.running and not self.lacks_leader

    @property
    def uncertain(self) -> bool:
        """Whether it may have a quorum behind it that we cannot see. systemd reports it ready, so it once had one."""
        return self.may_vote and self.unit.active == "active" and not self.serves_reads

    @property
    def stalled(self) -> bool:
        """Whether a voter runs but serves no reads. One that is stopping or denies us access does not count."""
        excused = "member list" in self.denied or (self.status is not None and self.status.learner)
        up = self.unit.running and self.unit.active in ("active", "activating")
        return up and not (self.serves_reads or excused)


LAG = 5000
"""Entries that a member may be behind. Beyond that, etcd itself refuses writes until it has
applied more (`maxGapBetweenApplyAndCommitIndex` in server/etcdserver/v3_server.go)."""


@dataclass(frozen=True)
class MemberView:
    """What the gate needs to know about one member."""

    name: str
    """The name of its node; else its own name, if that is unique; else its id in hex."""
    voter: bool = True
    started: bool = True
    known: bool = True
    """Whether the inventory has it."""
    live: bool = True
    """Whether it responds: a voter to a linearizable read, a learner to a status request."""
    votes: bool = False
    """Whether it may be voting although it does not respond to us: it runs, or others have links to it."""
    lag: int = 0
    """Committed entries that it has not applied yet. Negative if it has applied more than we know of."""
    cut: frozenset[str] = frozenset()
    """Live members it has no link with."""
    corrupt: bool = False
    host_trouble: str = ""
    """Why its host is not reliable right now; empty if it is."""
    leaving: str = ""
    """Why nothing can be done on its host now: it is shutting down, or its packages are being changed."""

    @property
    def sound(self) -> bool:
        return self.live and not self.corrupt

    @property
    def counts_for_quorum(self) -> bool:
        """Whether it is sound and not far behind, on a host that is not about to fail."""
        return self.sound and self.lag <= LAG and not self.host_trouble

    @property
    def why(self) -> str:
        """Say why it does not count; empty if it does."""
        if not self.started:
            return Coded("never-started", f"{self.name} never started")
        if not self.known:
            return Coded("not-in-inventory", f"{self.name} is not in the inventory")
        if not self.live:
            return Coded("no-response", f"{self.name} does not respond")
        if self.lag > LAG:
            return Coded("behind", f"{self.name} is {self.lag} entries behind")
        return Coded("corrupt", f"{self.name} has corrupt data") if self.corrupt else self.host_trouble


Role = Literal["leader", "voter", "learner", "unstarted", "not a member", "outside", "unreachable", "unknown"]
"""`unknown`: the host answers, but no member list says what it is. `outside`: its etcd is a cluster of its own."""


@dataclass(frozen=True)
class StatusRow:
    """One member, or one node that should be one. Sizes in bytes; None means not seen."""

    node: str | None
    """None for a member that no node of the inventory runs."""
    id: int | None
    role: Role
    version: str | None = None
    db_size: int | None = None
    db_in_use: int | None = None
    raft_term: int | None = None
    raft_index: int | None = None
    applied_lag: int | None = None
    """Entries between the furthest reported raft index and what this member has applied."""
    alarms: tuple[str, ...] = ()
    cert_days: int | None = None
    """Whole days to the first expiry of the node's certificates."""
    error: str = ""
    denied: bool = False
    """Whether etcd answers, but its own auth denies us the status."""
    quota: int | None = None
    """The limit of `db_size`; None also if there is none."""
    endpoint: str | None = None
    """The client URL that it advertises."""

    @property
    def name(self) -> str:
        return self.node or f"member {self.id or 0:x}"

    @property
    def unresponsive(self) -> bool:
        """Whether etcd on a reachable host gives no answer, though it should."""
        silent = self.raft_term is None and not self.denied
        return silent and self.role in ("leader", "voter", "learner", "unknown")


@dataclass(frozen=True)
class EndpointHealth:
    """One linearizable read through one member. `took_ms` is None if no read was made."""

    node: str
    endpoint: str
    healthy: bool
    took_ms: float | None = None
    error: str = ""
    asked: bool = True
    """False if its host was unreachable or lacks etcdctl, so that the member's health is unknown."""
    asked_at: str = ""
    """The URL at which its own host has asked it; empty if it was not asked."""
    despite_answer: bool = False
    """Whether it is unhealthy for another reason than a failed read or write."""

    def with_status(self, status: Endpoint | None, split: str) -> EndpointHealth:
        """Fail a good read if the member has an alarm, or if `split` says that the members are in different clusters.

        An alarm blocks writes. etcdctl 3.4 ignores alarms, and no etcdctl compares cluster ids.
        """
        alarms = dict.fromkeys(kind for _, kind in (status.alarms if status else ()))
        alarm = f"active alarm: {', '.join(alarms)}; see `status`" if alarms else ""
        wrong = "; ".join(each for each in (alarm, split if status else "") if each)
        return (
            replace(self, healthy=False, error=Coded("unhealthy", wrong)) if self.healthy and wrong else self
        )


type HealthAnswer = tuple[EndpointHealth, Endpoint | None]
"""A read through one member, and its status if it gave one."""


@dataclass(frozen=True)
class HealthReport:
    """The health of every endpoint of the inventory."""

    cluster: str
    endpoints: tuple[EndpointHealth, ...]

    @property
    def healthy(self) -> bool:
        """Whether there are endpoints and all are healthy."""
        return bool(self.endpoints) and all(endpoint.healthy for endpoint in self.endpoints)
