"""From the text of `inventory.yaml` to a `ClusterSpec`, or to all of its mistakes at once.

Three checks run on the same tree, and none stops the others: YAML itself, the schema (types,
names, addresses), and the checks across keys. Every mistake keeps its line and column.
"""

import re
from collections.abc import Collection, Iterable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pydantic

from ... import errors
from ...local import presence
from ...local.installed import page
from ...values.secret import redact_quotes
from ..etcd import settings
from ..etcd.owned import OWNED
from . import checks, node_forms, schema, yamltree
from .build_spec import cluster_spec
from .encoding import decode_text, read_bounded
from .model import ClusterSpec, Version
from .suggest import did_you_mean
from .value_checks import EXAMPLE_NODES
from .yamltree import Mistake, Tree

MAX_INVENTORY_BYTES = 1 << 20  # even a thousand nodes with their own settings need less
HINT = f"fix the inventory; {page('docs/inventory.md')} describes every key"


class ExampleInventory(errors.UsageError):
    """A node still has an example address, to which no task may connect."""


def load(path: Path) -> ClusterSpec:
    """Read an inventory file; UsageError lists everything wrong with it. An example is refused."""
    cluster = parse(_read_text(path), path)
    _refuse_example(cluster)
    return cluster


def _refuse_example(cluster: ClusterSpec) -> None:
    """Refuse an inventory in which a node has an example address, and say what to edit."""
    unedited = [
        f"{node.name} ({address})"
        for node in cluster.nodes
        for address in EXAMPLE_NODES.values()
        if address in (node.address, node.host, node.advertise)
    ]
    if not unedited:
        return
    path = cluster.source
    labs = sorted(path.parent.glob(".lab/*/inventory.yaml"))
    other = f"use the lab in this folder with -i {labs[0]}" if labs else "choose another inventory with -i"
    raise ExampleInventory(
        f"{path} still has example addresses: {', '.join(unedited)}",
        f"edit {path}: write your own hosts' addresses under `nodes`. Or {other}",
    )


def refuse_unknown(nodes: Collection[str], cluster: ClusterSpec) -> None:
    """Refuse names of nodes that the inventory does not have."""
    names = [node.name for node in cluster.nodes]
    refuse_retired(set(nodes) - set(names), cluster)
    if unknown := sorted(set(nodes) - set(names)):
        raise errors.UsageError(
            f"--node {', '.join(unknown)}: no such node in the inventory",
            f"choose from: {', '.join(names)}; repeat --node NAME for several nodes",
        )


def refuse_retired(nodes: Collection[str], cluster: ClusterSpec) -> None:
    if marked := [node.name for node in cluster.retired_nodes if node.name in nodes]:
        raise errors.UsageError(
            f"{', '.join(marked)}: has `remove: true` in {cluster.source.name}, so this task cannot name it",
            "take the mark away, or run `deploy` to remove the node",
        )


def mistakes_at(path: Path, releases: Iterable[Version], without: str = "") -> list[str]:
    """List the mistakes that an inventory would have at each of these versions, with the setting `without` removed."""
    text = _read_text(path)
    parse(text, path)  # called only to raise if the inventory is invalid as it is
    tree = read_tree(text)
    (tree.data.get("settings") or {}).pop(without, None)
    first_by_place: dict[tuple[int, int], Mistake] = {}  # one mistake for each line and column
    for version in releases:
        tree.data["version"] = str(version)
        mistakes, _ = checks.mistakes(tree)
        for mistake in mistakes:
            with_version = replace(mistake, text=f"etcd {version}: {mistake.text}")
            first_by_place.setdefault((mistake.line, mistake.column), with_version)
    return list(_mistake_lines(path, first_by_place.values()))


def _read_text(path: Path) -> str:
    try:
        text, _ = decode_text(read_bounded(path, MAX_INVENTORY_BYTES))
    except FileNotFoundError as error:
        hint = "give its path with -i, or create one with `init`"
        raise errors.UsageError(f"{path}: inventory file not found", hint) from error
    except UnicodeDecodeError as error:
        raise errors.UsageError(f"{path}:{_describe_bad_byte(error)}", "save it as UTF-8") from error
    except OSError as error:
        raise errors.UsageError(f"{path}: cannot be read: {error.strerror}") from error
    return text


def _describe_bad_byte(error: UnicodeDecodeError) -> str:
    """Say where a file is not valid text, for example at an umlaut in an old code page, or in a binary file."""
    before = error.object[: error.start].decode(error.encoding, "replace")
    line = before.count("\n") + 1
    column = len(before) - before.rfind("\n")
    return f"{line}:{column}: not {error.encoding.upper()} text (byte {error.start}); expected YAML"


