"""The addresses of nodes that name an `interface` in the inventory: only their hosts know them."""

from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from ... import scripts
from ...desired.inventory import value_checks
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import Failed, Problem, UsageError
from ...remote.fleet import Fleet
from ...remote.host import Command, Host

_TRANSIENT = frozenset({"secondary", "deprecated", "temporary", "dadfailed"})
"""Flags of an address that may disappear, or that another tool may move."""


def read(cluster: ClusterSpec, fleet: Fleet) -> tuple[dict[str, str], dict[str, Problem]]:
    """Return the addresses that the connected hosts report, and a problem for each host without one."""
    hosts = {name: host for name, host in fleet.hosts.items() if cluster.node(name).interface}
    return fleet.ask(hosts, partial(_read_address, cluster), "read interface addresses")


def _read_address(cluster: ClusterSpec, host: Host) -> str:
    interface = cluster.node(host.name).interface or ""
    about = f"read the address of {interface}"
    command = Command(scripts.load("observe/addresses"), (interface,), about=about, writes=False, root=False)
    addresses = candidates(host.run(command).text)
    if len(addresses) != 1:
        raise _no_single_address(host.name, interface, addresses)
    return addresses[0]


def find_duplicates(cluster: ClusterSpec, reported: Mapping[str, str]) -> dict[str, Problem]:
    """Find hosts that report another node's address. It would end up in their certificates."""
    problems: dict[str, Problem] = {}
    for name, address in reported.items():
        owners = [
            node.name for node in cluster.nodes if node.name != name and _address_for_peers(node) == address
        ]
        if owners:
            problems[name] = Failed(
                f"{name}: reports the address {address}, which belongs to {', '.join(owners)}",
                f"check `ip addr` on both hosts; each node needs its own address in {cluster.source.name}",
            )
    return problems


def _address_for_peers(node: NodeSpec) -> str | None:
    return node.address if node.dns_name else (node.advertise or node.address)


def candidates(output: str) -> list[str]:
    """Return the addresses that a member can use, in the kernel's order. IPv4 is preferred to IPv6.

    `output` is that of `ip -o addr`. A /32 or /128 is dropped if there is another address: it is a floating virtual one.
    """
    by_family: dict[str, list[tuple[str, bool]]] = {"inet": [], "inet6": []}
    for line in output.split("\n"):
        # A line is `2: eth0 inet 10.0.0.5/24 scope global FLAGS eth0\ LIFETIMES`.
        fields = line.partition("\\")[0].split()
        match fields:
            case [_, _, family, cidr, *_] if family in by_family and _TRANSIENT.isdisjoint(fields):
                text, _, prefix = cidr.partition("/")
                has_network = prefix not in ("", "32", "128")
                with suppress(ValueError):
                    by_family[family].append((value_checks.check_address(text), has_network))
    preferred = by_family["inet"] or by_family["inet6"]
    networked = [address for address, has_network in preferred if has_network]
    return networked or [address for address, _ in preferred]


def _no_single_address(node: str, interface: str, addresses: list[str]) -> UsageError:
    if addresses:
        return UsageError(
            f"{node}: the interface {interface} has several addresses: {', '.join(addresses)}",
            "choose one, and set it as the node's `address` instead of `interface`",
        )
    return UsageError(
        f"{node}: the interface {interface} does not exist or has no permanent global address",
        "run `ip addr` on the host to list its interfaces; then fix the node's `interface`, or set `address` instead",
    )
