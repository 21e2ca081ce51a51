"""Turn the members' readings into the view of `status --watch`: a row for each, the cluster's state, and what changed."""

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from itertools import pairwise

from ....observed.member import metrics
from ....observed.member.member_state import Endpoint, Member
from ....observed.member.metrics import Buckets
from ....observed.state import quorum
from ..report import State, cluster_state

STALE = 2.0
"""Seconds without a reading after which a member is shown as not answering."""
SECONDS_PER_POINT = 10
"""Seconds between two points of a graph."""
GRAPH_POINTS = 30
"""The number of points in a graph."""
KEPT_EVENTS = 50  # how many of the last changes are kept


@dataclass(frozen=True)
class Counters:
    """What is kept of a member's metrics."""

    at: float  # when they were read, on the monotonic clock
    started: float
    """When its process started. Counters begin at 0 then."""
    writes: float
    fsync: Buckets
    round_trip: Buckets
    quota: float

    @classmethod
    def read(cls, text: str, at: float) -> Counters:
        return cls(
            at=at,
            started=metrics.total(text, "process_start_time_seconds"),
            writes=metrics.total(text, "etcd_mvcc_put_total") + metrics.total(text, "etcd_mvcc_delete_total"),
            fsync=metrics.buckets(text, "etcd_disk_wal_fsync_duration_seconds"),
            round_trip=metrics.buckets(text, "etcd_network_peer_round_trip_time_seconds"),
            quota=metrics.total(text, "etcd_server_quota_backend_bytes"),
        )


@dataclass(frozen=True)
class MemberReading:
    """One answer of a member, or why there is none."""

    at: float
    status: Endpoint | None = None
    members: tuple[Member, ...] = ()
    counters: Counters | None = None
    error: str = ""
    down: bool = False
    """Whether its host says that nothing listens. After any other error it may be running."""


@dataclass(frozen=True)
class MemberNow:
    """One member's row of the view.

    The series `writes` and `fsync` end with the newest value, and hold None where nothing was measured.
    """

    name: str
    status: Endpoint | None
    error: str = ""
    down: bool = False
    lag: int = 0
    quota: float = 0
    writes: Sequence[float | None] = ()
    fsync: Sequence[float | None] = ()
    round_trip: float | None = None

    @property
    def role(self) -> str:
        """The role that the member reports for itself."""
        if self.status is None:
            return "down" if self.down else "unknown"
        if not self.status.leader:
            return "no leader"
        if self.status.leads:
            return "leader"
        return "learner" if self.status.learner else "voter"


@dataclass(frozen=True)
class ClusterNow:
    """The whole view."""

    state: State = "unknown"
    leader: str = ""
    alarms: tuple[str, ...] = ()
    members: tuple[MemberNow, ...] = ()