def refuse_ansible(path: Path, task: str, name: str) -> None:
    """Refuse if the file that `task` is to write is an Ansible inventory, and advise the command that was meant."""
    from . import ansible  # noqa: PLC0415 (its advice needs the code that writes inventories)

    try:
        text = _read_text(path) if presence.is_file(path) else ""
    except errors.UsageError:
        return
    data = read_tree(text).data
    if not isinstance(data, dict) or "version" not in data:  # it is not one of our inventories
        ansible.refuse(text, data, path, task, name)


def parse(text: str, path: Path) -> ClusterSpec:
    """Read the text of an inventory; `path` names it in messages and anchors relative paths."""
    tree = read_tree(text)
    if not isinstance(tree.data, dict) or "version" not in tree.data:
        from . import ansible  # noqa: PLC0415 (its advice needs the code that writes inventories)

        ansible.refuse(text, tree.data, path)
    if not isinstance(tree.data, dict):
        if not tree.mistakes:
            tree.mistakes.append(Mistake(1, 1, "not an inventory; expected `cluster`, `version` and `nodes`"))
        raise _bad_inventory(path, _with_paste_errors(tree.mistakes, text))
    if as_typed := tree.spellings.get(("version",)):  # YAML has read it as no text, such as the number 3.6
        tree.data["version"] = as_typed  # or the schema would advise quotes, which do not make 3.6 valid
    model, schema_mistakes = _validate(tree)
    mistakes_across_keys, warnings = checks.mistakes(tree)
    mistakes = tree.mistakes + schema_mistakes + mistakes_across_keys
    if mistakes or model is None:
        raise _bad_inventory(path, _with_paste_errors(mistakes, text))
    return cluster_spec(model, path, tuple(_mistake_lines(path, warnings)))


def read_tree(text: str) -> Tree:
    """Read the YAML of an inventory, and normalise `nodes`."""
    tree = yamltree.parse(text)
    node_forms.normalise(tree)
    return tree


def _with_paste_errors(mistakes: Iterable[Mistake], text: str) -> list[Mistake]:
    from .paste_errors import replace_symptoms  # noqa: PLC0415 (only for a bad inventory)

    return replace_symptoms(mistakes, text)


def _bad_inventory(path: Path, mistakes: list[Mistake]) -> errors.UsageError:
    error = errors.BadInventory("\n".join(_mistake_lines(path, mistakes)), HINT)
    error.mistakes = tuple(_printable(redact_quotes(mistake.text)) for mistake in mistakes)
    return error


def _mistake_lines(path: Path, mistakes: Iterable[Mistake]) -> Iterable[str]:
    ordered = sorted(mistakes, key=lambda mistake: (mistake.line, mistake.column))
    return dict.fromkeys(  # drops repeated lines
        f"{path}:{mistake.line}:{mistake.column}: {_printable(redact_quotes(mistake.text))}"
        for mistake in ordered
    )


def _printable(text: str) -> str:
    """Escape control characters, so that text quoted from a file cannot control the terminal."""
    return "".join(char if char.isprintable() else repr(char)[1:-1] for char in text)


def _validate(tree: Tree) -> tuple[schema.Inventory | None, list[Mistake]]:
    try:
        return schema.Inventory.model_validate(tree.data), []
    except pydantic.ValidationError as error:
        return None, [_mistake(tree, details, schema.Inventory) for details in error.errors()]


def _mistake(tree: Tree, error: Any, model: type[schema.Inventory]) -> Mistake:
    """Turn one of pydantic's errors into a sentence: what is wrong; what was expected."""
    loc = _path_in_file(tree, tuple(error["loc"]))  # such as ("nodes", "n1", "address")
    kind = error["type"]
    key = str(loc[-1]) if loc else ""
    if kind == "extra_forbidden":
        valid_keys = _keys(model, loc[:-1])
        move_advice = _advise_move(model, key, loc)
        hint = move_advice or did_you_mean(key, valid_keys, f"one of {', '.join(valid_keys)}")
        return tree.mistake(loc, f"unknown key `{key}`; {hint}", key=True)
    if kind == "missing":
        return tree.mistake(loc[:-1], f"`{key}` is missing; expected {_key_description(model, loc)}")
    if kind == "value_error":
        return tree.mistake(loc, str(error["ctx"]["error"]), key="[key]" in error["loc"])
    while loc and loc not in tree.values:  # go up to the nearest value that the file has
        loc = loc[:-1]
    expected = _describe_expected(error, written=tree.spellings.get(loc, ""))
    return tree.mistake(loc, f"{_describe_value(tree, loc)}; expected {expected}")


