"""Run a plan: stage by stage, hosts side by side, each stage behind its gate.

This is the one place where steps run, so it is the one choke point: nothing disturbs a member
unless its stage's gate is a `Permit` for that, and held on an observation younger than two seconds.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from functools import partial

from ..errors import Overdue, Problem, Refused, TimedOut, Unreachable, in_full
from ..observed.state import ClusterState, UnitState, clock
from ..remote.fence import Due, Fenced
from ..remote.fleet import Fleet
from ..remote.host import Host
from .events import Listener, Said, StageStarted, StepDone, StepFailed, StepStarted, Transferred, Waiting
from .keys import refuse_recorded
from .permit import Permit, disturbance, refuse_unpermitted, stops
from .step import Gate, Plan, Stage, Step, Transient
from .steps.leadership import MoveLeader

FRESH = 2.0
"""Seconds: an observation older than this decides nothing."""

JUST_NOW = FRESH / 2
"""Seconds for which what was seen before a stage may open its gate."""

SETTLE = 15.0
"""Seconds a gate is asked again before its no is taken: an election passes in one or two, a full disk queue in ten."""

PASSING = 60.0
"""Seconds it is asked again at most while its reason goes away by itself: a host that came up a moment ago, or is busy."""

BEGUN = 5.0
"""Seconds after that look within which a step that disturbs begins on its host, or not at all: a link may stall."""

ATTEMPTS = 3
"""Times it is asked at least: a busy host gets a second chance, however long its answer takes."""

PATIENCE = 4.0
"""Seconds a process may be gone while we wait for it; systemd restarts a crashed one after 5."""

CRASHES = 3
"""Times a process may crash while we wait for it: looks that are seconds apart can miss every absence."""


LONGEST_PAUSE = 1.0
"""Seconds between two observations while waiting, at most."""


class AllLinks(tuple[str, ...]):
    """All nodes, dialled for their links; those in `shown` for what their ports show as well."""

    shown: Collection[str]

    def __new__(cls, nodes: Iterable[str], shown: Collection[str] = ()) -> AllLinks:
        """Make it of the names of the nodes."""
        made = super().__new__(cls, nodes)
        made.shown = shown
        return made


@dataclass(frozen=True)
class Executor:
    """What running a plan needs: the hosts, a way to observe them, somebody to tell."""

    fleet: Fleet
    observe: Callable[[Collection[str]], ClusterState]
    """Looks at all hosts, and dials the ports of the nodes that are named."""
    tell: Listener
    explain: Callable[[ClusterState, str], Problem] = lambda now, reason: TimedOut(reason)
    """Turns "this did not come true in time" into an error that says why."""
    still_ours: Callable[[], None] = lambda: None
    """Raises when the lock on some host was lost: another run may be at work there."""
    disturbs: Callable[[Step], object] = disturbance
    """Whether what was seen before a step is no word about what is true after it."""
    interval: float = 0.1
    """Seconds between observations while waiting, at first: each costs the hosts work, so a long wait is looked at less."""
    clock: Callable[[], float] = clock
    """The clock of `ClusterState.taken_at`."""
    sleep: Callable[[float], None] = time.sleep

    def execute(self, plan: Plan, seen: ClusterState | None = None) -> ClusterState | None:
        """Run every stage; stop at the first that fails. The plan was made of what was `seen`.

        Return what was seen of all hosts after the last step; None where nobody looked since.
        """
        refuse_unpermitted(plan)
        refuse_recorded(self.fleet, plan)
        last, after = seen, None
        following = [*(isinstance(stage.gate, Permit) for stage in plan.stages[1:]), False]
        for number, (stage, permit) in enumerate(zip(plan.stages, following, strict=False), 1):
            self.still_ours()
            self.tell(StageStarted(number, len(plan.stages), stage.title, stage.hosts, stage.kind))
            opened = self._check(stage, last)
            self._run(stage, opened)
            disturbed = any(self.disturbs(step) for step in stage.steps)
            after = self._wait(stage.until, stage, whole=permit) if stage.until else None
            last = after or (None if disturbed else opened)
        return after

    def _check(self, stage: Stage, last: ClusterState | None = None) -> ClusterState | None:
        """Ask the gate until it is open; return what opened it, None where there is no gate.

        What was seen `last` may do for a permit, if all of it was seen just now and nobody was disturbed
        since: one look less.
        """
        if stage.gate is None:
            return None
        if last and isinstance(stage.gate, Permit) and self._just_seen(last) and stage.gate(last) is None:
            return last
        began = self.clock()
        end, latest = began + SETTLE, began + PASSING
        asked = itertools.count(1)
        while True:
            now, reason = self._asked(stage.gate)
            if reason is None:
                return now
            if isinstance(reason, Transient):
                end = max(end, min(self.clock() + reason.seconds, latest))
            if next(asked) >= ATTEMPTS and self.clock() > end:
                raise Refused(
                    f"{stage.title}: {reason}",
                    "mend that first, then run the task again: it goes on from here",
                    rerun=True,
                )
            self._pause(reason, began, now)

    def _pause(self, reason: str, began: float, now: ClusterState) -> None:
        """Tell what is waited for, and let the hosts be as long as that look took them: they have etcd to start.

        And a tenth of the time it took so far: that is no loss.
        """
        self.tell(Waiting(reason))
        clock = self.clock()
        self.sleep(max(self.interval, min(LONGEST_PAUSE, max(clock - now.taken_at, (clock - began) / 10))))

    def _just_seen(self, now: ClusterState) -> bool:
        """Whether it is no older than a moment, and every member was asked for its links."""
        return self.clock() - now.taken_at < JUST_NOW and all(host.wire for host in now.hosts.values())

    def _asked(self, gate: Gate) -> tuple[ClusterState, str | None]:
        """Say why a gate is closed by what is seen now; what was seen too slowly opens none: the next may be quicker."""
        now = self.observe(AllLinks(self.fleet.hosts) if isinstance(gate, Permit) else ())
        reason = gate(now)
        if reason is None and self.clock() - now.taken_at > FRESH:
            said = f"the hosts took more than {FRESH:g} s to answer, and a stale answer decides nothing"
            reason = Transient(said, PASSING)
        return now, reason

    def _run(self, stage: Stage, opened: ClusterState | None) -> None:
        work: dict[str, list[Step]] = {}
        for step in stage.steps:
            work.setdefault(step.host, []).append(step)
        self.fleet.each(
            lambda host: self._steps(host, work[host.name], stage, opened), tuple(work), doing=stage.title
        )

    def _steps(self, host: Host, steps: list[Step], stage: Stage, seen: ClusterState | None) -> None:
        """Run one host's steps. The journal, or a step before, may have kept us waiting: the gate is asked again then."""
        for step in steps:
            self.tell(StepStarted(step.host, str(step), stops(step)))
            began = self.clock()
            try:
                gated = step is steps[0] or bool(self.disturbs(step))
                said, seen = self._step(step, host, stage, seen, gated=gated)
            except BaseException as error:
                why = in_full(step.host, error)
                self.tell(
                    StepFailed(step.host, str(step), "interrupted" if self.fleet.stopping.is_set() else why)
                )
                raise
            self.tell(StepDone(step.host, str(step), self.clock() - began))
            if said:
                self.tell(Said(step.host, said))

    def _step(
        self, step: Step, host: Host, stage: Stage, seen: ClusterState | None, *, gated: bool
    ) -> tuple[str | None, ClusterState | None]:
        """Run one step on what was just seen; return what it says, and what was seen last."""
        tried = itertools.count(1)
        while True:
            self.still_ours()
            while gated and seen and self.clock() - seen.taken_at > FRESH:
                seen = self._check(stage)
            if seen and isinstance(step, MoveLeader) and step.needless(seen):
                return None, seen
            there = due(host, seen) if self.disturbs(step) else host
            try:
                return step.run(there, partial(self._transferred, step.host)), seen
            except Overdue:
                if next(tried) >= ATTEMPTS:
                    raise
                seen = self._check(stage)

    def _transferred(self, host: str, done: int, total: int) -> None:
        self.tell(Transferred(host, done, total))

    def _wait(self, gate: Gate, stage: Stage, *, whole: bool) -> ClusterState:
        """Observe until the gate holds; at the deadline, explain what stands in the way.

        With `whole`, every node is asked for its links: a permit is asked next, and takes no less.

        A member whose process stays gone, or keeps crashing, will not come back by waiting longer, nor
        will a host that is out of reach: no connection is made twice in a run.
        """
        began = self.clock()
        end = began + stage.deadline
        gone: dict[str, float] = {}
        fell: dict[str, int] = {}
        while True:
            now = self.observe(AllLinks(self.fleet.hosts, stage.dials) if whole else stage.dials)
            reason = gate(now)
            if reason is None:
                return now
            asked = {*stage.hosts, *stage.dials}
            lost = {node: why for node, why in now.unreachable.items() if node in asked}
            down = {node for node in stage.hosts if (host := now.hosts.get(node)) and _fallen(host.unit)}
            gone = {node: gone.get(node, now.taken_at) for node in (*down, *lost)}
            crashed = any(now.taken_at - since > PATIENCE for since in gone.values())
            if crashed and lost:
                raise Unreachable(
                    f"{stage.title}: {reason}",
                    "mend the link, then run the task again: it goes on",
                    lost,
                    rerun=True,
                )
            falls = {node: now.hosts[node].unit.fell for node in stage.hosts if node in now.hosts}
            fell = falls | fell
            if looping := sorted(node for node, count in falls.items() if count - fell[node] >= CRASHES):
                raise self.explain(now, f"{stage.title}: etcd keeps crashing on {', '.join(looping)}")
            if crashed or self.clock() > end:
                raise self.explain(now, f"{stage.title}: {reason}")
            self._pause(reason, began, now)


def _fallen(unit: UnitState) -> bool:
    """Whether no process is there, nor about to be by itself."""
    return not (unit.running or unit.preparing)


def due(host: Host, seen: ClusterState | None) -> Host:
    """The same host, where what is written first has to begin soon after the host was `seen`."""
    state = seen.hosts.get(host.name) if seen else None
    return host if state is None or state.up is None else Fenced(host.name, host, Due(state.up + BEGUN))
