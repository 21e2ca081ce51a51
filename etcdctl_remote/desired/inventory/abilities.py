"""Which tasks and features a cluster has. We installed a *managed* cluster; another tool runs an *attached* one."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .model import ClusterSpec

ON_ATTACHED = frozenset({
    "status", "overview", "health", "members", "logs", "diagnose", "usage", "compare", "versions", "certs", "may",
    "alarms", "backup", "backup.verify", "backup.prune", "defrag", "compact", "alarms.resolve", "move-leader",
    "restore keys", "remove-node", "restore", "recover", "start", "restart", "replace-node", "check",
    "maintain",
})  # fmt: skip
"""The tasks that may run on a cluster that we do not manage."""


def allows(cluster: ClusterSpec, task: str) -> bool:
    return cluster.managed or task in ON_ATTACHED


def is_managed(cluster: ClusterSpec) -> bool:
    """Whether we installed the cluster. Prefer a narrower fact below, or `allows` for advice that names a task."""
    return cluster.managed


def has_store(cluster: ClusterSpec) -> bool:
    """Whether the cluster's certificates come from our certificate store."""
    return cluster.managed


def has_start_guard(cluster: ClusterSpec) -> bool:
    """Whether the members run in our units, which list all members, and refuse to start one that has lost its data."""
    return cluster.managed


def has_programs(cluster: ClusterSpec) -> bool:
    """Whether we have installed an etcd release on the hosts, so that etcdctl and etcdutl are there."""
    return cluster.managed
