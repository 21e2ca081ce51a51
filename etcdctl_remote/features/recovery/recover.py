"""Rebuild a cluster from the data of one member, when a majority of the members have permanently lost their data.

Dangers, and what is done about them:

- The quorum may not be lost, or only for a while. Then the task is refused, and the message names the right task.
  Only members with a wrong member list are rebuilt although they have a quorum: nothing else repairs that list.
- The chosen member may be behind. All copies of the data are ranked and shown (`observed/data/copies.py`). If a backup is
  newer than every member, the task is refused. With `--node`, a newer copy is a danger, and pruning keeps such a backup.
- The best member may be damaged. Then it is salvaged: see `from_damaged.py`.
- The survivors may hold different data. Then the operator must choose with `--node`.
- The cluster may be split. Then the operator must choose too, and the other sides are saved as backups, which
  pruning never deletes.
- The attempt may damage the last data. Only a copy is started; the original is moved aside at the end.
- `--force-new-cluster` drops acknowledged writes that the member did not yet know to be committed. The copy's whole log
  is marked as committed first.
- The lost members may only be unreachable, and still run. The task is refused if one responds; the plan names the others.
- The run may be interrupted. The next run starts from the same data, or only finishes it if the new cluster is up.
"""

import functools
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from ...engine.confirmation import confirm_and_execute
from ...engine.installation.choice import installation_of
from ...engine.installation.interface import Installation
from ...engine.rollout.checks.quota import refuse_beyond_quota
from ...engine.rollout.restore_state import SALVAGED, RestoreNote
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Problem, Refused
from ...observed.data.copies import CopyKind, CopyRanking, DataCopy, members_by_log
from ...observed.diagnosis.best_copy import cluster_size, command_for, describe, start_is_enough
from ...observed.diagnosis.member_lists import nodes_with_wrong_list
from ...observed.diagnosis.remedies import Remedy, wording_of
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger
from ..backups.best_member import agreeing_log, choose_member, newer_backup, newer_backups, refuse_older
from ..backups.copy_survey import CopySurvey
from ..backups.damaged_members import SalvageRequest
from ..backups.marking import mark_given_up
from ..backups.newer_advice import DataChoice
from ..backups.newer_data import detect_newer_members
from ..backups.newer_records import undecided_nodes
from ..backups.surviving_logs import Survivor, read_logs, require_log
from ..patroni import old_keys
from ..patroni.rebuild_pause import Pause
from . import other_members, resume, revisions
from .better_copies import salvages_more
from .from_damaged import recover_salvaged, salvage_for_rebuild
from .from_survivor import SNAPSHOT, Choice, copy_and_switch, log_notes, loss_note, plan
from .lost_quorum import refuse_quorum, refuse_startable
from .other_sides import find_sides
from .rebuild import Rebuild
from .release import refuse_newer_data


def recover(
    session: Session,
    consent: Consent,
    folder: Path,
    node: str = "",
    *,
    salvage: bool = False,
    partial: bool = False,
) -> Plan:
    """Rebuild the cluster from the data of `node`, or of the member with the newest log.

    With `salvage`, the data counts as damaged although no failed start shows that. `partial` accepts an incomplete salvage.
    """
    installation, present_state = installation_of(session).for_rebuild()
    cluster = installation.cluster
    note = installation.unfinished(present_state)
    # A quorum with a wrong list is still the old cluster, which the interrupted run had not stopped yet.
    new_cluster_serves = present_state.has_quorum and not nodes_with_wrong_list(present_state)
    if note and new_cluster_serves and _agrees_with_source(node, note):
        return resume.finish(session, consent, note)
    # `state` is like `present_state`, but after an interrupted run it shows the data which that run has moved aside.
    interrupted, state = resume.find_data_to_recover(installation, present_state)

    survey = _survey_copies(session, state, folder, node)
    salvage = salvage or (interrupted is not None and interrupted.source == SALVAGED)
    if not (salvage or node or nodes_with_wrong_list(state)) and start_is_enough(
        cluster, state, survey.ranking
    ):
        refuse_startable(cluster, state, _source_to_advise(survey))
    if consent.dry_run and state.unreachable:
        return _plan_without_hosts(session, survey)
    installation.refuse_unrestorable(present_state)
    other_members.refuse_running(installation, state)
    request = SalvageRequest("recover --salvage" if salvage else "recover", node, partial, consent.dry_run)
    best = choose_member(survey, request)
    leads = best.name == state.leader and bool(nodes_with_wrong_list(state))
    copies = _compare_copies(survey.ranking, best, named=bool(node or partial), leads=leads)
    if salvage or best.damaged:
        job, member = salvage_for_rebuild(installation, survey, best, request)
        revision = member.result.proof.content.revision  # exact only now, so compare again
        copies = _compare_copies(survey.ranking, best, revision, named=bool(node or partial))
        job = replace(job, interrupted_run=interrupted)
        keep_newer = functools.partial(_keep_newer_backup, survey, best, revision)
        return recover_salvaged(session, consent, job, member, copies, before_steps=keep_newer)

    choice = _choose_survivor(survey, best, named=bool(node))
    job = _build_job(installation.with_release(state, dry_run=consent.dry_run), state, choice.best, folder)
    job = replace(job, interrupted_run=interrupted)
    size = cluster_size(cluster, state, survey.ranking)
    recovery = plan(job, choice, loss_note(state, size, choice)).then(copies)

    def rebuild_cluster(confirmed: ConfirmedSession) -> None:
        _keep_newer_backup(survey, best)
        copy_and_switch(confirmed, recovery, job, choice)

    # No canary (a client that keeps writing, to measure the disruption): all members stop anyway.
    confirm_and_execute(session, consent, recovery, state, rebuild_cluster, canary=False)
    return recovery


