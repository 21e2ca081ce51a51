"""Restore a backup once before a cluster is made of it, and hold it against its manifest."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from ...backups.drill import NoRoom, Restored
from ...errors import Refused
from ..backups.drill import DrillSite, describe
from ..backups.fetch import FetchedBackup
from ..progress import StageReporter


def trial_restore(site: DrillSite, source: FetchedBackup, *, dry_run: bool) -> Restored | None:
    """Restore it once; Refused if it differs from its manifest.

    None if there is no etcd or no room for the trial, and no running member would be stopped for an untried backup.
    """
    session, version, known = site.session, site.version, source.manifest
    size = source.path.stat().st_size
    with StageReporter(session, 1).stage("restore it once, before anything is changed", size=size) as sent:
        try:
            found = site.restore(source.path, sent)
        except (NoRoom, Refused):
            if not dry_run and any(host.unit.running for host in site.now.hosts.values()):
                raise
            return None
    wanted = source.content
    if wanted and known and known.version != str(version):  # another release may hash otherwise
        wanted = replace(wanted, hash=found.content.hash)
    if wanted and wanted != found.content:
        raise Refused(
            f"{source.name} is not what its manifest says: {describe(found.content)}, and it should be {describe(wanted)}; "
            "nothing was changed",
            "`backup.list` names others",
        )
    return found


def trial_notes(source: FetchedBackup, trial: Restored | None) -> Iterator[str]:
    """Say what the trial found, or that there was none."""
    if trial is None:
        yield (
            f"{source.name} was not restored once: there is no etcd on this computer, or no room for it; where members "
            "run, that is done on a node before anything is changed"
        )
        return
    yield f"{source.name} was restored once: {describe(trial.content)}"
    yield from (f"an alarm comes along: {alarm}; `alarms.resolve`" for alarm in trial.alarms)
    if trial.auth:
        yield "etcd's auth comes along, switched on: with the users and passwords of that time"
