"""Old journals stay readable.

`format1.jsonl` is the removal of n1 from three members, written by the planner and the journal of commit 09ad2a7.
"""

import json
from pathlib import Path

from etcdctl_remote.features.status.views import audit as history
from etcdctl_remote.plan.events import StageStarted
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.step import StageKind
from tests import exit_codes
from tests.journals import read, runs

RELEASED = read(Path(__file__).with_name("format1.jsonl"))  # the lines of the old journal


def test_audit_shows_the_kind_of_a_stage_and_the_code_of_an_error(tmp_path: Path) -> None:
    journal = Journal(tmp_path / "journal")
    journal(StageStarted(number=1, total=1, title="Stop n1", hosts=("n1",), kind=StageKind.STOP_REMOVED))
    journal.end(exit_codes.REFUSED, "another run is at work", "locked")
    (run,) = runs(read(tmp_path / "journal"))
    stage, end = history.run_document(run)["entries"]
    assert (stage["kind"], end["code"]) == (StageKind.STOP_REMOVED.value, "locked")


def test_audit_shows_a_released_journal_as_it_was_written() -> None:
    (run,) = runs(RELEASED)
    assert history.run_document(run)["entries"] == [json.loads(line) for line in RELEASED]
