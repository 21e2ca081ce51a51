"""The journal is written before each action, is readable after any kill, and is private to its owner.

A `Journal` is called with each of the executor's events, and writes one line of JSON for each that it records.
"""

import fcntl
import json
import os
import signal
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import Failed, UsageError
from etcdctl_remote.observed.state import ClusterState, clock
from etcdctl_remote.plan import journal as module
from etcdctl_remote.plan.events import (
    Said,
    StageStarted,
    StepDone,
    StepFailed,
    StepStarted,
    Transferred,
    Waiting,
)
from etcdctl_remote.plan.execute import Executor
from etcdctl_remote.plan.journal import Journal, boot, operator
from etcdctl_remote.plan.journal_entries import journal_path
from etcdctl_remote.plan.step import Plan, Progress, Stage
from etcdctl_remote.remote.fleet import Fleet
from tests.journals import read
from tests.unit.plan.executor_harness import FunctionStep, NamedHost
from tests.unit.program import finish, start_script
from tests.waiting import PATIENCE

AT = datetime(2026, 11, 21, 5, 12, 33, 123456, tzinfo=UTC)


def entries(path: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in read(path)]


def test_run_is_recorded_with_start_plan_steps_and_end(tmp_path: Path) -> None:
    path = tmp_path / "j.jsonl"
    journal = Journal(path, clock=lambda: AT)
    now = clock()  # not the time of day: a clock that cannot be set, and is valid for one boot

    journal.start("deploy", "demo", {"yes": True})
    assert now - 0.001 <= entries(path)[0]["clock"] <= clock() + 0.001, (
        "the start has a reading of that clock"
    )

    journal.plan(
        Plan(
            "deploy demo", (Stage("Write", (FunctionStep("n1", "write /a"), FunctionStep("n2", "write /b"))),)
        )
    )
    journal(StageStarted(number=1, total=1, title="Write", hosts=("n1", "n2")))
    journal(StepStarted("n1", "write /a"))
    journal(StepDone("n1", "write /a", seconds=0.12345))
    journal(Said("n1", "not quite"))
    journal(StepFailed("n2", "write /b", "disk full"))
    journal(Waiting("this is not recorded"))
    journal(Transferred("n1", done=1, total=2))
    journal.end(1, "write failed", "failed")

    # Neither Waiting nor Transferred is recorded.
    common = {"run": journal.run, "at": "2026-11-21T05:12:33.123+00:00"}
    stage = {
        "title": "Write",
        "kind": "other",
        "steps": [{"host": "n1", "step": "write /a"}, {"host": "n2", "step": "write /b"}],
    }
    assert entries(path) == [
        {**common, "event": "start", "task": "deploy", "cluster": "demo", "who": operator(), "pid": os.getpid(),
         "arguments": {"yes": True}, "clock": entries(path)[0]["clock"], "boot": boot()},
        {**common, "event": "plan", "title": "deploy demo", "changes": 2, "stages": [stage]},
        {**common, "event": "stage", "number": 1, "total": 1, "title": "Write", "hosts": ["n1", "n2"],
         "kind": "other"},
        {**common, "event": "step", "host": "n1", "step": "write /a"},
        {**common, "event": "done", "host": "n1", "step": "write /a", "seconds": 0.123},
        {**common, "event": "said", "host": "n1", "text": "not quite"},
        {**common, "event": "failed", "host": "n2", "step": "write /b", "error": "disk full"},
        {**common, "event": "end", "exit": 1, "message": "write failed", "code": "failed"},
    ]  # fmt: skip
    assert journal.run.startswith("20261121T051233-")


def test_every_run_has_its_own_name(tmp_path: Path) -> None:
    runs = {Journal(tmp_path / "j", clock=lambda: AT).run for _ in range(20)}
    assert len(runs) == 20


def test_journal_lives_next_to_its_inventory() -> None:
    assert journal_path(Path("/x/prod.yaml")) == Path("/x/prod.journal.jsonl")
    assert read(Path("/nowhere/prod.journal.jsonl")) == []


