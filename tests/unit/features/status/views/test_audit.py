"""Past runs, read back from the journal.

Calling a `Journal` writes an event. `runs(lines)` reads all runs with their entries, oldest first.
"""

import json
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.errors import UsageError
from etcdctl_remote.features.status.views import audit
from etcdctl_remote.plan.events import StageStarted, StepDone, StepFailed, StepStarted
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import read_backwards
from etcdctl_remote.plan.step import Plan
from tests import exit_codes
from tests.journals import runs

WHEN = datetime(2026, 11, 21, 5, 12, 33, tzinfo=UTC)


@pytest.fixture
def journal(tmp_path: Path) -> Path:
    """Return a journal of three runs: one done, one failed, one killed in mid-write."""
    path = tmp_path / "inventory.journal.jsonl"
    for ending in ("done", "failed", "killed"):
        run = Journal(path, lambda: WHEN)
        run.run = f"20261121T051233-{ending}"  # the run's ID
        run.start("deploy", "demo", {"yes": True})
        run.plan(Plan("deploy demo"))
        run(StageStarted(1, 1, "Install", ("n1",)))
        run(StepStarted("n1", "start etcd"))
        if ending == "done":
            run(StepDone("n1", "start etcd", seconds=0.84))
            run.end(0)
        if ending == "failed":
            run(StepFailed("n1", "start etcd", "port taken"))
            run.end(exit_codes.FAILED, "deploy failed on n1")
    with path.open("a") as file:
        file.write('{"run": "20261121T051233-killed", "at": "2026-')
    return path


def read_runs(path: Path) -> list[audit.Run]:
    return runs(path.read_text().splitlines())


def test_run_list_shows_done_failed_and_unfinished_runs_oldest_first(journal: Path) -> None:
    past_runs = read_runs(journal)
    assert [(run.task, run.outcome, run.steps) for run in past_runs] == [
        ("deploy", "done", 1),
        ("deploy", "failed", 0),
        ("deploy", "unfinished", 0),
    ]
    who = past_runs[0].who
    pad = " " * max(0, len(who) - 3)  # the column is as wide as the name of whoever runs the test
    assert audit.runs_table(past_runs).text(plain) == (
        f"RUN                     WHEN                  USER{pad} TASK    OUTCOME     STEPS\n"
        f"20261121T051233-done    2026-11-21T05:12:33Z  {who}  deploy  done            1\n"
        f"20261121T051233-failed  2026-11-21T05:12:33Z  {who}  deploy  failed          0\n"
        f"20261121T051233-killed  2026-11-21T05:12:33Z  {who}  deploy  unfinished      0"
    )


def test_run_list_in_json_has_one_object_per_run(journal: Path) -> None:
    past_runs = read_runs(journal)
    document = audit.runs_document(past_runs)
    listed = document["runs"]
    assert isinstance(listed, list)
    assert listed[1] == {
        "id": "20261121T051233-failed",
        "at": "2026-11-21T05:12:33.000+00:00",
        "who": past_runs[1].who,
        "task": "deploy",
        "asked": "deploy",
        "outcome": "failed",
        "steps": 0,
        "message": "deploy failed on n1",
        "message_code": None,
    }


def test_mode_flag_such_as_undo_is_shown_with_the_task_name(tmp_path: Path) -> None:
    path = tmp_path / "inventory.journal.jsonl"
    for task, flags in (
        ("restore", {"from": "x"}),
        ("restore", {"undo": True}),
        ("rotate-certs", {"ca": "all"}),
    ):
        Journal(path, lambda: WHEN).start(task, "demo", {"yes": True, **flags})
    past_runs = read_runs(path)
    assert [run.task_with_mode for run in past_runs] == ["restore", "restore --undo", "rotate-certs --ca"]
    assert [run.task for run in past_runs] == ["restore", "restore", "rotate-certs"]
    assert "  restore --undo     " in audit.runs_table(past_runs).text(plain)


