"""A rebuild gives every host the inventory's version of etcd, whichever it ran before.

During an upgrade the inventory has the old version, and the data keeps the old format until the last member has
restarted. During a downgrade the inventory has the newer version, which reads both formats. So only the format of the
data decides whether a rebuild is possible.
"""

from collections.abc import Iterator

from ...desired.inventory.abilities import allows
from ...desired.inventory.model import ClusterSpec, Version
from ...engine.rollout.checks.release import member_versions
from ...errors import Refused
from ...observed.state import ClusterState
from ...values.codes import Coded


def version_notes(cluster: ClusterSpec, state: ClusterState) -> Iterator[Coded]:
    """Name the members whose version changes."""
    if changing := _other_versions(cluster, state):
        message = ", ".join(f"{node} has etcd {version}" for node, version in changing.items())
        yield Coded(
            "other-version", f"all members will run the inventory's etcd {cluster.version}; {message}"
        )


def refuse_newer_data(cluster: ClusterSpec, state: ClusterState, node: str, stored_minor: int) -> None:
    """Refuse a member's data that the inventory's version cannot read. `stored_minor` is 0 if it is unknown."""
    version = _other_versions(cluster, state).get(node)
    if version and (stored_minor or version.minor) > cluster.version.minor:  # if unknown, assume the member's
        message = (
            f"{node} has data of etcd {version.minor_version}, but the inventory asks for {cluster.version}"
        )
        fix = f'set `version: "{version}"` in the inventory, then run the task again'
        raise Refused.unchanged(Coded("other-version", message), fix, rerun=True)


def _other_versions(cluster: ClusterSpec, state: ClusterState) -> dict[str, Version]:
    """Map each node to its version, if that is not the inventory's. Empty for an attached cluster: it keeps its versions."""
    versions = member_versions(cluster, state) if allows(cluster, "upgrade") else {}
    return {node: version for node, version in versions.items() if version != cluster.version}
