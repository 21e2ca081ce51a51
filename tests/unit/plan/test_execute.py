"""Running a plan: events, failures, interrupts; with the real fan-out and real threads.

`ExecutorHarness` runs stages on the fake hosts n1 to n3 with a fake clock, `time`, and collects the `events`.
A `FunctionStep(host, title, work)` calls `work`, by default nothing. `CLOSED` is a condition that never holds.
"""

import signal
import threading
from typing import Any

import pytest

from etcdctl_remote.errors import CommandFailed, Failed, Unreachable
from etcdctl_remote.plan.events import (
    Event,
    Said,
    StageStarted,
    StepDone,
    StepFailed,
    Transferred,
    Waiting,
    broadcast,
)
from etcdctl_remote.plan.execute import Executor
from etcdctl_remote.plan.step import Plan, Progress, Stage
from etcdctl_remote.remote.fleet import Fleet
from tests import exit_codes
from tests.unit.plan.clusters import Voter, cluster_state
from tests.unit.plan.executor_harness import (
    CLOSED,
    ExecutorHarness,
    FakeClock,
    FunctionStep,
    NamedHost,
    fail_with_full_disk,
)
from tests.unit.program import finish, start_script
from tests.waiting import PATIENCE

# -- stages and events -----------------------------------------------------------------------


def test_each_hosts_steps_are_reported_in_order() -> None:
    harness = ExecutorHarness()
    steps = [FunctionStep(host, f"step {number}") for number in range(3) for host in ("n1", "n2")]

    harness.run(Stage("first", tuple(steps)), Stage("second", (FunctionStep("n1", "last"),)))

    assert harness.step_events("n1") == [
        "start step 0", "done step 0", "start step 1", "done step 1", "start step 2", "done step 2",
        "start last", "done last",
    ]  # fmt: skip
    assert harness.step_events("n2") == harness.step_events("n1")[:6]  # the same, without "last"

    stages = [event for event in harness.events if isinstance(event, StageStarted)]
    assert stages == [
        StageStarted(number=1, total=2, title="first", hosts=("n1", "n2")),
        StageStarted(number=2, total=2, title="second", hosts=("n1",)),
    ]
    assert harness.events[0] == stages[0]
    # Only the start and the end of the last step follow.
    assert harness.events.index(stages[1]) == len(harness.events) - 3, (
        "a stage begins when the former has ended"
    )


def test_hosts_run_a_stage_in_parallel() -> None:
    # Each step waits for the two others, so the stage ends only if all three run at once.
    meeting = threading.Barrier(3, timeout=PATIENCE)
    steps = tuple(
        FunctionStep(name, "meet", lambda host, progress: void(meeting.wait())) for name in ("n1", "n2", "n3")
    )
    harness = ExecutorHarness()
    harness.run(Stage("all", steps))
    assert all(harness.step_events(name) == ["start meet", "done meet"] for name in ("n1", "n2", "n3"))


def void(_: object) -> None:
    """Discard a value, so that a lambda returns None, as a step's work must."""


def test_transfer_progress_is_reported() -> None:
    harness = ExecutorHarness()
    harness.run(Stage("send", (FunctionStep("n2", "send", lambda host, progress: progress(3, 9)),)))
    assert Transferred("n2", done=3, total=9) in harness.events


def test_step_durations_are_reported() -> None:
    harness = ExecutorHarness()
    harness.run(Stage("wait", (FunctionStep("n1", "wait", lambda host, progress: harness.time.sleep(7)),)))
    assert StepDone("n1", "wait", seconds=7.0) in harness.events


def test_step_message_is_reported_and_the_next_step_runs() -> None:
    harness = ExecutorHarness()
    harness.run(Stage("both", (FunctionStep("n1", "first", said="not quite"), FunctionStep("n1", "second"))))
    assert harness.step_events("n1") == ["start first", "done first", "start second", "done second"]
    assert [event for event in harness.events if isinstance(event, Said)] == [Said("n1", "not quite")]


def test_an_empty_plan_observes_nothing() -> None:
    harness = ExecutorHarness()
    harness.run()
    assert (harness.events, harness.observations) == ([], 0)


def test_broadcast_sends_an_event_to_every_listener() -> None:
    first: list[Event] = []
    second: list[Event] = []
    broadcast(first.append, second.append)(Waiting("x"))
    assert first == second == [Waiting("x")]


# -- failures --------------------------------------------------------------------------------


def test_a_failure_stops_the_next_stage_not_the_other_hosts() -> None:
    harness = ExecutorHarness()
    slow = threading.Event()  # never set: n2 waits for 50 ms, so that it still works when n1 fails
    first = (
        FunctionStep("n1", "write", fail_with_full_disk),
        FunctionStep("n1", "never"),
        FunctionStep("n2", "write", lambda host, progress: void(slow.wait(0.05))),
        FunctionStep("n2", "enable"),
        FunctionStep("n3", "write"),
    )

    with pytest.raises(CommandFailed, match="n1: write: exit 28: disk full"):
        harness.run(Stage("install", first), Stage("start", (FunctionStep("n2", "start"),)))

    assert harness.step_events("n1") == ["start write", "failed write"]
    (failed,) = (event for event in harness.events if isinstance(event, StepFailed))
    assert (failed.host, failed.error) == ("n1", "write: exit 28: disk full"), "a host is named once"
    assert harness.step_events("n2") == ["start write", "done write", "start enable", "done enable"]
    assert harness.step_events("n3") == ["start write", "done write"]
    assert [event.title for event in harness.events if isinstance(event, StageStarted)] == ["install"]


