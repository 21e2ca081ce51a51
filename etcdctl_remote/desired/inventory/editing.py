"""Change an inventory file in place, with its comments, order, quotes and layout.

The edited text is parsed again before it is written. It must be a valid inventory that differs from the old one
only in the intended change. Otherwise the file stays as it is, and the message says which line to change by hand. So an
edit that cannot find its place in the text simply has no `text_edits`, and fails that test.
"""

import copy
import os
import shutil
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Literal

import yaml
from yaml.nodes import MappingNode, ScalarNode

from ... import errors
from ...local import durable
from . import client_hosts, reader, value_checks, yaml_edits
from .encoding import Encoding, decode_text
from .init import quote_yaml
from .model import ScheduleSpec, Version
from .summary import written_schedule
from .yaml_edits import MapEntry, TextEdit, find_entry

Data = dict[str, Any]


@dataclass(frozen=True)
class Edit:
    """One change: its effect on the data, its place in the text, and how to make it by hand."""

    change_data: Callable[[Data], None]
    text_edits: Sequence[TextEdit]
    at: MapEntry | None  # the entry whose line an error names
    by_hand: str  # completes the advice "so that the file has …"


@dataclass(frozen=True)
class Document:
    """An inventory file as text, as data, and as PyYAML's tree, whose *marks* are positions in the text."""

    path: Path
    text: str
    data: Data
    root: MappingNode
    encoding: Encoding  # an edit keeps it

    def top(self, key: str) -> MapEntry | None:
        return find_entry(self.root, key)

    def node_entry(self, name: str) -> MapEntry | None:
        """Find a node's entry under `nodes`, which may be a map or a list; None if the node is not written there."""
        nodes = self.top("nodes")
        if nodes is None or _map_of(nodes):  # `nodes` is missing, or is a map
            return find_entry(_map_of(nodes), name)
        for item in yaml_edits.items(self.text, nodes.value):
            name_entry = find_entry(_map_of(item), "name")  # as in `- {name: n1, ip: …}`
            short_entry = find_entry(_map_of(item), name)  # as in `- n1: …`
            if name_entry and name_entry.value.value == name:
                return item
            if short_entry and not name_entry:
                return replace(short_entry, start=item.start, end=item.end)
        return None

    def node(self, name: str) -> MapEntry | None:
        """Find the place that a message about a node points to: its entry, or else the key `nodes`."""
        return self.node_entry(name) or self.top("nodes")


def refuse_uneditable(edit: Callable[..., bool], *args: Any) -> None:
    """Run `edit` as a trial, and refuse now if it would fail later, after hosts have been changed."""
    try:
        edit(*args, trial=True)
    except errors.Failed as problem:
        raise errors.Refused.unchanged(
            f"this task must edit the inventory at the end, and cannot: {problem.message}",
            "make the inventory editable, for example with block style and one key per line, then run the task again "
            f"({problem.hint})",
        ) from problem


def set_version(path: Path, version: Version, *, without: str = "", trial: bool = False) -> bool:
    """Write `version`, keeping its quotes; remove the setting named by `without`. Return whether the file changed.

    A `trial` writes nothing, and fails where the edit would.
    """
    document = read_document(path)
    edit = _top_level_edit(document, "version", str(version))
    if without in (document.data.get("settings") or {}):
        edit = _also_remove_setting(document, edit, without)
    elif Version.parse(document.data["version"]) == version:
        return False
    return _write(document, edit, trial=trial)


def _also_remove_setting(document: Document, edit: Edit, setting: str) -> Edit:
    """Extend an edit so that it removes a setting, and also the key `settings` if no other setting is left."""
    is_only_setting = len(document.data["settings"]) == 1

    def change_data(data: Data) -> None:
        edit.change_data(data)
        del data["settings"][setting]
        if is_only_setting:
            del data["settings"]

    parent = document.root if is_only_setting else _map_of(document.top("settings"))
    entry = find_entry(parent, "settings" if is_only_setting else setting)
    text_edits = [yaml_edits.remove_key(document.text, parent, entry)] if parent and entry else []
    return Edit(
        change_data,
        (*edit.text_edits, *text_edits),
        edit.at,
        f"{edit.by_hand}, and `settings` without `{setting}`",
    )


def set_schedule(path: Path, schedule: ScheduleSpec | Literal[False], *, trial: bool = False) -> bool:
    """Change `backup.schedule`, which the file has. A map keeps its layout, and the values that stay their spelling."""
    document = read_document(path)
    place = find_entry(_map_of(document.top("backup")), "schedule")
    old_map = _map_of(place)
    text = schedule_text(schedule)
    new = yaml.safe_load(text)
    text_edits = [yaml_edits.replace_node(place.value, text)] if place else []
    if old_map and old_map.value and schedule:
        before = written_schedule(reader.load(path).backup.schedule or ScheduleSpec())
        changed = {
            key: value for key, value in written_schedule(schedule).items() if before.get(key) != value
        }
        new = document.data["backup"]["schedule"] | changed
        text_edits = yaml_edits.set_values(document.text, old_map, changed)
    elif place and old_map and not old_map.flow_style:  # the value moves up to its key
        text_edits = [TextEdit(place.key.end_mark.index, place.end, f": {text}")]

    def change_data(data: Data) -> None:
        data["backup"]["schedule"] = new

    return _write(
        document, Edit(change_data, text_edits, place, f"`schedule: {text}` under `backup`"), trial=trial
    )


