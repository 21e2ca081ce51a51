"""If the hosts are blank but the cluster has backups, `status` advises a restore before it advises `deploy`."""

from dataclasses import replace
from pathlib import Path

from etcdctl_remote.desired.inventory.model import BackupSpec
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.status.status import status
from tests.simulation.fake_hosts import CannedHost, cluster_spec, command_result, fake_session
from tests.unit.features.backups.stored.manifests import manifest, store


def test_status_of_blank_hosts_points_to_existing_backups_first(tmp_path: Path) -> None:
    blank = CannedHost("n1", {"observe": command_result("\n@@data\nabsent\n@@end\n")})
    # Only the last of these locations will get a backup.
    places = ("s3://bucket/etcd", str(tmp_path / "not mounted/backups"), str(tmp_path / "backups"))
    spec = replace(cluster_spec(size=1), backup=BackupSpec(to=places))
    assert not any("restore" in line for line in status(fake_session(blank, spec=spec)).advice)
    # Save a backup. The default manifest has the date that is asserted below.
    store(Folder(tmp_path / "backups"), manifest())
    first = status(fake_session(blank, spec=spec)).advice[0]
    assert f"{tmp_path}/backups has backups of demo, the newest from 2026-12-20 10:15 UTC; " in first
    assert "`restore --from latest`" in first


def test_an_untested_backup_is_advised_by_its_name(tmp_path):
    """`restore --from latest` would refuse it."""
    blank = CannedHost("n1", {"observe": command_result("\n@@data\nabsent\n@@end\n")})
    spec = replace(cluster_spec(size=1), backup=BackupSpec(to=(str(tmp_path / "backups"),)))
    untested = manifest(drilled=None)  # no trial restore was made
    store(Folder(tmp_path / "backups"), untested)
    assert f"`restore --from {untested.name}`" in status(fake_session(blank, spec=spec)).advice[0]
