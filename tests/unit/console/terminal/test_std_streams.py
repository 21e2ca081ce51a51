"""A closed pipe or a full disk on output gives at most one line of error, and no bug report.

PROGRAM starts our own program, and CHECKOUT starts Invoke on this repository. /dev/full acts as a full disk, and `>&-`
closes a stream.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from etcdctl_remote.console.terminal.std_streams import ensure_streams
from tests import exit_codes
from tests.unit.program import CHECKOUT, PROGRAM, ROOT, environment

pytestmark = pytest.mark.slow

INVENTORY = "cluster: demo\nversion: 3.6.14\nnodes: {n1: 10.0.0.11}\n"
COMMANDS = ["--help", "--list", "--version", "deploy --help", "init --schema", "audit", "audit -o json"]
DISK_FULL_ERROR = "error: cannot write to standard output: No space left on device\n"


def run(words: str, folder: Path, redirections: str) -> tuple[int, str]:
    """Run the program with shell redirections, and return its exit code and standard error."""
    (folder / "inventory.yaml").write_text(INVENTORY)
    script = f'exec "$@" {words} {redirections}'
    process = subprocess.run(
        ["bash", "-c", script, "bash", *PROGRAM], cwd=folder, stdin=subprocess.DEVNULL, text=True,
        stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, env=environment({"PYTHONUNBUFFERED": ""}),
    )  # fmt: skip
    return process.returncode, process.stderr


def run_into_closed_pipe(words: str, folder: Path) -> tuple[int, str]:
    """Run the program unbuffered, with its output going to a pipe that is closed already."""
    (folder / "inventory.yaml").write_text(INVENTORY)
    reader, writer = os.pipe()
    os.close(reader)
    with os.fdopen(writer, "w") as pipe:
        process = subprocess.run(
            [*PROGRAM, *words.split()], cwd=folder, stdin=subprocess.DEVNULL, text=True,
            stdout=pipe, stderr=subprocess.PIPE, env=environment({"PYTHONUNBUFFERED": "1"}),
        )  # fmt: skip
    return process.returncode, process.stderr


@pytest.mark.parametrize("words", COMMANDS)
def test_full_stdout_exits_1_and_closed_pipe_exits_141(words: str, tmp_path: Path) -> None:
    assert run(words, tmp_path, ">/dev/full") == (exit_codes.FAILED, DISK_FULL_ERROR)
    assert run_into_closed_pipe(words, tmp_path) == (141, "")  # 128 + SIGPIPE


def test_closed_or_full_outputs_keep_the_exit_code(tmp_path: Path) -> None:
    assert run("audit", tmp_path, ">&-") == (0, "")

    # The inventory `none` does not exist.
    code, _ = run("audit -i none", tmp_path, "2>&-")
    assert code == exit_codes.USAGE
    for words in ("audit -i none -o json", "deply"):
        code, _ = run(words, tmp_path, "2>/dev/full")
        assert code == exit_codes.USAGE
    # The JSON error cannot be written. Standard error stays short, without a traceback.
    code, stderr = run("audit -i none -o json", tmp_path, ">/dev/full")
    assert (code, stderr.count("\n")) == (exit_codes.USAGE, 2), stderr


def test_closed_stdin_is_treated_as_empty_input(monkeypatch: pytest.MonkeyPatch) -> None:
    """Some schedulers start a run with `<&-`. Then no question can be asked, which is no bug."""
    monkeypatch.setattr(sys, "stdin", None)
    ensure_streams()
    assert (sys.stdin.isatty(), sys.stdin.read()) == (False, "")


def test_full_stdout_is_reported_under_invoke(tmp_path: Path) -> None:
    script = '"$@" --list >/dev/full'
    process = subprocess.run(
        ["bash", "-c", script, "bash", *CHECKOUT], cwd=ROOT, capture_output=True, text=True, env=environment()
    )
    assert process.stderr == DISK_FULL_ERROR


def test_mistyped_task_under_invoke_gets_a_suggestion() -> None:
    process = subprocess.run(
        [*CHECKOUT, "deply"], cwd=ROOT, capture_output=True, text=True, env=environment()
    )
    assert process.returncode == exit_codes.FAILED
    assert process.stderr.splitlines() == [
        "error: unknown task or flag: deply",
        "did you mean `deploy`?",
        "usage: `invoke TASK FLAGS`; `invoke --list` lists the tasks",
    ]