def test_every_failure_is_kept() -> None:
    def lose_connection(host: str, progress: Progress) -> None:
        raise Unreachable(f"{host}: no route")

    harness = ExecutorHarness()
    with pytest.raises(Unreachable) as caught:
        harness.run(
            Stage(
                "install",
                (
                    FunctionStep("n1", "write", fail_with_full_disk),
                    FunctionStep("n2", "write", lose_connection),
                    FunctionStep("n3", "write"),
                ),
            )
        )
    assert caught.value.hosts == {"n1": "write: exit 28: disk full", "n2": "no route"}
    assert caught.value.message == "install failed on 2 hosts"


def test_a_programming_error_names_its_host() -> None:
    def bug(host: str, progress: Progress) -> None:
        raise KeyError("x")

    with pytest.raises(Failed, match="n2: install: KeyError: 'x'"):
        ExecutorHarness().run(Stage("install", (FunctionStep("n2", "write", bug),)))


def test_step_on_an_unconnected_host_fails_before_the_stage_starts() -> None:
    harness = ExecutorHarness()
    with pytest.raises(Failed, match="not connected to n4"):
        harness.run(Stage("install", (FunctionStep("n1", "write"), FunctionStep("n4", "write"))))
    assert harness.step_events("n1") == []


# -- interrupts ------------------------------------------------------------------------------


@pytest.mark.parametrize("where", ["observe", "tell", "sleep"])
def test_an_interrupt_passes_through(where: str) -> None:
    """Ctrl-C arrives in one of the executor's callbacks: while it observes, tells of an event, or sleeps."""

    def interrupt(*_: object) -> Any:
        raise KeyboardInterrupt

    time = FakeClock()
    state = cluster_state([Voter()])
    executor = Executor(
        Fleet({"n1": NamedHost("n1")}),  # type: ignore[dict-item]
        interrupt if where == "observe" else lambda dials: state,
        interrupt if where == "tell" else lambda event: None,
        clock=time,
        sleep=interrupt if where == "sleep" else time.sleep,
    )
    with pytest.raises(KeyboardInterrupt):
        executor.run_stages(Plan("p", (Stage("start", (FunctionStep("n1", "s"),), until=CLOSED),)))


# A run in which the steps of two hosts each print "running" and then hang.
HANGING_RUN_SCRIPT = r"""
import os, signal, sys, time
from etcdctl_remote.plan.execute import Executor
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.remote import fleet
from etcdctl_remote.remote.fleet import Fleet
from tests.unit.plan.executor_harness import FunctionStep, NamedHost
fleet.THREAD_EXIT_SECONDS = 0.01  # these threads never end
def hang(host, progress):
    os.write(1, b"running\n")
    time.sleep(600)
def tell(event):
    pass
first = Stage("one", (FunctionStep("n1", "hang", hang), FunctionStep("n2", "hang", hang)))
stages = (first, Stage("two", (FunctionStep("n1", "x"),)))
try:
    Executor(Fleet({n: NamedHost(n) for n in ("n1", "n2")}), None, tell).run_stages(Plan("p", stages))
except KeyboardInterrupt:
    print("interrupted", flush=True)
    sys.exit(130)
"""


def test_ctrl_c_ends_a_stage_that_hangs() -> None:
    process = start_script(HANGING_RUN_SCRIPT)
    assert process.stdout
    assert [process.stdout.readline() for _ in range(2)] == ["running\n"] * 2
    process.send_signal(signal.SIGINT)
    rest, _ = process.communicate(timeout=PATIENCE)
    assert (process.returncode, rest) == (exit_codes.INTERRUPTED, "interrupted\n")


# Raises KeyboardInterrupt at the worst moment: `Condition.wait` has released its lock, and will not take it back.
# The `with` around that wait then fails with a RuntimeError, which must not hide the interrupt.
INTERRUPT_AS_A_WAIT_RELEASES_ITS_LOCK = """
import threading
release = threading.Condition._release_save
def release_and_interrupt(condition):
    release(condition)
    if threading.current_thread() is threading.main_thread():
        threading.Condition._release_save = release
        raise KeyboardInterrupt
threading.Condition._release_save = release_and_interrupt
"""


def test_ctrl_c_at_the_start_of_a_wait_is_still_an_interrupt() -> None:
    process = finish(start_script(INTERRUPT_AS_A_WAIT_RELEASES_ITS_LOCK + HANGING_RUN_SCRIPT))
    assert (process.returncode, process.stderr) == (exit_codes.INTERRUPTED, "")
