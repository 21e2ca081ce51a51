"""Progress without a terminal: timestamped lines.

`files()` returns an `Output` without a terminal, with its standard output and error as buffers. `Lines` prints the events
that it is called with. Its second argument gives the timestamps, and its third the clock for intervals.
"""

import threading
from datetime import UTC, datetime

import pytest

from etcdctl_remote.console.run import progress as progress_module
from etcdctl_remote.console.run.progress import Lines, progress
from etcdctl_remote.plan.events import (
    Said,
    StageStarted,
    StepDone,
    StepFailed,
    StepStarted,
    Transferred,
    Waiting,
)
from tests.debug_log import watch_debug_log
from tests.unit.console.streams import files
from tests.waiting import until

AT = "2026-11-21T05:12:33Z"


class Clock:
    """A monotonic clock that the test advances."""

    now = 100.0

    def __call__(self) -> float:
        return self.now


def test_only_stages_results_and_messages_get_a_line() -> None:
    output, out, err = files()
    listener = Lines(output, lambda: datetime(2026, 11, 21, 5, 12, 33, tzinfo=UTC))
    listener(StageStarted(number=1, total=2, title="Install", hosts=("n1", "n2")))
    listener(StepStarted("n1", "install etcd 3.6.14 into /opt/etcd/v3.6.14"))
    listener(Transferred("n1", done=5, total=10))
    listener(StepDone("n1", "install etcd 3.6.14 into /opt/etcd/v3.6.14", seconds=0.84))
    listener(Said("n1", "not\nquite"))
    listener(StepFailed("n2", "start etcd", "exit 1:\nport \x1b[31mtaken"))
    assert out.getvalue() == ""
    assert err.getvalue() == (
        f"{AT} stage 1 of 2: Install (n1 n2)\n"
        f"{AT} n1 | install etcd 3.6.14 into /opt/etcd/v3.6.14 … done (0.8 s)\n"
        f"{AT} n1 | not quite\n"
        f"{AT} n2 | start etcd … failed: exit 1: port taken\n"
    )


def test_waiting_reason_is_printed_only_when_it_changes() -> None:
    output, _, err = files()
    clock = Clock()
    listener = Lines(output, lambda: datetime(2026, 11, 21, tzinfo=UTC), clock)
    # Ten events a second, for four seconds. The reason changes once.
    for tick in range(40):
        clock.now = 100 + tick / 10
        listener(Waiting("n1: starting" if tick < 5 else "n2: starting"))
    assert [line.partition(" ")[2] for line in err.getvalue().splitlines()] == [
        "waiting: n1: starting",
        "waiting: n2: starting",
    ]


def test_long_wait_is_printed_at_growing_intervals() -> None:
    output, _, err = files()
    clock = Clock()
    listener = Lines(output, lambda: datetime(2026, 11, 21, tzinfo=UTC), clock)
    listener(StageStarted(number=1, total=1, title="Start n4", hosts=("n4",)))
    for second in range(3600):
        clock.now = 100 + second
        listener(Waiting(f"n4 has {second} MiB"))
    assert 40 < len(err.getvalue().splitlines()) < 80  # of 3600 different reasons in an hour


def test_same_waiting_reason_is_printed_again_in_a_new_stage() -> None:
    output, _, err = files()
    clock = Clock()
    listener = Lines(output, lambda: datetime(2026, 11, 21, tzinfo=UTC), clock)
    listener(Waiting("no leader"))
    listener(StageStarted(number=2, total=2, title="Restart n2", hosts=("n2",)))
    clock.now += 2
    listener(Waiting("no leader"))
    assert err.getvalue().count("waiting: no leader") == 2


def test_five_threads_write_whole_lines() -> None:
    output, _, err = files()
    with progress(output) as listener:

        def work(host: str) -> None:
            for step in range(50):
                listener(StepStarted(host, f"step {step}"))
                listener(StepDone(host, f"step {step}", seconds=0.0))

        threads = [threading.Thread(target=work, args=(f"n{number}",)) for number in range(5)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
    lines = [line.partition(" ")[2] for line in err.getvalue().splitlines()]
    assert sorted(lines) == sorted(
        f"n{host} | step {step} … done (0.0 s)" for host in range(5) for step in range(50)
    )


def test_a_long_step_is_named_while_it_runs(monkeypatch) -> None:
    output, _, err = files()
    listener = Lines(output, lambda: datetime(2026, 11, 21, 5, 12, 33, tzinfo=UTC))
    # Every step counts as long at once. A timer then prints the line, so wait for it.
    monkeypatch.setattr(progress_module, "LONG_STEP", 0.0)
    listener(StepStarted("n2", "reboot"))
    until(err.getvalue)
    assert err.getvalue() == f"{AT} waiting for n2: reboot\n"


def test_a_terminal_gets_plain_lines_beside_the_debug_log(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    output, _, _ = files()
    monkeypatch.setattr(type(output), "terminal", True)
    watch_debug_log(caplog)  # as with `--debug`
    with progress(output) as listener:
        assert isinstance(listener, Lines)
