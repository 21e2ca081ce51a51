"""The gate before a stage: when it opens, how long it is polled, and how fresh its observation must be.

A gate returns the reason why it is closed, or None. A `Transient` reason goes away by itself. A `Permit` is the gate of a
disturbing stage. The executor asks a closed gate at least `ATTEMPTS` (3) times. An observation may open the next stage's
gate only if it is less than a second old.

`ExecutorHarness` runs stages on a fake clock that begins at `START`. Each observation `takes` so many seconds, is dated
at its beginning, and is counted in `observations`. `state(number)` gives its result.
"""

import itertools
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field

import pytest

from etcdctl_remote.errors import Overdue, Refused, TooSoon
from etcdctl_remote.observed.state import MAX_ANSWER_AGE, ClusterState
from etcdctl_remote.plan.events import (
    Event,
    StepStarted,
)
from etcdctl_remote.plan.execute import ATTEMPTS, LONGEST_PAUSE, TRANSIENT
from etcdctl_remote.plan.permit import Permit
from etcdctl_remote.plan.quorum_gate import Act, Intent
from etcdctl_remote.plan.step import Gate, Progress, Stage, Transient
from etcdctl_remote.plan.steps.leadership import MoveLeader
from tests.unit.plan.clusters import Voter, cluster_state
from tests.unit.plan.executor_harness import (
    CLOSED,
    OPEN,
    START,
    ExecutorHarness,
    FunctionStep,
    opens_after,
)


def test_a_closed_gate_stops_the_run_before_the_first_step() -> None:
    harness = ExecutorHarness()
    with pytest.raises(Refused) as caught:
        harness.run(
            Stage("first", (FunctionStep("n1", "a"),)),
            Stage("second", (FunctionStep("n1", "b"),), gate=CLOSED),
            Stage("third", (FunctionStep("n1", "c"),)),
        )
    assert caught.value.message == "second: not now"
    assert "continues from here" in caught.value.hint
    assert harness.step_events("n1") == ["start a", "done a"]


def test_an_open_gate_is_asked_once() -> None:
    harness = ExecutorHarness()
    judged_at: list[float] = []
    # `append` returns None, so this gate is open.
    gate: Gate = lambda state: judged_at.append(state.taken_at)  # noqa: E731
    before = FunctionStep("n1", "a", lambda host, progress: harness.time.sleep(50))
    harness.run(Stage("first", (before,)), Stage("second", (FunctionStep("n1", "b"),), gate=gate))
    assert judged_at == [START + 50]
    assert harness.step_events("n1")[-1] == "done b"


@pytest.mark.parametrize("takes", [MAX_ANSWER_AGE + 0.01, 60.0])
def test_gate_refuses_if_every_observation_is_too_slow(takes: float) -> None:
    harness = ExecutorHarness(takes=takes)
    with pytest.raises(Refused, match=r"too slow for a reliable safety check"):
        harness.run(Stage("restart", (FunctionStep("n1", "restart"),), gate=OPEN))
    assert harness.step_events("n1") == []
    # The gate is asked at least ATTEMPTS times, and for at least TRANSIENT seconds.
    assert harness.observations >= ATTEMPTS
    longest = max(ATTEMPTS * takes, TRANSIENT + takes) + ATTEMPTS * LONGEST_PAUSE
    assert TRANSIENT <= harness.time() - START <= longest


def test_a_host_that_is_busy_for_a_while_is_waited_for() -> None:
    harness = ExecutorHarness(takes=MAX_ANSWER_AGE + 0.5)

    def gate(state: ClusterState) -> None:
        """Stay open, and make the observations after the tenth fast enough."""
        if harness.observations == 10:
            harness.takes = MAX_ANSWER_AGE / 2

    harness.run(Stage("restart", (FunctionStep("n1", "restart"),), gate=gate))
    assert harness.observations == 11
    assert harness.step_events("n1") == ["start restart", "done restart"]


def test_an_observation_of_two_seconds_is_fresh() -> None:
    harness = ExecutorHarness(takes=MAX_ANSWER_AGE)
    harness.run(Stage("restart", (FunctionStep("n1", "restart"),), gate=OPEN))
    assert harness.observations == 1


@dataclass(frozen=True)
class RecordingPermit(Permit):
    """A permit with scripted answers, which records the time of each observation that it judged."""

    judged_at: list[float] = field(default_factory=list)
    refuses_at: frozenset[float] = frozenset()

    def __call__(self, state: ClusterState) -> str | None:
        self.judged_at.append(state.taken_at)
        return "not now" if state.taken_at in self.refuses_at else None


@pytest.mark.parametrize(
    ("takes", "refuses_at", "judged_at", "observations"),
    [
        pytest.param(0.9, frozenset(), [START], 1, id="fresh"),
        pytest.param(1.1, frozenset(), [START + 1.1], 2, id="too old"),
        pytest.param(0.9, frozenset({START}), [START, START + 0.9], 2, id="fresh but refused"),
    ],
)
def test_fresh_observation_from_the_previous_stage_is_reused_by_the_gate(
    takes: float, refuses_at: frozenset[float], judged_at: list[float], observations: int
) -> None:
    harness = ExecutorHarness(takes=takes)
    gate = RecordingPermit((), refuses_at=refuses_at)
    harness.run(
        Stage("first", (FunctionStep("n1", "a"),), until=OPEN),
        Stage("second", (FunctionStep("n2", "b"),), gate=gate),
    )
    assert gate.judged_at == judged_at
    assert harness.observations == observations
    assert harness.step_events("n2") == ["start b", "done b"]


