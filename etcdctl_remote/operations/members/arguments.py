"""Mistakes in what was asked for that the inventory alone shows: told before any host is dialled, all at once."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from pathlib import Path

from ...desired.inventory import reader, words
from ...desired.inventory.model import ClusterSpec
from ...errors import UsageError, refuse_mistakes


def readdress(path: Path, name: str, address: str) -> None:
    """Refuse a move of nobody, or to nowhere; without an address it goes to where the inventory has it."""
    if address or name:
        refuse_mistakes((*_missing(name), *_address(reader.load(path), name, address)))


def _address(cluster: ClusterSpec, name: str, address: str) -> Iterator[UsageError]:
    """Tell what is wrong with a move of a node to an address."""
    yield from _unknown(cluster, [name])
    if address:
        yield from _unfit(cluster, address)
    others = [node for node in cluster.nodes if address and node.name != name]
    if taken := [node.name for node in others if address in (node.address, node.advertise)]:
        yield UsageError(f"{address} is the address of {taken[0]}; nothing was changed", "give another")
    for node in cluster.nodes:
        if address and node.name == name and (node.interface or node.advertise):
            key = "interface" if node.interface else "advertise"
            yield UsageError(
                f"{name} is known by its `{key}`, not by `address`; nothing was changed",
                f"give it an `address` instead of `{key}` in {cluster.source.name}, then `deploy`, then this"
                if node.interface
                else f"others dial what `advertise` says: change that in {cluster.source.name}, then `readdress`; where "
                "only `address` changes, `deploy`",
            )


def _unfit(cluster: ClusterSpec, address: str) -> Iterator[UsageError]:
    try:
        words.address(address)
    except ValueError as error:
        yield UsageError(f"--address: {error}; nothing was changed", "of the kind 10.0.0.12")
        return
    if words.is_loopback(address) and len(cluster.nodes) > 1:
        yield UsageError(
            f"--address {address} is a host itself, the others cannot dial it; nothing was changed",
            "of the kind 10.0.0.12",
        )


def remove_node(path: Path, name: str) -> None:
    """Refuse to remove nobody, or the only node; who is in no inventory may be a member all the same."""
    refuse_mistakes((*_missing(name), *_only_node(reader.load(path), name)))


def _only_node(cluster: ClusterSpec, name: str) -> Iterator[UsageError]:
    """Tell that a node is the only one: a cluster cannot be without a member."""
    if [node.name for node in cluster.nodes] == [name]:
        yield UsageError(
            f"{name} is the only node of {cluster.source.name}; nothing was changed",
            "`destroy` ends a cluster; to move it, `add-node` another first",
        )


def replace_node(path: Path, name: str, by: str) -> None:
    """Refuse to replace nobody, or by nobody; whom another replaces may be in no inventory."""
    cluster = reader.load(path)
    wrong = [*_missing(name), *_unknown(cluster, [by or name])]
    if name and by == name:
        wrong.append(
            UsageError(
                f"--with {by} is whom it replaces; nothing was changed",
                "leave --with out to replace its member on the same host, or name another node",
            )
        )
    refuse_mistakes(wrong)


def known(path: Path, *names: str) -> None:
    """Refuse names that are not in the inventory; an empty one is none."""
    refuse_mistakes(_unknown(reader.load(path), names))


def _missing(name: str) -> Iterator[UsageError]:
    if not name:
        yield UsageError("--name is missing: whom is it about?", "`members` lists them")


def _unknown(cluster: ClusterSpec, names: Collection[str]) -> Iterator[UsageError]:
    known = [node.name for node in cluster.nodes]
    if unknown := [name for name in names if name and name not in known]:
        yield UsageError(
            f"{', '.join(unknown)}: not in {cluster.source.name}; nothing was changed",
            f"its nodes are {', '.join(known)}; put a new one there first",
        )
