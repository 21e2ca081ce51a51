"""Deploy a simulated cluster with a given release, and stand in for the downloads and backups of an upgrade."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.engine.releases.acquire import Archive
from etcdctl_remote.engine.session.progress import StageReporter
from etcdctl_remote.features.backups.publish import SavedBackup, SnapshotFile, publish
from etcdctl_remote.observed.state import ClusterState
from tests.simulation.builders import FAKE_ARCHIVE
from tests.simulation.deployment import INVENTORY, Deployment, deploy_into_world
from tests.simulation.prototypes import with_new_store
from tests.unit.features.backups.backup_files import snapshot_bytes, with_checksums
from tests.unit.features.backups.stored.manifests import manifest


def release_deployment(folder: Path, version: str, size: int = 3, settings: str = "") -> Deployment:
    """Return a cluster that was deployed with this release, and has an inventory file and one write."""
    nodes = ", ".join(f"n{i}: 10.0.0.{i}" for i in range(1, size + 1))
    text = INVENTORY.format(nodes=nodes, pki="", settings=settings).replace("3.6.14", version)
    path = folder / "inventory.yaml"
    path.write_text(text, encoding="utf-8")
    cluster = reader.load(path)
    build = partial(deploy_into_world, cluster, datetime.now(UTC), with_releases=True)
    world = with_new_store(("release", text), folder, build)
    world.clock = datetime.now(UTC)
    return Deployment(cluster, world)


def reload_inventory(deployment: Deployment) -> Deployment:
    """Read the inventory again, as the next run of the program would."""
    deployment.cluster = reader.load(deployment.cluster.source)
    return deployment


def fake_archives(
    session: Any, releases: Any, state: ClusterState, dry_run: bool, why: Any = None
) -> dict[tuple[str, Version], Archive]:
    """Return made-up archives instead of downloading them."""
    return {("amd64", version): FAKE_ARCHIVE for version in releases}


def fake_backup(session: Any, stores: Any, folder: Path, request: Any) -> SavedBackup:
    """Store made-up data of the oldest running version, in the real way."""
    world = session.world
    taken_at = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=len(world.releases.backups))
    backup = with_checksums(replace(manifest(taken_at), version=str(min(world.releases.runs.values()))))
    snapshot = SnapshotFile(session, folder / backup.name)
    snapshot.path.write_bytes(snapshot_bytes(backup))
    saved = publish(StageReporter(session, total=1), stores, backup, snapshot, request.pki)
    world.releases.backups.append(saved.manifest.name)
    world.done.append(("", "take a backup"))
    return saved
