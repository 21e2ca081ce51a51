"""Run a plan: stage by stage, hosts in parallel, each stage behind its gate.

Steps run only here. A *gate* returns why its stage may not begin, or None. A step may disturb (stop, restart, remove…)
a member only if the gate is a `Permit` for that step, and has opened on members' answers that are less than 2 s old.

`observe` reads each host's files, unit and disks, and asks the members. It runs before each member's turn, and while a
task waits for a member, so that a crash is noticed. On a busy host that takes seconds, although etcd answers quickly.
So `refresh` only checks the process and a pending shutdown, and asks the members again. Fresher facts about files would
not help, because someone could change a file a second after any check. Where only etcdctl can ask the members, the
whole observation must take less than 2 s.

No time limit applies once the operator has agreed to stop all members, because there is then no quorum to protect.
A cluster that is merely down gives no such exemption from `START_WITHIN`: its quorum could come back meanwhile.
"""

import itertools
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import partial

from ..errors import Overdue, Problem, Refused, TimedOut, TooSoon, Unreachable, error_text
from ..observed.host.disk import full
from ..observed.host.unit_state import YOUNG
from ..observed.state import MAX_ANSWER_AGE, AllLinks, ClusterState, HostState, clock
from ..remote.fence import FencedHost, StartBy
from ..remote.fleet import Fleet
from ..remote.host import Host
from ..values.codes import Coded, with_code_of
from ..values.groups import grouped
from .events import Listener, Said, StageStarted, StepDone, StepFailed, StepStarted, Transferred, Waiting
from .key_uploads import refuse_recorded
from .permit import Permit, refuse_unpermitted, stops
from .quorum_gate import Risk
from .step import Gate, Plan, Stage, Step, Transient
from .steps.leadership import MoveLeader
from .unsafe_starts import hosts_to_start, lost_logs, unsafe_start, with_logs

HOSTS_FRESH = 5.0
"""Seconds for which a permit reuses what was read from the hosts, and asks only the members again."""

JUST_NOW = MAX_ANSWER_AGE / 2
"""Seconds for which the observation that ended one stage may open the gate of the next."""

SETTLE = 15.0
"""Seconds for which a closed gate is asked again: an election takes one or two, a full disk queue ten."""

TRANSIENT = 60.0
"""Seconds for which a gate is asked again if its reason goes away by itself, as on a busy or just booted host."""

START_WITHIN = 5.0
"""Seconds after the observation within which a disturbing step must start on its host: a connection may stall."""

ATTEMPTS = 3
"""The least number of times that a closed gate is asked: a busy host gets a second chance, however long its answer takes."""

RETRY_PAUSE = 3.0
"""Seconds before a step that raised TooSoon is tried again. etcd counts a peer link only when it is five seconds old."""

PATIENCE = 4.0
"""Seconds for which an awaited etcd may be down; systemd restarts a crashed one after 5."""

CRASHES = 3
"""The number of crashes that ends a wait for etcd. Observations are seconds apart, and may never see it down."""

LONGEST_PAUSE = 1.0
"""Seconds between two observations while waiting, at most."""


