"""The addresses of an inventory that nobody has edited yet. No task connects to them.

They are in a range for documentation (RFC 5737). The rest of that range is allowed, because labs and tunnels use it.
"""

from __future__ import annotations

from ...errors import UsageError
from .model import ClusterSpec

NODES = {"n1": "192.0.2.101", "n2": "192.0.2.102", "n3": "192.0.2.103"}


class ExampleInventory(UsageError):
    """A node still has an example address."""


def refuse_example(cluster: ClusterSpec) -> None:
    """Refuse an inventory in which a node has an example address, and say what to edit."""
    unedited = [
        f"{node.name} ({address})"
        for node in cluster.nodes
        for address in NODES.values()
        if address in (node.address, node.host, node.advertise)
    ]
    if not unedited:
        return
    path = cluster.source
    labs = sorted(path.parent.glob(".lab/*/inventory.yaml"))
    other = f"use the lab in this folder with -i {labs[0]}" if labs else "choose another inventory with -i"
    raise ExampleInventory(
        f"{path} still has example addresses: {', '.join(unedited)}",
        f"edit {path}: write your own hosts' addresses under `nodes`. Or {other}",
    )
