"""Printed texts, the manual and identifiers avoid the words that readers stumbled over."""

from __future__ import annotations

import ast
import re
from collections import Counter
from pathlib import Path

import pytest

from etcdctl_remote.tasks import namespace
from tests.unit.printed_strings import strings

ROOT = Path(__file__).resolve().parents[2]
PACKAGE = ROOT / "etcdctl_remote"
MODULES = sorted(PACKAGE.rglob("*.py"))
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

RETIRED = {
    "told|untold|tells|telling": "what it holds: reply, config, message",
    "astray|strays|strange|strangers?|ghosts?": "unknown, foreign, misplaced",
    "fell|falls|fallen|sick|hollow|mute": "crashes, down, unhealthy, silent",
    "mend|mended|cures?|way_out|ways_out": "fix, hint",
    "anew": "again",
    "nobody|anybody|everybody|whom": "none, any, all",
    "grave|gravest|gravity": "fatal, severity",
    "sings|unturned|seasoned|twins?|namesake|stop_overs?|walls|walled": "what it does or checks",
}
"""Words that were parts of identifiers, and what to write instead."""


def unplain(text):
    """Name each such word, with what to write instead."""
    found = ((re.search(rf"\b(?:{words})\b", text, re.I), better) for words, better in INSTEAD.items())
    return [f"{word[0]!r} (write: {better})" for word, better in found if word]


def test_messages_are_plain():
    """Every string of the package."""
    assert [
        f"{path.relative_to(ROOT)}:{line}: {word}"
        for path in MODULES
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


def test_planted_unplain_word_is_found():
    """Also in an f-string; a docstring and the Unix user are left alone."""
    source = '"""Who reads this?"""\nprint(f"{name} answers nobody", "runs as `nobody` there")'
    assert [bool(unplain(text)) for _, text in sorted(strings(source))] == [True, False]


def retired(source):
    """Name each identifier that the source defines with a retired word in it, and what to write instead."""
    names = set()
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.FunctionDef(name=name) | ast.ClassDef(name=name) | ast.arg(arg=name):
                names.add(name)
            case ast.Name(id=name, ctx=ast.Store()) | ast.Attribute(attr=name, ctx=ast.Store()):
                names.add(name)
    return [
        f"{name} (write: {better})"
        for name in sorted(names)
        for words, better in RETIRED.items()
        if re.search(rf"(?:^|_)(?:{words})(?:_|$)", re.sub(r"(?<=[a-z])(?=[A-Z])", "_", name).lower())
    ]


def test_identifiers_have_no_retired_word():
    """Classes, functions, parameters, fields, constants and variables of the package."""
    found = {str(path.relative_to(ROOT)): retired(path.read_text("utf-8")) for path in MODULES}
    assert {path: names for path, names in found.items() if names} == {}


def test_a_retired_word_is_found_in_any_kind_of_identifier():
    """As a whole word only: `recommended` and `commute` are left alone."""
    source = "class HostTold:\n  fell: int\n  def _sings(self, way_out): MENDED = recommended = commute = 1"
    names = [line.split()[0] for line in retired(source)]
    assert names == ["HostTold", "MENDED", "_sings", "fell", "way_out"]


def test_no_two_public_classes_have_the_same_name():
    """A reader who meets the name should not have to look at the imports."""
    tops = (node for path in MODULES for node in ast.parse(path.read_text("utf-8")).body)
    names = Counter(node.name for node in tops if isinstance(node, ast.ClassDef) and node.name[0] != "_")
    assert [name for name, count in names.items() if count > 1] == []


def test_every_folder_of_the_package_says_what_it_is_for():
    """In the docstring of its `__init__.py`."""
    inits = sorted({path.with_name("__init__.py") for path in MODULES})
    assert [path for path in inits if not ast.get_docstring(ast.parse(path.read_text("utf-8")))] == []
