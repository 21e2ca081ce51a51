"""Check the flags of the member tasks against the inventory, before any connection. A function is named for its task."""

from collections.abc import Collection, Iterator
from pathlib import Path

from ...desired.inventory import reader, value_checks
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import UsageError, refuse_mistakes


def readdress(path: Path, name: str, address: str) -> None:
    """Refuse a missing or wrong name or address. Without an address, the inventory's is used."""
    if address or name:
        refuse_mistakes((*_missing_name(name), *_move_mistakes(reader.load(path), name, address)))


def _move_mistakes(cluster: ClusterSpec, name: str, address: str) -> Iterator[UsageError]:
    yield from _unknown_names(cluster, [name])
    if address:
        yield from _address_mistakes(cluster, address)
    other_nodes = [node for node in cluster.nodes if address and node.name != name]
    if holders := [node.name for node in other_nodes if address in (node.address, node.advertise)]:
        yield UsageError.unchanged(f"{address} is the address of {holders[0]}", "choose another address")
    for node in cluster.nodes:
        if address and node.name == name and (node.interface or node.advertise):
            yield _unchangeable_address(cluster, node)


def _unchangeable_address(cluster: ClusterSpec, node: NodeSpec) -> UsageError:
    """Say how to move a node that has `interface`, a DNS name or `advertise`: `--address` sets only `address`."""
    if node.interface:
        key = "`interface`"
        hint = f"give it an `address` instead of {key} in {cluster.source.name}, run `deploy`, then run the task again"
    elif node.dns_name:
        key = "a DNS name"
        hint = f"point {node.dns_name} to the new address, then run `readdress`"
    else:
        key = "`advertise`"
        hint = f"change its `address` or `advertise` in {cluster.source.name}, then run `readdress`"
    return UsageError.unchanged(f"{node.name} is configured with {key}, so --address cannot change it", hint)


def _address_mistakes(cluster: ClusterSpec, address: str) -> Iterator[UsageError]:
    try:
        value_checks.check_address(address)
    except ValueError as error:
        yield UsageError.unchanged(f"--address: {error}", "give an address such as 10.0.0.12")
        return
    if value_checks.is_loopback(address) and len(cluster.nodes) > 1:
        yield UsageError.unchanged(
            f"--address {address} is a loopback address, which other members cannot reach",
            "give an address such as 10.0.0.12",
        )


def remove_node(path: Path, name: str) -> None:
    """Refuse a missing name, or the only node. A name that is not in the inventory may still be a member."""
    refuse_mistakes((*_missing_name(name), *_only_node(reader.load(path), name)))


def _only_node(cluster: ClusterSpec, name: str) -> Iterator[UsageError]:
    if [node.name for node in cluster.nodes] == [name]:
        yield UsageError.unchanged(
            f"{name} is the only node of {cluster.source.name}",
            "to remove the whole cluster, use `destroy`; to move it, first add another node with `add-node`",
        )


def replace_node(path: Path, name: str, by: str) -> None:
    """Refuse a missing name or an unknown new node. If `by` (--with) is given, `name` need not be in the inventory."""
    cluster = reader.load(path)
    mistakes = [*_missing_name(name), *_unknown_names(cluster, [by or name])]
    if name and by == name:
        mistakes.append(
            UsageError.unchanged(
                f"--with {by} names the node that is being replaced",
                "omit --with to replace the member on the same host, or name another node",
            )
        )
    refuse_mistakes(mistakes)


def refuse_unknown_names(path: Path, *names: str) -> None:
    """Refuse names that are not in the inventory. Empty names are ignored."""
    refuse_mistakes(_unknown_names(reader.load(path), names))


def _missing_name(name: str) -> Iterator[UsageError]:
    if not name:
        yield UsageError("--name is missing", "name a member; `members` lists them")


def _unknown_names(cluster: ClusterSpec, names: Collection[str]) -> Iterator[UsageError]:
    reader.refuse_retired(names, cluster)
    node_names = [node.name for node in cluster.nodes]
    if unknown := [name for name in names if name and name not in node_names]:
        yield UsageError.unchanged(
            f"{', '.join(unknown)}: not in {cluster.source.name}",
            f"its nodes are {', '.join(node_names)}; add a new node to that file first",
        )
