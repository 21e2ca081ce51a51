"""A silent task shows its running time, and erases that line again. The terminal is tmux.

That line is the sign. It appears after QUIET_SECONDS without output, and is redrawn every TICK_SECONDS.
"""

import time
from pathlib import Path

import pytest

from tests.cluster.screen import screen

pytestmark = pytest.mark.slow

SIGN = "running for"
# In this script, `work()` is silent until the test creates the file `go`.
TASK = """
import getpass, os, sys, time
from invoke.context import Context
from etcdctl_remote.console.run.progress import progress
from etcdctl_remote.console.terminal import output
from etcdctl_remote.console.terminal.ask import TerminalAsker
from etcdctl_remote.features.status.views.passthrough import passthrough
from etcdctl_remote.plan.events import StageStarted
from etcdctl_remote.tasks.runner.flags import command

def work():
    while not os.path.exists("go"):
        time.sleep(0.02)
    os.remove("go")

@command
def task(context):
    out = output.Output()
    {body}

{settings}
task(Context())
print("ended")
"""
SHORT_DELAYS = "output.QUIET_SECONDS = output.TICK_SECONDS = 0.02"
MANY_TICKS_SECONDS = 0.5  # with SHORT_DELAYS, a sign would appear within this time


@pytest.fixture
def terminal(tmp_path):
    with screen(tmp_path, PYTHONPATH=str(Path(__file__).parents[4])) as opened:
        yield opened


@pytest.fixture
def start(terminal, tmp_path):
    def start(*body, settings=SHORT_DELAYS, shell=""):
        """Run a task with these lines as its body. `settings` is Python code, and `shell` ends the command line."""
        (tmp_path / "task.py").write_text(TASK.format(body="\n    ".join(body), settings=settings))
        terminal.type(f"python task.py{shell}", "Enter")

    return start


@pytest.fixture
def finish(terminal, tmp_path):
    def finish():
        """End the work, and return the lines that the task has left on the screen."""
        (tmp_path / "go").touch()
        terminal.wait_for("ended")
        # The first line is the command that was typed.
        return terminal.text().partition("\nended")[0].splitlines()[1:]

    return finish


def test_a_silent_task_shows_a_sign_within_five_seconds_and_keeps_counting(terminal, start, finish):
    start("out.note('begun')", "work()", settings="")
    terminal.wait_for(f"begun\n{SIGN} 4 s")
    terminal.wait_for(f"begun\n{SIGN} 5 s")
    assert finish() == ["begun"]


@pytest.mark.parametrize(
    ("write", "shell"),
    [
        ("output.Output().note('ok')", ""),
        ("out.show('ok')", " | cat"),
        ("passthrough(sys.stdout)(b'ok\\n')", ""),
    ],
)
def test_a_short_line_replaces_the_whole_sign(terminal, start, finish, write, shell):
    # After the work, keep the sign from returning, and write `ok`, which is shorter than the sign.
    start("work()", "output.QUIET_SECONDS = 99", write, "time.sleep(0.2)", shell=shell)
    terminal.wait_for(SIGN)
    assert finish() == ["ok"]


@pytest.mark.parametrize(
    "question", ["TerminalAsker(out).confirm('Sure?')", "getpass.getpass('Sure? Asks another program')"]
)
def test_there_is_no_sign_at_a_question_but_after_it(terminal, start, finish, question):
    start(question, "work()")
    terminal.wait_for("Sure?")
    time.sleep(MANY_TICKS_SECONDS)
    assert SIGN not in terminal.text()
    terminal.type("y", "Enter")
    terminal.wait_for(SIGN)
    assert len(finish()) == 1  # only the question is left


def test_the_visible_prompt_of_another_program_is_not_covered(terminal, start, finish):
    start(
        "os.write(2, b'Code: ')",
        "work()",
        "out.note('1')",
        settings=f"{SHORT_DELAYS}; output.QUIET_SECONDS = 0.5",
    )
    # The sign appears after the prompt, and erasing it leaves the prompt.
    terminal.wait_for(f"Code: {SIGN}")
    assert finish() == ["Code: 1"]


def test_there_is_no_sign_in_a_live_display_but_after_it(terminal, start, finish, tmp_path):
    stages = "listen(StageStarted(1, 2, 'Stop', ('n1',))); listen(StageStarted(2, 2, 'Start', ('n1',)))"
    start(f"with progress(out) as listen: {stages}; work()", "work()")
    terminal.wait_for("Start")
    for _ in range(10):
        time.sleep(MANY_TICKS_SECONDS / 10)
        assert SIGN not in terminal.text()

    # End the first `work()`, and with it the live display.
    (tmp_path / "go").touch()
    terminal.wait_for(SIGN)
    stage_titles = [line.split()[2] for line in finish()]  # each line begins like `✓ [1/2] Stop`
    assert stage_titles == ["Stop", "Start"]


@pytest.mark.parametrize("shell", [" & wait", " 2>errors"], ids=["in the background", "to a file"])
def test_there_is_no_sign_where_nobody_waits_for_it(terminal, start, finish, tmp_path, shell):
    (tmp_path / "errors").touch()
    start("out.show('begun')", "work()", shell=shell)
    terminal.wait_for("begun")
    time.sleep(MANY_TICKS_SECONDS)
    assert SIGN not in terminal.text()
    finish()
    assert (tmp_path / "errors").read_text() == ""