def test_single_run_shows_its_entries_and_error(journal: Path) -> None:
    run = audit.find_run(read_backwards(journal), "20261121T051233-f")  # a prefix of the ID is enough
    when = "2026-11-21T05:12:33Z"
    assert audit.run_table(run).text(plain) == (
        f"run 20261121T051233-failed: deploy by {run.who}, failed, 0 steps done\n"
        "WHEN                  WHERE  WHAT\n"
        f"{when}         start deploy on demo (yes=True)\n"
        f"{when}         plan deploy demo: 0 changes\n"
        f"{when}         stage 1 of 1: Install\n"
        f"{when}  n1     start etcd …\n"
        f"{when}  n1     start etcd … failed: port taken\n"
        f"{when}         failed: deploy failed on n1"
    )

    document = audit.run_document(run)
    entries = document["entries"]
    assert isinstance(entries, list)
    assert entries[-1] == {
        "run": run.id,
        "at": "2026-11-21T05:12:33.000+00:00",
        "event": "end",
        "exit": 1,
        "message": "deploy failed on n1",
    }


def test_an_unknown_or_ambiguous_id_is_a_usage_error(journal: Path) -> None:
    for id, message in (("nope", "no run"), ("2026", "several runs")):
        with pytest.raises(UsageError, match=message) as error:
            audit.find_run(read_backwards(journal), id)
        assert "`audit`" in error.value.hint


def test_malformed_journal_lines_are_skipped() -> None:
    lines = ["", "[]", "null", "{", '{"at": "x"}', '{"run": 7, "event": "start"}', "\x00\x00"]
    lines.append('{"run": "7", "event": "fancy", "host": "n1"}')
    (run,) = runs(lines)
    assert (run.id, run.outcome) == ("7", "unfinished")
    assert "n1     fancy" in audit.run_table(run).text(plain)
    assert audit.runs_table(runs([])).text(plain) == "no runs yet"


def test_every_exit_code_has_a_name() -> None:
    lines = [f'{{"run": "{code}", "event": "end", "exit": {code}}}' for code in (0, 1, 2, 3, 4, 5, 130, 9)]
    assert [run.outcome for run in runs(lines)] == [
        "done",
        "failed",
        "usage",
        "unreachable",
        "refused",
        "changes found",
        "interrupted",
        "exit 9",
    ]


def journal_lines(count: int) -> list[str]:
    """Return a journal of this many runs, in which each run's end is written after the next one's start."""
    # Each event, a field that it needs, and its seconds after the run's start. A run starts every 5 s.
    kinds = (("start", "task", 0), ("done", "host", 3), ("end", "message", 6))
    events = [
        (5 * number + delay, f"run-{number:05}", event, field)
        for number in range(count)
        for event, field, delay in kinds
    ]
    return [
        json.dumps(
            {"run": run, "at": f"2026-11-21T00:00:{at % 60:02}+00:00", "event": event, field: "x", "exit": 0}
        )
        for at, run, event, field in sorted(events)
    ]


def test_newest_runs_are_listed_without_reading_the_whole_journal(tmp_path: Path) -> None:
    path = tmp_path / "inventory.journal.jsonl"
    path.write_text("\n".join(journal_lines(5000)) + "\n")
    lines_read: list[str] = []
    # Record each line as it is read. `append` returns None, so the line itself is yielded.
    backwards = (lines_read.append(line) or line for line in read_backwards(path))

    past_runs, has_older = audit.newest_runs(backwards, last=20)

    assert [run.id for run in past_runs] == [f"run-{number:05}" for number in range(4980, 5000)]
    assert {(run.outcome, run.steps, run.task) for run in past_runs} == {("done", 1, "x")}
    assert has_older
    assert len(lines_read) < 70  # 20 runs of 3 lines, and a few more
    assert audit.OLDER_RUNS_NOTE in audit.runs_table(past_runs, older=has_older).text(plain)


def test_damaged_line_among_the_newest_runs_is_reported(journal: Path) -> None:
    messages: list[str] = []
    with journal.open("a") as file:
        file.write("\n[1, 2]\n")
    audit.newest_runs(read_backwards(journal), last=1, tell=messages.append)
    assert messages == ["skipped a damaged line of the journal: '[1, 2]'"]


def test_short_journal_is_listed_in_full(journal: Path) -> None:
    past_runs, has_older = audit.newest_runs(read_backwards(journal), last=20)
    # `newest_runs` leaves out each run's entries. Its second result says whether there are older runs.
    assert [replace(run, entries=()) for run in read_runs(journal)] == list(past_runs)
    assert not has_older
    assert audit.newest_runs(read_backwards(journal), last=2) == (past_runs[1:], True)
    assert audit.newest_runs(read_backwards(journal), last=3) == (past_runs, False)
    assert audit.newest_runs(read_backwards(journal.with_name("none")), last=3) == ([], False)