@dataclass(frozen=True)
class Executor:
    """What running a plan needs: the hosts, a way to observe them, and a listener."""

    fleet: Fleet
    observe: Callable[[Collection[str]], ClusterState]
    """Observes all hosts, and connects to the ports of the named nodes."""
    tell: Listener
    explain: Callable[[ClusterState, str], Problem] = lambda state, reason: TimedOut(reason)
    """Turns a wait that timed out into an error that says why."""
    require_lock: Callable[[], None] = lambda: None
    """Raises if the lock on some host was lost: another run may be working there."""
    disturbs: Callable[[Step], object] = lambda step: step.disturbs
    """Whether a step makes earlier observations invalid."""
    interval: float = 0.1
    """Initial seconds between observations while waiting. Each costs the hosts work, so the interval grows."""
    clock: Callable[[], float] = clock
    """The clock of `ClusterState.taken_at`."""
    sleep: Callable[[float], None] = time.sleep
    before_stage: Callable[[Stage], None] = lambda stage: None
    refresh: Callable[[ClusterState], ClusterState | None] = lambda state: None
    """Updates an observation by asking only the members again. Returns None if the hosts must be read again too."""

    def run_stages(self, plan: Plan, planned_from: ClusterState | None = None) -> ClusterState | None:
        """Run every stage, and stop at the first that fails. `planned_from` is the observation behind the plan.

        Return the observation after the last step; None if there was none.
        """
        refuse_unpermitted(plan)
        refuse_recorded(self.fleet, plan)  # no private key may pass through a sudo that records its input
        undisturbed_state = planned_from  # the last observation, unless a member was disturbed since
        state_after_stage = None  # the observation that ended the previous stage's wait, if it had one
        started: dict[str, HostState] = {}  # members that this run started, as seen before their start
        for number, stage in enumerate(plan.stages, 1):
            next_gate = plan.stages[number].gate if number < len(plan.stages) else None  # `number` is 1-based
            permit_follows = isinstance(next_gate, Permit)
            self.require_lock()
            self.before_stage(stage)
            self.tell(StageStarted(number, len(plan.stages), stage.title, stage.hosts, stage.kind))
            # A permit can reuse an observation until a member is disturbed; other gates only until any step runs.
            reusable_state = undisturbed_state if isinstance(stage.gate, Permit) else state_after_stage
            state_at_gate: ClusterState | None
            if reusable_state and self._opens_gate(reusable_state, stage):
                state_at_gate = reusable_state
            else:
                state_at_gate = self._check(stage, state_after_stage)
            disturbed = {step.host for step in stage.steps if self.disturbs(step)}
            started = {name: host for name, host in started.items() if name not in disturbed}
            started |= self._check_starts(stage, state_at_gate)
            self._run_stage(stage, state_at_gate)
            state_after_stage = (
                self._wait(stage.until, stage, started, all_links=permit_follows) if stage.until else None
            )
            still_valid = None if disturbed or _may_move_data(stage, state_at_gate) else state_at_gate
            undisturbed_state = state_after_stage or still_valid
        return state_after_stage

    def _check_starts(self, stage: Stage, state: ClusterState | None) -> dict[str, HostState]:
        """Refuse an unsafe start, and return the starting hosts that have a write-ahead log. Observe if `state` is None."""
        if not hosts_to_start(stage.steps):
            return {}
        state = state or self.observe(())
        if refusal := unsafe_start(stage.steps, state):
            raise refusal
        return with_logs(stage.steps, state)

    def _check(self, stage: Stage, last: ClusterState | None = None) -> ClusterState | None:
        """Ask the gate until it is open. Return the observation that opened it; None if there is no gate.

        For the first try, a permit takes the hosts' files and units from the `last` observation, if that is recent.
        """
        if stage.gate is None:
            return None
        began = self.clock()
        deadline = began + SETTLE
        latest_deadline = began + TRANSIENT
        attempts = itertools.count(1)
        while True:
            state, reason = self._ask_gate(stage.gate, last)
            if reason is None:
                return state
            if isinstance(reason, Transient):
                deadline = max(deadline, min(self.clock() + reason.seconds, latest_deadline))
                reason = reason.text
            if next(attempts) >= ATTEMPTS and self.clock() > deadline:
                raise Refused(
                    with_code_of(reason, f"{stage.title}: {reason}"),
                    "fix that first, then run the task again: it continues from here",
                    rerun=True,
                )
            self._pause(reason, began, state)
            last = None

    def _pause(self, reason: str, began: float, state: ClusterState) -> None:
        """Report what is awaited, and sleep so that the hosts have time to start etcd.

        The hosts rest for as long as they took to answer, or a tenth of the wait so far if that is longer. They already
        rest while the observation waits at the port of a starting etcd, which answers at the instant that it is ready.
        """
        self.tell(Waiting(reason))
        now = self.clock()
        answers = (host.read_at for host in state.hosts.values() if host.read_at > state.taken_at)
        answered_at = max(answers, default=now)
        back_off = 0.0 if any(map(_has_just_got_ready, state.hosts.values())) else (now - began) / 10
        rest = min(LONGEST_PAUSE, max(answered_at - state.taken_at, back_off))
        self.sleep(max(self.interval, answered_at + rest - now))

    def _opens_gate(self, state: ClusterState, stage: Stage) -> bool:
        """Whether an observation from just before a stage opens its gate. A permit needs the members' peer links in it."""
        if stage.gate is None or (isinstance(stage.gate, Permit) and not _were_links_observed(state)):
            return False
        return self.clock() - state.taken_at < JUST_NOW and stage.gate(state) is None

    def _observe_for(self, gate: Gate, last: ClusterState | None) -> ClusterState:
        """Return an observation for a gate. A permit reuses the hosts' part of `last`, if that is recent.

        If reading the hosts takes long, the members are asked again afterwards.
        """
        if last and isinstance(gate, Permit) and _were_links_observed(last):
            read_at = max((host.read_at for host in last.hosts.values()), default=0.0)
            if self.clock() - read_at < HOSTS_FRESH and (refreshed := self.refresh(last)):
                return refreshed
        state = self.observe(AllLinks(self.fleet.hosts) if isinstance(gate, Permit) else ())
        if self._is_too_old(state):
            return self.refresh(state) or state
        return state

    def _is_too_old(self, state: ClusterState) -> bool:
        return self.clock() - state.taken_at > MAX_ANSWER_AGE

    def _ask_gate(self, gate: Gate, last: ClusterState | None) -> tuple[ClusterState, str | Transient | None]:
        """Observe, and return the observation with the reason why the gate is closed, or with None if it is open.

        An observation that took too long opens no gate. That reason is `Transient`, because the next may be quicker.
        """
        state = self._observe_for(gate, last)
        reason = gate(state)
        if reason is None and self._is_too_old(state) and not _is_confirmed_outage(gate, state):
            message = (
                f"the hosts took more than {MAX_ANSWER_AGE:g} s to respond, "
                "which is too slow for a reliable safety check"
            )
            reason = Transient(Coded("too-slow", message), TRANSIENT)
        return state, reason

    def _run_stage(self, stage: Stage, at_gate: ClusterState | None) -> None:
        steps_by_host = grouped((step.host, step) for step in stage.steps)
        self.fleet.each(
            lambda host: self._run_steps(host, steps_by_host[host.name], stage, at_gate),
            tuple(steps_by_host),
            doing=stage.title,
        )

    def _run_steps(self, host: Host, steps: list[Step], stage: Stage, state: ClusterState | None) -> None:
        """Run one host's steps. Before the first, and each that disturbs, a gate whose answer is too old is asked again."""
        for step in steps:
            self.tell(StepStarted(step.host, str(step), stops(step)))
            began = self.clock()
            try:
                needs_fresh_gate = step is steps[0] or bool(self.disturbs(step))
                remark, state = self._run_step(step, host, stage, state, gated=needs_fresh_gate)
            except BaseException as error:
                why = "interrupted" if self.fleet.stopping.is_set() else error_text(step.host, error)
                self.tell(StepFailed(step.host, str(step), why))
                raise
            self.tell(StepDone(step.host, str(step), self.clock() - began))
            if remark:
                self.tell(Said(step.host, remark))

    def _run_step(
        self, step: Step, host: Host, stage: Stage, state: ClusterState | None, *, gated: bool
    ) -> tuple[str | None, ClusterState | None]:
        """Run one step on a fresh observation. Return the step's remark, and the latest observation."""
        attempts = itertools.count(1)
        while True:
            self.require_lock()
            if gated and state and self._is_too_old(state):
                state = self._check(stage, state)
            if state and isinstance(step, MoveLeader) and step.needless(state):
                return None, state
            needs_deadline = state and self.disturbs(step) and not _is_confirmed_outage(stage.gate, state)
            step_host = with_start_deadline(host, state) if needs_deadline else host
            try:
                return step.run(step_host, partial(self._report_transfer, step.host)), state
            except (Overdue, TooSoon) as error:  # it started too late, or etcd is not ready for it
                if next(attempts) >= ATTEMPTS:
                    raise
                self.sleep(RETRY_PAUSE if isinstance(error, TooSoon) else 0)
                state = self._check(stage)

    def _report_transfer(self, host: str, done: int, total: int, remark: str = "") -> None:
        self.tell(Transferred(host, done, total))
        if remark:
            self.tell(Said(host, remark))

    def _wait(
        self, gate: Gate, stage: Stage, started: Mapping[str, HostState], *, all_links: bool
    ) -> ClusterState:
        """Observe until the gate holds; at the deadline, explain why it does not.

        With `all_links`, every node is asked for its links, because the next stage has a permit that needs them.

        The wait ends early if a process stays gone or keeps crashing, if a learner is silent on a full disk, or if a
        host is unreachable: a run never reconnects. It fails if one of the `started` members has lost its write-ahead log.
        """
        began = self.clock()
        deadline = began + stage.deadline
        gone_since: dict[str, float] = {}  # by node: since when it has been down or unreachable
        initial_crashes: dict[str, int] = {}
        while True:
            last_try = self.clock() > deadline
            to_probe = AllLinks(self.fleet.hosts, stage.probed_nodes) if all_links else stage.probed_nodes
            state = self.observe(to_probe)
            if failure := lost_logs(started, state):
                raise failure
            reason = gate(state)
            if reason is None:
                return state
            awaited = {*stage.hosts, *stage.probed_nodes}
            unreachable = {node: why for node, why in state.unreachable.items() if node in awaited}
            observed = {node: state.hosts[node] for node in stage.hosts if node in state.hosts}
            down = {node for node, host in observed.items() if _will_not_get_ready(host, state)}
            gone_since = {node: gone_since.get(node, state.taken_at) for node in (*down, *unreachable)}
            stays_gone = any(state.taken_at - since > PATIENCE for since in gone_since.values())
            if stays_gone and unreachable:
                raise Unreachable(
                    f"{stage.title}: {reason}",
                    "fix the connection, then run the task again: it continues from here",
                    unreachable,
                    rerun=True,
                )
            crashes = {node: host.unit.crashes for node, host in observed.items()}
            initial_crashes = crashes | initial_crashes  # keep each node's first count
            crashing = sorted(node for node in crashes if crashes[node] - initial_crashes[node] >= CRASHES)
            if crashing:
                raise self.explain(state, f"{stage.title}: etcd keeps crashing on {', '.join(crashing)}")
            if stays_gone or last_try:
                raise self.explain(state, f"{stage.title}: {reason}")
            self._pause(str(reason), began, state)


