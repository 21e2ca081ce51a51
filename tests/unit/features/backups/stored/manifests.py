"""Made-up backups and their manifests."""

import hashlib
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.stored.listing import store_manifest
from etcdctl_remote.features.backups.stored.manifest import Content, Drill, Manifest, name_of
from etcdctl_remote.pki import backup_key
from etcdctl_remote.pki.backup_key import Signer

NOW = datetime(2026, 12, 20, 10, 15, tzinfo=UTC)


def manifest(taken_at: datetime = NOW, *, drilled: bool | None = True, cluster: str = "demo") -> Manifest:
    """Return the manifest of a tiny backup. `drilled` is None if no test restore was tried."""
    name = name_of(cluster, taken_at)
    checksum = hashlib.sha256(name.encode()).hexdigest()
    untested = Manifest(
        name=name,
        cluster=cluster,
        cluster_id=0x5A88630FADC6C8B7,
        node="n1",
        member_id=0x81F4F76F13DBA16D,
        version="3.6.14",
        taken_at=taken_at,
        size=len(name),
        sha256=checksum,
        stored_size=len(name),
        stored_sha256=checksum,
        content=Content(revision=1234, compacted=1000, keys=56, hash=0xABCDEF01),
    )
    return untested if drilled is None else untested.after(Drill(taken_at, "laptop", ok=drilled, seconds=1.5))


def with_signing_key(store: Path) -> Signer:
    """Create the backups' signing key in a certificate store, which may be empty otherwise."""
    store.mkdir(parents=True, exist_ok=True)
    (store / backup_key.FILE).touch(0o600)
    (store / backup_key.FILE).write_bytes(backup_key.new())
    return backup_key.read(store)


def store(folder: Folder, backup: Manifest) -> None:
    """Store a backup whose content is its name, and its manifest."""
    folder.path.mkdir(exist_ok=True)
    (folder.path / backup.name).write_text(backup.name)
    store_manifest(folder, backup)


def backup_with_keys(keys, revision, *, hours_ago, **fields):
    """Return the manifest of a tested backup with this many keys."""
    return replace(
        manifest(NOW - timedelta(hours=hours_ago)),
        content=Content(revision=revision, compacted=0, keys=keys, hash=1),
        **fields,
    )
