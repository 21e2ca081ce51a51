"""The help: one screen of tasks, one task, or a page of the manual."""

from __future__ import annotations

import re

import pytest

from etcdctl_remote.tasks import namespace
from etcdctl_remote.tasks.help import GROUPS
from tests.unit.program import CHECKOUT, PROGRAM, run


def test_every_task_is_in_one_group():
    """A task without a group would be missing from the help."""
    assert sorted(name for names in GROUPS.values() for name in names) == sorted(namespace.task_names)


@pytest.mark.parametrize(
    ("program", "words"), [(PROGRAM, ["--help"]), (PROGRAM, []), (CHECKOUT, ["help"]), (CHECKOUT, [])]
)
def test_the_help_has_every_task_and_fits_one_screen(program, words, tmp_path):
    done = run(*words, folder=tmp_path, program=program)
    lines = done.stdout.splitlines()
    assert (done.returncode, set(namespace.task_names) - set(done.stdout.split())) == (0, set())
    assert (len(lines) < 24, max(map(len, lines)) <= 80) == (True, True)


def test_help_shows_a_task_or_a_page(tmp_path):
    assert "--check" in run("help", "backup", "list", folder=tmp_path).stdout
    assert run("help", "inventory", folder=tmp_path).stdout.startswith("# ")
    assert "did you mean `help restore`?" in run("help", "restor", folder=tmp_path).stderr


@pytest.mark.parametrize("program", [PROGRAM, CHECKOUT])
def test_a_task_shows_its_flags(program, tmp_path):
    shown = run("upgrade", "--help", folder=tmp_path, program=program).stdout
    description, flags = shown.split("\nFlags:\n")
    assert namespace["upgrade"].__doc__.splitlines()[0] in description
    assert "--to VERSION" in flags


def test_a_repeatable_flag_shows_that_it_takes_a_value(tmp_path):
    """Otherwise it looks like a switch."""
    assert "--node NAME" in run("restart", "--help", folder=tmp_path).stdout


def test_a_checkout_still_lists_one_family(tmp_path):
    shown = run("--list", "lab", folder=tmp_path, program=CHECKOUT).stdout
    assert re.findall(r"^  \.(\w+)", shown, re.M) == ["down", "list", "up"]
