"""YAML read into plain data, with the line and column of every key and value.

YAML 1.1 has traps that an inventory must not fall into: a repeated key silently wins, 3.10 is
the number 3.1, 0755 is 493, 12:30 is 750. Here repeated keys are reported, only decimal
numbers are read as numbers, and the text as written is kept for messages.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import yaml

LIMIT_DEPTH = 30
LIMIT_NODES = 50_000  # counted after aliases are expanded: one screen can expand to a billion YAML nodes

Path = tuple[str | int, ...]  # the keys and list indexes that lead to a value
INT = re.compile(r"[+-]?(0|[1-9][0-9]*)")
FLOAT = re.compile(r"[+-]?[0-9]+\.[0-9]*")


@dataclass(frozen=True)
class InventoryFault:
    """A mistake whose line and column have not been looked up yet."""

    path: Path
    text: str
    key: bool = False
    """Whether the mistake is in the key rather than in its value."""


@dataclass(frozen=True)
class Mistake:
    """One thing wrong with the file: where (counted from 1) and what."""

    line: int
    column: int
    text: str
    is_syntax_error: bool = False  # the rest of the file was then not read


@dataclass
class Tree:
    """The data of a document and where each part of it was written."""

    data: Any = None
    mistakes: list[Mistake] = field(default_factory=list)
    keys: dict[Path, tuple[int, int]] = field(default_factory=dict)  # line and column
    values: dict[Path, tuple[int, int]] = field(default_factory=dict)  # line and column
    spellings: dict[Path, str] = field(default_factory=dict)
    """The spelling of each scalar that YAML does not read as text, such as `3.10` or `yes`."""
    nodes_read: int = 0  # for `LIMIT_NODES`

    def at(self, path: Path, *, key: bool = False) -> tuple[int, int]:
        """Return line and column of the value (or its key), or of what encloses it."""
        if key and path in self.keys:
            return self.keys[path]
        while path not in self.values and path:
            path = path[:-1]
        return self.values.get(path, (1, 1))

    def copy_places(self, old: Path, new: Path) -> None:
        """Copy the lines, columns and spellings of everything below the path `old` to the path `new`."""
        tables: tuple[dict[Path, Any], ...] = (self.keys, self.values, self.spellings)
        for table in tables:
            for path, entry in list(table.items()):
                if path[: len(old)] == old:
                    table[new + path[len(old) :]] = entry

    def mistake(self, path: Path, text: str, *, key: bool = False) -> Mistake:
        return Mistake(*self.at(path, key=key), text)

    def locate(self, fault: InventoryFault) -> Mistake:
        """Give a fault its line and column."""
        return self.mistake(fault.path, fault.text, key=fault.key)


def staying(data: object, section: str) -> Mapping[str, object]:
    """Return the entries of `nodes` or `clients` that do not have `remove: true`."""
    entries = mapping(data, section)
    return {name: entry for name, entry in entries.items() if not mapping(entries, name).get("remove")}


def mapping(data: object, key: str) -> Mapping[str, object]:
    """Return the map under a key; an empty one if the data has another shape."""
    value = data.get(key) if isinstance(data, Mapping) else None
    return value if isinstance(value, Mapping) else {}


class TooLarge(Exception):
    """The document is deeper or larger than any inventory."""


def parse(text: str) -> Tree:
    """Read one YAML document; errors are collected in `mistakes`, not raised."""
    tree = Tree()
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # the faster one, if PyYAML has it
    try:
        _refuse_deep_nesting(yaml.parse(text, Loader=loader))
        root = yaml.compose(text, Loader=loader)
        tree.data = _walk(root, (), tree) if root is not None else None
    except yaml.MarkedYAMLError as error:
        tree.mistakes.append(_syntax_mistake(error, text))
    except yaml.YAMLError as error:
        tree.mistakes.append(
            Mistake(1, 1, f"invalid YAML: {' '.join(str(error).split())}", is_syntax_error=True)
        )
    except TooLarge as error:
        tree.mistakes.append(Mistake(line=1, column=1, text=str(error)))
    return tree


def _refuse_deep_nesting(events: Any) -> None:
    """Refuse deep nesting before the recursive composer meets it."""
    depth = 0
    for event in events:
        name = type(event).__name__
        if name.endswith("StartEvent"):
            depth += 1
        elif name.endswith("EndEvent"):
            depth -= 1
        if depth > LIMIT_DEPTH:
            raise TooLarge(f"nested more than {LIMIT_DEPTH} levels deep; expected an inventory")


def _syntax_mistake(error: yaml.MarkedYAMLError, text: str) -> Mistake:
    # An unclosed quote is reported at the end of the file, but the mistake is where it starts.
    is_open_quote = "quoted scalar" in (error.context or "")
    mark = (error.context_mark if is_open_quote else error.problem_mark) or error.context_mark
    line = mark.line + 1 if mark else 1
    column = mark.column + 1 if mark else 1
    problem = ", ".join(part for part in (error.context, error.problem) if part)
    line_text = "".join(text.splitlines()[line - 1 : line])  # empty after the end of the file
    hint = next((f"; {fix}" for words, fix in _HINTS.items() if words in problem), "")
    indentation = line_text.removesuffix(line_text.lstrip())
    if "\t" in indentation:
        hint = "; indent with spaces, not tabs"
    return Mistake(line, column, f"invalid YAML: {problem}{hint}", is_syntax_error=True)


_CHECK_INDENTATION = "check the indentation: all keys of a map must start in the same column"
_HINTS = {
    "mapping values are not allowed": _CHECK_INDENTATION,
    "did not find expected key": _CHECK_INDENTATION,
    "expected ',' or '}'": "inside {…}, put a value with braces or commas in quotes",
    "quoted scalar": "close the quotation mark that opens here",
    "could not find expected ':'": "expected `name: value`",
    "expected a single document": "`---` starts a second document; expected one inventory per file",
}
"""The usual fix for each message of the parser."""


def _walk(node: Any, path: Path, tree: Tree) -> Any:
    tree.nodes_read += 1
    if len(path) > LIMIT_DEPTH or tree.nodes_read > LIMIT_NODES:
        raise TooLarge("the aliases (`*name`) expand to too much data; expected an inventory")
    tree.values[path] = (node.start_mark.line + 1, node.start_mark.column + 1)
    if node.id == "mapping":
        return _read_mapping(node, path, tree)
    if node.id == "sequence":
        return [_walk(item, (*path, index), tree) for index, item in enumerate(node.value)]
    return _read_scalar(node, path, tree)


def _read_mapping(node: Any, path: Path, tree: Tree) -> dict[str, Any]:
    entries: dict[str, Any] = {}
    merged: dict[str, Any] = {}
    for key, value in node.value:
        place = (key.start_mark.line + 1, key.start_mark.column + 1)
        if key.tag == "tag:yaml.org,2002:merge":
            merged |= _read_merge(value, path, tree)
        elif key.id != "scalar":
            tree.mistakes.append(Mistake(*place, "a list or map is used as a key; expected a word"))
        elif key.value in entries:
            first_line, _ = tree.keys[(*path, key.value)]
            text = f"`{key.value}` is given twice, first on line {first_line}; remove one"
            tree.mistakes.append(Mistake(*place, text))
        else:
            if key.tag != "tag:yaml.org,2002:str":
                text = f'YAML does not read the key {key.value} as text; put it in quotes: "{key.value}"'
                tree.mistakes.append(Mistake(*place, text))
            tree.keys[(*path, key.value)] = place
            entries[key.value] = _walk(value, (*path, key.value), tree)
    return merged | entries  # the map's own keys win over those from `<<`


def _read_merge(node: Any, path: Path, tree: Tree) -> dict[str, Any]:
    """Follow a merge key `<<`: one map or a list of maps, earlier ones winning."""
    sources = node.value if node.id == "sequence" else [node]
    merged: dict[str, Any] = {}
    for source in reversed(sources):
        if source.id == "mapping":
            merged |= _walk(source, path, tree)
        else:
            place = (source.start_mark.line + 1, source.start_mark.column + 1)
            tree.mistakes.append(Mistake(*place, "`<<` can only merge maps; expected a map"))
    return merged


def _read_scalar(node: Any, path: Path, tree: Tree) -> Any:
    kind = node.tag.rpartition(":")[2]  # `tag:yaml.org,2002:int` gives `int`
    text = node.value
    if kind == "str":
        return text
    tree.spellings[path] = text
    if kind == "null":
        return None
    if kind == "bool":
        return text.lower() in ("true", "yes", "on")
    if kind == "int" and INT.fullmatch(text) and len(text) < 20:
        return int(text)
    if kind == "float" and FLOAT.fullmatch(text) and len(text) < 20:
        return float(text)
    return text  # such as 0755, 12:30, a date, or a very long number
