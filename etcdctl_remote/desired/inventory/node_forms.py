"""The ways to write `nodes`, brought into one: a map by name, with `address` as the key for the address."""

from __future__ import annotations

from typing import Any

from .yamltree import Path, Tree


def normalise(tree: Tree) -> None:
    """Rewrite `nodes` in the tree. Every part keeps its line and column."""
    nodes = tree.data.get("nodes") if isinstance(tree.data, dict) else None
    if isinstance(nodes, list):
        nodes = tree.data["nodes"] = _by_name(tree, nodes)
    for name, node in nodes.items() if isinstance(nodes, dict) else ():
        if isinstance(node, dict):
            _find_address(tree, ("nodes", name), node)


def _by_name(tree: Tree, items: list[Any]) -> dict[str, Any]:
    """Convert items such as `{name: n1, ip: …}` or `n1: …` to a map."""
    nodes: dict[str, Any] = {}
    for index, item in enumerate(items):
        path: Path = ("nodes", index)
        name, node, place = str(index + 1), item, tree.at(path)
        if isinstance(item, dict) and isinstance(item.get("name"), str | int):
            name, place = tree.written.get((*path, "name"), str(item.pop("name"))), tree.at((*path, "name"))
        elif (
            isinstance(item, dict) and len(item) == 1 and not item.keys() & {"name", "ip", "address", "host"}
        ):
            ((name, node),) = item.items()
            path = (*path, name)
        else:
            text = f"item {name} of `nodes` has no name; expected for example `{{name: n1, ip: 10.0.0.11}}`"
            tree.mistakes.append(tree.mistake(path, text))
        if name in nodes:
            first = tree.keys["nodes", name][0]
            tree.mistakes.append(
                tree.mistake(path, f"`{name}` is given twice, first on line {first}; remove one")
            )
            continue
        tree.copy_places(path, ("nodes", name))
        nodes[name], tree.keys["nodes", name] = node, place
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
