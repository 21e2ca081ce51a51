"""The addresses of nodes that name an `interface` in the inventory: only their hosts know them."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from ... import scripts
from ...desired.inventory import words
from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Problem, UsageError, answered
from ...remote.fleet import Fleet
from ...remote.host import Command, Host

_PASSING = frozenset({"secondary", "deprecated", "temporary", "dadfailed"})
"""Marks of an address that may be gone tomorrow, or is somebody else's to move."""
DOING = "read interface addresses"


def read(cluster: ClusterSpec, fleet: Fleet) -> tuple[dict[str, str], dict[str, Problem]]:
    """Return the addresses that the connected hosts tell, and why the others of them have none."""
    asked = {name: host for name, host in fleet.hosts.items() if cluster.node(name).interface}
    found, problems = answered(fleet.spread(asked, partial(_address, cluster)), DOING)
    taken = _taken(cluster.with_addresses(found), found)
    return {name: address for name, address in found.items() if name not in taken}, problems | taken


def _address(cluster: ClusterSpec, host: Host) -> str:
    interface = cluster.node(host.name).interface or ""
    about = f"read the address of {interface}"
    command = Command(scripts.load("observe/addresses"), (interface,), about=about, writes=False, root=False)
    found = candidates(host.run(command).text)
    if len(found) != 1:
        raise _undecided(host.name, interface, found)
    return found[0]


def _taken(cluster: ClusterSpec, found: Mapping[str, str]) -> dict[str, Problem]:
    """Say which hosts tell an address by which another node is dialled: it would stand in their certificates."""
    dialled = {
        name: [
            node.name
            for node in cluster.nodes
            if node.name != name and address == (node.advertise or node.address)
        ]
        for name, address in found.items()
    }
    return {
        name: Failed(
            f"{name}: it says that it has the address {found[name]}, which is that of {', '.join(others)}",
            f"see `ip addr` on both; each node needs an address of its own in {cluster.source.name}",
        )
        for name, others in dialled.items()
        if others
    }


def candidates(listed: str) -> list[str]:
    """Keep the addresses a member can be known by, in the kernel's order; IPv4 before IPv6.

    An address without a network beside one that has one is a virtual one: it floats.
    """
    found: dict[str, list[tuple[str, bool]]] = {"inet": [], "inet6": []}
    for line in listed.split("\n"):
        fields = line.partition("\\")[0].split()
        if len(fields) > 3 and fields[2] in found and not _PASSING & set(fields):
            text, _, prefix = fields[3].partition("/")
            with suppress(ValueError):
                found[fields[2]].append((words.address(text), prefix not in ("", "32", "128")))
    family = found["inet"] or found["inet6"]
    networked = [address for address, network in family if network]
    return networked or [address for address, _ in family]


def _undecided(node: str, interface: str, found: list[str]) -> UsageError:
    if found:
        return UsageError(
            f"{node}: the interface {interface} has several addresses: {', '.join(found)}",
            "say which one by the node's `address` instead of `interface`",
        )
    return UsageError(
        f"{node}: the interface {interface} does not exist or has no lasting global address",
        "`ip addr` there lists them; mend the node's `interface`, or give its `address` instead",
    )
