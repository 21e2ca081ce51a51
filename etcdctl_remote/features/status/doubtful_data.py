"""What `status` and `health` add if the members may not have the best copy of the data, or have different data."""

from collections.abc import Iterator
from dataclasses import replace

from ...desired.inventory.abilities import is_managed
from ...engine.session.session import Session
from ...observed.data.copies import CopyRanking
from ...observed.diagnosis.best_copy import DataDoubt
from ...observed.diagnosis.data_loss import never_served
from ...observed.diagnosis.remedies import wording_of
from ...observed.diagnosis.start_obstacles import fails_to_start
from ...observed.state import ClusterState
from ...plan.journal_entries import DataDecision
from ...values.finding import Finding
from ...values.fix import NO_FIX, see, steps, when
from ..backups.copy_survey import rank_if_in_doubt
from ..backups.newer_advice import DataChoice, describe_newer, given_up
from ..backups.newer_data import detect_newer_members
from ..backups.newer_records import NewerMembers, undecided_nodes
from ..deploy.empty_members import describe_empty, find_empty_beside_restored
from ..deploy.never_ran import never_ran


def judge_data(session: Session, state: ClusterState, *, revision_fell: bool) -> DataDoubt:
    if unstarted := _only_never_started(session, state):
        start = when("if the cluster is new", wording_of(session.cluster, state).start())
        fix = steps("if it has ever served, start nothing, and mount the disk or restore a backup", start)
        problem = "seems never to have run: it has no data, and no member's log shows a leader"
        first_start = Finding("never-started", problem, fix)
        return DataDoubt(
            replace(state, rebuild_advice=start), findings=[first_start.of(name) for name in unstarted]
        )
    state, ranking = rank_if_in_doubt(session, state)  # all copies of the data, the best first; or None
    if never_served(session.cluster, state) and _never_had_keys(session, ranking):
        return DataDoubt(replace(state, rebuild_advice=NO_FIX))
    choice = DataChoice(session, state, detect_newer_members(session, state))
    findings = [choice.finding()] if choice.ahead else []  # `ahead`: members with data that the others lack
    if not state.has_quorum:
        return DataDoubt(state, None if _never_had_keys(session, ranking) else ranking, findings)
    copies = choice.ranking if choice.ahead or revision_fell else None
    return DataDoubt(state, copies, (*findings, *_replacements(session, state, choice.records)))


def _only_never_started(session: Session, state: ClusterState) -> list[str]:
    """Name the members for which the others of a new cluster wait, unless the start of one has failed."""
    if state.has_quorum or not state.up_but_not_serving or any(map(fails_to_start, state.hosts.values())):
        return []
    stopped = sorted(name for name in never_ran(session, state) if state.hosts[name].unit.stopped)
    return [] if find_empty_beside_restored(session, state, stopped) else stopped


def _replacements(session: Session, state: ClusterState, newer: NewerMembers) -> Iterator[Finding]:
    for name, record in newer.items():
        if name in state.hosts and record.decision is DataDecision.GIVEN_UP:  # the operator chose the others
            yield given_up(session.cluster, state, name)
    others = [name for name, host in state.hosts.items() if name not in newer and not host.has_lost_data]
    for name in find_empty_beside_restored(session, state, others):
        yield describe_empty(session.cluster, state, name).of(name)


def newer_data_faults(session: Session, state: ClusterState) -> dict[str, Finding]:
    """Say for `health` which members have, or had, writes that the others lack."""
    records = detect_newer_members(session, state)
    ahead = undecided_nodes(records)
    faults = {
        name: describe_newer(state, ahead) if name in ahead else given_up(session.cluster, state, name)
        for name in records
    }
    return {name: replace(fault, fix=see("status")) for name, fault in faults.items()}


def _never_had_keys(session: Session, ranking: CopyRanking | None) -> bool:
    """Whether an attached cluster has only the files of a failed first start, so that no copy is better than another."""
    never_formed = not is_managed(session.cluster) and session.cluster.cluster_id is None
    copies = ranking.copies if ranking else ()
    return never_formed and not any((copy.revision or 0) > 1 for copy in copies)  # the first write makes it 2
