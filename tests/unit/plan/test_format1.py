"""Old journals stay readable, and the JSON of `audit` has one shape for old and new journals.

Entries got the fields `kind` and `code` later, so `audit` leaves both out.
`format1.jsonl` is the removal of n1 from three members, written by the planner and the journal of commit 09ad2a7.
"""

from __future__ import annotations

import json
from pathlib import Path

from etcdctl_remote.console.views import audit as history
from etcdctl_remote.plan.events import StageStarted, StepStarted
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.step import Plan, Stage, StageKind
from tests import exit_codes
from tests.journals import read, runs
from tests.unit.plan.executor_harness import FunctionStep

RELEASED = read(Path(__file__).with_name("format1.jsonl"))  # the lines of the old journal


def test_audit_shows_a_released_journal_as_it_was_written() -> None:
    (run,) = runs(RELEASED)
    # `audit` names the run once, while the journal has it in every entry.
    shown = [{"run": run.id, **entry} for entry in history.run_document(run)["entries"]]
    assert shown == [json.loads(line) for line in RELEASED]


def test_audit_of_a_current_journal_keeps_the_released_format(tmp_path: Path) -> None:
    journal = Journal(tmp_path / "journal")
    journal.plan(
        Plan("remove n1", (Stage("Stop n1", (FunctionStep("n1", "stop"),), kind=StageKind.STOP_REMOVED),))
    )
    journal(StageStarted(number=1, total=1, title="Stop n1", hosts=("n1",), kind=StageKind.STOP_REMOVED))
    journal(StepStarted("n1", "remove n1"))
    journal.end(exit_codes.REFUSED, "another run is at work", "locked")  # "locked" is the `code`

    (run,) = runs(read(tmp_path / "journal"))
    plan, *rest = history.run_document(run)["entries"]
    assert plan["stages"] == [{"title": "Stop n1", "steps": [{"host": "n1", "step": "stop"}]}]
    # The fields of the entries for the stage, the step and the end.
    assert [set(entry) - {"at", "event"} for entry in rest] == [
        {"number", "total", "title", "hosts"},
        {"host", "step"},
        {"exit", "message"},
    ]