def schedule_text(schedule: ScheduleSpec | Literal[False]) -> str:
    """Spell the value of `backup.schedule` in its shortest form."""
    if not schedule:
        return "false"
    values = written_schedule(schedule)
    if values.keys() == {"every"}:
        return str(values["every"])
    return f"{{{', '.join(f'{key}: {value}' for key, value in values.items())}}}"


def set_cluster_id(path: Path, id: int) -> None:
    """Write the `cluster_id` of an attached cluster. It is missing if the cluster had not formed when it was attached."""
    document = read_document(path)
    edit = _top_level_edit(document, "cluster_id", f"{id:x}")
    # If the key is missing, insert it after `managed`. `by_hand` is the very line: `cluster_id: "…"`.
    if edit.at is None and (managed := document.top("managed")):
        insertion = yaml_edits.insert_entry(document.text, document.root, managed, edit.by_hand)
        edit = replace(edit, text_edits=[insertion], at=managed)
    _write(document, edit)


def _top_level_edit(document: Document, key: str, value: str) -> Edit:
    def change_data(data: Data) -> None:
        data[key] = value

    place = document.top(key)
    return Edit(change_data, _value_edits(place, value), place, f'{key}: "{value}"')


def drop_node(path: Path, name: str, *, trial: bool = False) -> bool:
    """Remove a node; return whether it was there. A client that runs on its host keeps the address and the login.

    Comments on its lines are removed too. A `trial` writes nothing, and fails where the edit would.
    """
    document = read_document(path)
    if name not in document.data["nodes"]:
        return False
    client_entries = client_hosts.standalone_entries(document.data, name)

    def change_data(data: Data) -> None:
        del data["nodes"][name]
        for client, host in client_entries.items():
            data["clients"][client]["hosts"][name] = host

    nodes = document.top("nodes")
    entry = document.node_entry(name)
    text_edits = [yaml_edits.remove_key(document.text, nodes.value, entry)] if nodes and entry else []
    text_edits += client_hosts.text_edits(document.root, name, client_entries)
    by_hand = [f"`nodes` without `{name}`"]
    by_hand += (
        f"`{client_hosts.host_as_yaml(name, host)}` in `clients.{client}.hosts`"
        for client, host in client_entries.items()
    )
    edit = Edit(change_data, text_edits, document.node(name), ", and ".join(by_hand))
    return _write(document, edit, trial=trial)


def set_address(
    path: Path, name: str, address: str, names: Sequence[str] | None = None, *, trial: bool = False
) -> bool:
    """Give a node another address, and other `names` if given; return whether the file changed.

    A node that is given by a DNS name keeps that name. A `trial` fails where the edit would.
    """
    document = read_document(path)
    node = document.data["nodes"].get(name)
    if value_checks.is_host_name(str(_address(node) or "")):
        address = str(_address(node))
    new_names = _names(node) if names is None else list(names)
    if (_address(node), _names(node)) == (address, new_names):
        return False

    def change_data(data: Data) -> None:
        node = data["nodes"].get(name)
        if not isinstance(node, dict):  # a bare address
            data["nodes"][name] = {"address": address, "names": new_names} if new_names else address
            return
        new_node = {**node, "address": address, "names": new_names}
        if not new_names:
            del new_node["names"]
        data["nodes"][name] = new_node

    place = document.node(name)
    names_hint = f" and `names: {yaml_edits.flow_list(new_names)}`" if new_names else ""
    changed_names = new_names if new_names != _names(node) else None
    text_edits: Sequence[TextEdit] = []
    if place and name in document.data["nodes"]:
        text_edits = _address_edits(document.text, place, address, changed_names)
    by_hand = f"`{name}` with the address {quote_yaml(address)}{names_hint}"
    return _write(document, Edit(change_data, text_edits, place, by_hand), trial=trial)


def _address_edits(
    text: str, place: MapEntry, address: str, names: Sequence[str] | None
) -> Sequence[TextEdit]:
    """Edit a node that is a bare address or a map. If `names` is None, the names stay as they are."""
    node_map = _map_of(place)
    names_text = yaml_edits.flow_list(names or ())
    if node_map is None:  # a bare address
        if not names:
            return _value_edits(place, address)
        as_map = f"{{address: {quote_yaml(address)}, names: {names_text}}}"
        return [TextEdit(place.value.start_mark.index, place.end, as_map)]
    address_entry = find_entry(node_map, "address") or find_entry(node_map, "ip")
    names_entry = find_entry(node_map, "names")
    text_edits = _value_edits(address_entry, address)
    # With only `host`, that was the address too. Keep it for SSH, and add `address` after it.
    if address_entry is None and find_entry(node_map, "interface") is None:
        address_entry = find_entry(node_map, "host")
        if address_entry:
            line = f"address: {quote_yaml(address)}"
            text_edits = [yaml_edits.insert_entry(text, node_map, address_entry, line)]
    if names is None or address_entry is None:
        return text_edits
    if names_entry is None:
        return [*text_edits, yaml_edits.insert_entry(text, node_map, address_entry, f"names: {names_text}")]
    if not names:
        return [*text_edits, yaml_edits.remove_key(text, node_map, names_entry)]
    return [*text_edits, *yaml_edits.replace_list(text, names_entry, names_text)]


