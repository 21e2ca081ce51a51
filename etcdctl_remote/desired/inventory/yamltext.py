"""Which characters of a YAML text to replace so that one entry of a map comes, goes or changes.

Nothing else of the text is touched: comments, order, quotes and layout stay. What a comment belongs to is a
guess; here those on the lines of an entry go with it, and one directly above only if it names that entry
and no other: it may as well head a group.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from .init import quoted

if TYPE_CHECKING:
    from yaml.nodes import MappingNode, Node, ScalarNode


@dataclass(frozen=True)
class Cut:
    """Characters from `start` to `end`, and what comes in their place."""

    start: int
    end: int
    text: str = ""


@dataclass(frozen=True)
class Entry:
    """One key of a map and where it stands in the text: the key, and all of it."""

    key: ScalarNode
    value: Node
    start: int
    end: int


def applied(text: str, cuts: Iterable[Cut]) -> str:
    """Make the cuts, which do not overlap."""
    for cut in sorted(cuts, key=lambda cut: (cut.start, cut.end), reverse=True):
        text = text[: cut.start] + cut.text + text[cut.end :]
    return text


def entries(node: MappingNode) -> list[Entry]:
    """List what a map itself holds, without what it merges."""
    return [
        Entry(key, value, key.start_mark.index, max(key.end_mark.index, _end(value)))
        for key, value in node.value
        if isinstance(key.value, str) and key.tag != "tag:yaml.org,2002:merge"
    ]


def _end(node: Node) -> int:
    """Return where the last word of a node ends: the mark of a block lies behind the comments that follow."""
    if not isinstance(node.value, list) or not node.value or getattr(node, "flow_style", False):
        return int(node.end_mark.index)
    last = node.value[-1]
    return max(map(_end, last if isinstance(last, tuple) else (last,)))


def reworded(scalar: ScalarNode, word: str) -> Cut:
    """Replace a scalar, in the quotes it has."""
    mark = scalar.style if scalar.style in ("'", '"') else ""
    new = f"{mark}{word}{mark}" if mark else quoted(word)
    return Cut(scalar.start_mark.index, scalar.end_mark.index, new)


def dropped(text: str, node: MappingNode, name: str) -> list[Cut]:
    """Take an entry out."""
    all_of_it = entries(node)
    index = next(at for at, entry in enumerate(all_of_it) if entry.key.value == name)
    if node.flow_style:
        return _dropped_flow(text, all_of_it, index)
    names = {entry.key.value for entry in all_of_it}
    return [_dropped_block(text, all_of_it[index], names - {name})]


def inserted(text: str, node: MappingNode, line: str) -> list[Cut]:
    """Put an entry as it is spelled behind the last one."""
    *others, last = entries(node)
    if node.flow_style:
        return _added_flow(text, last, line)
    newline = _newline(text)
    end = _behind(text, last)
    apart = newline if others and _blank(text, _above(text, _line(text, last.start))) else ""
    first = "" if text[:end].endswith("\n") else newline
    return [Cut(end, end, f"{first}{apart}{_indent(text, last.start)}{line}{newline}")]


def listed(words: Iterable[str]) -> str:
    """Spell a list in one line."""
    return f"[{', '.join(map(quoted, words))}]"


def relisted(text: str, entry: Entry, line: str) -> list[Cut]:
    """Give a key another list, in one line; nothing where comments stand inside the old one."""
    start = entry.value.start_mark.index
    return [] if "#" in text[start : entry.end] else [Cut(start, entry.end, line)]


def _newline(text: str) -> str:
    return "\r\n" if "\r\n" in text else "\n"


def _dropped_block(text: str, entry: Entry, others: set[str]) -> Cut:
    start, end = _line(text, entry.start), _behind(text, entry)
    above = _comments_above(text, start)
    words = set(re.findall(r"[\w.-]*\w", text[above:start]))
    if entry.key.value in words and not words & others:
        start = above
    before = text[_previous(text, start) : start]
    if not before.strip() or before.rstrip().endswith(":"):
        end = _next(text, end) if _blank(text, end) else end
    return Cut(start, end)


def _dropped_flow(text: str, all_of_it: list[Entry], index: int) -> list[Cut]:
    entry = all_of_it[index]
    comma = re.compile(r"[ \t]*,[ \t]*").match(text, entry.end)
    end = comma.end() if comma else entry.end
    rest = re.compile(r"[ \t]*(#[^\n]*)?\r?(\n|\Z)").match(text, end)
    start = _line(text, entry.start)
    if rest and not text[start : entry.start].strip():
        return [Cut(start, rest.end())]
    if comma or not index:
        return [Cut(entry.start, end)]
    before = all_of_it[index - 1].end
    return [Cut(before, entry.end)]


def _added_flow(text: str, last: Entry, line: str) -> list[Cut]:
    start = _line(text, last.start)
    newline = _newline(text)
    if text[start : last.start].strip():
        return [Cut(last.end, last.end, f", {line}")]
    rest = re.compile(r"(?P<comma>[ \t]*,)?[ \t]*(#[^\n]*)?\r?\n").match(text, last.end)
    new = f"{text[start : last.start]}{line}"
    if rest is None:
        return [Cut(last.end, last.end, f",{newline}{new}")]
    if rest["comma"]:
        return [Cut(rest.end(), rest.end(), f"{new},{newline}")]
    return [Cut(last.end, last.end, ","), Cut(rest.end(), rest.end(), f"{new}{newline}")]


def _line(text: str, at: int) -> int:
    """Return where the line of this character begins."""
    return text.rfind("\n", 0, at) + 1


def _next(text: str, at: int) -> int:
    """Return where the line behind this one begins, or the end of the text."""
    found = text.find("\n", at)
    return len(text) if found < 0 else found + 1


def _previous(text: str, start: int) -> int:
    return _line(text, max(start - 1, 0))


def _column(text: str, at: int) -> int:
    return at - _line(text, at)


def _indent(text: str, at: int) -> str:
    return " " * _column(text, at)


def _blank(text: str, start: int) -> bool:
    """Whether there is a line here, and nothing in it."""
    return start < len(text) and not text[start : _next(text, start)].strip()


def _above(text: str, start: int) -> int:
    """Return where the line above an entry and the comments on top of it begins."""
    return _previous(text, _comments_above(text, start))


def _comments_above(text: str, start: int) -> int:
    """Return where the comments directly above this line begin, those indented as it is."""
    key = re.compile(r"[ \t]*").match(text, start)
    lead = (key[0] if key else "") + "#"
    while start and text.startswith(lead, _previous(text, start)):
        start = _previous(text, start)
    return start


def _behind(text: str, entry: Entry) -> int:
    """Return where the lines of an entry end, with comments that are indented deeper than its key."""
    last = text[entry.start : entry.end].rstrip()
    end = _next(text, entry.start + len(last))
    deeper = re.compile(rf"{_indent(text, entry.start)}[ \t]+#[^\n]*(\n|\Z)")
    while found := deeper.match(text, end):
        end = found.end()
    return end
