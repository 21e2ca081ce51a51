"""The canary's counters and its report: the outages that applications would notice while a plan runs.

The canary is one client that sends requests all the time. The times that it measures are upper bounds. A *gap*
is the time between two acknowledged writes. A *stop* is the time between two answers of a member that missed a request.
"""

import math
import threading
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class CanaryReport:
    """What one run's canary saw. Times in seconds."""

    acknowledged: int = 0
    """How many writes were acknowledged."""
    lost: int | None = None
    """How many acknowledged writes were missing at the end. None if that was not checked; see `why`."""
    stale: int = 0
    """Linearizable reads that did not see a write that was acknowledged before they began."""
    longest_gap: float = 0.0
    """The longest time between two acknowledged writes."""
    election_timeout: float = 1.0
    leader_changes: int = 0
    stops: Mapping[str, float | None] = field(default_factory=dict)
    """The longest time for which each node did not answer; None if it never answered on its last connection."""
    why: str = ""
    """Why the writes could not be checked; empty if they were."""

    @property
    def lost_writes(self) -> bool:
        """Whether an acknowledged write was missing, permanently or for a moment."""
        return bool(self.lost or self.stale)

    def then(self, later: CanaryReport) -> CanaryReport:
        """Sum up the canaries of two plans in one run. A loss counts even if the other plan's writes were not checked."""
        lost = (self.lost or 0) + (later.lost or 0)
        stops = dict(self.stops)
        for node, seconds in later.stops.items():
            stops[node] = None if seconds is None else max(seconds, stops.get(node) or 0)
        return CanaryReport(
            acknowledged=self.acknowledged + later.acknowledged,
            lost=lost if lost or None not in (self.lost, later.lost) else None,
            stale=self.stale + later.stale,
            longest_gap=max(self.longest_gap, later.longest_gap),
            election_timeout=later.election_timeout,
            leader_changes=self.leader_changes + later.leader_changes,
            stops=stops,
            why=self.why or later.why,
        )

    @property
    def timeouts(self) -> int:
        """The longest gap in election timeouts, rounded up."""
        return max(1, math.ceil(self.longest_gap / self.election_timeout))


@dataclass
class _Streak:
    """Measures the longest time without an answer, in one series of requests."""

    last: float | None = None  # the time of the last answer
    longest: float = 0.0
    missed: bool = False  # whether a request has failed since then

    def add_answer(self, now: float, *, counts_any_gap: bool) -> None:
        """Record an answer. Without `counts_any_gap`, the time since the last one counts only if a request was missed."""
        if self.last is not None and (counts_any_gap or self.missed):
            self.longest = max(self.longest, now - self.last)
        self.last = now
        self.missed = False

    def longest_until(self, now: float) -> float:
        """Return the longest time without an answer, including one that has not ended yet."""
        return max(self.longest, now - self.last) if self.missed and self.last is not None else self.longest


class Tally:
    """Counts the canary's writes, reads and answers. Several threads may use it at once."""

    def __init__(self, nodes: Collection[str], clock: Callable[[], float]) -> None:
        self._clock = clock
        self._lock = threading.Lock()
        self._writes = _Streak()
        self._nodes = {name: _Streak() for name in nodes}
        self._stopped: dict[str, _Streak] = {}
        """The streaks of nodes that were silent when their connection was lost, as in a reboot. An answer resumes them."""
        self._leaders: dict[int, int] = {}  # the leader's member ID, by raft term
        self.acknowledged = 0
        self.stale = 0

    def start_clock(self) -> None:
        """Begin to measure gaps once a member can be asked, so that the wait for the first write counts as a gap too."""
        with self._lock:
            if self._writes.last is None:
                self._writes.last = self._clock()

    def count_write(self) -> None:
        with self._lock:
            self.acknowledged += 1
            self._writes.add_answer(self._clock(), counts_any_gap=True)

    def record_failed_write(self) -> None:
        """Record that no member accepted a write. The gap continues, and counts even if the run ends in it."""
        with self._lock:
            self._writes.missed = True

    def count_stale_read(self) -> None:
        with self._lock:
            self.stale += 1

    def record_answer(self, node: str, term: int, leader: int) -> None:
        """Count a node's answer, which names the leader of a term. `leader` is 0 if the node knows none."""
        with self._lock:
            self._nodes[node] = self._stopped.pop(node, self._nodes[node])
            self._nodes[node].add_answer(self._clock(), counts_any_gap=False)
            if leader:
                self._leaders[term] = leader

    def knows(self, node: str) -> bool:
        """Whether a node has answered so far."""
        with self._lock:
            return self._nodes[node].last is not None

    def record_silence(self, node: str) -> None:
        with self._lock:
            self._nodes[node].missed = True

    def record_lost_connection(self, node: str) -> None:
        """Record that the connection to a node is lost, so it is unknown whether the node responds."""
        with self._lock:
            if self._nodes[node].missed:
                self._stopped.setdefault(node, self._nodes[node])
            self._nodes[node] = _Streak()

    def report(self, lost: int | None, election_timeout: float, why: str) -> CanaryReport:
        with self._lock:
            now = self._clock()
            stops = {
                node: None if streak.last is None else round(streak.longest_until(now), 3)
                for node, streak in self._nodes.items()
            }
            return CanaryReport(
                acknowledged=self.acknowledged,
                lost=lost,
                stale=self.stale,
                longest_gap=round(self._writes.longest_until(now), 3),
                election_timeout=election_timeout,
                leader_changes=max(0, len(self._leaders) - 1),
                stops=stops,
                why=why,
            )
