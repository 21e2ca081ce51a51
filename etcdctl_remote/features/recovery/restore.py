"""Restore a whole cluster from one snapshot, onto the same hosts or blank ones.

The task fetches the backup, calls `accept` before it connects to any host, and then calls `restore`. The backup may be
a `HostCopy`, a data directory on one of the hosts. That is fetched only after `accept`, once the hosts are locked.
`accept` writes nothing on the hosts; on a laptop without certificates it installs those of the backup.

Dangers, and what is done about them:

- Writes after the backup are lost. The plan says since when, and the operator must confirm with the cluster's name.
- `latest` may not be what the operator means: see `rivals.py`. The backups that a restore passes over are marked, so that
  none of them is the `latest` afterwards.
- The snapshot may not restore. It needs a test restore, now or as its manifest proves. It is also restored
  on every host beside the data, before any member stops.
- A member of the old cluster may keep running beside the new one. The restore is refused while a member outside the
  inventory runs.
- Watchers miss changes if revisions go back. Revisions are raised above all that were seen, and older ones are marked as
  compacted, so that clients list again.
- An old leader key makes Patroni promote a replica. That key is not restored: see `patroni/rebuild_pause.py`.
- The backup may be forged. The plan and the question warn if no signature or journal proves its origin.
- The restore may be a mistake, or be interrupted. The old data is moved aside, and `restore --undo` brings it back. A
  second run continues the first, and keeps the same old data. If the same backup already serves, the second run only
  does the remaining steps, however late it comes.
- A script may repeat a restore that failed after it had replaced the data, as for a client's dead host, and lose newer
  writes. So the hosts record that work is left. The run is not kept unfinished instead, because a dead host would then
  block every later restore of that backup.
"""

from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.installation.choice import installation_of
from ...engine.rollout.checks.quota import refuse_beyond_quota
from ...engine.rollout.restore_state import RestoreNote, describe_run, finishing_task
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session, require_addresses
from ...errors import Refused
from ...etcd.files.bbolt import size_for_quota
from ...local.background import start_in_background
from ...observed.state import ClusterState
from ...plan.quorum_gate import Risk
from ...plan.step import Note, Plan, Stage
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger
from ..backups.drill import DrillSite
from ..backups.fetch import FetchedBackup
from ..backups.fetch_from_host import ChosenBackup, HostCopy
from ..backups.marking import mark_passed_over
from ..backups.stored.manifest import Content
from ..backups.trial_member import DrillResult
from ..patroni import old_keys
from ..patroni.rebuild_pause import Pause
from . import backup_checks, other_members, rebuild, resume, revisions
from .better_copies import better_copies
from .hints import UNDO_HINT, hint_on_failure
from .rebuild import Rebuild
from .restore_certificates import new_ca_dangers, refuse_new_ca_for, restore_certificates
from .trial_restore import trial_notes, trial_restore
from .verify_members import edited_content


def accept(cluster: ClusterSpec, backup: ChosenBackup, consent: Consent) -> str:
    """Refuse a backup that this cluster cannot run. If there are no certificates here, import the backup's and say so."""
    if isinstance(backup, HostCopy):
        refuse_new_ca_for(cluster, backup)
        return ""
    _refuse_unfit(cluster, backup)
    no_time_limit = replace(consent, clock=lambda: 0.0)  # a late yes is fine: no host is observed yet
    return restore_certificates(cluster, backup, no_time_limit)


def restore(
    session: Session, consent: Consent, backup: FetchedBackup, folder: Path, *, named: bool = True
) -> Plan:
    """Replace the data of every member with the backup. It is `named` unless the operator asked for `latest`."""
    backup_checks.refuse_other_cluster(require_addresses(session.cluster), backup)
    installation, state = installation_of(session).for_rebuild(moving=True)  # the hosts may be new ones
    cluster = installation.cluster
    _refuse_unfit(cluster, backup)
    installation.refuse_unrestorable(state)
    unfinished = installation.unfinished(state)
    if unfinished and unfinished.source == backup.checksum and resume.is_in_place(session, unfinished, state):
        session.ui.tell(
            "this backup is in place already. To restore it once more, run the task again after this run"
        )
        return resume.finish(session, consent, unfinished)
    other_members.refuse_running(installation, state)

    installation = installation.with_release(state, dry_run=consent.dry_run)
    interrupted = resume.interrupted_run(installation, state)
    if interrupted and interrupted.task == "restore":  # its half-placed data would look like a better copy
        named = True
    trial_site = DrillSite(session, state, cluster.version)
    keys_in_backup = start_in_background(old_keys.read_from_file, backup.path)
    other_copies = start_in_background(partial(better_copies, session, state, backup, named=named))
    trial = trial_restore(trial_site, backup, dry_run=consent.dry_run)
    content = trial.content if trial else backup.content
    revision = content.revision if content else None
    at = datetime.now(UTC)
    job = Rebuild(
        "restore",
        installation,
        state,
        backup.path,
        command=revisions.restore_command_with_bump(cluster, state, revision, at),
        at=at,
        interrupted_run=interrupted,
        origin=backup.checksum,
        backup=backup.name,
        pause=Pause.of(session, keys_in_backup.result, folder),
    )
    restore_plan = plan(job, backup, trial).with_dangers(new_ca_dangers(session, backup))
    restore_plan = restore_plan.then(repetition(job, backup, revision)).then(other_copies.result())
    confirm_and_execute(
        session,
        consent,
        restore_plan,
        state,
        lambda confirmed: _prepare_and_switch(confirmed, restore_plan, job, backup, content),
        canary=False,  # no test client measures the disruption: all members stop anyway
    )
    return restore_plan


