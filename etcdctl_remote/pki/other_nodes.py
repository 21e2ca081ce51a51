"""Keep an inventory from using the certificate store of another cluster that has the same name."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..desired.inventory.model import ClusterSpec
from ..errors import Refused
from .profiles import Kind, split_names

if TYPE_CHECKING:
    from .generation import Generation

IF_MOVING = "if you are moving the same cluster to new, empty hosts, run `restore --from latest`"


def refuse_other_nodes(held: Generation, cluster: ClusterSpec, same: str = IF_MOVING) -> None:
    """Refuse the certificates of a cluster on other nodes: its token and CAs do not belong to this one.

    Nodes are added, removed and readdressed, so one peer address in common is enough. The store's addresses
    come from its peer certificates; addresses that are not known yet do not count. `same` is the advice for
    the case that it is the same cluster after all.
    """
    here = {node.name: node.advertised for node in cluster.nodes if node.advertise or node.address}
    peers = {node: leaf.names for (node, kind), leaf in held.leaves.items() if kind is Kind.PEER}
    # Every certificate contains its node's name, but the name counts as an address only if it is advertised.
    known = {node: names if here.get(node) == node else names - {node} for node, names in peers.items()}
    names, addresses = split_names(here.values())
    if not known or not here or {*names, *map(str, addresses)} & frozenset().union(*known.values()):
        return
    there = ", ".join(f"{node} ({', '.join(sorted(names))})" for node, names in sorted(known.items()))
    raise Refused(
        f"certs/{cluster.name} belongs to a cluster on {there}, "
        f"but {cluster.source} has none of these addresses. "
        f"It lists {', '.join(f'{node} ({address})' for node, address in here.items())}; nothing was changed",
        f"{same}. For a different cluster, "
        "use another `cluster:` name or put its inventory in its own folder. "
        f"If the old cluster is gone for good, move certs/{cluster.name} aside",
    )