def test_entry_with_control_characters_stays_on_one_line(tmp_path: Path) -> None:
    path = tmp_path / "j.jsonl"
    Journal(path).end(1, "first\nsecond\r\x1b[2J\u2028\udcff")
    (line,) = path.read_bytes().splitlines()
    assert json.loads(line)["message"] == "first\nsecond\r\x1b[2J\u2028\udcff"


@pytest.mark.parametrize("mask", [0o000, 0o077])
def test_journal_has_mode_0600_under_any_umask(tmp_path: Path, mask: int) -> None:
    path = tmp_path / "j.jsonl"
    before = os.umask(mask)
    try:
        Journal(path).end(status=0)
    finally:
        os.umask(before)
    assert path.stat().st_mode & 0o777 == 0o600


def test_a_step_is_on_disk_before_it_runs(tmp_path: Path) -> None:
    path = tmp_path / "j.jsonl"
    on_disk: list[str] = []

    def look(host: str, progress: Progress) -> None:
        on_disk.extend(f"{entry['event']} {entry.get('step', '')}" for entry in entries(path))

    steps = (FunctionStep("n1", "first"), FunctionStep("n1", "look", look), FunctionStep("n1", "later"))
    fleet = Fleet({"n1": NamedHost("n1")})  # type: ignore[dict-item]
    Executor(fleet, lambda dials: ClusterState({}), Journal(path)).run_stages(Plan("p", (Stage("s", steps),)))
    assert on_disk == ["stage ", "step first", "done first", "step look"]


def test_announcements_are_flushed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A step's start reaches the disk before the step does anything; only "done" may be lost with the power."""
    synced: list[int] = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(os.fstat(descriptor).st_size))
    path = tmp_path / "j.jsonl"
    journal = Journal(path)
    journal(StepStarted("n1", "a"))
    size_after_start = path.stat().st_size
    journal(StepDone("n1", "a", seconds=1.0))
    journal.end(status=0)
    # The file's size at each sync: none follows the StepDone.
    assert synced == [size_after_start, path.stat().st_size]


# A run whose second step kills its own process.
KILLED_RUN_SCRIPT = """
import os, signal, sys
from pathlib import Path
from etcdctl_remote.plan.execute import Executor
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.step import Plan, Progress, Stage
from etcdctl_remote.remote.fleet import Fleet
from tests.unit.plan.executor_harness import FunctionStep, NamedHost
def die(host, progress):
    os.kill(os.getpid(), signal.SIGKILL)
journal = Journal(Path(sys.argv[1]))
steps = (FunctionStep("n1", "first"), FunctionStep("n1", "fatal", die), FunctionStep("n1", "never"))
plan = Plan("deploy", (Stage("s", steps),))
journal.start("deploy", "demo", {})
journal.plan(plan)
Executor(Fleet({"n1": NamedHost("n1")}), None, journal).run_stages(plan)
"""


def test_a_plan_is_recorded_once_although_its_notes_and_gates_change(tmp_path):
    path = tmp_path / "j.jsonl"
    steps = (FunctionStep("n1", "write /a"),)
    journal = Journal(path)
    journal.start("deploy", "demo", {})
    journal.plan(Plan("deploy", (Stage("Write", steps),), notes=("shown",)))
    journal.plan(Plan("deploy", (Stage("Write", steps, gate=lambda now: None),)))
    assert [entry["event"] for entry in entries(path)] == ["start", "plan"]


def test_a_killed_process_leaves_a_readable_journal(tmp_path: Path) -> None:
    path = tmp_path / "j.jsonl"
    process = finish(start_script(KILLED_RUN_SCRIPT, str(path)))
    assert process.returncode == -signal.SIGKILL, process.stderr
    recorded = entries(path)
    assert [entry["event"] for entry in recorded] == ["start", "plan", "stage", "step", "done", "step"]
    assert recorded[-1]["step"] == "fatal"
    Journal(path).end(status=0)
    assert len(entries(path)) == len(recorded) + 1


# Writes 400 long entries for the host that is its second argument, once it gets a line on its standard input.
WRITER_SCRIPT = """
import sys
from pathlib import Path
from etcdctl_remote.plan.events import StepDone
from etcdctl_remote.plan.journal import Journal
journal = Journal(Path(sys.argv[1]))
print("ready", flush=True)
sys.stdin.readline()
for number in range(400):
    journal(StepDone(sys.argv[2], f"step {number} " + sys.argv[2] * 3000, 1.0))
"""


