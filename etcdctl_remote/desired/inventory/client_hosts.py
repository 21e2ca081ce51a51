"""Keep a client's host reachable when the node of that name is removed from the inventory.

A client's `hosts` may name a node and say no more. That entry then needs the node's address and SSH login for itself.
"""

import math
from collections.abc import Iterator, Mapping
from typing import Any

import yaml
from yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from . import yaml_edits
from .yaml_edits import TextEdit, find_entry
from .yamltree import mapping


def standalone_entries(data: Mapping[str, Any], name: str) -> dict[str, object]:
    """Return, by client, the new entry for the host `name`, if the old one relies on the node of that name."""
    node = data["nodes"][name]
    keys = node if isinstance(node, dict) else {"address": node}
    address = keys.get("host") or keys["address"]
    login = {"ssh": keys["ssh"]} if keys.get("ssh") else {}
    entries: dict[str, object] = {}
    for client, description in mapping(data, "clients").items():
        hosts = mapping(description, "hosts")
        if name not in hosts or isinstance(hosts[name], str):  # a string is the host's own address
            continue
        own_keys = mapping(hosts, name)
        if not (own_keys.get("host") or own_keys.get("address")):
            extra_keys = own_keys or login  # a host with keys of its own never used the node's login
            entries[client] = {**extra_keys, "address": address} if extra_keys else address
    return entries


def host_as_yaml(name: str, entry: object) -> str:
    """Spell a host with its entry as a map on one line."""
    return yaml.safe_dump({name: entry}, default_flow_style=True, width=math.inf, allow_unicode=True).strip()


def text_edits(root: MappingNode, name: str, entries: Mapping[str, object]) -> set[TextEdit]:
    """Return the edits that write these entries. Clients that share their `hosts` through an alias share the edit."""
    return {
        edit
        for client, entry in entries.items()
        for edit in _host_edits(_value_at(root, "clients", client, "hosts"), name, host_as_yaml(name, entry))
    }


def _value_at(root: Node, *keys: str) -> Node | None:
    node = root
    for key in keys:
        entry = find_entry(node, key)
        if entry is None:
            return None
        node = entry.value
    return node


def _host_edits(hosts: Node | None, name: str, as_map: str) -> Iterator[TextEdit]:
    """Replace a host, which may be a key of a map, an item of a list, or the only value."""
    if entry := find_entry(hosts, name):
        yield TextEdit(entry.start, entry.end, as_map.removeprefix("{").removesuffix("}"))
    elif hosts:
        items = hosts.value if isinstance(hosts, SequenceNode) else [hosts]
        yield from (yaml_edits.replace_node(item, as_map) for item in items if _is_named(item, name))


def _is_named(item: Node, name: str) -> bool:
    if isinstance(item, ScalarNode):
        return bool(item.value == name)
    if name_entry := find_entry(item, "name"):  # `{name: n1, …}`
        return bool(name_entry.value.value == name)
    return bool(find_entry(item, name))  # `{n1: …}`