@dataclass
class Timeline:
    """Turns the latest readings into a view, each second. Its size is bounded."""

    view: ClusterNow = field(default_factory=ClusterNow)
    events: deque[tuple[datetime, str]] = field(default_factory=lambda: deque(maxlen=KEPT_EVENTS))
    _listed: tuple[Member, ...] = ()  # etcd's member list, as last seen
    _past: dict[str, deque[Counters]] = field(default_factory=dict)  # by node, one for each point of a graph

    def advance(self, readings: Mapping[str, MemberReading], at: float, when: datetime) -> list[str]:
        """Compute the view at the monotonic time `at`; return what changed. `when` is the time of day, for `events`."""
        fresh = {name: _unless_stale(reading, at) for name, reading in readings.items()}
        statuses = {name: reading.status for name, reading in fresh.items() if reading.status}
        if with_list := [name for name in statuses if fresh[name].members]:
            newest = max(with_list, key=lambda name: statuses[name].raft_applied)
            self._listed = fresh[newest].members
        highest_index = max((status.raft_index for status in statuses.values()), default=0)
        alarms = tuple(sorted({kind for status in statuses.values() for _, kind in status.alarms}))
        rows = [self._member(name, reading, highest_index) for name, reading in fresh.items()]
        ids = {status.member_id for status in statuses.values()}
        unknown = (member for member in self._listed if member.name not in fresh and member.id not in ids)
        rows += [
            MemberNow(member.name or f"{member.id:x}", status=None, error="not in the inventory")
            for member in unknown
        ]
        before = self.view
        self.view = ClusterNow(self._state(fresh, alarms), self._leader(statuses), alarms, tuple(rows))
        changes = list(_changes(before, self.view))
        self.events.extend((when, change) for change in changes)
        return changes

    def _state(self, readings: Mapping[str, MemberReading], alarms: Sequence[str]) -> State:
        """Judge the cluster.

        A leader that loses its quorum steps down within two election timeouts. So a member with a leader shows a quorum.
        """
        statuses = [reading.status for reading in readings.values() if reading.status]
        following = {status.member_id for status in statuses if status.leader}
        voters = sum(not member.learner for member in self._listed) or len(readings)
        unseen = sum(not (reading.status or reading.down) for reading in readings.values())
        # Unknown (None) if the members that we cannot see could be a quorum.
        has_quorum = None if not following and unseen >= quorum(voters) else bool(following)
        cluster_ids = {status.cluster_id for status in statuses}
        all_follow = {member.id for member in self._listed} == following and len(following) == len(readings)
        return cluster_state(has_quorum, alarms, all_healthy=all_follow and len(cluster_ids) == 1)

    def _leader(self, statuses: Mapping[str, Endpoint]) -> str:
        names = {member.id: member.name for member in self._listed}
        names |= {status.member_id: name for name, status in statuses.items()}
        following = (status for status in statuses.values() if status.leader)
        latest = max(following, key=lambda status: status.raft_term, default=None)
        return names.get(latest.leader, f"{latest.leader:x}") if latest else ""

    def _member(self, name: str, reading: MemberReading, highest_index: int) -> MemberNow:
        last = reading.counters
        past = self._past.setdefault(name, deque(maxlen=GRAPH_POINTS))
        if reading.status is None or last is None:
            return MemberNow(name, reading.status, reading.error, reading.down)
        if not past or last.at - past[-1].at >= SECONDS_PER_POINT or last.started != past[-1].started:
            past.append(last)
        since_start = [counters for counters in past if counters.started == last.started]
        # Each point of a graph measures the span between two readings. The newest point ends at `last`, and begins at
        # least half a point earlier if it can.
        old_enough = [counters for counters in since_start if last.at - counters.at >= SECONDS_PER_POINT / 2]
        newest_span_start = old_enough[-1] if old_enough else since_start[0]
        spans = [*pairwise(past), (newest_span_start, last)]

        def series(measure: Callable[[Counters, Counters], float | None]) -> list[float | None]:
            return [
                measure(old, new) if old.started == new.started and new.at > old.at else None
                for old, new in spans
            ]

        # etcd measures the round trip only twice a minute. So in the view's first minute, all measurements count.
        is_first_minute = len(since_start) <= 60 // SECONDS_PER_POINT
        earlier_trips = {} if is_first_minute else since_start[0].round_trip
        return MemberNow(
            name,
            reading.status,
            lag=max(0, highest_index - reading.status.raft_applied),
            quota=last.quota,
            writes=series(lambda old, new: (new.writes - old.writes) / (new.at - old.at)),
            fsync=series(lambda old, new: metrics.percentile(0.99, new.fsync, old.fsync)),
            round_trip=metrics.percentile(0.99, last.round_trip, earlier_trips),
        )


def _unless_stale(reading: MemberReading, at: float) -> MemberReading:
    return MemberReading(at, error="no answer") if reading.status and at - reading.at > STALE else reading


def _changes(before: ClusterNow, after: ClusterNow) -> Iterator[str]:
    earlier = {member.name: member for member in before.members}
    for member in after.members:
        previous = earlier.get(member.name)
        if member.status is None and (previous is None or previous.status):
            yield f"{member.name} {'is down' if member.down else 'cannot be seen'}: {member.error}"
        elif member.status and previous and previous.status is None:
            yield f"{member.name} is back, with etcd {member.status.version}"
    if after.leader != before.leader:
        yield f"{after.leader} is the leader" if after.leader else "no leader is seen"
    yield from (f"the alarm {kind} stops all writes" for kind in after.alarms if kind not in before.alarms)
    yield from (
        f"the alarm {kind} is cleared" for kind in before.alarms if kind not in after.alarms and after.leader
    )
    if after.state != before.state:
        yield f"the cluster is {after.state}" if after.state != "unknown" else "the cluster cannot be checked"
