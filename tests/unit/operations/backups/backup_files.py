"""Backups in a folder, with the size and checksums that their manifests state."""

from __future__ import annotations

import hashlib
from dataclasses import replace
from pathlib import Path

from etcdctl_remote.backups.folder import Folder
from etcdctl_remote.backups.listing import store_manifest
from etcdctl_remote.backups.manifest import Manifest


def snapshot_bytes(found: Manifest) -> bytes:
    """Return a stand-in for a snapshot: some bytes, followed by their SHA-256."""
    body = found.name.encode().ljust(512, b"\0")
    return body + hashlib.sha256(body).digest()


def with_checksums(found: Manifest) -> Manifest:
    """Return the manifest with the size and checksums of `snapshot_bytes`."""
    data = snapshot_bytes(found)
    sum_ = hashlib.sha256(data).hexdigest()
    return replace(found, size=len(data), sha256=sum_, stored_size=len(data), stored_sha256=sum_)


def put_backup(folder: Folder, found: Manifest) -> Manifest:
    """Store a backup with its manifest."""
    found = with_checksums(found)
    folder.path.mkdir(exist_ok=True)
    (folder.path / found.name).write_bytes(snapshot_bytes(found))
    store_manifest(folder, found)
    return found


def flip_bit(file: Path) -> None:
    content = file.read_bytes()
    file.write_bytes(content[:99] + bytes([content[99] ^ 1]) + content[100:])