def rewrite(path: Path, text: str, copy: Path) -> None:
    """Replace the whole inventory, and keep the old one as `copy`."""
    try:
        shutil.copy2(path, copy)
        _replace_file(read_document(path), text)
    except OSError as error:
        raise errors.Failed(
            f"{path} cannot be rewritten: {error.strerror}", "check its folder's rights and space"
        ) from error


def line_of(path: Path, name: str) -> str:
    """Return the file and line of a node; only the file if the line cannot be found."""
    try:
        place = read_document(path).node(name)
    except OSError, errors.UsageError:
        place = None
    return f"{path.name}:{place.key.start_mark.line + 1}" if place else path.name


def _map_of(entry: MapEntry | None) -> MappingNode | None:
    return entry.value if entry and isinstance(entry.value, MappingNode) else None


def _value_edits(entry: MapEntry | None, text: str) -> list[TextEdit]:
    value = entry.value if entry else None
    return [yaml_edits.replace_value(value, text)] if isinstance(value, ScalarNode) else []


def _names(node: object) -> list[str]:
    return list(node.get("names") or ()) if isinstance(node, dict) else []


def _address(node: object) -> object:
    return node.get("address") if isinstance(node, dict) else node


def read_document(path: Path) -> Document:
    """Read the file as it is now; UsageError if it is no longer a valid inventory."""
    reader.load(path)
    text, encoding = decode_text(path.read_bytes())
    root = yaml.compose(text, Loader=yaml.SafeLoader)
    if not isinstance(root, yaml.MappingNode):
        raise errors.UsageError(f"{path} was changed during this run and is no longer a valid inventory")
    return Document(path, text, reader.read_tree(text).data, root, encoding)


def _write(document: Document, edit: Edit, *, trial: bool = False) -> bool:
    """Write the edited text if it has exactly the intended change. A `trial` only checks that it could."""
    text = _edit_and_verify(document, edit)
    folder = document.path.resolve().parent
    if not os.access(folder, os.W_OK):
        raise _cannot_edit(document, edit, f"{folder} is not writable")
    if trial:
        return True
    try:
        _replace_file(document, text)
    except OSError as error:
        raise _cannot_edit(document, edit, error.strerror or str(error)) from error
    return True


def _edit_and_verify(document: Document, edit: Edit) -> str:
    """Return the edited text if it has exactly the intended change; nothing is written."""
    expected_data = copy.deepcopy(document.data)
    edit.change_data(expected_data)
    text = yaml_edits.apply_edits(document.text, edit.text_edits)
    try:
        reader.parse(text, document.path)
    except errors.UsageError as error:
        raise _cannot_edit(
            document, edit, f"the result would not be a valid inventory: {error.message}"
        ) from error
    if reader.read_tree(text).data != expected_data:
        raise _cannot_edit(
            document, edit, "with this YAML style, the edit would not make exactly the intended change"
        )
    return text


def _cannot_edit(document: Document, edit: Edit, why: str) -> errors.Failed:
    line = edit.at.key.start_mark.line + 1 if edit.at else 1
    line_text = document.text.splitlines()[line - 1].strip()
    return errors.Failed(
        f"{document.path}:{line}: cannot edit this line, so the file is unchanged: {why}",
        f"edit line {line} (`{line_text}`) by hand, so that the file has {edit.by_hand}",
    )


def _copy_owner(descriptor: int, before: os.stat_result) -> None:
    """Give the new file the old one's owner and group, if permitted: only root can change the owner."""
    for owner, group in ((-1, before.st_gid), (before.st_uid, -1)):  # -1 leaves that one as it is
        with suppress(PermissionError):
            os.fchown(descriptor, owner, group)


def _replace_file(document: Document, text: str) -> None:
    """Replace the file in one rename. If it is a symbolic link, replace its target."""
    target = document.path.resolve()
    before = target.stat()

    def rename_unless_changed(partial: Path, path: Path) -> None:
        if path.read_bytes() != document.encoding.encode(document.text):
            raise OSError("another process is changing the file")
        partial.replace(path)

    with durable.atomic(target, rename=rename_unless_changed) as file:
        file.write(document.encoding.encode(text))
        _copy_owner(file.fileno(), before)
        os.fchmod(file.fileno(), before.st_mode & 0o7777)
