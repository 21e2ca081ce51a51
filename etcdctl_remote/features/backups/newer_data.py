"""Find the members that have data which the other members have lost.

If a majority starts again with no or older data, the cluster and member IDs stay the same. The member with the newest data
then looks like the broken one. Replacing it would lose that data. If it is started, the leader overwrites its data,
or it serves other keys than the rest. So each such member is recorded (`newer_records.py`), and the operator decides.

The evidence is the member's log, or else its database. etcd lists a member as *unstarted* until it has published its name.
So if a member that has run is listed as unstarted, the others have forgotten it: they have lost their data.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...engine.session.session import Session
from ...errors import Problem
from ...observed.diagnosis.data_loss import voter_count
from ...observed.member.matching import member_of
from ...observed.member.member_state import Endpoint
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan.journal_entries import Baseline, DataDecision, NewerMember
from ..patroni import old_keys
from .baselines import local_baselines, revision_fall, stored_fall_since
from .newer_records import NewerMembers, newer_records, undecided_nodes
from .stored.agreement import Agreement, Confirmation
from .surviving_logs import Survivor, read_logs, same_cluster

SMALL_DATABASE = 8 << 20
"""The largest database, in bytes, that is downloaded and decoded for its revision although the log shows no loss."""


def detect_newer_members(
    session: Session, state: ClusterState, nodes: Collection[str] | None = None
) -> NewerMembers:
    """Record and return the `nodes` (default: all) that are or were seen with acknowledged writes that others lack."""
    if undecided_nodes(newer_records(session.cluster, state)):
        follow_acceptance(session, state, local_baselines(session.cluster))
    records = newer_records(session.cluster, state)
    nodes = {*state.hosts, *records} if nodes is None else nodes
    recorded = {name: record for name, record in records.items() if name in nodes}
    down = {
        name: host
        for name, host in state.hosts.items()
        if name in nodes and name not in recorded and not (host.health.ok or host.denied)
    }
    if not (down and state.has_quorum):
        return recorded
    logs = read_logs(session, replace(state, hosts=down))
    by_log = _record_logs_ahead(session, state, logs.values())
    by_database = (
        _record_database_ahead(session, state, host)
        or _record_revision_ahead(session, state, host, logs.get(name))
        for name, host in down.items()
        if name not in by_log
    )
    return {**recorded, **by_log, **{record.host: record for record in by_database if record}}


def outvoted_members(cluster: ClusterSpec, state: ClusterState, logs: Mapping[str, Survivor]) -> list[str]:
    """Name the stopped members whose committed entries a majority of the logs lacks."""

    def is_outvoted(log: Survivor) -> bool:
        behind = [
            other for other in same_cluster(logs, log).values() if other.tail.index < log.tail.state.commit
        ]
        return len(behind) >= quorum(voter_count(cluster, state))

    return [name for name, log in logs.items() if not state.hosts[name].unit.running and is_outvoted(log)]


def remember_outvoted(session: Session, state: ClusterState, logs: Mapping[str, Survivor]) -> None:
    """Record the outvoted members of a cluster that is down: systemd may start the others at any time."""
    records = newer_records(session.cluster, state)
    for name in outvoted_members(session.cluster, state, logs):
        if name not in records:
            _remember(session, _record_of(session, state, logs[name]))


def accept_serving_data(session: Session, records: NewerMembers, agreement: Agreement | None) -> None:
    """Record that the operator has chosen the data of a backup with this `agreement`, by `backup --accept`."""
    agreeing = agreement.members if agreement and agreement.verdict is Confirmation.CONFIRMED else ()
    for name, record in records.items():
        session.record_event(
            replace(record, decision=DataDecision.AGREES if name in agreeing else DataDecision.GIVEN_UP)
        )


def follow_acceptance(session: Session, state: ClusterState, baselines: Sequence[Baseline]) -> None:
    """Give up the newer data here too, if the backups' revisions show that another folder has run `backup --accept`."""
    if not state.has_quorum or not state.endpoints or revision_fall(baselines, state):
        return
    for record in newer_records(session.cluster, state).values():
        if record.decision is DataDecision.OPEN and stored_fall_since(session.cluster, record.at):
            _remember(session, replace(record, decision=DataDecision.GIVEN_UP))


def _record_logs_ahead(session: Session, state: ClusterState, logs: Iterable[Survivor]) -> NewerMembers:
    ahead = [log for log in logs if _is_ahead(state, log)]
    if not ahead:
        return {}
    later = _observe_caught_up(session)
    ahead = [log for log in ahead if _is_ahead(later, log)]
    records = {log.node: _record_of(session, state, log) for log in ahead}
    for log in ahead:
        # A running member that is only listed as unstarted may be in its first start: report it, but do not record it.
        if _has_more_entries(later, log) or not state.hosts[log.node].unit.running:
            _remember(session, records[log.node])
    return records


