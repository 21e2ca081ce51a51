"""Lay out a fix as rows of a label and a text, so that each command begins a line of its own. Pure.

"free some space, then run `start` or `deploy`" becomes:

    fix        free some space
    then run   `start`
    or         `deploy`
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ....values.codes import Coded

_INVENTORY_KEYS = (
    "address|advertise|attach|auth|clients|names|nodes|paths|pki|ports|service|settings|ssh|tls|version"
)
_COMMAND = re.compile(rf"(`(?!(?:{_INVENTORY_KEYS})[.`])[a-z][a-z.-]*(?: [^`]*)?`)")
"""A command in backticks, such as `start --node n1`; but not a key of the inventory, such as `ports.peer`."""
_QUOTED_OR_BRACKETED = r'`[^`]*`|"[^"]*"|\([^()]*\)'
_BRACKET_WITH_COMMAND = re.compile(r" \((`[^`]*` (?:`[^`]*`|[^()`])*)\)")
"""A remark such as "(`du` shows why)". It becomes a clause, or its bracket would be alone in a row."""
_LABEL_AT_END = re.compile(r"(?:^|\s)(?P<label>(?:(?:then|or|and) )?(?:run|see|check)|then|or|and)$", re.I)
# Where a command's row ends: after the last command at ", then" or the like; between two also at any comma, "or" or "(".
_BREAK_AFTER_LAST_COMMAND = re.compile(", (?=then|and|or|if)")
_BREAK_BETWEEN_COMMANDS = re.compile(r", (?=then)|(?<=,) | (?=(?:or|and|then)\b|\()")
_ANY_COMMAND_BUT_LOGS = re.compile("`(?!logs )")
_PUNCTUATION = " ,.:;"


class FixRow(NamedTuple):
    label: str
    text: str


def problem_and_fix(advice: Coded) -> tuple[str, str]:
    """Split advice in two. Without `advice.fix`, the problem is the first clause, and any more before one with a command."""
    if advice.fix:
        fix_length = len(advice.fix)  # the advice ends with its fix
        return advice[:-fix_length].rstrip(_PUNCTUATION), advice[-fix_length:]
    clauses = _split(advice, "[.:;] ")
    for index, clause in enumerate(clauses):
        if index > 0 and _COMMAND.search(clause):
            return "".join(clauses[:index]).rstrip(_PUNCTUATION), "".join(clauses[index:])
    return advice, ""


def sentences(text: str) -> list[str]:
    return [sentence.rstrip(". ") for sentence in _split(text, r"\. ")]


def _split(text: str, boundary: str) -> list[str]:
    """Cut a text after each match of the pattern `boundary` that is not inside quotes or brackets."""
    matches = re.finditer(f"{_QUOTED_OR_BRACKETED}|(?P<boundary>{boundary})", text)
    ends = [match.end() for match in matches if match["boundary"]]
    return [text[start:end] for start, end in zip((0, *ends), (*ends, None), strict=True)]


def rows(fixes: Sequence[str], advised: set[str]) -> Iterator[FixRow]:
    """Lay out the fixes of one finding. `advised` collects the commands shown so far, which are not repeated.

    The fixes differ only in their node, so each fix after the first adds only the commands for its node, without `logs`.
    """
    if not fixes:
        return
    first_rows = list(_fix_rows(fixes[0]))
    later_rows = [row for fix in fixes[1:] for row in _fix_rows(fix) if row not in first_rows]
    later_commands = [row for row in later_rows if _ANY_COMMAND_BUT_LOGS.match(row.text)]
    for index, row in enumerate(first_rows + later_commands):
        default_label = "fix" if index == 0 else ""
        yield FixRow(row.label or default_label, _abbreviate_repeat(row.text, advised))


def _abbreviate_repeat(text: str, advised: set[str]) -> str:
    """Shorten a task that was already advised to "(as above)". A shell command stays: it may be for another host."""
    match = _COMMAND.match(text)
    if match is None or text.startswith("`sudo "):
        return text
    command = match.group()
    if command in advised:
        task, *_flags = command.strip("`").split()
        return f"{task} (as above){text.removeprefix(command)}"
    advised.add(command)
    return text


def _fix_rows(fix: str) -> Iterator[FixRow]:
    """Split a fix into rows. The words after a command stay in its row, up to the end of their clause."""
    for sentence in _split(_BRACKET_WITH_COMMAND.sub(r"; \1", fix), "[.;] "):
        # `split` gives text, command, text, command, …, text. `unplaced` is the text that is in no row yet.
        unplaced, *commands_and_texts = _COMMAND.split(sentence.rstrip(". ;"))
        commands = commands_and_texts[::2]
        texts_after = commands_and_texts[1::2]
        for number, (command, text_after) in enumerate(zip(commands, texts_after, strict=True), 1):
            prose, label = _split_off_label(unplaced)
            if prose:
                yield FixRow(label="", text=prose)
            row_break = _BREAK_AFTER_LAST_COMMAND if number == len(commands) else _BREAK_BETWEEN_COMMANDS
            rest_of_row, *after_break = row_break.split(text_after, maxsplit=1)
            yield FixRow(label, command + rest_of_row)
            unplaced = "".join(after_break)
        if unplaced:
            yield FixRow(label="", text=unplaced)


def _split_off_label(text: str) -> tuple[str, str]:
    """Split the text before a command: "free some space, then run" gives "free some space" and "then run"."""
    match = _LABEL_AT_END.search(text.rstrip())
    if match is None:
        return text.strip(), ""
    prose = text[: match.start()].strip()
    if match["label"].startswith("then"):
        prose = prose.rstrip(",")
    return prose, match["label"].lower()
