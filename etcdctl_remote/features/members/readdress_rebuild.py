"""Rebuild a cluster whose members all have new addresses, and cannot find each other there.

It is a recovery, with the stages and dangers of `recovery/recover.py`. But a majority of the logs is there, so no
acknowledged write is lost and revisions stay as they are. With less than a majority it is refused, and also if the
best copy of the data is a backup or a damaged member.
"""

from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from ...engine.confirmation import confirm_and_execute
from ...engine.installation.choice import installation_of
from ...engine.rollout.checks.quota import refuse_beyond_quota
from ...engine.rollout.restore_state import mixed_cluster_ids
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Refused
from ...observed.data.copies import DataCopy
from ...observed.diagnosis.best_copy import command_for
from ...observed.diagnosis.data_loss import readdressed_nodes
from ...observed.state import ClusterState, Data, quorum
from ...plan.step import Plan, Stage
from ...values.dangers import Danger, Purpose
from ..backups.best_member import agreeing_log, choose_member, newer_backup, refuse_older
from ..backups.copy_survey import CopySurvey
from ..backups.damaged_members import SalvageRequest
from ..backups.surviving_logs import read_logs
from ..deploy.deploy import deploy
from ..recovery import other_members, resume, revisions
from ..recovery.from_survivor import SNAPSHOT, Choice, copy_and_switch, plan
from ..recovery.lost_quorum import refuse_quorum
from ..recovery.rebuild import Rebuild
from ..recovery.release import refuse_newer_data

READDRESS_TASK = "readdress"  # the task's name in the note that a rebuild writes on the hosts
NOTHING_LOST = (
    "a majority of the members still have their data, so no acknowledged write of the v3 API is lost and revisions "
    "continue; the members get new ids"
)


def readdress_rebuild(session: Session, consent: Consent, folder: Path) -> Plan:
    installation, in_place = installation_of(session).for_rebuild()
    cluster = installation.cluster
    if in_place.has_quorum and (note := installation.unfinished(in_place)):  # an earlier run is nearly done
        if readdressed_nodes(cluster, in_place) and not mixed_cluster_ids(cluster, in_place):
            return _finish_with_units(session, consent, installation.mark_serving(note), in_place)
        return resume.finish(session, consent, note)
    # `in_place` shows the data that the hosts use now. After an interrupted run, `state` may show what it moved aside.
    earlier, state = resume.find_data_to_recover(installation, in_place)

    refuse_quorum(cluster, state)
    installation.refuse_unrestorable(in_place)
    other_members.refuse_running(installation, state)
    choice = _choose_survivor(CopySurvey(session, state, read_logs(session, state), folder))
    refuse_beyond_quota(cluster, choice.best.node, choice.best.database_bytes)
    refuse_newer_data(cluster, state, choice.best.node, stored_minor=0)  # 0 means unknown

    installation = installation.with_release(state, dry_run=consent.dry_run)
    command = revisions.restore_command(cluster.version)
    job = Rebuild(
        READDRESS_TASK,
        installation,
        state,
        snapshot=folder / SNAPSHOT,
        command=command,
        at=datetime.now(UTC),
        interrupted_run=earlier,
    )
    task_plan = plan(job, choice, NOTHING_LOST)
    recreated = Danger(Purpose.REBUILDS, "the members are recreated at their new addresses")
    _loss_of_writes, *other_dangers = task_plan.dangers  # a recovery's first danger does not apply
    task_plan = replace(task_plan, dangers=(recreated, *other_dangers))
    procedure = partial(copy_and_switch, recovery=task_plan, job=job, choice=choice)
    confirm_and_execute(session, consent, task_plan, state, procedure, canary=False)  # there is no quorum
    return task_plan


def _finish_with_units(session: Session, consent: Consent, end_of_switch: Stage, state: ClusterState) -> Plan:
    """Finish a move after which the cluster serves, but a member's unit has its old address. `start` would not mend that."""
    task_plan = Plan(f"finish the move of {session.cluster.name}", (end_of_switch,))
    task_plan = task_plan.with_notes(
        ["a second plan follows, which gives the remaining members their new units"]
    )
    if not confirm_and_execute(session, consent, task_plan, state, canary=False):
        return task_plan
    return task_plan.then(deploy(session, consent, revokes=False))


def _choose_survivor(survey: CopySurvey) -> Choice:
    """Take the best member. Refused if the move would lose writes."""
    ranking = survey.ranking
    best = choose_member(survey, SalvageRequest("recover"))
    refuse_older(ranking, best, newer_backup(ranking, best))
    _refuse_minority(survey, best)
    if best.damaged:
        raise Refused.unchanged(
            f"{best.name} has the newest data, but its files are damaged",
            f"{command_for(best)}, which salvages that data, and rebuilds the cluster at the new addresses",
        )
    return Choice(survey.logs, agreeing_log(survey, best))


def _refuse_minority(survey: CopySurvey, best: DataCopy) -> None:
    """Refuse a move with less than a majority of the data: writes may be lost, which `recover` asks about.

    The cluster's size comes from the longest `initial-cluster` in the units: a host that was unreachable while members
    joined has a list that is too short.
    """
    cluster = survey.session.cluster
    with_data = [host for host in survey.state.hosts.values() if host.data is Data.MEMBER]
    longest_list = max(
        (len(host.installed.initial_cluster) for host in with_data if host.installed), default=0
    )
    size = longest_list or len(cluster.nodes)
    intact = sum(copy.is_member and copy.usable and copy.complete for copy in survey.ranking.history_of(best))
    if intact < quorum(size):
        raise Refused.unchanged(
            f"only {intact} of {size} members of {cluster.name} have their data",
            f"{command_for(best)}: {best.name} has the newest data that is left, and later writes may be lost",
        )