def _may_move_data(stage: Stage, state: ClusterState | None) -> bool:
    """Whether a stage works on the host of a stopped member. Its steps may replace that member's data and log."""
    hosts = state.hosts if state else {}
    return any(name in hosts and not hosts[name].unit.running for name in stage.hosts)


def _were_links_observed(state: ClusterState) -> bool:
    return all(host.wire for host in state.hosts.values())


def _is_confirmed_outage(gate: Gate | None, state: ClusterState) -> bool:
    """Whether the operator has agreed that all members go down together. No later fact can make that worse."""
    if not isinstance(gate, Permit) or Risk.OUTAGE not in gate.accepted:
        return False
    return {intent.target for intent in gate.intents}.issuperset(state.hosts)


def _has_just_got_ready(host: HostState) -> bool:
    """Whether etcd was still starting when its host answered, but has answered at its port since."""
    return host.unit.active == "activating" and host.wire is not None and host.wire.links is not None


def _will_not_get_ready(host: HostState, state: ClusterState) -> bool:
    if host.health.unheard:  # a wrapper may first test etcd, and then tell systemd itself
        return (host.unit.age or 0) > YOUNG
    if host.unit.running:  # a learner that has no room for its snapshot stays silent, and never exits
        return host.endpoint is None and full(host) and any(member.learner for member in state.members)
    # kubelet and container engines start etcd with a delay, so it may still come up.
    if host.installed and not host.installed.runner.acts_at_once:
        return False
    return not host.unit.preparing


def with_start_deadline(host: Host, state: ClusterState | None) -> Host:
    """Return the host with a deadline: its first write must start soon after the observation `state`.

    The deadline is a value of the host's uptime (`up`), which unlike its time of day cannot be set.
    """
    host_state = state.hosts.get(host.name) if state else None
    if state is None or host_state is None or host_state.up is None:
        return host
    asked_later = max(0.0, state.taken_at - host_state.read_at)  # members may be asked after the host
    start_by = StartBy(host_state.up + asked_later + START_WITHIN, halting=bool(host_state.halting))
    return FencedHost(host.name, host, start_by)
