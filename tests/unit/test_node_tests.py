"""Tests on nodes quote no message, because a rewording would fail there hours later. Unit tests may pin a wording.

On nodes, assert the exit code and the codes (`drive.ends`), a field of the JSON, an advised command (`Done.commands`),
a value such as a path, or the cluster's state.
"""

import re
from functools import cache
from pathlib import Path

import pytest

import etcdctl_remote
from tests.unit.printed_strings import strings

TESTS = Path(__file__).parents[1]
ON_NODES = ("journeys", "matrix", "lives", "cluster")
READ_SCREENS = ("matrix/guides/", "cluster/guide_", "matrix/mistakes/verdicts.py")
"""The guides show screens, and the judge of `mistakes` reads one as an operator does."""
EXCUSE = re.compile(r"# .*('s words|step's title)")
"""A comment on the line of a text, or above it: `# etcd's words`, or `# a step's title` to act when that step runs."""
_COMMAND = re.compile(r"`[^`]*`|\b(?:sudo|systemctl) [^;&]*")
_PHRASE = re.compile(r"(?<![\w./-])[A-Za-z']+(?:,? [A-Za-z']+){2,}(?![\w/-])")
"""Three words or more."""


def phrases(text):
    return _PHRASE.findall(_COMMAND.sub("|", text))


@cache
def our_phrases():
    paths = Path(etcdctl_remote.__file__).parent.rglob("*.py")
    texts = (text for path in paths for _, text in strings(path.read_text("utf-8")))
    return "\n".join(f" {phrase} " for text in texts for phrase in phrases(text))


def quotes_in(source):
    """Yield the line and the text of each string that is mostly a phrase of the program."""
    lines = ["", *source.splitlines()]
    for number, text in strings(source):
        main_phrases = (phrase for phrase in phrases(text) if 2 * len(phrase) >= len(text))
        is_quote = any(f" {phrase} " in our_phrases() for phrase in main_phrases)
        if is_quote and not any(map(EXCUSE.search, lines[number - 1 : number + 1])):
            yield number, text


def test_no_test_on_nodes_quotes_a_message():
    names = (str(path.relative_to(TESTS)) for folder in ON_NODES for path in (TESTS / folder).rglob("*.py"))
    quotes = [
        f"{name}:{number}: {text}"
        for name in sorted(names)
        if not name.startswith(READ_SCREENS)
        for number, text in quotes_in((TESTS / name).read_text("utf-8"))
    ]
    assert quotes == []


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ('assert "nothing was changed" in done.err', True),
        ('CASES = [f"{node}: nothing was changed"]', True),
        ('assert "nothing was changed" in log  # etcd\'s words', False),
        ('"""Then nothing was changed."""', False),
        ('execute(node, "echo purple monkeys dance")', False),
    ],
)
def test_a_quote_is_found(source, is_found):
    assert bool(list(quotes_in(source))) == is_found
