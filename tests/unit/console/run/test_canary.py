"""The canary's report as text. The canary writes keys during a task, to measure what applications experience."""

import json
from contextlib import nullcontext
from dataclasses import replace
from typing import Any

import pytest
from invoke.exceptions import Exit

from etcdctl_remote.console.run.canary import document, summary
from etcdctl_remote.console.terminal.output import Output
from etcdctl_remote.errors import Failed
from etcdctl_remote.plan.canary import CanaryReport
from etcdctl_remote.plan.events import StepStarted, Watched
from etcdctl_remote.plan.permit import stops
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.leadership import MoveLeader
from etcdctl_remote.plan.steps.membership import MoveMember
from etcdctl_remote.plan.steps.node import RestartEtcd, StartEtcd, StopEtcd
from etcdctl_remote.tasks.runner.running import canary_listener, finish

# Times are seconds. `stops` has each node's longest silence, or None if the node was not seen.
QUIET = CanaryReport(
    acknowledged=412,
    lost=0,
    stale=0,
    longest_gap=0.214,
    election_timeout=1.0,
    leader_changes=0,
    stops={"n1": 0.0, "n2": None},
)
# As after a rolling restart.
ROLLED = replace(QUIET, longest_gap=1.34, leader_changes=1, stops={"n1": 1.94, "n2": 0.0, "n3": 2.1})


@pytest.mark.parametrize(
    ("report", "line"),
    [
        (
            QUIET,
            "canary: 412 writes acknowledged, none lost; longest gap 0.21 s, within 1 election timeout of 1 s; "
            "no leader change; no stop of a member seen; n2 not seen",
        ),
        (
            ROLLED,
            "canary: 412 writes acknowledged, none lost; longest gap 1.34 s, within 2 election timeouts of 1 s; "
            "1 leader change; longest stop: n1 1.94 s, n3 2.10 s",
        ),
        (
            replace(QUIET, lost=3, stale=2),
            "canary: 412 writes acknowledged, 3 LOST; 2 STALE READS THAT MISSED AN ACKNOWLEDGED WRITE; "
            "longest gap 0.21 s, within 1 election timeout of 1 s; no leader change; no stop of a member seen; n2 not seen",
        ),
        (
            replace(QUIET, lost=None, why="n1: no answer", leader_changes=2),
            "canary: 412 writes acknowledged, not read back (n1: no answer); longest gap 0.21 s, "
            "within 1 election timeout of 1 s; 2 leader changes; no stop of a member seen; n2 not seen",
        ),
        (
            CanaryReport(why="n1: the JSON gateway is off there"),
            "canary: no measurement: n1: the JSON gateway is off there",
        ),
    ],
)
def test_report_is_summarised_in_one_line(report: CanaryReport, line: str) -> None:
    assert summary(report, stopped=("n1", "n2", "n3")) == line


def test_summary_omits_short_pauses_of_members_that_were_not_stopped() -> None:
    # Only n1 was stopped. n2's short pause is left out, but n3's long one is reported.
    busy = replace(ROLLED, stops={"n1": 1.94, "n2": 0.84, "n3": 7.1})
    end = summary(busy, stopped=("n1",)).partition("1 leader change")[2]
    assert end == "; longest stop: n1 1.94 s; n3 did not respond for 7.10 s, although no step stopped it"
    assert summary(ROLLED, stopped=()).endswith("1 leader change")

    # JSON keeps every pause.
    canary: Any = document(busy)["canary"]
    assert canary["stops"] == {"n1": 1.94, "n2": 0.84, "n3": 7.1}


@pytest.mark.parametrize(
    ("report", "fails"), [(QUIET, False), (replace(QUIET, lost=1), True), (replace(QUIET, stale=1), True)]
)
def test_serious_canary_finding_fails_the_task(report: CanaryReport, fails: bool) -> None:
    plan = Plan("restart demo", (Stage("Restart n1", (RestartEtcd("n1"),)),))
    # `finish` prints a task's result, and raises `Exit` if the task has failed.
    with pytest.raises(Exit) if fails else nullcontext():
        finish(Output("json"), plan, "all serve", report)


def test_listener_records_only_members_that_a_step_stops() -> None:
    steps = (
        RestartEtcd("n1"),
        StopEtcd("n2"),
        StartEtcd("n3"),
        MoveLeader("n4", to="n1", member_id=1, client=()),
        MoveMember("n5", target="n1", member_id=1, peer_url="https://10.0.0.9:2380", etcdctl=()),
    )
    assert [step.host for step in steps if stops(step)] == ["n1", "n2"]
    with canary_listener(Output("json")) as listener:
        for step in steps:
            listener(StepStarted(step.host, str(step), stops(step)))
    assert listener.stopped == {"n1", "n2"}


def test_report_is_shown_at_the_end_of_a_task_in_text_and_json(capsys: pytest.CaptureFixture[str]) -> None:
    finish(Output("text"), Plan("restart demo"), "done", ROLLED, stopped=("n1",))
    assert capsys.readouterr().out.splitlines()[1] == summary(ROLLED, stopped=("n1",))

    finish(Output("json"), Plan("restart demo"), "done", ROLLED)
    canary = json.loads(capsys.readouterr().out)["canary"]
    assert canary == json.loads(json.dumps(document(ROLLED)["canary"]))
    assert (canary["lost"], canary["longest_gap"], canary["election_timeouts"]) == (0, 1.34, 2)


def test_report_is_shown_when_the_task_fails(capsys: pytest.CaptureFixture[str]) -> None:
    # Run a task that fails after the canary has sent this report, if there is one.
    def fail(report: CanaryReport | None) -> None:
        with canary_listener(Output("json")) as listener:
            if report:
                listener(Watched(report))
            raise Failed("the step")

    with pytest.raises(Failed):
        fail(QUIET)
    captured = capsys.readouterr()
    assert (captured.out, captured.err) == ("", summary(QUIET, stopped=()) + "\n")

    # Without a report, nothing is shown.
    with pytest.raises(Failed):
        fail(None)
    assert capsys.readouterr().err == ""
