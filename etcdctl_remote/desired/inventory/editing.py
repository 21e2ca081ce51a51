"""Change an inventory file in place, with its comments, order, quotes and layout.

What was edited is read again before it is written: it must be a valid inventory that differs from the old one
in what was meant and in nothing else. Otherwise the file stays as it is, and the message says what to change
by hand in which line.
"""

from __future__ import annotations

import copy
import os
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ... import errors
from . import reader, yamltext, yamltree
from .encoding import Encoding, decoded
from .init import quoted
from .model import Version
from .yamltext import Entry, TextEdit

if TYPE_CHECKING:
    from yaml.nodes import MappingNode


Data = dict[str, Any]


@dataclass(frozen=True)
class Edit:
    """One change: what it makes of the data, where in the text, and how an operator makes it."""

    meant: Callable[[Data], None]
    cuts: Sequence[TextEdit]
    at: Entry | None
    by_hand: str


@dataclass(frozen=True)
class Document:
    """An inventory file as text, as data, and as YAML's nodes with their marks."""

    path: Path
    text: str
    data: Data
    root: MappingNode
    encoding: Encoding
    """How the file was saved, and will be."""

    def top(self, key: str) -> Entry | None:
        """Find a key of the file itself."""
        return _find_entry(self.root, key)

    @property
    def nodes(self) -> MappingNode | None:
        """The map of nodes, where it is written as one."""
        return _map_of(self.top("nodes"))

    def node(self, name: str) -> Entry | None:
        """Find where a node is written."""
        return _find_entry(self.nodes, name) or self.top("nodes")


def refuse_uneditable(edit: Callable[..., bool], *args: Any) -> None:
    """Refuse now what this edit could not do later, when hosts have been changed already."""
    try:
        edit(*args, trial=True)
    except errors.Failed as problem:
        raise errors.Refused(
            f"the inventory has to be edited at the end, and that could not be done; nothing was changed: {problem.message}",
            f"write it so that it can be, in block style and one key a line, say; then run the task again "
            f"({problem.hint})",
        ) from problem


def set_version(path: Path, version: Version, *, trial: bool = False) -> bool:
    """Write `version`, in the quotes it has; tell whether that was a change.

    A `trial` writes nothing, and fails where the edit would.
    """
    document = read_document(path)
    if Version.parse(document.data["version"]) == version:
        return False

    def meant(data: Data) -> None:
        data["version"] = str(version)

    place = document.top("version")
    edit = Edit(meant, _reworded(place, str(version)), place, f'version: "{version}"')
    return _write(document, edit, trial=trial)


def drop_node(path: Path, name: str, *, trial: bool = False) -> bool:
    """Take a node out; tell whether it was there.

    Comments on its lines go with it. A `trial` writes nothing, and fails where the edit would.
    """
    document = read_document(path)
    if name not in document.data["nodes"]:
        return False

    def meant(data: Data) -> None:
        del data["nodes"][name]

    place, nodes = document.node(name), document.nodes
    entry = _find_entry(nodes, name)
    cuts = [yamltext.dropped(document.text, nodes, entry)] if nodes and entry else []
    return _write(document, Edit(meant, cuts, place, f"`nodes` without `{name}`"), trial=trial)


def set_address(
    path: Path, name: str, address: str, names: Sequence[str] | None = None, *, trial: bool = False
) -> bool:
    """Give a node another address, and other `names` if given; tell whether that was a change.

    A `trial` fails where the edit would.
    """
    document = read_document(path)
    node = document.data["nodes"].get(name)
    wanted = _names(node) if names is None else list(names)
    if (_address(node), _names(node)) == (address, wanted):
        return False

    def meant(data: Data) -> None:
        node = data["nodes"].get(name)
        new = {**node, "address": address} if isinstance(node, dict) else {"address": address}
        new = {key: value for key, value in new.items() if key != "names"} if not wanted else new
        new = {**new, "names": wanted} if wanted else new
        data["nodes"][name] = new if isinstance(node, dict) or wanted else address

    place = document.node(name)
    more = f" and `names: {yamltext.listed(wanted)}`" if wanted else ""
    changed = wanted if wanted != _names(node) else None
    cuts = (
        _readdressed(document.text, place, address, changed)
        if place and name in document.data["nodes"]
        else []
    )
    edit = Edit(meant, cuts, place, f"`{name}` with the address {quoted(address)}{more}")
    return _write(document, edit, trial=trial)


