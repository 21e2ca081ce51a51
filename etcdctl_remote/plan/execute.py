"""Run a plan: stage by stage, hosts in parallel, each stage behind its gate.

Steps run only here. So nothing disturbs a member unless the gate of its stage is a `Permit` for that,
and was open on members' answers younger than two seconds.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Collection
from dataclasses import dataclass
from functools import partial

from ..errors import Overdue, Problem, Refused, TimedOut, TooSoon, Unreachable, in_full
from ..observed.host.disk import full
from ..observed.state import FRESH, AllLinks, ClusterState, HostState, clock
from ..remote.fence import Fenced, StartBy
from ..remote.fleet import Fleet
from ..remote.host import Host
from ..values.codes import Coded, quoting
from .events import Listener, Said, StageStarted, StepDone, StepFailed, StepStarted, Transferred, Waiting
from .key_uploads import refuse_recorded
from .permit import Permit, disturbance, refuse_unpermitted, stops
from .quorum_gate import Risk
from .starts import starting, unsafe_start
from .step import Gate, Plan, Stage, Step, Transient
from .steps.leadership import MoveLeader

HOSTS_FRESH = 5.0
"""Seconds after the last host has answered in which a permit asks only the members again."""

JUST_NOW = FRESH / 2
"""Seconds for which the observation that ended one stage may open the gate of the next."""

SETTLE = 15.0
"""Seconds for which a closed gate is asked again: an election takes one or two, a full disk queue ten."""

TRANSIENT = 60.0
"""The same limit for a reason that goes away by itself: a host that has just booted, or is busy."""

BEGUN = 5.0
"""Seconds after the observation within which a disturbing step must start on its host: a connection may stall."""

ATTEMPTS = 3
"""Times a gate is asked at least: a busy host gets a second chance, however long its answer takes."""

AGAIN = 3.0
"""Seconds until a step that came too soon is tried again. etcd counts a link only after five."""

PATIENCE = 4.0
"""Seconds a process may be gone while we wait for it; systemd restarts a crashed one after 5."""

CRASHES = 3
"""Times a process may crash while we wait for it: observations seconds apart can miss every absence."""


LONGEST_PAUSE = 1.0
"""Seconds between two observations while waiting, at most."""


@dataclass(frozen=True)
class Executor:
    """What running a plan needs: the hosts, a way to observe them, and a listener."""

    fleet: Fleet
    observe: Callable[[Collection[str]], ClusterState]
    """Observes all hosts, and connects to the ports of the named nodes."""
    tell: Listener
    explain: Callable[[ClusterState, str], Problem] = lambda now, reason: TimedOut(reason)
    """Turns a wait that timed out into an error that says why."""
    still_ours: Callable[[], None] = lambda: None
    """Raises if the lock on some host was lost: another run may be working there."""
    disturbs: Callable[[Step], object] = disturbance
    """Whether a step makes earlier observations invalid."""
    interval: float = 0.1
    """Initial seconds between observations while waiting. Each costs the hosts work, so the interval grows."""
    clock: Callable[[], float] = clock
    """The clock of `ClusterState.taken_at`."""
    sleep: Callable[[float], None] = time.sleep
    before_stage: Callable[[Stage], None] = lambda stage: None
    refresh: Callable[[ClusterState], ClusterState | None] = lambda seen: None
    """Asks only the members again; None if that is not enough."""

    def execute(self, plan: Plan, seen: ClusterState | None = None) -> ClusterState | None:
        """Run every stage, and stop at the first that fails. `seen` is the observation behind the plan.

        Return the observation after the last step; None if there was none.
        """
        refuse_unpermitted(plan)
        refuse_recorded(self.fleet, plan)
        last = seen
        after = None
        following = [*(isinstance(stage.gate, Permit) for stage in plan.stages[1:]), False]
        for number, (stage, permit) in enumerate(zip(plan.stages, following, strict=False), 1):
            self.still_ours()
            self.before_stage(stage)
            self.tell(StageStarted(number, len(plan.stages), stage.title, stage.hosts, stage.kind))
            recent = last if isinstance(stage.gate, Permit) else after
            opened = recent if recent and self._opens(recent, stage) else self._check(stage, after)
            if starting(stage.steps) and (refusal := unsafe_start(stage.steps, opened or self.observe(()))):
                raise refusal
            self._run(stage, opened)
            disturbed = any(self.disturbs(step) for step in stage.steps)
            after = self._wait(stage.until, stage, whole=permit) if stage.until else None
            last = after or (None if disturbed else opened)
        return after

    def _check(self, stage: Stage, last: ClusterState | None = None) -> ClusterState | None:
        """Ask the gate until it is open. Return the observation that opened it; None if there is no gate.

        For the first try, a permit takes the hosts' files and units from the `last` observation, if that is recent.
        """
        if stage.gate is None:
            return None
        began = self.clock()
        end = began + SETTLE
        latest = began + TRANSIENT
        asked = itertools.count(1)
        while True:
            now, reason = self._asked(stage.gate, last)
            if reason is None:
                return now
            if isinstance(reason, Transient):
                end = max(end, min(self.clock() + reason.seconds, latest))
            if next(asked) >= ATTEMPTS and self.clock() > end:
                raise Refused(
                    quoting(reason, f"{stage.title}: {reason}"),
                    "fix that first, then run the task again: it continues from here",
                    rerun=True,
                )
            self._pause(reason, began, now)
            last = None

    def _pause(self, reason: str, began: float, state: ClusterState) -> None:
        """Report what is awaited, and sleep so that the hosts have time to start etcd.

        The pause is as long as the last observation took, or a tenth of the wait so far if that is longer.
        """
        self.tell(Waiting(reason))
        clock = self.clock()
        self.sleep(max(self.interval, min(LONGEST_PAUSE, max(clock - state.taken_at, (clock - began) / 10))))

    def _opens(self, state: ClusterState, stage: Stage) -> bool:
        """Whether an observation from just before a stage opens its gate.

        For a permit, no member was disturbed since; for any other gate, no step has run since.
        """
        if stage.gate is None or (isinstance(stage.gate, Permit) and not _has_links(state)):
            return False
        return self.clock() - state.taken_at < JUST_NOW and stage.gate(state) is None

    def _look(self, gate: Gate, last: ClusterState | None) -> ClusterState:
        """Read the hosts, unless that was just done. If it takes long, ask the members again afterwards."""
        if last and isinstance(gate, Permit) and _has_links(last):
            read_at = max((host.read_at for host in last.hosts.values()), default=0.0)
            if self.clock() - read_at < HOSTS_FRESH and (refreshed := self.refresh(last)):
                return refreshed
        state = self.observe(AllLinks(self.fleet.hosts) if isinstance(gate, Permit) else ())
        return (self.refresh(state) or state) if self._is_old(state) else state

    def _is_old(self, state: ClusterState) -> bool:
        return self.clock() - state.taken_at > FRESH

    def _asked(self, gate: Gate, last: ClusterState | None) -> tuple[ClusterState, str | None]:
        """Observe, and say why the gate is closed. Slow answers open no gate; the next may be quicker."""
        state = self._look(gate, last)
        reason = gate(state)
        if reason is None and self._is_old(state) and not _confirmed_outage(gate, state):
            said = f"the hosts took more than {FRESH:g} s to respond, which is too slow for a reliable safety check"
            reason = Transient(Coded("too-slow", said), TRANSIENT)
        return state, reason

    def _run(self, stage: Stage, opened: ClusterState | None) -> None:
        work: dict[str, list[Step]] = {}
        for step in stage.steps:
            work.setdefault(step.host, []).append(step)
        self.fleet.each(
            lambda host: self._steps(host, work[host.name], stage, opened), tuple(work), doing=stage.title
        )

    def _steps(self, host: Host, steps: list[Step], stage: Stage, seen: ClusterState | None) -> None:
        """Run one host's steps. The gate is asked again if the journal or an earlier step has delayed us."""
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
        """Run one step on a fresh observation. Return the step's remark, and the latest observation."""
        tried = itertools.count(1)
        while True:
            self.still_ours()
            if gated and seen and self._is_old(seen):
                seen = self._check(stage, seen)
            if seen and isinstance(step, MoveLeader) and step.needless(seen):
                return None, seen
            urgent = seen and self.disturbs(step) and not _confirmed_outage(stage.gate, seen)
            there = due(host, seen) if urgent else host
            try:
                return step.run(there, partial(self._transferred, step.host)), seen
            except (Overdue, TooSoon) as error:
                if next(tried) >= ATTEMPTS:
                    raise
                self.sleep(AGAIN if isinstance(error, TooSoon) else 0)
                seen = self._check(stage)

    def _transferred(self, host: str, done: int, total: int, remark: str = "") -> None:
        self.tell(Transferred(host, done, total))
        if remark:
            self.tell(Said(host, remark))

    def _wait(self, gate: Gate, stage: Stage, *, whole: bool) -> ClusterState:
        """Observe until the gate holds; at the deadline, explain why it does not.

        With `whole`, every node is asked for its links, because the next stage has a permit that needs them.

        The wait ends early if a process stays gone or keeps crashing, if a learner is silent on a full disk, or if a
        host is unreachable: a run never reconnects.
        """
        began = self.clock()
        end = began + stage.deadline
        gone: dict[str, float] = {}
        before: dict[str, int] = {}
        while True:
            last_try = self.clock() > end
            state = self.observe(AllLinks(self.fleet.hosts, stage.dials) if whole else stage.dials)
            reason = gate(state)
            if reason is None:
                return state
            asked = {*stage.hosts, *stage.dials}
            lost = {node: why for node, why in state.unreachable.items() if node in asked}
            down = {node for node in stage.hosts if (host := state.hosts.get(node)) and _is_down(host, state)}
            gone = {node: gone.get(node, state.taken_at) for node in (*down, *lost)}
            crashed = any(state.taken_at - since > PATIENCE for since in gone.values())
            if crashed and lost:
                raise Unreachable(
                    f"{stage.title}: {reason}",
                    "fix the connection, then run the task again: it continues from here",
                    lost,
                    rerun=True,
                )
            crashes = {node: state.hosts[node].unit.crashes for node in stage.hosts if node in state.hosts}
            before = crashes | before
            if looping := sorted(node for node, count in crashes.items() if count - before[node] >= CRASHES):
                raise self.explain(state, f"{stage.title}: etcd keeps crashing on {', '.join(looping)}")
            if crashed or last_try:
                raise self.explain(state, f"{stage.title}: {reason}")
            self._pause(reason, began, state)


def _has_links(state: ClusterState) -> bool:
    return all(host.wire for host in state.hosts.values())


def _confirmed_outage(gate: Gate | None, state: ClusterState) -> bool:
    """Whether the operator has agreed that all members go down together. No later fact can make that worse."""
    if not isinstance(gate, Permit) or Risk.OUTAGE not in gate.accepted:
        return False
    return {intent.target for intent in gate.intents}.issuperset(state.hosts)


def _is_down(host: HostState, state: ClusterState) -> bool:
    """Whether etcd will not get ready by itself. A learner that has no room for its snapshot never exits."""
    if host.unit.running:
        return host.endpoint is None and full(host) and any(member.learner for member in state.members)
    if host.installed and not host.installed.runner.acts_at_once:
        return False
    return not host.unit.preparing


def due(host: Host, seen: ClusterState | None) -> Host:
    """Return the host with a deadline: its first write must start soon after the cluster was `seen`."""
    state = seen.hosts.get(host.name) if seen else None
    if seen is None or state is None or state.up is None:
        return host
    asked_later = max(0.0, seen.taken_at - state.read_at)
    return Fenced(host.name, host, StartBy(state.up + asked_later + BEGUN, halting=bool(state.halting)))
