"""An inventory for another release: its `version`, and settings under the names that release knows, comments kept."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ..etcd import settings, translate
from ..etcd.settings import GATES
from . import yamltext, yamltree
from .editing import Data, Edit, Page, edited, find_entry, map_of, page_of, read_page, reworded, write_page
from .model import Version
from .yamltext import Cut, Entry

if TYPE_CHECKING:
    from yaml.nodes import MappingNode

Changed = tuple[list[Cut], Data]
"""What to cut of the text, and the layer of settings that it means then."""


def respell(path: Path, version: Version) -> bool:
    """Have the inventory want a release; tell whether that was a change.

    Failed, with the file as it was, where it is written in a way that cannot be changed so.
    """
    page = read_page(path)
    edit = _edit(page, version)
    return write_page(page, edit) if edit else False


def rehearse(path: Path, stops: Iterable[Version]) -> None:
    """Change the inventory for one release after the other in memory; Failed where that cannot be done."""
    page = read_page(path)
    for version in stops:
        if edit := _edit(page, version):
            page = page_of(path, edited(page, edit))


def _edit(old: Page, version: Version) -> Edit | None:
    """Spell the inventory for a release, one key after the other; None if it is so spelled."""
    text, place = str(version), old.top("version")
    same = old.data["version"].removeprefix("v") == text
    renamed = translate.read(old.path, old.text).renamed(version)
    if same and not renamed:
        return None
    page = old if same else _with(old, reworded(place, text))
    layers: dict[yamltree.Path, Data] = {}
    for at in dict.fromkeys(where[:-1] for where in renamed):
        names = {str(where[-1]): new for where, new in renamed.items() if where[:-1] == at}
        page, layers[at] = _spelled(page, at, _layer(old.data, at), names)

    def meant(data: Data) -> None:
        data["version"] = data["version"] if same else text
        for at, layer in layers.items():
            _layer(data, at[:-1])[str(at[-1])] = layer

    words = (f"`{where[-1]}` as `{new}`" for where, new in renamed.items())
    whole = Cut(0, len(old.text), page.text)
    return Edit(meant, [whole], place, "; ".join([f'version: "{text}"', *words]))


def _with(page: Page, cuts: list[Cut]) -> Page:
    """Make cuts, and read what comes of it; what is no inventory any more is found when it is to be written."""
    text = yamltext.applied(page.text, cuts)
    return replace(page, text=text) if yamltree.parse(text).mistakes else page_of(page.path, text)


def _layer(data: Data, at: yamltree.Path) -> Any:
    """Return what is written at a place."""
    found: Any = data
    for part in at:
        found = found[part]
    return found


def _spelled(page: Page, at: yamltree.Path, layer: Data, names: Mapping[str, str]) -> tuple[Page, Data]:
    """Spell one layer of settings otherwise, one after the other; gates that become flags do so together."""
    flags = {name.removeprefix(_GATE): new for name, new in names.items() if name.startswith(_GATE)}
    if flags:
        cuts, layer = _out_of_gates(page.text, _node(page, at), layer, flags)
        page = _with(page, cuts)
    for name, new in names.items():
        if not name.startswith(_GATE):
            cuts, layer = _respelled(page.text, _node(page, at), layer, name, new)
            page = _with(page, cuts)
    return page, layer


def _node(page: Page, at: yamltree.Path) -> MappingNode | None:
    """Return the map that is written at a place."""
    node: MappingNode | None = page.root
    for part in at:
        node = map_of(find_entry(node, str(part)))
    return node


def _respelled(text: str, node: MappingNode | None, layer: Data, name: str, new: str) -> Changed:
    """Spell one setting of a layer otherwise."""
    if new.startswith(_GATE):
        gate = new.partition("{")[2].partition(":")[0]
        return _into_gates(text, node, layer, name, gate)
    found = find_entry(node, name)
    cuts = [yamltext.reworded(found.key, new)] if found else []
    return cuts, {new if key == name else key: value for key, value in layer.items()}


_GATE = f"{GATES}: "


def _into_gates(text: str, node: MappingNode | None, layer: Data, name: str, gate: str) -> Changed:
    """Make a feature gate of a flag, with its comments: where it stands, or among the gates there are."""
    found, there = find_entry(node, name), find_entry(node, GATES)
    state = translate.state_of(gate, layer[name])
    if GATES not in layer:
        wanted = {
            GATES if key == name else key: {gate: _plain(state)} if key == name else old
            for key, old in layer.items()
        }
        if node is None or found is None:
            return [], wanted
        if node.flow_style:
            return _on_its_line(found, GATES, f"{{{gate}: {state}}}"), wanted
        return yamltext.nested(text, found, GATES, f"{gate}: {state}"), wanted
    before, wanted = layer[GATES], {key: old for key, old in layer.items() if key != name}
    words = f"{before},{gate}={state}"
    wanted[GATES] = {**before, gate: _plain(state)} if isinstance(before, Mapping) else words
    if node is None or found is None or there is None:
        return [], wanted
    gates = _written(before)
    alone = yamltext.block(there) is None and not yamltext.commented(text, found)
    if node.flow_style or alone or gate in gates:
        return [*yamltext.dropped(text, node, name), *_gated(text, there, gate, state)], wanted
    gates[gate] = state
    wanted[GATES] = {each: _plain(value) for each, value in gates.items()}
    return yamltext.moved(text, found, there, [f"{each}: {value}" for each, value in gates.items()]), wanted


def _written(gates: Any) -> dict[str, str]:
    """Return gates and their states in the order in which they are written."""
    states = settings.split_gates(gates)
    return {gate: states[gate] for gate in gates} if isinstance(gates, Mapping) else states


def _gated(text: str, there: Entry, gate: str, state: str) -> list[Cut]:
    """Put a gate among others: in a map, or in words `A=true,B=false`."""
    gates = map_of(there)
    if gates is None:
        return reworded(there, f"{there.value.value},{gate}={state}")
    if same := find_entry(gates, gate):
        return [Cut(same.value.start_mark.index, same.value.end_mark.index, state)]
    if not gates.value:
        return [Cut(gates.start_mark.index, gates.end_mark.index, f"{{{gate}: {state}}}")]
    return yamltext.inserted(text, gates, f"{gate}: {state}")


def _out_of_gates(text: str, node: MappingNode | None, layer: Data, flags: Mapping[str, str]) -> Changed:
    """Make flags of all feature gates, in their place and with their comments."""
    gates = _written(layer[GATES])
    names = {gate: flags.get(gate, gate) for gate in gates}
    wanted: Data = {}
    for key, old in layer.items():
        found = {names[gate]: _plain(state) for gate, state in gates.items()}
        wanted |= found if key == GATES else {key: old}
    there = find_entry(node, GATES)
    if node is None or there is None:
        return [], wanted
    lines = {gate: f"{names[gate]}: {state}" for gate, state in gates.items()}
    return yamltext.unnested(text, there, lines, flow=bool(node.flow_style)), wanted


def _on_its_line(entry: Entry, key: str, value: str) -> list[Cut]:
    """Put another key and value in the place of an entry."""
    behind = entry.key.end_mark.index
    return [yamltext.reworded(entry.key, key), Cut(behind, max(behind, entry.end), f": {value}")]


def _plain(value: Any) -> Any:
    return {"true": True, "false": False}.get(str(value).lower(), value)
