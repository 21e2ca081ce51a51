"""How a task ends on the screen.

`finish(output, plan, on_success)` prints the result. The plans here have no steps, so the text `on_success` never shows.
`left_out` names the hosts that a plan skipped. Only an `incomplete` plan fails the task.
"""

import json

import pytest
from invoke.exceptions import Exit

from etcdctl_remote.console.terminal.output import Output
from etcdctl_remote.plan.step import Note, Plan
from etcdctl_remote.tasks.runner.running import finish, show_plan
from tests import exit_codes

NOTE = "n2 is not started: /var/lib/etcd is absent"


def test_a_member_that_was_left_out_is_a_failure(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(Exit) as caught:
        finish(
            Output("text"), Plan("start demo", notes=(NOTE,), left_out=("n2",), incomplete=True), "all serve"
        )
    assert caught.value.code == exit_codes.FAILED
    printed = capsys.readouterr()
    assert printed.out == "start demo: nothing was started; left out: n2\n"
    assert NOTE in printed.err


def test_incomplete_plan_exits_1_even_with_nothing_to_do(capsys: pytest.CaptureFixture[str]) -> None:
    unhealthy = Plan("deploy demo", notes=("n3 runs and does not serve",), incomplete=True)
    for form, expected in (
        ("text", "nothing to do, but not every member is healthy"),
        ("json", '"incomplete": true'),
    ):
        with pytest.raises(Exit) as caught:
            show_plan(Output(form), unhealthy)  # type: ignore[arg-type]
        assert caught.value.code == exit_codes.FAILED
        assert expected in capsys.readouterr().out

    show_plan(Output("text"), Plan("deploy demo", if_empty="every host matches the inventory"))
    assert "every host matches the inventory" in capsys.readouterr().out


def test_an_unreachable_host_is_a_warning(capsys: pytest.CaptureFixture[str]) -> None:
    finish(Output("json"), Plan("start demo", notes=(NOTE,), left_out=("n2",)), "all serve")
    printed = capsys.readouterr()
    assert json.loads(printed.out) == {
        "changes": 0,
        "notes": [NOTE],
        "risks": [],
        "risk_codes": [],
        "dangers": [],
        "danger_codes": [],
        "confirm": False,
        "allow": [],
        "stages": [],
    }
    assert NOTE in printed.err


def test_informational_note_is_not_shown_as_a_warning(capsys: pytest.CaptureFixture[str]) -> None:
    plan = Plan("move the leader of demo", notes=(Note.fact("n4 leads already"), NOTE))
    finish(Output("text"), plan, "it leads")
    printed = capsys.readouterr()
    assert printed.err == f"n4 leads already\nwarning: {NOTE}\n"
    assert printed.out == "move the leader of demo: nothing to do\n"

    finish(Output("json"), plan, "it leads")
    assert json.loads(capsys.readouterr().out)["notes"] == ["n4 leads already", NOTE]


def test_empty_plan_prints_nothing_to_do(capsys: pytest.CaptureFixture[str]) -> None:
    finish(Output("text"), Plan("start demo"), "all serve")
    assert capsys.readouterr().out == "start demo: nothing to do\n"


def test_notes_that_the_plan_has_shown_are_not_repeated_after_the_run(capsys) -> None:
    before = "n1 is down: it was killed"
    finish(
        Output("json"),
        Plan("start demo", notes=(before, NOTE), left_out=("n2",)),
        "all serve",
        shown_notes={before},
    )
    printed = capsys.readouterr()
    assert printed.err == f"warning: {NOTE}\n"
    assert json.loads(printed.out)["notes"] == [before, NOTE]
