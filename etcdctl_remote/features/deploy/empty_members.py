"""Find the empty members that must not start under their old IDs, because the others may have been restored.

After a restore by hand, the keys are only in the database. The log looks like that of an empty member at its first start:
one entry for each member. So the leader sends an empty member no snapshot, and it serves only what is written later.
"""

from collections.abc import Collection

from ...desired.inventory.abilities import has_start_guard
from ...desired.inventory.model import ClusterSpec
from ...engine.session.session import Session
from ...observed.diagnosis.remedies import wording_of
from ...observed.member.matching import member_of
from ...observed.state import EMPTY_DATABASE, ClusterState, Data, HostState
from ...values.finding import Finding
from ...values.fix import when
from ..backups.surviving_logs import Survivor, read_logs


def find_empty_beside_restored(session: Session, state: ClusterState, nodes: Collection[str]) -> list[str]:
    hosts = (host for name, host in sorted(state.hosts.items()) if name in nodes)
    suspects = [host for host in hosts if _may_be_unstarted_founder(session.cluster, state, host)]
    if not suspects:
        return []
    logs = read_logs(session, state, tell=False)
    with_data = (name for name in state.installed if state.hosts[name].data is Data.MEMBER)
    if all(name in logs and not logs[name].may_be_restored for name in with_data):  # surely never restored
        return []
    return [host.node for host in suspects if _is_empty(host, logs.get(host.node))]


def describe_empty(cluster: ClusterSpec, state: ClusterState, name: str) -> Finding:
    """Describe such a member, in words that follow its name."""
    problem = "has none of the cluster's data, and the other members may have been restored"
    fix = when(
        "" if state.has_quorum else "once `start` has started the others",
        wording_of(cluster, state).replace(name),
    )
    return Finding(
        "never-started", problem, fix, details=("Under its old ID, it would serve without their keys",)
    )


def _may_be_unstarted_founder(cluster: ClusterSpec, state: ClusterState, host: HostState) -> bool:
    """Whether this may be a founding member that never started. Unlike a member added later, it is listed with a name."""
    if host.health.ok or host.denied:
        return False
    if state.has_quorum:
        member = member_of(cluster, state, cluster.node(host.node))
        return bool(member and member.name and not member.started)
    # Our own unit leaves a marker at the first start. An attached member is judged by the bytes of its database.
    return host.marker is None if has_start_guard(cluster) else host.db_file_bytes <= EMPTY_DATABASE


def _is_empty(host: HostState, log: Survivor | None) -> bool:
    if log:  # it has no data if it has neither followed a leader nor been restored
        return not (log.had_leader or log.may_be_restored)
    return host.data.blank or host.data is Data.NO_LOG
