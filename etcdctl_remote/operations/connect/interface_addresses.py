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

_TRANSIENT = frozenset({"secondary", "deprecated", "temporary", "dadfailed"})
"""Flags of an address that may disappear, or that another tool may move."""
DOING = "read interface addresses"


def read(cluster: ClusterSpec, fleet: Fleet) -> tuple[dict[str, str], dict[str, Problem]]:
    """Return the addresses that the connected hosts report, and a problem for each host without one."""
    asked = {name: host for name, host in fleet.hosts.items() if cluster.node(name).interface}
    return answered(fleet.spread(asked, partial(_address, cluster)), DOING)


def _address(cluster: ClusterSpec, host: Host) -> str:
    interface = cluster.node(host.name).interface or ""
    about = f"read the address of {interface}"
    command = Command(scripts.load("observe/addresses"), (interface,), about=about, writes=False, root=False)
    found = candidates(host.run(command).text)
    if len(found) != 1:
        raise _undecided(host.name, interface, found)
    return found[0]


def taken(cluster: ClusterSpec, found: Mapping[str, str]) -> dict[str, Problem]:
    """Find hosts that report another node's address. It would end up in their certificates."""
    dialled = {
        name: [
            node.name
            for node in cluster.nodes
            if node.name != name
            and address == (node.address if node.dns_name else node.advertise or node.address)
        ]
        for name, address in found.items()
    }
    return {
        name: Failed(
            f"{name}: reports the address {found[name]}, which belongs to {', '.join(others)}",
            f"check `ip addr` on both hosts; each node needs its own address in {cluster.source.name}",
        )
        for name, others in dialled.items()
        if others
    }


def candidates(listed: str) -> list[str]:
    """Return the addresses that a member can use, in the kernel's order. IPv4 is preferred to IPv6.

    An address without a network prefix is dropped if another has one: it is a floating virtual address.
    """
    found: dict[str, list[tuple[str, bool]]] = {"inet": [], "inet6": []}
    for line in listed.split("\n"):
        fields = line.partition("\\")[0].split()
        if len(fields) > 3 and fields[2] in found and not _TRANSIENT & set(fields):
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
            "choose one, and set it as the node's `address` instead of `interface`",
        )
    return UsageError(
        f"{node}: the interface {interface} does not exist or has no permanent global address",
        "run `ip addr` on the host to list its interfaces; then fix the node's `interface`, or set `address` instead",
    )
