"""Journals without facts still tell later runs what was begun.

`format1.jsonl` is the removal of n1 from three members, written by the planner and the journal of commit 09ad2a7.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from etcdctl_remote.console import history
from etcdctl_remote.plan.entries import entries, entry
from etcdctl_remote.plan.events import StageStarted, StepStarted
from etcdctl_remote.plan.journal import Journal, read
from etcdctl_remote.plan.step import Plan, Stage, StageKind
from tests.unit.plan.scene import Do

RELEASED = read(Path(__file__).with_name("format1.jsonl"))
KINDS = ["other", "other", "stop-removed", "uninstall-removed", "other"]


def test_a_released_journal_is_read_with_facts() -> None:
    """No line is passed over; stages have their kinds, and the one step that removes a member has its id."""
    found = list(entries(RELEASED))
    assert len(found) == len(RELEASED)
    assert [stage["kind"] for stage in found[1]["stages"]] == KINDS
    assert [each["kind"] for each in found if each["event"] == "stage"] == KINDS
    assert [each["removes"] for each in found if each.get("removes")] == ["c66d1889876a54b3"]


def test_facts_that_were_written_outrank_the_texts(tmp_path: Path) -> None:
    """A text of today may be reworded, also into what format 1 meant something else by."""
    journal = Journal(tmp_path / "journal")
    journal(StageStarted(1, 2, "Stop n1", ("n1",)))
    journal(StepStarted("n1", "remove ab from the member list"))
    journal(StageStarted(2, 2, "Halt n1", ("n1",), StageKind.STOP_REMOVED))
    journal(StepStarted("n1", "drop n1", removes=0xAB))
    found = [each.get("kind") or each["removes"] for each in entries(read(tmp_path / "journal"))]
    assert found == ["other", None, "stop-removed", "ab"]


@pytest.mark.parametrize("member", ["n1", 7])
def test_a_member_that_is_no_id_is_damage(member: object) -> None:
    """People edit journals."""
    assert entry(json.dumps({"run": "a", "event": "step", "removes": member})) is None


def test_audit_shows_a_released_journal_as_it_was_written() -> None:
    """Its JSON has none of the facts that were supplied."""
    (run,) = history.runs(RELEASED)
    shown = [{"run": run.id, **each} for each in history.run_document(run)["entries"]]
    assert shown == [json.loads(line) for line in RELEASED]


def test_audit_keeps_its_shape_for_a_journal_of_today(tmp_path: Path) -> None:
    """Nor has it those that were written."""
    journal = Journal(tmp_path / "journal")
    journal.plan(Plan("remove n1", (Stage("Stop n1", (Do("n1", "stop"),), kind=StageKind.STOP_REMOVED),)))
    journal(StageStarted(1, 1, "Stop n1", ("n1",), StageKind.STOP_REMOVED))
    journal(StepStarted("n1", "remove n1", removes=1))
    journal.end(4, "another run is at work", "locked")
    (run,) = history.runs(read(tmp_path / "journal"))
    plan, *rest = history.run_document(run)["entries"]
    assert plan["stages"] == [{"title": "Stop n1", "steps": [{"host": "n1", "step": "stop"}]}]
    assert [set(each) - {"at", "event"} for each in rest] == [
        {"number", "total", "title", "hosts"},
        {"host", "step"},
        {"exit", "message"},
    ]
