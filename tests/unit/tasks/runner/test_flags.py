"""What the decorator `command` does for every task: exit codes, error output and common flags."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest
from invoke.config import Config
from invoke.context import Context
from invoke.exceptions import Exit
from invoke.parser import Parser

from etcdctl_remote.errors import Failed, Problem, Refused, Unreachable, UsageError
from etcdctl_remote.tasks.collection import all_tasks
from etcdctl_remote.tasks.runner.flags import (
    ENVIRONMENT,
    choose_inventory,
    choose_output,
    command,
    refuse_flags,
)
from tests import exit_codes


def failing_task(error: BaseException) -> Callable[..., None]:
    def body(context: Context, output: str = "text", **flags: bool) -> None:
        """Fail."""
        raise error

    return command(body)


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (Failed("x"), exit_codes.FAILED),
        (UsageError("x"), exit_codes.USAGE),
        (Unreachable("x"), exit_codes.UNREACHABLE),
        (Refused("x"), exit_codes.REFUSED),
    ],
)
def test_problems_become_exit_codes(error: Problem, code: int, capsys: pytest.CaptureFixture[str]) -> None:
    error.hint = "mend it"
    with pytest.raises(Exit) as caught:
        failing_task(error)(Context())
    assert caught.value.code == code
    printed = capsys.readouterr()
    assert printed.out == ""
    assert printed.err.startswith("error: x")
    assert "→ mend it" in printed.err


def test_error_in_json_has_message_hint_and_hosts(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(Exit):
        failing_task(Unreachable("no", "try", {"n1": "gone"}))(Context(), output="json")
    printed = capsys.readouterr()
    assert json.loads(printed.out) == {
        "error": "no",
        "hint": "try",
        "hosts": {"n1": "gone"},
        "error_code": "unreachable",
        "host_codes": {"n1": "unreachable"},
    }


@pytest.mark.parametrize(
    # A task counts as changing if it has a `dry_run` flag, and that is off.
    ("flags", "suggests_rerun"),
    [({"dry_run": False}, True), ({"dry_run": True}, False), ({}, False)],
)
def test_interrupt_exits_130_and_changing_tasks_suggest_a_rerun(
    flags: dict[str, bool], suggests_rerun: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(Exit) as caught:
        failing_task(KeyboardInterrupt())(Context(), **flags)
    assert caught.value.code == exit_codes.INTERRUPTED
    assert ("run the task again" in capsys.readouterr().err) is suggests_rerun


def test_exit_code_raised_by_a_task_is_kept() -> None:
    with pytest.raises(Exit) as caught:
        failing_task(Exit(code=exit_codes.CHANGES))(Context())
    assert caught.value.code == exit_codes.CHANGES


def test_a_bug_is_not_hidden(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(Exit) as caught:
        failing_task(ZeroDivisionError("by zero"))(Context(), output="json")
    assert caught.value.code == exit_codes.FAILED
    printed = capsys.readouterr()
    assert "Traceback" in printed.err
    assert "error: this is a bug in etcdctl-remote: ZeroDivisionError: by zero" in printed.err
    assert json.loads(printed.out)["error"] == "this is a bug in etcdctl-remote: ZeroDivisionError: by zero"


@pytest.mark.parametrize("output", ["xml", "", "JSON", "text "])
def test_unknown_output_format_is_a_usage_error(output: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(Exit) as caught:
        failing_task(AssertionError("it ran"))(Context(), output=output)
    assert caught.value.code == exit_codes.USAGE
    assert "text or json" in capsys.readouterr().err
    with pytest.raises(UsageError):
        choose_output(output)


def test_invoke_dry_flag_sets_dry_run() -> None:
    dry_runs: list[bool] = []

    @command
    def change(context: Context, dry_run: bool = False) -> None:
        """Change something."""
        dry_runs.append(dry_run)

    # This configuration is what `invoke --dry` gives.
    change(Context(Config(overrides={"run": {"dry": True}})), dry_run=False)
    change(Context(), dry_run=False)
    assert dry_runs == [True, False]


def test_invoke_dry_flag_is_refused_by_tasks_without_a_dry_run(capsys: pytest.CaptureFixture[str]) -> None:
    """`invoke --dry lab.down` must not remove the lab: a task without a dry run refuses."""

    @command
    def remove(context: Context, output: str = "text") -> None:
        """Remove something."""
        raise AssertionError("it ran")

    with pytest.raises(Exit) as caught:
        remove(Context(Config(overrides={"run": {"dry": True}})), output="json")
    assert caught.value.code == exit_codes.USAGE
    assert json.loads(capsys.readouterr().out)["error"] == "--dry: this task has no dry run; nothing was done"


@pytest.mark.parametrize("value", ["--help", "-h", "-y", "--", ["n1=1.2.3.4", "-n"]])
def test_values_that_look_like_flags_are_refused(value: object) -> None:
    """A value was forgotten, or --help came too late."""
    with pytest.raises(UsageError, match="--dry-run was given the value '-"):
        refuse_flags({"dry_run": value})


@pytest.mark.parametrize(
    "arguments", [{"node": "n-1"}, {"node": "-"}, {"command": "--version"}, {"lines": -5}, {"yes": True}]
)
def test_other_values_with_dashes_are_passed_unchanged(arguments: dict[str, object]) -> None:
    arrived: dict[str, object] = {}

    def body(context: Context, **flags: object) -> None:
        """Take everything."""
        arrived.update(flags)

    command(body)(Context(), **arguments)
    assert arrived == arguments


def test_no_flag_of_any_task_takes_an_empty_value() -> None:
    for context in all_tasks().to_contexts():
        refuse_flags(context.as_kwargs)  # many defaults are empty
        for flag in (name for name, argument in context.flags.items() if argument.takes_value):
            (parsed,) = Parser([context]).parse_argv([context.name, flag, ""])
            with pytest.raises(UsageError, match="was given an empty value"):
                refuse_flags(parsed.as_kwargs)


def test_inventory_comes_from_flag_then_environment_then_default(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv(ENVIRONMENT, raising=False)
    with pytest.raises(UsageError, match=r"inventory\.yaml: no such file") as caught:
        choose_inventory("")
    assert "init" in caught.value.hint

    for name in ("inventory.yaml", "env.yaml", "flag.yaml"):
        (tmp_path / name).touch()
    assert choose_inventory("") == Path("inventory.yaml")
    monkeypatch.setenv(ENVIRONMENT, "env.yaml")
    assert choose_inventory("") == Path("env.yaml")
    assert choose_inventory("flag.yaml") == Path("flag.yaml")
    monkeypatch.setenv("HOME", str(tmp_path))
    assert choose_inventory("~/flag.yaml") == tmp_path / "flag.yaml"
