"""Restore a backup in place. `recovery/restore.py` lists the dangers."""

from __future__ import annotations

import hashlib
from pathlib import Path

from ....observed.diagnosis.data_loss import with_data
from ....observed.state import quorum
from ....plan.step import Plan
from ....values.codes import Coded
from ...backups.drill import DrillSite
from ...backups.fetch import FetchedBackup
from ...clients import old_keys
from ...clients.pause_patroni import Pause
from ...consent import Consent
from ...recovery import backup_checks
from ...recovery.trial_restore import trial_notes, trial_restore
from ...rollout.checks.quota import refuse_beyond_quota
from ...session import Session
from .hosts import look
from .rebuild import NewData, rebuild
from .resume import finish

_UNTESTED = "this computer cannot run a test restore. etcd's tool checks the backup on each host, before any member stops"


def restore(session: Session, consent: Consent, backup: FetchedBackup, folder: Path) -> Plan:
    """Replace the data of every member with the backup."""
    with backup.path.open("rb") as file:  # many files are called snapshot.db
        source = f"{backup.name}, SHA-256 {hashlib.file_digest(file, 'sha256').hexdigest()[:12]}"
    hosts = look(session)
    if finished := finish(hosts, consent, "restore", source):
        return finished
    cluster, now = hosts.cluster, hosts.now
    backup_checks.refuse_newer(cluster, backup)
    backup_checks.refuse_other_cluster(cluster, backup)
    refuse_beyond_quota(cluster, backup.name, backup.path.stat().st_size)
    site = DrillSite(session, now, cluster.version)
    trial = trial_restore(site, backup, dry_run=consent.dry_run) if site.possible else None

    undo = "and `restore --undo` brings it back"
    if len(with_data(now)) < quorum(len(now.hosts)):
        undo = "but too few hosts have it for an undo. To keep what is left, run `backup` first, or `recover` instead"
    notes = (
        f"the current data is moved aside, {undo}",
        *backup_checks.notes(cluster, now, backup),
        *(trial_notes(backup, trial) if trial else [_UNTESTED]),
    )
    cost = Coded("loses-writes", backup_checks.cost(cluster, backup))
    pause = Pause.of(session, old_keys.in_file(backup.path), folder)
    data = NewData("restore", source, backup.path, pause, trial.content if trial else backup.content)
    return rebuild(
        hosts, consent, data, Plan(f"restore {cluster.name} from {backup.name}", (), notes, dangers=(cost,))
    )
