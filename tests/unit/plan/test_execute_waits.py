"""The wait after a stage: how long it lasts, and when the executor gives up early.

A stage's `until` is a gate that is asked after its steps. It returns the reason why it is closed, or None. A wait that
fails has the word "explained" in its error. An awaited etcd may be down for `PATIENCE` (4) seconds.

`ExecutorHarness` runs stages on a fake clock that begins at `START`. Each observation is counted in `observations`.
`state(number)` gives its result.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.errors import TimedOut, Unreachable
from etcdctl_remote.observed.host.file_state import Disk
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.plan.events import (
    Waiting,
)
from etcdctl_remote.plan.execute import PATIENCE, Executor
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.remote.fleet import Fleet
from tests.unit.plan.clusters import Voter, cluster_state
from tests.unit.plan.executor_harness import (
    CLOSED,
    START,
    ExecutorHarness,
    FakeClock,
    FunctionStep,
    opens_after,
)


def test_waits_until_the_gate_holds() -> None:
    harness = ExecutorHarness()
    harness.run(
        Stage("start", (FunctionStep("n1", "start"),), until=opens_after(3)),
        Stage("next", (FunctionStep("n1", "next"),)),
    )
    assert [event for event in harness.events if isinstance(event, Waiting)] == [Waiting("not yet")] * 3
    assert harness.observations == 4
    assert harness.step_events("n1")[-1] == "done next"


def test_the_deadline_is_explained() -> None:
    harness = ExecutorHarness()
    with pytest.raises(TimedOut, match="explained: start: not now"):
        harness.run(
            Stage("start", (FunctionStep("n1", "start"),), until=CLOSED, deadline=30),
            Stage("next", (FunctionStep("n1", "x"),)),
        )
    assert 30 <= harness.time.now - START < 32
    assert harness.step_events("n1") == ["start start", "done start"]


def test_without_an_explanation_the_reason_is_raised() -> None:
    time = FakeClock()
    state = cluster_state([Voter()])
    executor = Executor(Fleet({}), lambda dials: state, lambda event: None, clock=time, sleep=time.sleep)
    with pytest.raises(TimedOut, match="start: not now"):
        executor.run_stages(Plan("p", (Stage("start", (), until=CLOSED, deadline=1),)))


def state_with_down(*names: str) -> ClusterState:
    """Return a state of three hosts. The named ones have no process, and on the others etcd is starting."""
    gone = UnitState("failed", "failed", result="exit-code")
    up = UnitState("activating", "start", pid=7)
    return ClusterState(
        {name: HostState(name, unit=gone if name in names else up) for name in ("n1", "n2", "n3")}
    )


def test_a_crashed_process_is_not_waited_for() -> None:
    harness = ExecutorHarness(state=lambda number: state_with_down("n2"))
    with pytest.raises(TimedOut, match="explained"):
        harness.run(
            Stage("start", (FunctionStep("n1", "s"), FunctionStep("n2", "s")), until=CLOSED, deadline=300)
        )
    assert PATIENCE <= harness.time.now - START < PATIENCE + 1


def test_crash_looping_process_is_not_waited_for() -> None:
    state = state_with_down()

    def crash_looping(number: int):
        """Return a state in which n1 always has a new process, and has crashed once more every ten observations."""
        unit = UnitState("activating", "start", pid=100 + number, crashes=40 + number // 10)
        return replace(state, hosts={**state.hosts, "n1": replace(state.hosts["n1"], unit=unit)})

    harness = ExecutorHarness(state=crash_looping)
    with pytest.raises(TimedOut, match="explained") as caught:
        harness.run(Stage("start", (FunctionStep("n1", "s"),), until=CLOSED, deadline=300))
    assert "etcd keeps crashing on n1" in str(caught.value)
    assert 1 < harness.time.now - START < 60


@pytest.mark.parametrize(
    # `free` is the free space of n1's disk, in bytes.
    ("learner", "free", "responds", "waited"),
    [
        pytest.param(True, 0, False, False, id="silent learner on a full disk"),
        pytest.param(True, 0, True, True, id="it responds"),
        pytest.param(True, 1 << 30, False, True, id="it has room"),
        pytest.param(False, 0, False, True, id="it is a voter"),
    ],
)
def test_a_running_member_is_waited_for_unless_it_is_a_silent_learner_on_a_full_disk(
    learner, free, responds, waited
):
    state = cluster_state([Voter(learner=learner), Voter(), Voter()], leader=1)
    first = replace(state.hosts["n1"], disk=Disk("/var/lib/etcd", size=2 << 30, free=free))
    assert first.endpoint
    first = first if responds else replace(first, endpoint=None)
    harness = ExecutorHarness(state=lambda number: replace(state, hosts={**state.hosts, "n1": first}))
    with pytest.raises(TimedOut, match="explained"):
        harness.run(Stage("start", (FunctionStep("n1", "s"),), until=CLOSED, deadline=60))
    assert (harness.time.now >= START + 60) is waited


def test_slow_exec_start_pre_is_waited_for() -> None:
    """`ExecStartPre=` in a drop-in may take longer than a crash would. There is no process yet, but there will be one."""
    state = state_with_down()
    first = replace(state.hosts["n1"], unit=UnitState("activating", "start-pre"))
    harness = ExecutorHarness(state=lambda number: replace(state, hosts={**state.hosts, "n1": first}))
    with pytest.raises(TimedOut):
        harness.run(Stage("start", (FunctionStep("n1", "s"),), until=CLOSED, deadline=60))
    assert harness.time.now >= START + 60


def test_a_process_that_comes_back_is_waited_for() -> None:
    # n1 is up in every third observation.
    harness = ExecutorHarness(state=lambda number: state_with_down("n1") if number % 3 else state_with_down())
    with pytest.raises(TimedOut):
        harness.run(Stage("start", (FunctionStep("n1", "s"),), until=CLOSED, deadline=60))
    assert harness.time.now >= START + 60


# n1 is awaited either as the host of the step, or as a node whose ports are probed.
@pytest.mark.parametrize(("host", "dials"), [("n1", ()), ("n2", ("n1",))])
def test_a_lost_host_is_not_waited_for(host: str, dials: tuple[str, ...]) -> None:
    lost = replace(state_with_down(), hosts={}, unreachable={"n1": "the link broke"})
    # n1 is lost once in observation 5, which ends nothing, and for good after 2 to 3 s.
    harness = ExecutorHarness(state=lambda number: lost if number > 20 or number == 5 else state_with_down())
    with pytest.raises(Unreachable) as caught:
        harness.run(
            Stage("start", (FunctionStep(host, "s"),), until=CLOSED, deadline=300, probed_nodes=dials)
        )
    assert caught.value.hosts == {"n1": "the link broke"}
    assert 2 + PATIENCE <= harness.time.now - START < 3 + PATIENCE


def test_hosts_of_other_stages_are_not_waited_for() -> None:
    harness = ExecutorHarness(state=lambda number: state_with_down("n3"))
    with pytest.raises(TimedOut):
        harness.run(Stage("restart", (FunctionStep("n1", "s"),), until=CLOSED, deadline=20))
    assert harness.time.now >= START + 20
