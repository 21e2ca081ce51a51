"""Lay out the words of a fix so that each command begins a line of its own. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from ...values.codes import Coded

_KEYS = "address|advertise|attach|auth|clients|names|nodes|paths|pki|ports|service|settings|ssh|tls|version"
_COMMAND = re.compile(rf"(`(?!(?:{_KEYS})[.`])[a-z][a-z.-]*(?: [^`]*)?`)")
"""Matches a text in backticks, unless it is a key of the inventory."""
_QUOTED = r'`[^`]*`|"[^"]*"|\([^()]*\)'
_VERB = re.compile(r"(?:^|\s)((?:(?:then|or|and) )?(?:run|see|check)|then|or|and)$", re.I)
"""The words before a command that go into the column of the labels."""
_END_OF_CLAUSE = re.compile(", (?=then|and|or|if)")  # ends the row of a sentence's last command
_BEFORE_NEXT_COMMAND = re.compile(r", (?=then)|(?<=,) | (?=(?:or|and|then)\b|\()")
_NAMES_NODE = re.compile("`(?!logs )")  # a command other than `logs`
_PUNCTUATION = " ,.:;"


def problem_and_fix(advice: Coded) -> tuple[str, str]:
    """Split advice in two. If `advice.fix` is not set, the fix begins at the first later clause with a command."""
    if advice.fix:
        return advice[: -len(advice.fix)].rstrip(_PUNCTUATION), advice[-len(advice.fix) :]
    first, *clauses = _split(advice, "[.:;] ")
    for number, clause in enumerate(clauses):
        if _COMMAND.search(clause):
            return "".join((first, *clauses[:number])).rstrip(_PUNCTUATION), "".join(clauses[number:])
    return advice, ""


def sentences(text: str) -> list[str]:
    return [sentence.rstrip(". ") for sentence in _split(text, r"\. ")]


def _split(text: str, boundary: str) -> list[str]:
    """Cut a text after each boundary that is not inside quotes or brackets."""
    ends = [match.end() for match in re.finditer(f"{_QUOTED}|({boundary})", text) if match[1]]
    return [text[start:end] for start, end in zip((0, *ends), (*ends, None), strict=True)]


def rows(fixes: Sequence[str], advised: set[str]) -> Iterator[tuple[str, str]]:
    """Yield a label and a text for each row. `advised` collects the commands shown so far, which are not repeated.

    The fixes differ only in their node, so each fix after the first adds only the commands for its node.
    """
    first_rows, *later_fixes = (list(_fix_rows(fix)) for fix in fixes or [""])
    new_rows = (row for rows in later_fixes for row in rows if row not in first_rows)
    commands = [(label, text) for label, text in new_rows if _NAMES_NODE.match(text)]
    for number, (label, text) in enumerate((*first_rows, *commands)):
        yield label or ("" if number else "fix"), _abbreviate_repeat(text, advised)


def _abbreviate_repeat(text: str, advised: set[str]) -> str:
    """Shorten a task that was already advised to "(as above)". A shell command stays: it may be for another host."""
    command = _COMMAND.match(text)
    if command is None or text.startswith("`sudo "):
        return text
    if command[1] in advised:
        return f"{command[1].strip('`').split()[0]} (as above){text[command.end() :]}"
    advised.add(command[1])
    return text


def _fix_rows(fix: str) -> Iterator[tuple[str, str]]:
    """Split a fix into rows. The words after a command stay in its row, up to the end of their clause."""
    for sentence in _split(fix, "[.;] "):
        lead, *parts = _COMMAND.split(sentence.rstrip(". ;"))  # then commands and texts alternate
        for number, (command, after) in enumerate(zip(parts[::2], parts[1::2], strict=True), 1):
            verb = _VERB.search(lead.rstrip())
            words = (lead[: verb.start()] if verb else lead).strip()
            if verb and verb[1].startswith("then"):
                words = words.rstrip(",")
            if words:
                yield "", words
            is_last = 2 * number == len(parts)
            cut = (_END_OF_CLAUSE if is_last else _BEFORE_NEXT_COMMAND).search(after)
            tail, lead = (after[: cut.start()], after[cut.end() :]) if cut else (after, "")
            yield verb[1].lower() if verb else "", f"{command}{tail}"
        if lead:
            yield "", lead
