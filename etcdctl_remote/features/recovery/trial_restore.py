"""Test-restore a backup (a *drill*) before a cluster is built from it, and compare the result with its manifest."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC

from ...desired.inventory.model import Version
from ...engine.session.progress import single_stage
from ...errors import Refused
from ...etcd.files.stored_cluster import stored_cluster
from ..backups.drill import DrillSite, describe
from ..backups.fetch import FetchedBackup
from ..backups.trial_member import DrillResult, NoRoom


def trial_restore(site: DrillSite, source: FetchedBackup, *, dry_run: bool) -> DrillResult | None:
    """Run the test restore; Refused if the backup differs from its manifest.

    Return None if the site has no etcd of that version. If the test is refused or lacks space, return None only in a dry run
    or if no member runs. Otherwise raise that problem, so that no running member is stopped for an untested backup.
    """
    if earlier := _earlier_drill(source, site.version):
        return earlier
    if not site.has_version:
        return None
    session = site.session
    version = site.version
    manifest = source.manifest
    size = source.path.stat().st_size
    try:
        with single_stage(session, "test restore, before anything is changed", size, site.place) as sent:
            restored = site.restore(source.path, sent)
    except NoRoom, Refused:
        if not dry_run and any(host.unit.running for host in site.state.hosts.values()):
            raise
        session.ui.skips("whether the backup passes a test restore")
        return None
    expected = source.content
    if expected and manifest and manifest.version != str(version):  # another version may hash differently
        expected = replace(expected, hash=restored.content.hash)
    if expected and expected != restored.content:
        raise Refused.unchanged(
            f"{source.name} does not match its manifest: it has {describe(restored.content)}, but should have "
            f"{describe(expected)}",
            "choose another backup from `backup.list`",
        )
    return restored


def _earlier_drill(source: FetchedBackup, version: Version) -> DrillResult | None:
    """Return the manifest's last drill, if it passed and this version of etcd saved the backup.

    The manifest must be provably ours; its checksum then shows that the drill restored the same bytes. A manifest does
    not list alarms, so a backup with an alarm is tested again, and so is one whose alarms cannot be read.
    """
    manifest = source.manifest
    if manifest is None or manifest.content is None or source.doubt:  # `doubt`: its origin is unproven
        return None
    if not manifest.drilled or manifest.version != str(version):
        return None
    stored = stored_cluster(source.path)
    if stored.has_alarm or not stored.minor:  # without a version, the file could not be read
        return None
    drill = manifest.drills[-1]
    return DrillResult(manifest.content, (), stored.auth, drill.where, drill.seconds, earlier=drill.at)


def trial_notes(source: FetchedBackup, trial: DrillResult | None) -> Iterator[str]:
    if trial is None:
        yield (
            f"{source.name} could not be tested in this run: this computer has no etcd (`release.archive` gives it "
            "one), or not enough free space. etcd's tool checks it on each host, before any member stops"
        )
        return
    when = f" on {trial.earlier.astimezone(UTC):%Y-%m-%d %H:%M} UTC" if trial.earlier else ""
    yield f"{source.name} passed a test restore{when}: {describe(trial.content)}"
    yield from (
        f"the backup contains an alarm: {alarm}; run `alarms.resolve` afterwards" for alarm in trial.alarms
    )