def _survey_copies(session: Session, state: ClusterState, folder: Path, node: str) -> CopySurvey:
    """Find all copies of the data. A quorum is refused, unless it has lost data that `node` has, or has a wrong list."""
    newer = detect_newer_members(session, state)
    if node not in newer:
        if state.has_quorum and undecided_nodes(newer):
            raise DataChoice(session, state, newer).refusal()
        if not nodes_with_wrong_list(state):
            refuse_quorum(session.cluster, state, node)
    return CopySurvey(session, state, read_logs(session, state), folder, newer)


def _source_to_advise(survey: CopySurvey) -> str:
    """Choose a member for the advice, if all run already. Its data is compared here, because `--node` skips that."""
    state = survey.state
    if not state.unreachable and len(state.up_but_not_serving) == len(state.hosts):
        try:
            best = choose_member(survey, SalvageRequest("recover", node="", partial=False, dry_run=True))
            _compare_copies(survey.ranking, best, named=False)  # refuses if a backup is newer
            return "" if best.damaged else agreeing_log(survey, best).node
        except Problem as problem:
            survey.session.ui.warn(f"no member's data is clearly the best: {problem}")
    return ""


def _compare_copies(
    ranking: CopyRanking, member: DataCopy, revision: int | None = None, *, named: bool, leads: bool = False
) -> Plan:
    """Return the part of the plan that lists all copies. A newer one is a refusal, or a danger if the member was `named`.

    If the member `leads` a working cluster, another log only looks newer, because it was read a moment later.
    """
    backup = newer_backup(ranking, member, revision)
    if not named:
        refuse_older(ranking, member, backup)
    better = backup or (_newer_member(ranking, member) if named and not leads else None)
    return replace(_passing_over(better, member) if better else Plan(""), copies=ranking)


def _passing_over(better: DataCopy, chosen: DataCopy) -> Plan:
    """Return the danger of a rebuild from `chosen`, although another copy has writes that it lacks."""
    danger = Danger(
        Circumstance.GIVES_UP_WRITES, f"{describe(better)} has writes that {describe(chosen)} lacks"
    )
    objection = Refused.unchanged(Coded(danger.code, danger), command_for(better))
    return Plan("").with_dangers([danger]).with_objection(objection)


def _newer_member(ranking: CopyRanking, member: DataCopy) -> DataCopy | None:
    """Return the member whose log continues that of `member` with writes. A longer log may have only elections."""
    for copy in members_by_log(ranking.history_of(member)):
        has_more_writes = member.revision is not None and copy.proven_revision > member.revision
        is_ahead = copy.usable and copy.position > member.position
        if is_ahead and (has_more_writes or salvages_more(copy, member)):
            return copy
    return None


def _keep_newer_backup(survey: CopySurvey, member: DataCopy, revision: int | None = None) -> None:
    """Keep pruning from the best stored backup with writes that this recovery gives up. A host's copy does not last."""
    newer = newer_backups(survey.ranking, member, revision)
    if stored := next((copy for copy in newer if copy.kind is CopyKind.BACKUP), None):
        mark_given_up(survey.session, stored.name)


def _agrees_with_source(node: str, note: RestoreNote) -> bool:
    """Whether the operator's `--node`, if any, asks for no other data than the interrupted run has used."""
    return not node or note.source in ("", SALVAGED, node)


def _choose_survivor(survey: CopySurvey, best: DataCopy, *, named: bool) -> Choice:
    """Take the `best` member's log. If it was not `named` and a majority agrees on other keys, take that majority's log."""
    session = survey.session
    logs = survey.logs
    log = require_log(logs, best.name) if named else agreeing_log(survey, best)
    refuse_beyond_quota(session.cluster, log.node, log.database_bytes)
    related = {copy.name for copy in survey.ranking.history_of(best)}
    sides = find_sides(session, survey.state, logs, log.node)
    return Choice(logs, log, named=named, sides=sides, of_other_histories=sorted(logs.keys() - related))


def _build_job(installation: Installation, state: ClusterState, best: Survivor, folder: Path) -> Rebuild:
    """Describe the cluster that is built from a survivor's data. Refused if the inventory's etcd cannot read it."""
    keys = old_keys.read_from_host(installation.session, best.node, state.installed[best.node].data)
    refuse_newer_data(installation.cluster, state, best.node, keys.cluster.minor)
    at = datetime.now(UTC)
    return Rebuild(
        "recover",
        installation,
        state,
        folder / SNAPSHOT,
        command=revisions.restore_command_with_bump(installation.cluster, state, revision=None, at=at),
        at=at,
        origin=best.node,
        pause=Pause(keys, present_scopes={}, folder=folder),
    )


def _plan_without_hosts(session: Session, survey: CopySurvey) -> Plan:
    """Show the copies in a dry run that cannot reach every host."""
    state = survey.state
    notes = list(log_notes(state, survey.logs))
    give_up_host = wording_of(session.cluster).say(Remedy.GIVE_UP_HOST)
    notes += [f"{name} is unreachable; if it is lost for good, {give_up_host}" for name in state.unreachable]
    title = f"recover {session.cluster.name}"
    return Plan(
        title, notes=tuple(notes), left_out=tuple(state.unreachable), incomplete=True, copies=survey.ranking
    )