def test_links_of_all_members_are_probed_before_a_safety_check() -> None:
    harness = ExecutorHarness()
    # `dialled` has, for each observation, the nodes whose ports it probed. A permit needs all, another gate does not.
    first = Stage("first", (FunctionStep("n1", "a"),), until=OPEN, probed_nodes=("n1",))
    harness.run(first, Stage("second", (FunctionStep("n2", "b"),), gate=RecordingPermit(())))
    assert harness.dialled == [("n1", "n2", "n3")]
    harness.dialled.clear()
    harness.run(first, Stage("second", (FunctionStep("n2", "b"),), gate=OPEN))
    assert harness.dialled == [("n1",)]


@pytest.mark.parametrize(
    ("takes", "until", "observations"),
    [
        pytest.param(0.4, OPEN, 2, id="recent"),  # the first gate, and `until`
        pytest.param(1.1, OPEN, 3, id="too old"),  # those two, and the second gate
        pytest.param(0.4, None, 2, id="from before the step"),  # one for each gate
    ],
)
def test_any_gate_reuses_only_a_recent_observation_from_after_the_last_step(
    takes, until, observations
) -> None:
    harness = ExecutorHarness(takes=takes)
    first = Stage("first", (FunctionStep("n1", "a"),), gate=OPEN, until=until)
    harness.run(first, Stage("second", (FunctionStep("n2", "b"),), gate=OPEN))
    assert harness.observations == observations


@pytest.mark.parametrize(("disturbing", "observations"), [(False, 1), (True, 2)])
def test_gate_observation_is_reused_unless_a_step_was_disruptive(disturbing: bool, observations: int) -> None:
    harness = ExecutorHarness(takes=0.4)
    gate = RecordingPermit(())
    stages = (
        Stage("first", (FunctionStep("n1", "a"),), gate=gate),
        Stage("second", (FunctionStep("n1", "b"),), gate=gate),
    )
    harness.run(*stages, disturbs=lambda step: disturbing)
    assert harness.observations == observations
    assert harness.step_events("n1") == ["start a", "done a", "start b", "done b"]


@pytest.mark.parametrize(
    ("dials", "later", "observations"),
    [
        pytest.param(("n1", "n2", "n3"), 0.5, 0, id="fresh"),
        pytest.param(("n1", "n2", "n3"), 1.1, 1, id="too old"),
        pytest.param(("n1", "n2"), 0.5, 1, id="links of n3 not probed"),
    ],
)
def test_fresh_planning_observation_is_reused_by_the_first_gate(
    dials: Sequence[str], later: float, observations: int
) -> None:
    harness = ExecutorHarness()
    state = harness.observe(dials)
    harness.time.sleep(later)
    harness.run(Stage("restart", (FunctionStep("n1", "a"),), gate=RecordingPermit(())), seen=state)
    assert harness.observations == 1 + observations  # the first is the one for planning


@dataclass(frozen=True)
class RecordingMoveLeader(MoveLeader):
    """A step that records each host on which it runs."""

    asked: list[str] = field(default_factory=list)

    def run(self, host: object, progress: object) -> None:
        self.asked.append(self.host)


# `leader` is an index: with 0, n1 leads and n2 is a follower. With `stops`, n2 is stopped after the step.
@pytest.mark.parametrize(("leader", "stops", "runs"), [(0, True, 0), (1, True, 1), (0, False, 1)])
def test_move_leader_is_skipped_for_a_known_follower_about_to_stop(
    leader: int, stops: bool, runs: int
) -> None:
    harness = ExecutorHarness(state=lambda number: cluster_state([Voter()] * 3, leader=leader))
    step = RecordingMoveLeader("n2", to="n3", member_id=3, client=(), stops=stops)
    gate = RecordingPermit((Intent(Act.MOVE_LEADER, "n2"),))
    harness.run(Stage("restart", (step, FunctionStep("n2", "restart")), gate=gate))
    assert len(step.asked) == runs
    assert harness.step_events("n2") == [f"start {step}", f"done {step}", "start restart", "done restart"]


def delay_first_step_event(harness: ExecutorHarness) -> None:
    """Let 5 s pass when the start of the first step is reported, as if the journal were slow to write it."""
    tell = harness.events.append

    def listen(event: Event) -> None:
        tell(event)
        if isinstance(event, StepStarted) and harness.time() < START + 5:
            harness.time.sleep(5)

    harness.events = HookedList(listen)


class HookedList(list[Event]):
    """A list whose `append` is replaced with another function."""

    def __init__(self, append: Callable[[Event], None]) -> None:
        super().__init__()
        self.append = append  # type: ignore[method-assign]


