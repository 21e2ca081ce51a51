"""Backups in a folder, with the size and checksums that their manifests state."""

import hashlib
from dataclasses import replace
from pathlib import Path

from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.stored.listing import store_manifest
from etcdctl_remote.features.backups.stored.manifest import Manifest


def snapshot_bytes(manifest: Manifest) -> bytes:
    """Return a stand-in for a snapshot: some bytes, followed by their SHA-256."""
    body = manifest.name.encode().ljust(512, b"\0")
    return body + hashlib.sha256(body).digest()


def with_checksums(manifest: Manifest) -> Manifest:
    """Return the manifest with the size and checksums of `snapshot_bytes`."""
    data = snapshot_bytes(manifest)
    checksum = hashlib.sha256(data).hexdigest()
    return replace(manifest, size=len(data), sha256=checksum, stored_size=len(data), stored_sha256=checksum)


def put_backup(folder: Folder, manifest: Manifest) -> Manifest:
    """Store a backup with its manifest."""
    manifest = with_checksums(manifest)
    folder.path.mkdir(exist_ok=True)
    (folder.path / manifest.name).write_bytes(snapshot_bytes(manifest))
    store_manifest(folder, manifest)
    return manifest


def flip_bit(file: Path) -> None:
    content = file.read_bytes()
    file.write_bytes(content[:99] + bytes([content[99] ^ 1]) + content[100:])