def _is_ahead(state: ClusterState, log: Survivor) -> bool:
    """Whether a log has committed entries beyond the cluster's, or had a leader but its member is listed as unstarted."""
    if not any(host.endpoint and host.cluster_id == log.tail.cluster for host in state.serving.values()):
        return False
    is_unstarted = any(member.id == log.tail.member and not member.started for member in state.voters)
    return (is_unstarted and log.had_leader) or _has_more_entries(state, log)


def _has_more_entries(state: ClusterState, log: Survivor) -> bool:
    return log.tail.state.commit > max(status.raft_index for status in _serving_statuses(state))


def _observe_caught_up(session: Session) -> ClusterState:
    """Observe twice. An observation asks for a member's status first, and then makes it catch up by a read."""
    session.observe()
    return session.observe()


def _record_database_ahead(session: Session, state: ClusterState, host: HostState) -> NewerMember | None:
    """Record a member without a log if its revision is above the cluster's, or it has keys but is listed as unstarted."""
    member = member_of(session.cluster, state, session.cluster.node(host.node))
    if not (host.data is Data.NO_LOG and host.installed and member):
        return None
    database = old_keys.read_from_host(session, host.node, host.installed.data)
    if not database.key_count:
        return None
    revision = database.revision or 0
    if member.started:
        later = _observe_caught_up(session)
        serving = later.serving.keys() & state.serving.keys()
        statuses = (status for name, status in later.endpoints.items() if name in serving)
        if not any(status.revision < revision for status in statuses):
            return None
    cluster_id = next(serving.cluster_id or 0 for serving in state.serving.values())
    record = NewerMember(host.node, cluster_id, member.id, log_id="", revision=revision, at=datetime.now(UTC))
    _remember(session, record)
    return record


def _record_revision_ahead(
    session: Session, state: ClusterState, host: HostState, log: Survivor | None
) -> NewerMember | None:
    """Record a member whose log proves nothing, but whose revision is above that of every serving member.

    Elections, leases and test writes raise the cluster's index without a new revision.
    """
    statuses = _serving_statuses(state)
    member_id = log.tail.member if log else host.data_member_id
    member = next((member for member in state.members if member.id == member_id), None)
    if not (statuses and member and host.installed):
        return None
    cluster_id = statuses[0].cluster_id
    database_size = log.database_bytes if log else statuses[0].db_size
    if (log and log.tail.cluster != cluster_id) or database_size > SMALL_DATABASE:
        return None
    revision = 0
    with suppress(Problem):  # the host of a stopped member may be shutting down
        revision = old_keys.read_from_host(session, host.node, host.installed.data).revision or 0
    if not (_is_above_all(state, revision) and _is_above_all(_observe_caught_up(session), revision)):
        return None
    record = NewerMember(host.node, cluster_id, member.id, host.log_id, revision, datetime.now(UTC))
    _remember(session, record)
    return record


def _serving_statuses(state: ClusterState) -> list[Endpoint]:
    return [host.endpoint for host in state.serving.values() if host.endpoint]


def _is_above_all(state: ClusterState, revision: int) -> bool:
    return revision > max((status.revision for status in _serving_statuses(state)), default=revision)


def _record_of(session: Session, state: ClusterState, log: Survivor) -> NewerMember:
    database = old_keys.read_from_host(session, log.node, state.installed[log.node].data)
    return NewerMember(
        log.node,
        cluster_id=log.tail.cluster,
        member_id=log.tail.member,
        log_id=state.hosts[log.node].log_id,
        revision=database.revision or 0,
        at=datetime.now(UTC),
        decision=DataDecision.GIVEN_UP if _accepted_after(session, log.written) else DataDecision.OPEN,
    )


def _accepted_after(session: Session, written: datetime) -> bool:
    """Whether `backup --accept` has run since `written`.

    Look for the run in the journal: it records no decision for an unreachable member, and in release 0.6.0 none at all.
    """
    accepting_runs = set()
    for entry in session.past_entries():
        if entry["event"] == "start" and entry.get("arguments", {}).get("accept"):
            accepting_runs.add(entry["run"])
        is_acceptance = entry["event"] == "baseline" and entry["run"] in accepting_runs and entry["accepted"]
        if is_acceptance and datetime.fromisoformat(entry["at"]) >= written:
            return True
    return False


def _remember(session: Session, record: NewerMember) -> None:
    session.record_sighting("observation", record, f"{record.host} has writes that the other members lack")
