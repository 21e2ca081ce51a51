"""Buckets with versioning or object lock. A delete there only adds a *delete marker*: the data stays, hidden behind it.

Hidden backups are found only in S3, and only if the credentials may list versions.
"""

import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from ....values.groups import grouped
from ....values.untrusted import digits
from ..stored.listing import MANIFEST, backup_pattern
from ..stored.manifest import pki_of
from .cloud import Bucket
from .store import BackupStore, visible_files

MAX_PAGES = 100  # of 1,000 versions each
_VERSION = re.compile(r"[!-~]{1,1024}")  # a version ID: printable ASCII


@dataclass(frozen=True)
class HiddenBackup:
    """A backup that is still stored, behind delete markers."""

    name: str
    size: int
    command: str
    """The command that removes the markers of the backup, its manifests and its certificates, and nothing else."""

    @property
    def advice(self) -> str:
        return f"to get it back, run `{self.command}`"


@dataclass
class _File:
    size: int | None = None
    """The size of the newest version; None if only markers are left."""
    markers: list[str] = field(default_factory=list)  # the version IDs of its delete markers
    deleted: bool = False  # whether a marker is its latest version


def keeps_deleted(store: BackupStore, name: str) -> bool:
    """Whether a file's data stays after a delete. False for Google, where every object has a version, kept or not."""
    if not isinstance(store, Bucket) or store.place.kind == "gs":
        return False
    answer = store.query("get_bucket_versioning")
    if answer and answer.get("Status") == "Enabled":
        return True
    return store.version(name) not in (None, "null")  # S3 reports "null" without versioning


def hidden_backups(store: BackupStore, cluster: str) -> tuple[HiddenBackup, ...]:
    """Find the deleted backups of a cluster that are still stored, newest first."""
    hidden = _find_hidden(store, f"{cluster}-")
    return tuple(
        hidden[name] for name in sorted(hidden, reverse=True) if backup_pattern(cluster).fullmatch(name)
    )


def hidden_backup(store: BackupStore, name: str) -> HiddenBackup | None:
    """Find one deleted backup, whatever it is called."""
    return _find_hidden(store, name.removesuffix(".age")).get(name)


def _find_hidden(store: BackupStore, prefix: str) -> dict[str, HiddenBackup]:
    """Find the hidden backups by name. A backup is hidden if its file is deleted, or if all its manifests are."""
    if not isinstance(store, Bucket):
        return {}
    try:
        files = _list_files(store, prefix)
    except ValueError:
        return {}
    matches = (re.fullmatch(f"(.+?){MANIFEST}", name) for name in files)  # NAME.json or NAME.2.json
    manifests = grouped((match[1], match[0]) for match in matches if match)
    hidden = {}
    for name, file in files.items():
        own_manifests = manifests.get(name, [])
        all_manifests_deleted = own_manifests and all(files[manifest].deleted for manifest in own_manifests)
        if file.deleted or all_manifests_deleted:
            parts = (name, *own_manifests, pki_of(name))  # the last is the file of its certificates
            deleted = {part: files[part] for part in parts if part in files and files[part].deleted}
            hidden[name] = HiddenBackup(name, file.size or 0, _undelete_command(store, deleted))
    return hidden


def _list_files(store: Bucket, prefix: str) -> dict[str, _File]:
    """List the files that have data, deleted or not; ValueError if the answer is not usable."""
    files: dict[str, _File] = {}

    def file_of(entry: dict[str, Any]) -> _File:
        _, _, name = entry.get("Key", "").rpartition("/")
        return files.setdefault(name, _File())

    for page in _fetch_pages(store, prefix):
        for version in page.get("Versions", ()):
            file = file_of(version)
            if file.size is None:  # S3 lists the newest version first
                file.size = digits(str(version.get("Size")))
        for marker in page.get("DeleteMarkers", ()):
            if _VERSION.fullmatch(marker.get("VersionId", "")):
                file = file_of(marker)
                file.markers.append(marker["VersionId"])
                file.deleted |= marker.get("IsLatest", False)
    sizes = {name: file.size for name, file in files.items() if file.size is not None}
    return {name: files[name] for name in visible_files(sizes)}


def _fetch_pages(store: Bucket, prefix: str) -> Iterator[dict[str, Any]]:
    next_page: dict[str, str] = {}
    for _ in range(MAX_PAGES):
        page = store.query("list_object_versions", Prefix=_key(store, prefix), **next_page)
        if page is None:
            break
        yield page
        if not page.get("IsTruncated"):
            return
        next_page = {
            name: page[f"Next{name}"] for name in ("KeyMarker", "VersionIdMarker") if f"Next{name}" in page
        }
    raise ValueError("the list of versions is incomplete")


def _undelete_command(store: Bucket, files: dict[str, _File]) -> str:
    markers = [
        {"Key": _key(store, name), "VersionId": marker} for name in files for marker in files[name].markers
    ]
    flags = {"endpoint": "--endpoint-url", "region": "--region"}
    options: list[str] = []
    for option, value in store.place.options.items():
        options += [flags[option], value]
    objects = json.dumps({"Objects": markers}, separators=(",", ":"))
    return shlex.join(
        ("aws", "s3api", "delete-objects", "--bucket", store.place.host, *options, "--delete", objects)
    )


def _key(store: Bucket, name: str) -> str:
    return f"{store.place.path}/{name}".lstrip("/")
