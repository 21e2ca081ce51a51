"""Restore a whole cluster from one snapshot, onto the same hosts or blank ones.

The task fetches the backup (`backups/fetch`), calls `accept` before it connects to any host, and then `restore`.
`accept` writes nothing on the hosts; on a laptop without certificates it installs those of the backup.

Dangers, and what is done about them:

- Writes after the backup are lost. The plan says since when, and the operator must confirm with the cluster's name.
- The snapshot may not restore. It gets a test restore, and is restored on every host beside the data, before any member
  stops.
- A member of the old cluster may keep running beside the new one. The restore is refused while a member outside the
  inventory runs.
- Watchers miss changes if revisions go back. Revisions are raised above all that were seen, and older ones are marked as
  compacted, so that clients list again.
- An old leader key makes Patroni promote a replica. It does not come back: see `pause_patroni`.
- The backup may be forged. The plan and the question warn if no signature or journal proves its origin.
- The restore may be a mistake, or be interrupted. The old data is moved aside, and `restore --undo` brings it back. A
  second run continues the first, and keeps the same old data.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from ...backups.drill import Restored
from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...pki.renewal import refuse_other_nodes
from ...plan.step import Plan, Stage
from ...values.codes import Coded
from ..auth import tokens
from ..backups.drill import DrillSite
from ..backups.fetch import FetchedBackup
from ..carry_out import carry_out
from ..clients import old_keys
from ..clients.pause_patroni import Pause
from ..consent import Consent
from ..rollout import apply
from ..rollout.checks.quota import refuse_beyond_quota
from ..rollout.checks.safety import refuse_unrestorable
from ..rollout.desired_state import DesiredState
from ..rollout.plan_notes import with_unsigned
from ..rollout.restore_state import mark_done, write_note
from ..rollout.stability import settled
from ..session import Session, resolved
from . import backup_checks, other_members, rebuild, revisions
from .rebuild import Rebuild
from .restore_certificates import restore_certificates
from .resume import interrupted_run
from .trial_restore import trial_notes, trial_restore
from .verify_members import edited_content, verify_members


def accept(cluster: ClusterSpec, backup: FetchedBackup, consent: Consent) -> str:
    """Refuse a backup that this cluster cannot run. If there are no certificates here, import the backup's and say so."""
    backup_checks.refuse_newer(cluster, backup)
    refuse_beyond_quota(cluster, backup.name, backup.path.stat().st_size)
    no_time_limit = replace(consent, clock=lambda: 0.0)  # no host was observed yet, so no answer is stale
    return restore_certificates(cluster, backup, no_time_limit)


def restore(session: Session, consent: Consent, backup: FetchedBackup, folder: Path) -> Plan:
    """Replace the data of every member with the backup."""
    cluster = resolved(session.cluster)
    backup_checks.refuse_other_cluster(cluster, backup)
    want = DesiredState(cluster, session.certs.prepare(moving=True))
    now = apply.observe(session, want)

    refuse_unrestorable(want, now)
    other_members.refuse_running(session, cluster, now)
    want = apply.with_archives(session, want, now, dry_run=consent.dry_run)
    site = DrillSite(session, now, cluster.version)
    trial = trial_restore(site, backup, dry_run=consent.dry_run)

    at, content = datetime.now(UTC), trial.content if trial else backup.content
    command = revisions.restore_command_with_bump(cluster, now, content.revision if content else None, at)
    pause = Pause.of(session, old_keys.in_file(backup.path), folder)
    job = Rebuild("restore", want, now, backup.path, command, at, interrupted_run(session, now), pause=pause)
    todo = plan(job, backup, trial).with_notes(pause.notes())
    auth = tokens.rebuild_notes(session, in_backup=trial.auth if trial else None)
    todo = with_unsigned(todo.with_notes((*auth, *_certificate_notes(session, want))), want)

    def run(session: Session) -> None:
        signed = rebuild.with_certificates(session, job)
        with rebuild.cleanup_on_failure(session):
            session.execute(replace(todo, stages=_before_stop(signed)))
        expected = edited_content(content, job.snapshot, job.source)
        with rebuild.hint_on_failure(rebuild.undo_hint(cluster)):
            after = session.execute(replace(todo, stages=_switch(signed)))
            verify_members(session, after or settled(session), expected, command)
        revisions.tell_restarts(session)

    carry_out(session, consent, todo, now, run, canary=False)
    return todo


def plan(job: Rebuild, backup: FetchedBackup, trial: Restored | None) -> Plan:
    """Prepare while the old cluster serves; then stop all members, swap the data, and start all."""
    cluster, now = job.cluster, job.now
    notes = (
        f"{cluster.name} is unavailable to all clients for some seconds, while it switches to the prepared data; "
        f"{rebuild.undo_note(job)}",
        *other_members.notes(cluster, now),
        *revisions.implausible_notes(now, job.at),
        *backup_checks.notes(cluster, now, backup),
        *trial_notes(backup, trial),
        *revisions.restart_notes(cluster),
    )
    return Plan(
        f"restore {cluster.name} from {backup.name}",
        (*_before_stop(job), *_switch(job)),
        notes,
        dangers=(Coded("loses-writes", backup_checks.cost(cluster, backup)),),
    )


def _before_stop(job: Rebuild) -> tuple[Stage, ...]:
    return *rebuild.prepare(job), write_note(
        job.cluster, job.note, "Record where the current data will be kept"
    )


def _switch(job: Rebuild) -> tuple[Stage, ...]:
    stop = rebuild.stop(job.cluster, job.now)
    return *stop, rebuild.swap(job), rebuild.start(job), mark_done(job.cluster, job.note)


def _certificate_notes(session: Session, want: DesiredState) -> Iterator[str]:
    """Warn of a new CA, and of a move to hosts that the certificates do not know."""
    name, held = want.cluster.name, session.certs.held()
    if want.generation.new_authorities:
        yield (
            f"there are no certificates of {name} on this computer or next to this backup: a new CA will be created, and "
            "every client will need a new certificate. If an older backup has the certificates (*.pki.age), do not "
            "confirm: run `certs.restore --from FILE` first"
        )
    try:
        if held:
            refuse_other_nodes(held, want.cluster)
    except Refused:
        yield (
            f"none of these hosts was in {name} before: keep the old members off for good, or you will have two live "
            "clusters"
        )
