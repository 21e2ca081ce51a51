"""Find a `quota-backend-bytes` that the database fills already: no member would take a write. Pure."""

from __future__ import annotations

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...observed.quota import FLAG, LARGEST, quota, quota_of
from ...observed.state import ClusterState
from ...quantities import size
from .desired_state import DesiredState


def quota_too_small(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """A quota that is lowered below what a database has already: no member would take a write any more."""
    seen = {}
    for node in want.cluster.nodes:
        host, wanted = now.hosts.get(node.name), quota(node.settings.get(FLAG, "0"))
        if host is None or host.endpoint is None or wanted is None:
            continue
        runs = quota_of(node, host)
        if host.endpoint.db_size + LARGEST >= wanted and (runs is None or wanted < runs):
            seen[node.name] = (
                f"its database has {size(host.endpoint.db_size)}, and with a `{FLAG}` of {size(wanted)} it would take no "
                "write: name more, or `defrag` first if that is enough"
            )
    return seen


def refuse_beyond_quota(cluster: ClusterSpec, what: str, database: int) -> None:
    """Refuse to make members of a database that fills their quota: all would serve, and take no write."""
    quotas = {node.name: quota(node.settings.get(FLAG, "0")) for node in cluster.nodes}
    small = {name: limit for name, limit in quotas.items() if limit and database + LARGEST >= limit}
    if small:
        raise Refused(
            f"{what} has a database of {size(database)}, and members with a `{FLAG}` of {size(min(small.values()))} would "
            "take no write with it; nothing was changed",
            f"more than {database + LARGEST} as `{FLAG}` in the inventory's `settings`, then run this again",
            {name: f"`{FLAG}` is {size(limit)}" for name, limit in small.items()},
        )
