"""`make matrix MINUTES=N` runs the stalest pieces first, stops in time, and goes on from there.

A *piece* is the tests of one module in one group, such as `("nodes", "tests/matrix/test_a.py")`. The *record* has, for each
piece, the commit at which it last passed, or `NEVER` or `FAILED`, and how many minutes it takes.
"""

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.matrix_record import (
    FAILED,
    NEVER,
    NOT_APPLICABLE,
    RECORD,
    SKIPPED,
    Result,
    pieces_within,
    read_record,
    stalest_first,
    write_record,
)

ROOT = Path(__file__).parents[2]


def test_failed_pieces_come_first_then_new_ones_then_the_oldest():
    commits = ("newest", "old", NEVER, "rebased", FAILED)  # "rebased" is no longer in the history
    # Each piece is named after its result.
    record = {("nodes", commit): Result(commit) for commit in commits}
    order = [name for _, name in stalest_first(record, ["newest", "old"])]
    assert order == [FAILED, NEVER, "rebased", "old", "newest"]


@pytest.mark.parametrize(("minutes", "count"), [(1, 1), (14, 1), (15, 2), (20, 3)])
def test_only_pieces_that_share_the_machine_take_half_the_time(minutes, count):
    # Each piece takes 10 minutes. With two workers they cost 5, 10 and 5, because "alone" shares with no other.
    record = {piece: Result(NEVER, minutes=10) for piece in (("nodes", "a"), ("alone", "b"), ("faults", "c"))}
    assert pieces_within(minutes, list(record), record, workers=2) == list(record)[:count]


def test_the_record_names_only_modules_that_exist():
    modules = {name.partition(" ")[0] for _, name in read_record(ROOT / RECORD)}
    assert modules
    assert [module for module in modules if not (ROOT / module).is_file()] == []


@pytest.fixture
def checkout(tmp_path):
    """A git repository with the test modules a, b and c. b fails, and the record says that a passed at an older commit."""
    folder = tmp_path / "tests/matrix/part"
    folder.mkdir(parents=True)
    for name, assertion in (("a", True), ("b", False), ("c", True)):
        (folder / f"test_{name}.py").write_text(f"def test_one(): pass\ndef test_two(): assert {assertion}\n")
    (tmp_path / ".gitignore").write_text("__pycache__\n")
    (tmp_path / "pytest.ini").write_text("[pytest]\naddopts = -p no:cacheprovider\n")
    write_record(tmp_path / RECORD, {("nodes", "tests/matrix/part/test_a.py"): Result("older", minutes=3)})
    git = "git init -q && git add . && git -c user.name=t -c user.email=t@example.org commit -qm first"
    subprocess.run(["sh", "-c", git], cwd=tmp_path, check=True)
    return tmp_path


def run_matrix(checkout, seconds, *flags):
    """Run the matrix with a time limit, and return the recorded result of each module by its letter: `a` for test_a.py."""
    now = time.time()
    limit = ["--group=nodes", f"--began={now}", f"--until={now + seconds}"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT / "tests"), "WORKERS": "1", "CASES": ""}
    command = [sys.executable, "-m", "pytest", "-p", "matrix_record", *limit, *flags]
    subprocess.run(command, cwd=checkout, env=environment, capture_output=True, check=False)
    results = {
        name.removesuffix(".py")[-1]: result.commit
        for (_, name), result in read_record(checkout / RECORD).items()
    }
    return {
        name: commit if commit in (FAILED, SKIPPED, "older") else "passed" for name, commit in results.items()
    }


@pytest.mark.slow
def test_a_run_records_what_fits_and_the_next_goes_on(checkout):
    assert run_matrix(checkout, seconds=-1) == {"a": "older"}
    # Each piece counts as three minutes, so two of them fit into seven.
    assert run_matrix(checkout, 7 * 60, "-n2") == {"a": "older", "b": FAILED, "c": "passed"}
    (checkout / "edited").touch()  # a pass is recorded only for a clean checkout
    assert run_matrix(checkout, 7 * 60)["a"] == "older"
    (checkout / "edited").unlink()
    assert run_matrix(checkout, 7 * 60) == {"a": "passed", "b": FAILED, "c": "passed"}


@pytest.mark.slow
def test_a_piece_with_a_skip_for_a_missing_program_has_not_passed(checkout):
    for name, reason in (("a", "npm is not installed"), ("c", f"{NOT_APPLICABLE}: no IPv6")):
        source = f"import pytest\ndef test_one(): pass\ndef test_two(): pytest.skip({reason!r})\n"
        (checkout / f"tests/matrix/part/test_{name}.py").write_text(source)
    git = "git -c user.name=t -c user.email=t@example.org commit -qam skips"
    subprocess.run(git.split(), cwd=checkout, check=True)
    assert run_matrix(checkout, 60 * 60) == {"a": SKIPPED, "b": FAILED, "c": "passed"}


@pytest.mark.slow
def test_a_failure_is_explained_before_the_next_test_begins(checkout):
    command = [sys.executable, "-m", "pytest", "-p", "matrix_record", "--group=nodes", "--verbose"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT / "tests")}
    done = subprocess.run(command, cwd=checkout, env=environment, capture_output=True, text=True, check=False)
    assert done.stdout.index("assert False") < done.stdout.index("test_c.py::test_one")
