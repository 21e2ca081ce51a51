"""Text edits that add, remove or change one entry of a YAML map.

The rest of the text keeps its comments, order, quotes and layout; a removed entry takes only the comments on its lines.
A `Node` is PyYAML's, and knows its place in the text. Flow style is `{a: 1}` or `[a, b]`; block style is indented lines.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from yaml.nodes import MappingNode, Node, ScalarNode

from .init import quote_yaml

_COMMA = re.compile(r"[ \t]*,[ \t]*")


@dataclass(frozen=True)
class TextEdit:
    """The characters from `start` to `end`, and their replacement."""

    start: int
    end: int
    text: str = ""


@dataclass(frozen=True)
class MapEntry:
    """One key of a map with its value, and where the entry starts and ends in the text."""

    key: ScalarNode
    value: Node
    start: int
    end: int


def apply_edits(text: str, edits: Iterable[TextEdit]) -> str:
    """Return the text after these edits, which must not overlap. The last goes first, so that no position shifts."""
    for edit in sorted(edits, key=lambda edit: (edit.start, edit.end), reverse=True):
        text = text[: edit.start] + edit.text + text[edit.end :]
    return text


def entries(node: MappingNode) -> list[MapEntry]:
    """List the entries written in a map, without those that a merge key `<<` brings in."""
    return [
        MapEntry(key, value, key.start_mark.index, max(key.end_mark.index, _end(value)))
        for key, value in node.value
        if isinstance(key.value, str) and key.tag != "tag:yaml.org,2002:merge"
    ]


def find_entry(node: Node | None, key: str) -> MapEntry | None:
    """Find a key of a map; None if it is missing, or the node is no map."""
    written = entries(node) if isinstance(node, MappingNode) else []
    return next((entry for entry in written if entry.key.value == key), None)


def items(text: str, node: Node) -> list[MapEntry]:
    """List the items of a list of maps, each as an entry with its first key. In block style, an item starts at its dash."""
    flow = getattr(node, "flow_style", False)
    maps = []
    for item in node.value:
        first_key, _ = item.value[0]
        start = item.start_mark.index
        if not flow:
            start = text.rfind("-", 0, start)
        maps.append(MapEntry(first_key, item, start, _end(item)))
    return maps


def _end(node: Node) -> int:
    """Return where the last word of a node ends. A block's own end mark comes after the comments that follow it."""
    if not isinstance(node.value, list) or not node.value or getattr(node, "flow_style", False):  # no block
        return int(node.end_mark.index)
    last = node.value[-1]
    return max(map(_end, last if isinstance(last, tuple) else (last,)))  # a map holds (key, value) pairs


def replace_value(scalar: ScalarNode, word: str) -> TextEdit:
    """Replace a scalar, and keep its style of quotes."""
    quote = scalar.style if scalar.style in ("'", '"') else ""
    new = f"{quote}{word}{quote}" if quote else quote_yaml(word)
    return TextEdit(scalar.start_mark.index, scalar.end_mark.index, new)


def replace_node(node: Node, text: str) -> TextEdit:
    return TextEdit(node.start_mark.index, _end(node), text)


def remove_key(text: str, node: Node, entry: MapEntry) -> TextEdit:
    """Remove an entry from its map or list: its lines in block style, or the entry and its comma in flow style."""
    if getattr(node, "flow_style", False):
        comma = _COMMA.match(text, entry.end)
        return TextEdit(entry.start, comma.end() if comma else entry.end)
    line_start = text.rfind("\n", 0, entry.start) + 1
    return TextEdit(line_start, _line_end(text, entry))


def insert_entry(text: str, node: MappingNode, after: MapEntry, line: str) -> TextEdit:
    """Insert the text of an entry after another entry of a map."""
    if node.flow_style:
        return TextEdit(after.end, after.end, f", {line}")
    newline = "\r\n" if "\r\n" in text else "\n"
    indent = " " * after.key.start_mark.column
    end = _line_end(text, after)
    separator = "" if text[:end].endswith("\n") else newline  # the file may lack its last line break
    return TextEdit(end, end, f"{separator}{indent}{line}{newline}")


def set_values(text: str, node: MappingNode, values: Mapping[str, object]) -> list[TextEdit]:
    """Give keys of a map these values, which need no quotes. New keys follow its last one."""
    found = {key: find_entry(node, key) for key in values}
    edits = [replace_node(entry.value, str(values[key])) for key, entry in found.items() if entry]
    new_lines = [f"{key}: {values[key]}" for key, entry in found.items() if not entry]
    for last in entries(node)[-1:]:
        # Edits at one place are applied in their order, each before the earlier ones.
        edits += (insert_entry(text, node, last, line) for line in reversed(new_lines))
    return edits


def flow_list(words: Iterable[str]) -> str:
    """Spell a list in one line."""
    return f"[{', '.join(map(quote_yaml, words))}]"


def replace_list(text: str, entry: MapEntry, line: str) -> list[TextEdit]:
    """Give a key another list, on one line. Return no edit if the old list has comments inside."""
    start = entry.value.start_mark.index
    return [] if "#" in text[start : entry.end] else [TextEdit(start, entry.end, line)]


def _line_end(text: str, entry: MapEntry) -> int:
    """Return where the line after an entry starts, or the end of the text."""
    newline = text.find("\n", len(text[: entry.end].rstrip()))
    return len(text) if newline < 0 else newline + 1
