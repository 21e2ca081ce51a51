"""Questions and consent.

`files()` and `terminals()` return an `Output` with its standard output and error, as buffers. Those of `terminals()` claim
to be a terminal. `Terminal(text)` is such a buffer, from which the answer is read.
"""

import io
from dataclasses import replace
from typing import NoReturn

import pytest
from invoke.exceptions import Exit

from etcdctl_remote.console.terminal.ask import TerminalAsker
from etcdctl_remote.errors import LeftAtQuestion, UsageError
from etcdctl_remote.tasks.runner.flags import report_problems
from etcdctl_remote.values.secret import Secret
from tests.unit.console.streams import Terminal, files, terminals


def asker_with(answer: str) -> tuple[TerminalAsker, Terminal]:
    """Return an asker on a terminal that gets this answer, and the terminal's output."""
    output, _, err = terminals(environ={"NO_COLOR": "1"})
    return TerminalAsker(output, Terminal(answer), read_without_echo=lambda prompt: answer.strip()), err


@pytest.mark.parametrize(
    ("answer", "agreed"),
    [("y\n", True), ("YES\n", True), ("\n", False), ("n\n", False), ("yep\n", False), ("", False)],
)
def test_only_an_explicit_yes_confirms(answer: str, agreed: bool) -> None:
    asker, err = asker_with(answer)
    assert asker.confirm("Run this plan?") is agreed
    assert err.getvalue().startswith("Run this plan? [y/N]: ")


def test_ctrl_c_at_a_question_says_that_nothing_happened(capsys: pytest.CaptureFixture[str]) -> None:
    """`LeftAtQuestion` is still an interrupt, so that the run does not wait for a frozen host."""

    class CtrlC(Terminal):
        def readline(self, size: int | None = -1, /) -> NoReturn:
            raise KeyboardInterrupt

    asker, _ = asker_with("")
    with pytest.raises(LeftAtQuestion):
        replace(asker, stdin=CtrlC("")).confirm("Go on?")

    # The task turns it into this message.
    with pytest.raises(Exit), report_problems("text", changes=True):
        raise LeftAtQuestion
    assert capsys.readouterr().err == "error: interrupted at the question; nothing was changed\n"


def test_an_abort_echoes_the_answer() -> None:
    asker, err = asker_with("yep\n")
    asker.confirm("Go on?")
    assert err.getvalue() == "Go on? [y/N]: aborted (the answer was 'yep'): nothing was changed\n"


def test_data_loss_is_confirmed_only_by_the_cluster_name() -> None:
    for answer, agreed in (("demo\n", True), ("yes\n", False), ("demo2\n", False), ("", False)):
        asker, err = asker_with(answer)
        assert asker.confirm_by_name("demo", "the data of demo is moved aside") is agreed
        assert err.getvalue().startswith("Type the name of the cluster (demo) to continue: ")


def test_password_is_returned_as_a_secret_and_not_echoed() -> None:
    asker, err = asker_with("hunter2\n")
    assert asker.password("sudo password for ops") == Secret(b"hunter2")
    assert "hunter2" not in err.getvalue()


@pytest.mark.parametrize("redirected", ["stdin", "stderr"])
def test_without_a_terminal_the_flag_is_named(redirected: str) -> None:
    output, _, _ = files() if redirected == "stderr" else terminals()
    stdin = io.StringIO("y\n") if redirected == "stdin" else Terminal("y\n")
    asker = TerminalAsker(output, stdin, read_without_echo=lambda prompt: pytest.fail("asked for a password"))

    with pytest.raises(UsageError) as yes_error:
        asker.confirm("Run this plan?")
    with pytest.raises(UsageError) as name_error:
        asker.confirm_by_name("demo", "data is lost")
    with pytest.raises(UsageError) as password_error:
        asker.password("sudo password")

    assert "--yes" in yes_error.value.hint
    assert yes_error.value.message == "Run this plan? Cannot ask without a terminal"
    assert name_error.value.message == (
        "this plan needs your confirmation, and there is no terminal; nothing was changed\n  The risk: data is lost"
    )
    assert password_error.value.hint == "run the task from a terminal"
    assert stdin.tell() == 0  # the waiting answer was not read
