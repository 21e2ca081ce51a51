"""The ways to write `nodes` and a client's `hosts`, brought into one: a map by name, with the key `address`."""

from __future__ import annotations

from typing import Any

from .yamltree import Path, Tree


def normalise(tree: Tree) -> None:
    """Rewrite the nodes and hosts in the tree. Every part keeps its line and column."""
    if not isinstance(tree.data, dict):
        return
    _normalise(tree, tree.data, ("nodes",))
    clients = tree.data.get("clients")
    for name, client in clients.items() if isinstance(clients, dict) else ():
        if isinstance(client, dict):
            if isinstance(client.get("hosts"), str):
                client["hosts"] = [client["hosts"]]
            _normalise(tree, client, ("clients", name, "hosts"))


def _normalise(tree: Tree, parent: dict[Any, Any], at: Path) -> None:
    nodes = parent.get(at[-1])
    if isinstance(nodes, list):
        nodes = parent[at[-1]] = _by_name(tree, at, nodes)
    for name, node in nodes.items() if isinstance(nodes, dict) else ():
        if isinstance(node, dict):
            _find_address(tree, (*at, name), node)


def _by_name(tree: Tree, at: Path, items: list[Any]) -> dict[str, Any]:
    """Convert items such as `{name: n1, ip: …}` or `n1: …` to a map. A client's host may be a bare name."""
    nodes: dict[str, Any] = {}
    for index, item in enumerate(items):
        path: Path = (*at, index)
        name = str(index + 1)
        node = item
        place = tree.at(path)
        if isinstance(item, str) and at[-1] == "hosts":
            name = item
            node = None
        elif isinstance(item, dict) and isinstance(item.get("name"), str | int):
            name = tree.written.get((*path, "name"), str(item.pop("name")))
            place = tree.at((*path, "name"))
        elif (
            isinstance(item, dict) and len(item) == 1 and not item.keys() & {"name", "ip", "address", "host"}
        ):
            ((name, node),) = item.items()
            path = (*path, name)
        else:
            text = (
                f"item {name} of `{at[-1]}` has no name; expected for example `{{name: n1, ip: 10.0.0.11}}`"
            )
            tree.mistakes.append(tree.mistake(path, text))
        if name in nodes:
            first = tree.keys[*at, name][0]
            tree.mistakes.append(
                tree.mistake(path, f"`{name}` is given twice, first on line {first}; remove one")
            )
            continue
        tree.copy_places(path, (*at, name))
        nodes[name] = node
        tree.keys[*at, name] = place
    return nodes


def _find_address(tree: Tree, path: Path, node: dict[str, Any]) -> None:
    """Take `ip` as the address. A node with neither, and no `interface`, is at its `advertise` or its `host`."""
    if "ip" in node and "address" in node:
        tree.mistakes.append(
            tree.mistake((*path, "ip"), "both `address` and `ip` are set; keep only one", key=True)
        )
        del node["ip"]
    keys = ("ip",) if node.keys() & {"address", "interface"} else ("ip", "advertise", "host")
    if key := next((key for key in keys if key in node), None):
        node["address"] = node.pop(key) if key == "ip" else node[key]
        tree.copy_places((*path, key), (*path, "address"))
