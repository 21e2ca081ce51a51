"""In a cluster that another tool installed, find the members that have no data because their first start has failed.

Every other member without data has lost it, and is never started.
"""

from ...desired.inventory.abilities import has_start_guard
from ...desired.inventory.model import ClusterSpec, MemberPlace
from ...engine.session.session import Session
from ...observed.state import EMPTY_DATABASE, ClusterState, Data, HostState
from ..backups.surviving_logs import read_logs


def never_ran(session: Session, state: ClusterState) -> frozenset[str]:
    """Name the members without a log that have never run.

    With a quorum, etcd lists them as unstarted while systemd keeps trying. Without one, no log may show a leader.
    """
    cluster = session.cluster
    without_log = frozenset(name for name, host in state.hosts.items() if _has_no_log(cluster, host))
    if has_start_guard(cluster) or not without_log:  # our units never start a member without data
        return frozenset()
    if state.has_quorum:
        unstarted = {member.name for member in state.voters if not member.started}
        return frozenset(
            name for name in without_log & unstarted if state.hosts[name].unit.active == "activating"
        )
    if cluster.cluster_id is not None or state.unreachable:  # an ID shows that the cluster has formed
        return frozenset()
    logs = read_logs(session, state, tell=False)
    all_read = logs.keys() == state.hosts.keys() - without_log
    return without_log if all_read and not any(log.had_leader for log in logs.values()) else frozenset()


def _has_no_log(cluster: ClusterSpec, host: HostState) -> bool:
    """Whether a member has no log, and its settings still name the directory that it was attached with."""
    attached_with = cluster.attach.members.get(host.node, MemberPlace()).data_dir
    is_same_directory = host.installed is not None and attached_with in (None, host.installed.data)
    looks_new = host.data.blank or (host.data is Data.NO_LOG and host.db_file_bytes <= EMPTY_DATABASE)
    return is_same_directory and host.endpoint is None and looks_new
