"""The output and the exit code of `make test`, with a Makefile of small parts.

A *part* is a target of the Makefile. The parts after `--on-nodes` need a container engine.
"""

import os
import re
import sys

import pytest

from tests import parts
from tests.unit.program import run

# `first` waits at a named pipe until `second` has written all its output. `fine` and `nodes` leave a file NAME.ran.
MAKEFILE = """
first:
\t@printf 'begin '; cat pipe; echo end; echo '== 2 passed, 1 skipped in 0.01s =='
second:
\t@echo meanwhile >&2; : >pipe
broken:
\t@echo '1 failed in 61.00s (0:01:01)'; false
fine nodes:
\t@touch $@.ran
"""


@pytest.fixture(autouse=True)
def checkout(tmp_path, monkeypatch):
    (tmp_path / "Makefile").write_text(MAKEFILE)
    os.mkfifo(tmp_path / "pipe")
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("MAKEFLAGS", raising=False)


def summary(output):
    """Return the lines of the summary, without durations and padding."""
    lines = output.partition("=== summary\n")[2].splitlines()
    return [" ".join(re.sub(r"\d+ s\b", "", line).split()) for line in lines]


def test_parts_run_side_by_side_and_are_shown_one_after_the_other(capfd):
    assert parts.main(["first", "second"]) == 0
    output = capfd.readouterr().out
    assert "=== make first\nbegin end\n" in output
    assert "=== make second\nmeanwhile\n" in output
    assert summary(output) == ["first ok 2 passed, 1 skipped", "second ok", "total ok"]


def test_a_failed_part_fails_the_run_and_stops_no_other(capfd):
    assert parts.main(["broken", "fine"]) == 1
    assert summary(capfd.readouterr().out) == ["broken FAILED 1 failed", "fine ok", "total FAILED"]


@pytest.mark.parametrize(("ci", "code"), [("", 0), ("true", 1)])
def test_without_an_engine_the_rest_runs_and_only_ci_fails(tmp_path, ci, code):
    socket = f"unix://{tmp_path}/absent"
    program = (sys.executable, "-m", "tests.parts")
    process = run(
        "fine", "--on-nodes", "nodes", folder=tmp_path, env={"CI": ci, "DOCKER_HOST": socket}, program=program
    )
    assert process.returncode == code
    assert [path.name for path in tmp_path.glob("*.ran")] == ["fine.ran"]
    left_out = summary(process.stdout)[2]  # after the lines of `fine` and of the total
    assert left_out.startswith("Left out: nodes.")
    assert socket in left_out
