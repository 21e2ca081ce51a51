"""The last minutes of a cluster: its members' readings, the verdict, and what changed. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from itertools import pairwise

from ...observed.member import metrics
from ...observed.member.member_state import Endpoint, Member
from ...observed.member.metrics import Buckets
from ...observed.report import State, cluster_state
from ...observed.state import quorum

STALE = 2.0
"""Seconds without a reading after which a member is shown as not answering."""
STEP = 10
STEPS = 30
"""Graphs have a point for so many seconds, and so many points."""
EVENTS = 50


@dataclass(frozen=True)
class Counters:
    """What is kept of a member's metrics."""

    at: float
    started: float
    """When its process started. Counters begin at 0 then."""
    writes: float
    fsync: Buckets
    round_trip: Buckets
    quota: float

    @classmethod
    def read(cls, text: str, at: float) -> Counters:
        """Take them from an answer to /metrics."""
        return cls(
            at,
            metrics.total(text, "process_start_time_seconds"),
            metrics.total(text, "etcd_mvcc_put_total") + metrics.total(text, "etcd_mvcc_delete_total"),
            metrics.buckets(text, "etcd_disk_wal_fsync_duration_seconds"),
            metrics.buckets(text, "etcd_network_peer_round_trip_time_seconds"),
            metrics.total(text, "etcd_server_quota_backend_bytes"),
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
    """One row of the view. A series ends with the present; None where nothing was measured."""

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
        """What it says of itself."""
        if self.status is None:
            return "down" if self.down else "unknown"
        if not self.status.leader:
            return "no leader"
        return "leader" if self.status.leads else "learner" if self.status.learner else "voter"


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

    now: ClusterNow = field(default_factory=ClusterNow)
    events: deque[tuple[datetime, str]] = field(default_factory=lambda: deque(maxlen=EVENTS))
    _listed: tuple[Member, ...] = ()
    _past: dict[str, deque[Counters]] = field(default_factory=dict)

    def advance(self, readings: Mapping[str, MemberReading], at: float, when: datetime) -> list[str]:
        """Compute the view at the monotonic time `at`; return what changed."""
        fresh = {name: _unless_stale(each, at) for name, each in readings.items()}
        seen = {name: each.status for name, each in fresh.items() if each.status}
        newest = max(seen, key=lambda name: (bool(fresh[name].members), seen[name].raft_applied), default="")
        self._listed = (fresh[newest].members if newest else ()) or self._listed
        furthest = max((each.raft_index for each in seen.values()), default=0)
        alarms = tuple(sorted({kind for each in seen.values() for _, kind in each.alarms}))
        rows = [self._member(name, each, furthest) for name, each in fresh.items()]
        known = {*fresh, *(each.member_id for each in seen.values())}
        others = (each for each in self._listed if not known & {each.name, each.id})
        rows += [MemberNow(each.name or f"{each.id:x}", None, "not in the inventory") for each in others]
        before = self.now
        self.now = ClusterNow(self._state(fresh, alarms), self._leader(seen), alarms, tuple(rows))
        changes = list(_changes(before, self.now))
        self.events.extend((when, change) for change in changes)
        return changes

    def _state(self, readings: Mapping[str, MemberReading], alarms: Sequence[str]) -> State:
        """A leader that loses its quorum steps down within two election timeouts, so having one shows a quorum."""
        following = {
            each.status.member_id for each in readings.values() if each.status and each.status.leader
        }
        voters = sum(not each.learner for each in self._listed) or len(readings)
        unseen = sum(not (each.status or each.down) for each in readings.values())
        has_quorum = None if not following and unseen >= quorum(voters) else bool(following)
        clusters = {each.status.cluster_id for each in readings.values() if each.status}
        whole = {each.id for each in self._listed} == following and len(following) == len(readings)
        return cluster_state(has_quorum, alarms, all_healthy=whole and len(clusters) == 1)

    def _leader(self, seen: Mapping[str, Endpoint]) -> str:
        names = {each.id: each.name for each in self._listed} | {
            each.member_id: name for name, each in seen.items()
        }
        latest = max(
            (each for each in seen.values() if each.leader), key=lambda each: each.raft_term, default=None
        )
        return names.get(latest.leader, f"{latest.leader:x}") if latest else ""

    def _member(self, name: str, reading: MemberReading, furthest: int) -> MemberNow:
        last = reading.counters
        past = self._past.setdefault(name, deque(maxlen=STEPS))
        if reading.status is None or last is None:
            return MemberNow(name, reading.status, reading.error, reading.down)
        if not past or last.at - past[-1].at >= STEP or last.started != past[-1].started:
            past.append(last)
        own = [each for each in past if each.started == last.started]
        recent = next((each for each in reversed(own) if last.at - each.at >= STEP / 2), own[0])
        spans = [*pairwise(past), (recent, last)]

        def series(measure: Callable[[Counters, Counters], float | None]) -> list[float | None]:
            return [measure(a, b) if a.started == b.started and b.at > a.at else None for a, b in spans]

        return MemberNow(
            name,
            reading.status,
            lag=max(0, furthest - reading.status.raft_applied),
            quota=last.quota,
            writes=series(lambda a, b: (b.writes - a.writes) / (b.at - a.at)),
            fsync=series(lambda a, b: metrics.percentile(0.99, b.fsync, a.fsync)),
            # etcd measures it only twice a minute
            round_trip=metrics.percentile(0.99, last.round_trip, own[0].round_trip if len(own) > 6 else {}),
        )


def _unless_stale(reading: MemberReading, at: float) -> MemberReading:
    return MemberReading(at, error="no answer") if reading.status and at - reading.at > STALE else reading


def _changes(before: ClusterNow, now: ClusterNow) -> Iterator[str]:
    had = {each.name: each for each in before.members}
    for each in now.members:
        was = had.get(each.name)
        if each.status is None and (was is None or was.status):
            yield f"{each.name} {'is down' if each.down else 'cannot be seen'}: {each.error}"
        elif each.status and was and was.status is None:
            yield f"{each.name} is back, with etcd {each.status.version}"
    if now.leader != before.leader:
        yield f"{now.leader} is the leader" if now.leader else "no leader is seen"
    yield from (f"the alarm {kind} stops all writes" for kind in now.alarms if kind not in before.alarms)
    yield from (
        f"the alarm {kind} is cleared" for kind in before.alarms if kind not in now.alarms and now.leader
    )
    if now.state != before.state:
        yield f"the cluster is {now.state}" if now.state != "unknown" else "the cluster cannot be checked"