def _readdressed(text: str, place: Entry, address: str, names: Sequence[str] | None) -> Sequence[TextEdit]:
    """Change what stands there: a bare address, or a map; None leaves the names as they are."""
    inner, listed = _map_of(place), yamltext.listed(names or ())
    if inner is None:
        new = f"{{address: {quoted(address)}, names: {listed}}}"
        return (
            [TextEdit(place.value.start_mark.index, place.end, new)] if names else _reworded(place, address)
        )
    old, found = _find_entry(inner, "address"), _find_entry(inner, "names")
    cuts = _reworded(old, address)
    if names is None or old is None:
        return cuts
    if found is None:
        return [*cuts, yamltext.inserted(text, inner, old, f"names: {listed}")]
    if not names:
        return [*cuts, yamltext.dropped(text, inner, found)]
    return [*cuts, *yamltext.relisted(text, found, listed)]


def line_of(path: Path, name: str) -> str:
    """Say where a node is written, as file and line; the file alone where that cannot be told."""
    try:
        place = read_document(path).node(name)
    except (OSError, errors.UsageError):
        place = None
    return f"{path.name}:{place.key.start_mark.line + 1}" if place else path.name


def _find_entry(node: MappingNode | None, key: str) -> Entry | None:
    """Find a key of a map; None if it has none such."""
    found = yamltext.entries(node) if node else []
    return next((entry for entry in found if entry.key.value == key), None)


def _map_of(entry: Entry | None) -> MappingNode | None:
    """Return the map that is the value of a key; None if it is none."""
    from yaml.nodes import MappingNode

    return entry.value if entry and isinstance(entry.value, MappingNode) else None


def _reworded(entry: Entry | None, text: str) -> list[TextEdit]:
    """Give a key another value, if it has one plain value."""
    from yaml.nodes import ScalarNode

    value = entry.value if entry else None
    return [yamltext.reworded(value, text)] if isinstance(value, ScalarNode) else []


def _names(node: object) -> list[str]:
    return list(node.get("names") or ()) if isinstance(node, dict) else []


def _address(node: object) -> object:
    return node.get("address") if isinstance(node, dict) else node


def read_document(path: Path) -> Document:
    """Read the file as it is now; UsageError if it is no inventory any more."""
    import yaml

    reader.load(path)
    text, encoding = decoded(path.read_bytes())
    root = yaml.compose(text, Loader=yaml.SafeLoader)
    if not isinstance(root, yaml.MappingNode):
        raise errors.UsageError(f"{path} was changed meanwhile, and is no inventory now")
    return Document(path, text, yamltree.parse(text).data, root, encoding)


def _write(document: Document, edit: Edit, *, trial: bool = False) -> bool:
    """Write the edited text if it means exactly what was meant; in a `trial` only see whether it could be."""
    text, folder = _edited(document, edit), document.path.resolve().parent
    if not os.access(folder, os.W_OK):
        raise _by_hand(document, edit, f"{folder} cannot be written to")
    if trial:
        return True
    try:
        _replace(document, text)
    except OSError as error:
        raise _by_hand(document, edit, error.strerror or str(error)) from error
    return True


def _edited(document: Document, edit: Edit) -> str:
    """Return the edited text if it means exactly what was meant; nothing is written."""
    wanted = copy.deepcopy(document.data)
    edit.meant(wanted)
    text = yamltext.applied(document.text, edit.cuts)
    try:
        reader.parse(text, document.path)
    except errors.UsageError as error:
        raise _by_hand(document, edit, f"it would be no inventory: {error.message}") from error
    if yamltree.parse(text).data != wanted:
        raise _by_hand(document, edit, "it is written in a way that this change would alter more")
    return text


def _by_hand(document: Document, edit: Edit, why: str) -> errors.Failed:
    line = edit.at.key.start_mark.line + 1 if edit.at else 1
    seen = document.text.splitlines()[line - 1].strip()
    return errors.Failed(
        f"{document.path}:{line}: could not be changed, and is as it was: {why}",
        f"change it by hand, line {line} (`{seen}`); wanted: {edit.by_hand}",
    )


def _given(descriptor: int, before: os.stat_result) -> None:
    """Give the new file to the owner and the group of the old, as far as we may: only root gives files away."""
    for owner, group in ((-1, before.st_gid), (before.st_uid, -1)):
        with suppress(PermissionError):
            os.fchown(descriptor, owner, group)


def _replace(document: Document, text: str) -> None:
    """Put the new text in the place of the old in one rename; behind a symbolic link, where it points."""
    target = document.path.resolve()
    before = target.stat()
    descriptor, partial = tempfile.mkstemp(prefix=f".{target.name}.", dir=target.parent)
    try:
        with os.fdopen(descriptor, "wb") as stream:
            stream.write(document.encoding.encode(text))
            stream.flush()
            _given(descriptor, before)
            os.fchmod(descriptor, before.st_mode & 0o7777)
            os.fsync(descriptor)
        if target.read_bytes() != document.encoding.encode(document.text):
            raise OSError("somebody else changes it just now")
        Path(partial).replace(target)
    except OSError:
        with suppress(OSError):
            Path(partial).unlink()
        raise
    number = os.open(target.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(number)
    finally:
        os.close(number)