@pytest.mark.parametrize(
    ("later_gate", "steps"),
    [pytest.param(OPEN, ["restart"], id="still open"), pytest.param(CLOSED, [], id="closed meanwhile")],
)
def test_a_gate_that_grew_old_is_asked_again_before_the_step(later_gate: Gate, steps: list[str]) -> None:
    """The journal may wait for its disk or for another run; meanwhile a member may have died."""
    harness = ExecutorHarness()
    ran = list[str]()

    def gate(state: ClusterState) -> str | None:
        """Be open for the first observation, and answer as `later_gate` after the delay."""
        return later_gate(state) if state.taken_at > START else None

    delay_first_step_event(harness)
    step = FunctionStep("n1", "restart", lambda host, progress: ran.append("restart"))
    stage = Stage("restart", (step,), gate=gate)
    if later_gate is OPEN:
        harness.run(stage)
        assert harness.observations == 2
    else:
        with pytest.raises(Refused, match="restart: not now"):
            harness.run(stage)
    assert ran == steps


def test_gate_is_checked_again_before_a_late_disruptive_step() -> None:
    """A leadership transfer may take seconds, so the restart after it needs a new observation."""
    harness = ExecutorHarness()
    ran = list[str]()
    gate: Gate = lambda state: None if state.taken_at < START + 10 else "n2 has gone"  # noqa: E731

    def hand_over(host: str, progress: object) -> None:
        harness.time.sleep(20)

    steps = (
        FunctionStep("n1", "hand over", hand_over),
        FunctionStep("n1", "restart", lambda host, progress: ran.append(host)),
    )
    with pytest.raises(Refused, match="Restart n1: n2 has gone"):
        harness.run(Stage("Restart n1", steps, gate=gate), disturbs=lambda step: True)
    assert ran == []


# `late` is the number of tries that arrive too late.
@pytest.mark.parametrize(("late", "observations"), [(1, 2), (ATTEMPTS, ATTEMPTS)])
def test_gate_is_checked_again_after_a_step_arrived_too_late(late: int, observations: int) -> None:
    """The connection stalled, and the host did nothing, so the gate decides again. Endless stalls end the run."""
    harness = ExecutorHarness()
    attempts = itertools.count(1)

    def restart(host: str, progress: Progress) -> None:
        if next(attempts) <= late:
            raise Overdue("too late")

    stage = Stage("restart", (FunctionStep("n1", "restart", restart),), gate=OPEN)
    with pytest.raises(Overdue) if late == ATTEMPTS else nullcontext():
        harness.run(stage)
    assert harness.observations == observations
    tries = next(attempts) - 1
    assert tries == min(late + 1, ATTEMPTS)


def test_a_removal_that_came_too_soon_is_tried_again_behind_the_gate() -> None:
    """Right after a partition has healed, etcd does not count the new link for five seconds."""
    harness = ExecutorHarness()
    link_counts_at = harness.time.now + 5

    def remove(host: str, progress: Progress) -> None:
        if harness.time.now < link_counts_at:
            raise TooSoon("n1", "remove n3", 1, "etcdserver: unhealthy cluster")

    harness.run(Stage("remove", (FunctionStep("n1", "remove n3", remove),), gate=OPEN))
    assert harness.observations == ATTEMPTS  # the tries are 3 s apart, so the third succeeds


def test_briefly_closed_gate_is_retried_until_open() -> None:
    """Moving the leader causes an election, during which no member serves for a moment."""
    harness = ExecutorHarness()
    harness.run(Stage("restart", (FunctionStep("n1", "restart"),), gate=opens_after(9)))
    assert harness.observations == 10
    assert harness.step_events("n1") == ["start restart", "done restart"]


def closed_until(harness: ExecutorHarness, until: float) -> Gate:
    """Return a gate that stays closed until this time."""

    def gate(state: ClusterState) -> Transient | None:
        left = until - harness.time.now
        return Transient("n1 came up a moment ago", left) if left > 0 else None

    return gate


@pytest.mark.parametrize("takes", [0.0, 1.4])
def test_transient_refusal_is_waited_out(takes: float) -> None:
    harness = ExecutorHarness(takes=takes)
    harness.run(
        Stage("restart", (FunctionStep("n1", "restart"),), gate=closed_until(harness, harness.time.now + 14))
    )
    assert harness.step_events("n1") == ["start restart", "done restart"]


def test_wait_for_a_transient_refusal_times_out() -> None:
    """For example, a host keeps rebooting."""
    harness = ExecutorHarness(takes=1.0)
    with pytest.raises(Refused, match="came up a moment ago"):
        harness.run(
            Stage(
                "restart",
                (FunctionStep("n1", "restart"),),
                gate=lambda state: Transient("n1 came up a moment ago", 9.0),
            )
        )
    assert 60 < harness.time.now - START < 75  # a little more than TRANSIENT


def test_closed_gates_reason_is_reported_even_if_observation_is_slow() -> None:
    harness = ExecutorHarness(takes=5.0)
    with pytest.raises(Refused, match="restart: not now"):
        harness.run(Stage("restart", (FunctionStep("n1", "restart"),), gate=CLOSED))
