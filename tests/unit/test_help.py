"""The help shows the tasks of every day first, then every task under its subject."""

from __future__ import annotations

import re

import pytest

from etcdctl_remote.help import GROUPS
from etcdctl_remote.tasks import namespace
from tests.unit.program import CHECKOUT, PROGRAM, run

SUBJECTS = ["Start", "Look", "Change", "Certificates", "Members", "Backups", "Emergencies", "Lab"]


def sections(text):
    found = re.findall(r"^([A-Z][a-z ]+):\n((?:  \w.*\n)+)", text, re.M)
    return {title: lines.splitlines() for title, lines in found}


def test_every_task_is_in_one_group():
    """A task without a group would be missing from the help."""
    assert sorted(name for names in GROUPS.values() for name in names) == sorted(namespace.task_names)


@pytest.mark.parametrize(
    ("program", "words"), [(PROGRAM, ["--help"]), (PROGRAM, []), (CHECKOUT, ["--list"]), (CHECKOUT, [])]
)
def test_ten_tasks_come_first_then_the_subjects(program, words, tmp_path):
    """Installed and in a checkout; each task on one line of a terminal with 80 columns."""
    done = run(*words, folder=tmp_path, program=program)
    shown = sections(done.stdout)
    assert (done.returncode, list(shown)) == (0, ["Every day", *SUBJECTS])
    assert len(shown["Every day"]) == 10
    assert [line.split()[0] for line in shown["Emergencies"]] == ["restore", "recover", "alarms.resolve"]
    assert [line for lines in shown.values() for line in lines if len(line) > 80] == []


@pytest.mark.parametrize("program", [PROGRAM, CHECKOUT])
def test_a_task_shows_its_flags(program, tmp_path):
    """Its description comes first."""
    shown = run("upgrade", "--help", folder=tmp_path, program=program).stdout
    description, flags = shown.split("\nFlags:\n")
    assert namespace["upgrade"].__doc__.splitlines()[0] in description
    assert "--to=" in flags


def test_a_repeatable_flag_shows_that_it_takes_a_value(tmp_path):
    """Otherwise it looks like a switch."""
    assert "--node=STRING" in run("restart", "--help", folder=tmp_path).stdout


def test_a_checkout_still_lists_one_family(tmp_path):
    """`invoke --list lab` is left to Invoke."""
    shown = run("--list", "lab", folder=tmp_path, program=CHECKOUT).stdout
    assert re.findall(r"^  \.(\w+)", shown, re.M) == ["down", "list", "up"]
