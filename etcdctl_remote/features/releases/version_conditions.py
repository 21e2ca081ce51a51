"""Conditions on versions: the cluster version that the members agreed on, and their storage version. Pure."""

from collections.abc import Callable, Collection

from ...observed.diagnosis.mixed_versions import line_of
from ...observed.state import ClusterState
from ...plan.step import Gate


def agreed_on(line: str, nodes: Collection[str]) -> Gate:
    """Make the condition that all `nodes` report the minor version `line`, such as 3.6, as the cluster version.

    The leader sets it to the lowest minor version of all members, every four seconds, while all are reachable.
    """
    return _all_on(reported_cluster_version, "the cluster version", line, nodes)


def stored_as(line: str, nodes: Collection[str]) -> Gate:
    """Make the condition that all `nodes` store their data in the format of the minor version `line`."""
    return _all_on(_storage, "the storage version", line, nodes)


def _all_on(
    version_of: Callable[[ClusterState, str], str], label: str, line: str, nodes: Collection[str]
) -> Gate:
    """Make a `Gate`: it returns None if each node's version belongs to `line`, and otherwise names those that differ."""

    def gate(state: ClusterState) -> str | None:
        versions = {name: version_of(state, name) for name in sorted(nodes)}
        waiting = [
            f"{name}: {label} is {version or 'unknown'}, expected {line}"
            for name, version in versions.items()
            if line_of(version) != line
        ]
        return "; ".join(waiting) or None

    return gate


def no_downgrade(state: ClusterState) -> str | None:
    targets = {name: endpoint.downgrade for name, endpoint in state.endpoints.items()}
    reasons = [
        f"{name}: a downgrade to {target} is in progress"
        for name, target in sorted(targets.items())
        if target
    ]
    return "; ".join(reasons) or None


def reported_cluster_version(state: ClusterState, node: str) -> str:
    """Return the cluster version that a node reported on its port; empty if it reported none."""
    host = state.hosts.get(node)
    return host.wire.cluster_version if host and host.wire else ""


def _storage(state: ClusterState, node: str) -> str:
    host = state.hosts.get(node)
    return host.endpoint.storage if host and host.endpoint else ""
