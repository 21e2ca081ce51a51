"""Printed texts and the manual avoid the words that readers stumbled over."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from etcdctl_remote.tasks import namespace
from tests.unit.printed_strings import strings

ROOT = Path(__file__).resolve().parents[2]
PAGES = sorted(
    path for name in ("*.md", "docs/*.md", "certs/README.md", "inventory.yaml") for path in ROOT.glob(name)
)

INSTEAD = {
    r"who|whom|whoever|(?<!`)nobody|somebody|anybody|everybody": "name it: client, member, another run",
    r"mend|mends|mended": "fix",
    r"anew": "again",
    r"lies? (?:in|on|there|beside|below)": "is, are",
    r"noted": "recorded",
    r"(?:is|are|not) well": "healthy",
    r"just a quorum": "no spare member",
    r"in the clear": "unencrypted",
    r"stop-overs?": "intermediate version",
    r"way out": "the command itself",
    r"can be had": "is available",
    r"dials|dialled": "connect to",
}
JOURNAL_FIELDS = "run at event task cluster who"
"""One string lists the names of the journal's fields, which stay."""


def unplain(text):
    """Name each such word, with what to write instead."""
    found = ((re.search(rf"\b(?:{words})\b", text, re.I), better) for words, better in INSTEAD.items())
    return [f"{word[0]!r} (write: {better})" for word, better in found if word]


def test_messages_are_plain():
    """Every string of the package."""
    assert [
        f"{path.relative_to(ROOT)}:{line}: {word}"
        for path in sorted((ROOT / "etcdctl_remote").rglob("*.py"))
        for line, text in strings(path.read_text("utf-8"))
        for word in unplain(text)
        if " " in text and not text.startswith(JOURNAL_FIELDS)
    ] == []


def test_the_help_of_tasks_is_plain():
    """Their docstrings are printed."""
    assert [(name, word) for name in namespace.task_names for word in unplain(namespace[name].__doc__)] == []


@pytest.mark.parametrize("path", PAGES, ids=lambda path: str(path.relative_to(ROOT)))
def test_the_manual_is_plain(path):
    """Every line of it."""
    lines = enumerate(path.read_text("utf-8").splitlines(), 1)
    assert [f"{number}: {word}" for number, line in lines for word in unplain(line)] == []


def test_a_planted_riddle_is_found():
    """Also in an f-string; a docstring and the Unix user are left alone."""
    source = '"""Who reads this?"""\nprint(f"{name} answers nobody", "runs as `nobody` there")'
    assert [bool(unplain(text)) for _, text in sorted(strings(source))] == [True, False]
