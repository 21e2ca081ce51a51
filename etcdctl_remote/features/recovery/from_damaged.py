"""`recover` when no member is sound: rebuild the cluster from what can be salvaged.

The snapshot is made before the operator confirms, so the plan says exactly what comes back. The rest works like a
restore: the new data is prepared beside the damaged files, which are then moved aside.
"""

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime

from ...engine.confirmation import confirm_and_execute
from ...engine.installation.interface import Installation
from ...engine.rollout.checks.quota import refuse_beyond_quota
from ...engine.rollout.restore_state import SALVAGED
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Refused
from ...observed.data.copies import DataCopy
from ...observed.diagnosis.data_loss import with_data
from ...observed.diagnosis.remedies import wording_of
from ...observed.state import ClusterState
from ...plan.step import Plan, Stage
from ...values.dangers import Danger, Purpose
from ..backups.best_member import evidence_for
from ..backups.copy_survey import CopySurvey
from ..backups.damaged_members import SalvagedMember, SalvageRequest, salvage_member
from ..patroni import old_keys
from ..patroni.rebuild_pause import Pause
from . import rebuild, revisions
from .hints import hint_on_failure
from .rebuild import Rebuild
from .release import refuse_newer_data
from .verify_members import edited_content


def salvage_for_rebuild(
    installation: Installation, survey: CopySurvey, best: DataCopy, request: SalvageRequest
) -> tuple[Rebuild, SalvagedMember]:
    """Salvage a member, and describe the cluster that is built from it."""
    cluster = installation.cluster
    state = survey.state
    folder = survey.folder
    _refuse_running(installation, state, best.name)
    request_for_best = replace(request, node=best.name)
    member = salvage_member(installation.session, state, folder, request_for_best, evidence_for(survey, best))
    snapshot = member.result.path
    refuse_newer_data(cluster, state, member.node, member.version.minor)
    refuse_beyond_quota(cluster, member.node, snapshot.stat().st_size)
    at = datetime.now(UTC)
    job = Rebuild(
        "recover",
        installation.with_release(state, dry_run=request.dry_run),
        state,
        snapshot,
        command=revisions.restore_command_with_bump(cluster, state, member.result.proof.content.revision, at),
        at=at,
        origin=SALVAGED,
        pause=Pause(old_keys.read_from_file(snapshot), present_scopes={}, folder=folder),
    )
    return job, member


def _refuse_running(installation: Installation, state: ClusterState, node: str) -> None:
    """Refuse while the member runs: it could take writes after its files are copied."""
    if node in with_data(state) and state.hosts[node].unit.running:
        stop = wording_of(installation.cluster, state).stop()
        message = f"etcd still runs on {node}, so its files may change"
        raise Refused.unchanged(message, f"{stop}, then run the task again", rerun=True)


def recover_salvaged(
    session: Session,
    consent: Consent,
    job: Rebuild,
    member: SalvagedMember,
    copies: Plan,
    *,
    before_steps: Callable[[], None],
) -> Plan:
    """Rebuild the cluster from the salvaged snapshot, once the operator has confirmed what is lost.

    `copies` lists the other copies of the data. `before_steps` is called after the confirmation.
    """
    salvaged = member.result
    outcome = f"{salvaged.amount} can be recovered. {salvaged.loss}"
    plan = Plan(
        f"recover {job.cluster.name} from the salvaged data of {member.node}",
        (*_before_stop(job), *rebuild.switch(job)),
        notes=(
            f"the damaged files are kept in {job.note.aside}, in the data directory",
            *rebuild.lost_undo_notes(job),
            outcome,
        ),
        dangers=(Danger(Purpose.REBUILDS, outcome),),
    )
    plan = rebuild.with_warnings(job, plan).then(copies)

    def prepare_and_switch(confirmed: ConfirmedSession) -> None:
        before_steps()
        signed_job = job.with_certificates()  # signs them, which must wait for the confirmation
        with rebuild.cleanup_on_failure(confirmed, signed_job):
            confirmed.execute(replace(plan, stages=_before_stop(signed_job)))
        expected = edited_content(salvaged.proof.content, job.snapshot, job.final_snapshot)
        with hint_on_failure():
            rebuild.switch_and_verify(
                confirmed, signed_job, replace(plan, stages=rebuild.switch(signed_job)), expected
            )

    # No canary (a client that keeps writing, to measure the disruption): all members stop anyway.
    confirm_and_execute(session, consent, plan, job.state, prepare_and_switch, canary=False)
    return plan


def _before_stop(job: Rebuild) -> tuple[Stage, ...]:
    def still_down(state: ClusterState) -> str | None:  # `job.state` is what the plan was made from
        return "the cluster has a quorum again" if state.has_quorum and not job.state.has_quorum else None

    return (
        *rebuild.begin(job),
        *rebuild.tools(job),
        *rebuild.prepare(job),
        replace(rebuild.write_note_stage(job), gate=still_down),
    )