def _refuse_unfit(cluster: ClusterSpec, backup: FetchedBackup) -> None:
    backup_checks.refuse_newer(cluster, backup)
    refuse_beyond_quota(cluster, backup.name, size_for_quota(backup.path))


def plan(job: Rebuild, backup: FetchedBackup, trial: DrillResult | None) -> Plan:
    """Prepare while the old cluster serves; then stop all members, swap the data, and start all."""
    cluster = job.cluster
    notes: tuple[str | Note, ...] = (
        Note.loss(
            f"{cluster.name} is unavailable to all clients for some seconds, while it switches to the prepared data; "
            f"{rebuild.undo_note(job)}",
            restates=Risk.OUTAGE.value,
        ),
        *rebuild.lost_undo_notes(job),
        *backup_checks.notes(cluster, job.state, backup),
        *trial_notes(backup, trial),
        *revisions.restart_notes(cluster),
    )
    restore_plan = Plan(
        f"restore {cluster.name} from {backup.name}",
        (*_before_stop(job), *rebuild.switch(job)),
        notes,
        dangers=tuple(backup_checks.dangers(cluster, backup)),
    )
    return rebuild.with_warnings(job, restore_plan)


def _before_stop(job: Rebuild) -> tuple[Stage, ...]:
    return (
        *rebuild.begin(job),
        *rebuild.trials(job.installation, job.state),
        *rebuild.tools(job),
        *rebuild.prepare(job),
        rebuild.write_note_stage(job),
    )


def _prepare_and_switch(
    session: ConfirmedSession,
    restore_plan: Plan,
    job: Rebuild,
    backup: FetchedBackup,
    content: Content | None,
) -> None:
    job = job.with_certificates()
    with rebuild.cleanup_on_failure(session, job):
        session.execute(replace(restore_plan, stages=_before_stop(job)))
    expected = edited_content(content, job.snapshot, job.final_snapshot)
    mark_passed_over(session, job.note, backup.manifest)
    with hint_on_failure(UNDO_HINT):
        rebuild.switch_and_verify(session, job, replace(restore_plan, stages=rebuild.switch(job)), expected)


def repetition(job: Rebuild, backup: FetchedBackup, revision: int | None) -> Plan:
    """Return the danger of this restore if it tries the last one again; else nothing. `revision` is the backup's."""
    last = job.installation.read_note(job.state)
    if last is None or job.interrupted_run or not _is_second_try(last, backup):
        return Plan("")
    if _has_no_newer_writes(job.state, last, revision):
        return Plan("")
    if not resume.is_in_place(job.installation.session, last, job.state):
        return Plan("")
    danger = Danger(
        Circumstance.REPEATS_RESTORE,
        f"{describe_run(last, job.at)}, has replaced the data already: a second restore would lose the writes since",
    )
    hint = f"run `{finishing_task(job.cluster, last)}`, which does the work that it has left, and keeps all writes"
    objection = Refused.unchanged(Coded(danger.code, danger), hint)
    return Plan("").with_dangers([danger]).with_objection(objection)


def _is_second_try(last: RestoreNote, backup: FetchedBackup) -> bool:
    """Whether the `last` run has left work, and its command could choose this backup: `latest` may be newer by now."""
    if last.task != "restore" or last.is_undo or (last.done and not last.work_left):
        return False
    is_of_restored_data = backup.manifest is not None and backup.manifest.cluster_id == last.cluster_id
    return backup.checksum == last.source or is_of_restored_data


def _has_no_newer_writes(state: ClusterState, last: RestoreNote, backup_revision: int | None) -> bool:
    """Whether the cluster is seen at the backup's revision, or at the one to which the `last` run has raised it."""
    newest = max((endpoint.revision for endpoint in state.endpoints.values()), default=0)
    raised = revisions.lowest_first_revision(last.began)
    if backup_revision == 1:  # a snapshot without writes is raised from 0
        raised -= 1
    return state.has_quorum and newest in (backup_revision, raised)
