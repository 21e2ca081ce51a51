"""Which tasks and features a cluster has, depending on whether its inventory says that it is managed or attached."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .model import ClusterSpec

ON_ATTACHED = frozenset({
    "status", "overview", "health", "members", "logs", "diagnose", "usage", "compare", "versions", "certs", "may",
    "alarms", "backup", "backup.verify", "backup.prune", "defrag", "compact", "alarms.resolve", "move-leader",
    "restore keys", "remove-node", "restore", "recover", "start", "restart", "replace-node", "check",
})  # fmt: skip
"""The tasks that may run on a cluster that we do not manage."""


def allows(cluster: ClusterSpec, task: str) -> bool:
    return cluster.managed or task in ON_ATTACHED


def has_store(cluster: ClusterSpec) -> bool:
    """Whether the cluster's certificates come from our certificate store."""
    return cluster.managed


def has_start_guard(cluster: ClusterSpec) -> bool:
    """Whether the members' units list the cluster's members, and start none without its data."""
    return cluster.managed


def has_programs(cluster: ClusterSpec) -> bool:
    """Whether the cluster's hosts keep a release of ours, with etcdctl and etcdutl."""
    return cluster.managed