def test_two_processes_do_not_tear_each_others_lines(tmp_path: Path) -> None:
    path = tmp_path / "j.jsonl"
    writers = [start_script(WRITER_SCRIPT, str(path), name) for name in "ab"]

    # Wait until both are ready, so that they write at the same time.
    for writer in writers:
        assert writer.stdout
        assert writer.stdout.readline() == "ready\n"
    for writer in writers:
        assert writer.stdin
        writer.stdin.write("go\n")
        writer.stdin.flush()
    for writer in writers:
        writer.communicate(timeout=PATIENCE)

    recorded = entries(path)
    for name in "ab":
        steps = [entry["step"] for entry in recorded if entry["host"] == name]
        assert steps == [f"step {number} {name * 3000}" for number in range(400)]


def test_a_torn_last_line_spoils_no_other(tmp_path: Path) -> None:
    """The disk was full in the middle of a line. The next entry starts on a new line."""
    path = tmp_path / "j.jsonl"
    Journal(path).end(status=0)
    with path.open("ab") as file:
        file.write(b'{"run": "torn", "ev')
    Journal(path).end(status=3)
    lines = read(path)
    assert [json.loads(line)["exit"] for line in (lines[0], lines[-1])] == [0, 3]


def test_threads_write_whole_lines(tmp_path: Path) -> None:
    path = tmp_path / "j.jsonl"
    journal = Journal(path)
    steps = tuple(
        # `sleep(0)` lets another host's thread run.
        FunctionStep(f"n{host}", f"{number}", lambda h, p: time.sleep(0))
        for number in range(15)
        for host in range(6)
    )
    fleet = Fleet({f"n{host}": NamedHost(f"n{host}") for host in range(6)})  # type: ignore[misc]
    Executor(fleet, lambda dials: ClusterState({}), journal).run_stages(Plan("p", (Stage("s", steps),)))
    assert sum(entry["event"] == "done" for entry in entries(path)) == 90  # 15 steps on each of 6 hosts


def test_unwritable_journal_is_a_usage_error_at_the_start(tmp_path: Path) -> None:
    warnings: list[str] = []
    journal = Journal(tmp_path, warn=warnings.append)  # a directory cannot be written as a file
    with pytest.raises(UsageError) as caught:
        journal.start("deploy", "demo", {})
    journal.end(status=2)
    assert warnings == []
    assert caught.value.message.startswith(f"{tmp_path}: cannot write the journal: ")


def test_locked_journal_fails_a_new_run_and_warns_a_running_one_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "PATIENCE", 0.1)  # the seconds that it waits for the lock
    path = tmp_path / "j.jsonl"
    messages = list[str]()
    journal = Journal(path, warn=messages.append)
    journal.start("deploy", "demo", {})

    with path.open("a") as other:
        fcntl.flock(other, fcntl.LOCK_EX)
        with pytest.raises(Failed, match="cannot write the journal: another run has locked it"):
            Journal(path).start("deploy", "demo", {})
        for _ in range(2):
            journal(StepDone("n1", "step", seconds=1.0))
    assert len(messages) == 1
    assert "another run has locked it" in messages[0]

    # The lock is free again.
    journal.end(status=0)
    assert [entry["event"] for entry in entries(path)] == ["start", "end"]


def test_a_disk_that_fills_up_fails_no_step(tmp_path: Path) -> None:
    warnings: list[str] = []
    # A missing folder stands in for the full disk: every write fails.
    journal = Journal(tmp_path / "none" / "j.jsonl", warn=warnings.append)
    journal(StepDone("n1", "write /a", seconds=0.1))
    journal.end(status=0)
    assert len(warnings) == 1
    assert "the journal of this run is incomplete" in warnings[0]


def test_a_plan_is_recorded_once(tmp_path: Path) -> None:
    path = tmp_path / "j.jsonl"
    journal = Journal(path)
    for _ in range(2):
        journal.plan(Plan("deploy demo", (Stage("Write", (FunctionStep("n1", "write /a"),)),)))
    assert [entry["event"] for entry in entries(path)] == ["plan"]
