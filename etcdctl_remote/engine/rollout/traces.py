"""*Traces*: what a change leaves on the hosts until it has finished, such as a note or mixed versions. Pure.

A task looks for unfinished changes only after it has seen such a trace, so the common case costs no round trip.
"""

from ...desired.inventory.model import ClusterSpec, Version
from ...desired.layout import Layout
from ...observed.diagnosis.mixed_versions import downgrade_target
from ...observed.member.matching import outsiders
from ...observed.state import ClusterState, Data, HostState
from . import restore_state
from .checks.release import version_of


def trace_paths(cluster: ClusterSpec) -> tuple[str, ...]:
    """Return the paths that an observation needs to show all traces."""
    return cluster.paths.restore_note, Layout.PENDING_CHANGE, cluster.paths.etcd


def versions_on_hosts(cluster: ClusterSpec, state: ClusterState) -> dict[str, Version]:
    """Return the version of each member, also of one that has lost its data: its marker file shows that it was a member."""
    members = (host for host in _listed_hosts(cluster, state) if host.marker or host.data is Data.MEMBER)
    return {host.node: version for host in members if (version := version_of(cluster.paths.etcd, host))}


def _listed_hosts(cluster: ClusterSpec, state: ClusterState) -> list[HostState]:
    """Leave out the hosts that are known to be no members, such as a removed one that has returned with its old etcd."""
    outside = outsiders(cluster, state)
    return [host for name, host in state.hosts.items() if name not in outside]


def has_traces(cluster: ClusterSpec, state: ClusterState) -> bool:
    versions = set(versions_on_hosts(cluster, state).values())
    return bool(
        restore_state.unfinished_note(cluster, state)
        or any(host.old_unit or Layout.PENDING_CHANGE in host.paths for host in state.hosts.values())
        or any(member.learner for member in state.members)
        or len(versions) > 1
        or any(version > cluster.version for version in versions)  # an upgrade writes the inventory last
        or downgrade_target(state)
    )


def linked_releases(cluster: ClusterSpec, state: ClusterState) -> set[str]:
    """Collect the releases that the hosts would start next."""
    links = (host.paths.get(cluster.paths.etcd) for host in _listed_hosts(cluster, state))
    return {Layout.release_of(link.target or "") for link in links if link} - {""}