def _path_in_file(tree: Tree, loc: tuple[str | int, ...]) -> tuple[str | int, ...]:
    """Drop what pydantic adds to a path: the names of union branches, and `[key]` for an error in a key."""
    path: tuple[str | int, ...] = ()
    for part in loc:
        if part == "[key]":
            continue
        may_be_key = (*path, part) in tree.values or path in ((), *_SECTIONS) or part == loc[-1]
        is_branch_name = part in _BRANCHES or str(part).startswith(("list[", "dict[", "function-"))
        if may_be_key and not is_branch_name:
            path = (*path, part)
    return path


_SECTIONS = tuple(  # the paths below which a key is kept even if the file does not have it
    (name,)
    for name in ("nodes", "ssh", "release", "paths", "ports", "listen", "tls", "pki", "backup", "clients")
)
_BRANCHES = frozenset({"str", "int", "float", "bool", "none"})  # pydantic's names for union branches


def _describe_value(tree: Tree, path: tuple[str | int, ...]) -> str:
    """Describe the value at this path as the file spells it, such as "`port` is a list"."""
    value: Any = tree.data
    for part in path:
        value = value[part]
    name = f"`{path[-1]}`" if path else "the file"
    if path and isinstance(path[-1], int):
        name = f"item {path[-1] + 1} of `{path[-2]}`"
    kinds = {dict: "a map", list: "a list", str: f"the text {value!r}", type(None): "empty"}
    return f"{name} is {kinds.get(type(value)) or tree.spellings.get(path, value)}"


def _describe_expected(error: Any, written: str) -> str:
    kind = error["type"]
    context = error.get("ctx", {})
    if kind == "string_type":
        value = error["input"]
        return f'text: write it in quotes, "{written}"' if isinstance(value, int | float) else "text"
    kinds = {
        "int_type": "a whole number",
        "float_type": "a number",
        "bool_type": "true or false",
        "list_type": "a list: [a, b]",
        "dict_type": "a map: indented lines of `name: value`",
        "model_type": "a map: indented lines of `name: value`",
        "too_short": "at least one",
    }
    if kind in kinds:
        return kinds[kind]
    if kind == "literal_error":
        return str(context["expected"]).replace("'", "")
    bounds = {"ge": "at least", "le": "at most", "gt": "more than", "max_length": "at most"}
    for bound, words in bounds.items():
        if bound in context:
            return f"{words} {context[bound]}"
    return str(error["msg"]).removeprefix("Input should be ")


def _keys(model: type[Any], path: tuple[str | int, ...]) -> list[str]:
    """List the keys that the schema allows in the map at this path."""
    fields = model.model_fields
    if not path:
        return [field.alias or name for name, field in fields.items()]
    inner = _submodel(fields[str(path[0])].annotation) if path[0] in fields else None
    # Below these keys comes the name of a node, client or host, which is skipped.
    rest = path[2:] if path[0] in ("nodes", "clients", "hosts") else path[1:]
    return _keys(inner, rest) if inner else []


def _submodel(annotation: Any) -> type[Any] | None:
    """Find the model inside `Node`, `dict[Name, Member]` and the like."""
    if hasattr(annotation, "model_fields"):
        return annotation  # type: ignore[no-any-return]
    inner = [_submodel(part) for part in getattr(annotation, "__args__", ())]
    return next((model for model in inner if model), None)


def _advise_move(model: type[Any], key: str, loc: tuple[str | int, ...]) -> str:
    """Say where a misplaced key belongs: in the only section at this level that has it, or else at the top level."""
    parent = loc[:-1]
    keys_by_section = {section: _keys(model, (*parent, section)) for section in _keys(model, parent)}
    sections = [section for section, keys in keys_by_section.items() if key in keys]
    top_level_field = model.model_fields.get(key) if parent else None
    if len(sections) == 1:
        aside = (
            f" (at the top level, `{key}` is the {top_level_field.description})" if top_level_field else ""
        )
        return f"move it under `{sections[0]}`{aside}"
    section, _, inner = re.sub("[-_.]", " ", key, count=1).partition(" ")  # `ssh_user` gives ssh and user
    if inner in keys_by_section.get(section, ()):
        return f"write it as `{inner}` under `{section}`"
    if top_level_field:
        return "move it to the top level"
    is_setting = "settings" in keys_by_section and key in settings.flags() and key not in OWNED
    return "move it under `settings`" if is_setting else ""


def _key_description(model: type[Any], loc: tuple[str | int, ...]) -> str:
    fields = model.model_fields if len(loc) == 1 else {}
    field = fields.get(str(loc[-1]))
    return str(field.description) if field else "it here"  # the message then ends with "expected it here"
