"""Convert all ways to write `nodes` and a client's `hosts` into one form: a map by name, with the key `address`.

Beside its data, a `Tree` records by path the line and column of each part, for messages. These *places* move along.
"""

from typing import Any

from .yamltree import Path, Tree

_NODE_KEYS = {
    "name",
    "ip",
    "address",
    "host",
    "remove",
}  # a map with only one of these is not the form `- n1: …`


def normalise(tree: Tree) -> None:
    if not isinstance(tree.data, dict):
        return
    _normalise_section(tree, tree.data, ("nodes",))
    clients = tree.data.get("clients")
    if not isinstance(clients, dict):
        return
    for name, client in clients.items():
        if isinstance(client, dict):
            if isinstance(client.get("hosts"), str):
                client["hosts"] = [client["hosts"]]
            _normalise_section(tree, client, ("clients", name, "hosts"))


def _normalise_section(tree: Tree, parent: dict[Any, Any], section: Path) -> None:
    key = section[-1]
    nodes = parent.get(key)
    if isinstance(nodes, list):
        nodes = _convert_list(tree, section, nodes)
        parent[key] = nodes
    if not isinstance(nodes, dict):
        return
    for name, node in nodes.items():
        if isinstance(node, dict):
            _fill_address(tree, (*section, name), node)


def _convert_list(tree: Tree, section: Path, items: list[Any]) -> dict[str, Any]:
    """Convert items such as `{name: n1, ip: …}` or `n1: …` to a map. A client's host may be a bare name."""
    nodes: dict[str, Any] = {}
    for index, item in enumerate(items):
        path: Path = (*section, index)
        name = str(index + 1)  # stands in if the item has no name
        node = item
        place = tree.at(path)
        if isinstance(item, str) and section[-1] == "hosts":
            name = item
            node = None
        elif isinstance(item, dict) and isinstance(item.get("name"), str | int):
            name = tree.spellings.get((*path, "name"), str(item.pop("name")))  # as written: 01, not 1
            place = tree.at((*path, "name"))
        elif isinstance(item, dict) and len(item) == 1 and _NODE_KEYS.isdisjoint(item):
            ((name, node),) = item.items()  # the form `- n1: …`
            path = (*path, name)
        else:
            text = f"item {name} of `{section[-1]}` has no name; expected for example `{{name: n1, ip: 10.0.0.11}}`"
            tree.mistakes.append(tree.mistake(path, text))
        if name in nodes:
            first_line, _ = tree.keys[*section, name]
            tree.mistakes.append(
                tree.mistake(path, f"`{name}` is given twice, first on line {first_line}; remove one")
            )
            continue
        tree.copy_places(path, (*section, name))
        nodes[name] = node
        tree.keys[*section, name] = place
    return nodes


def _fill_address(tree: Tree, path: Path, node: dict[str, Any]) -> None:
    """Rename `ip` to `address`. Without either, and without `interface`, the address is `advertise`, or else `host`."""
    if "ip" in node and "address" in node:
        tree.mistakes.append(
            tree.mistake((*path, "ip"), "both `address` and `ip` are set; keep only one", key=True)
        )
        del node["ip"]
    has_address = node.keys() & {"address", "interface"}
    sources = ("ip",) if has_address else ("ip", "advertise", "host")
    if key := next((key for key in sources if key in node), None):
        node["address"] = node.pop(key) if key == "ip" else node[key]
        tree.copy_places((*path, key), (*path, "address"))
