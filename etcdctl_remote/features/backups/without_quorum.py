"""Without a quorum, save the data of the *best* member: the one that raft would elect. It may run, and is not changed.

Its last writes are only in its log. So, as in `recover`, a temporary etcd applies the log to a copy of the data. Where that
fails, for example on a full disk, the database file alone is saved. On a host that we do not manage, only the
database file is ever saved.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from ...engine.rollout.checks.release import version_of
from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...errors import Failed, Problem, Refused, Unreachable, message_without_host
from ...etcd.files.bbolt import Malformed
from ...observed.data.copies import members_by_log
from ...observed.state import ClusterState
from ...plan.journal_entries import Baseline
from ...plan.step import ignore_progress
from ...plan.steps import snapshot
from ..compare.compare import compare_files
from ..compare.comparison import Comparison
from ..compare.differences import History
from .best_member import choose_member, evidence_for
from .copy_survey import CopySurvey
from .damaged_members import SalvageRequest, salvage_member
from .salvage.salvage import NothingTrue
from .source import DownloadedSnapshot, agreement
from .steps.recover import Unreadable
from .stored.agreement import NO_QUORUM, Agreement, Confirmation
from .surviving_logs import Survivor, plan_snapshot, read_logs


class AllDamaged(Refused):
    """Every member that was tried has damaged files."""


def save_from_remains(
    session: Session, state: ClusterState, path: Path, request: SalvageRequest, *, with_log: bool
) -> DownloadedSnapshot:
    """Save the best member's data. If its files are damaged, or turn out to be, salvage what can be read of them."""
    if request.node:
        state = state.among(state.hosts.keys() & {request.node})
    with work_folder() as folder:
        survey = CopySurvey(session, state, read_logs(session, state), folder)
        members = members_by_log(survey.ranking.copies)
        best = members[0] if members else None
        if best and not best.damaged:
            # Journal a revision that the cluster surely reached. The backup's may be higher: it may have uncommitted writes.
            session.record_event(Baseline(best.cluster_id, best.proven_revision))
        if best is None or not best.damaged:
            with suppress(AllDamaged):
                return _save_best_member(survey, path, request.node, with_log=with_log)
        try:
            return _salvage(survey, path, request)
        except NothingTrue:  # no state that the cluster really had is left
            raise
        except Problem as problem:
            session.ui.warn(f"{problem.what}. So nothing is salvaged, and a database file is saved as it is")
            return _save_best_member(survey, path, request.node, with_log=False)


def _salvage(survey: CopySurvey, path: Path, request: SalvageRequest) -> DownloadedSnapshot:
    best = choose_member(survey, request)
    request = replace(request, node=best.name)
    member = salvage_member(survey.session, survey.state, survey.folder, request, evidence_for(survey, best))
    member.result.path.replace(path)
    why = (
        f"{member.result.amount} were salvaged from the damaged files of {member.node}. {member.result.loss}"
    )
    unconfirmed = Agreement(Confirmation.UNCONFIRMED, (member.node,), why=why)
    return DownloadedSnapshot(
        member.node,
        cluster_id=member.cluster_id,
        member_id=member.member_id,
        version=member.version,
        sums=snapshot.read(path),
        agreement=unconfirmed,
    )


def _save_best_member(survey: CopySurvey, path: Path, node: str, *, with_log: bool) -> DownloadedSnapshot:
    """Save the data of `node`, or the newest that does not differ from the majority. If that fails, try the next.

    `with_log` needs our copy of etcd on the host.
    """
    session = survey.session
    logs = survey.logs
    members = members_by_log(survey.ranking.copies)
    state = survey.state.among(copy.name for copy in members)
    failures = dict(state.unreachable)
    _refuse_several_clusters(logs)
    comparison = compare_files(session, state, state.hosts)
    damaged = set()
    for name in sorted(state.hosts, key=lambda name: name in comparison.minority):  # the majority first
        try:
            return _save(
                session, state, name, log=logs.get(name), path=path, comparison=comparison, with_log=with_log
            )
        except (Failed, Unreachable) as problem:
            failures[name] = message_without_host(name, problem)
            if isinstance(problem, Unreadable):
                damaged.add(name)
        except Malformed as error:
            damaged.add(name)
            failures[name] = f"its database is damaged: {error}"
        session.ui.tell(f"the data of {name} could not be saved: {failures[name]}")
    error_class = AllDamaged if damaged and damaged == state.hosts.keys() else Refused
    who_cannot = f"{node} cannot" if node else "no member can"
    raise error_class(
        f"{who_cannot} provide a snapshot; nothing was saved",
        "`status` shows why, and what to do",
        failures,
    )


def _save(
    session: Session,
    state: ClusterState,
    node: str,
    log: Survivor | None,
    path: Path,
    comparison: Comparison,
    *,
    with_log: bool,
) -> DownloadedSnapshot:
    cluster = session.cluster
    host = state.hosts[node]
    if log and with_log and _try_save_with_log(session, state, log, path):
        extent = f"what {node} had received by {log.written:%Y-%m-%d %H:%M:%S} UTC"
    else:
        snapshot.fetch_file(session.fleet.hosts[node], state.installed[node].data, path, lambda size: None)
        extent = f"the database file of {node}, up to revision {History.read(node, path).last}"
    why = f"{NO_QUORUM}, so it has only {extent}, and may lack acknowledged writes"
    if comparison.has_mismatch:
        why += f"; also, {comparison.summary}: see `compare`"
    unconfirmed = replace(agreement(comparison, node), verdict=Confirmation.UNCONFIRMED, why=why)
    version = version_of(cluster.paths.etcd, host) or cluster.version
    return DownloadedSnapshot(
        node,
        cluster_id=log.tail.cluster if log else 0,
        member_id=log.tail.member if log else 0,
        version=version,
        sums=snapshot.read(path),
        agreement=unconfirmed,
    )


def _try_save_with_log(session: Session, state: ClusterState, log: Survivor, path: Path) -> bool:
    """Save a member's data with its log applied. False if that fails for another reason than damaged data."""
    # `backup` takes no lock, so its copy must not be in the directory that a restore uses.
    step = replace(plan_snapshot(session.cluster, state, log, path), copy="member/backup.new")
    try:
        step.run(session.fleet.hosts[log.node], ignore_progress)
    except Unreadable:
        raise
    except Failed as problem:
        session.ui.tell(f"{problem.message}; saving its database file instead")
        return False
    return True


def _refuse_several_clusters(logs: Mapping[str, Survivor]) -> None:
    """Refuse logs of several clusters: a host that missed a restore has the old log, which may rank highest."""
    if len({log.tail.cluster for log in logs.values()}) > 1:
        raise Refused(
            "there is no quorum, and the hosts have data of different clusters; nothing was saved",
            f"choose the data to save: {' or '.join(f'`backup --node {name}`' for name in logs)}",
            {name: f"has a member of cluster {log.tail.cluster:x}: {log}" for name, log in logs.items()},
        )
