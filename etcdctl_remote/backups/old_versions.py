"""Buckets with versioning or object lock. A delete there only adds a marker: the data stays, and can be brought back.

Only S3 is asked for such backups, and only if the credentials may list versions. Otherwise nothing is known.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, field
from xml.etree.ElementTree import Element

from ..values.untrusted import digits
from .cloud import Bucket
from .listing import MANIFEST, backup_pattern
from .manifest import pki_of
from .store import BackupStore, listed

PAGES = 100
"""How many pages of 1,000 versions are read at most."""
_VERSION = re.compile(r"[!-~]{1,1024}")


@dataclass(frozen=True)
class Hidden:
    """A backup that is still stored, behind delete markers."""

    name: str
    size: int
    command: str
    """Removes the markers of the backup, its manifests and its certificates, and nothing else."""

    @property
    def advice(self) -> str:
        """How to get it back."""
        return f"to get it back, run `{self.command}`"


@dataclass
class _File:
    size: int | None = None
    """Of the newest version; None if only markers are left."""
    markers: list[str] = field(default_factory=list)
    deleted: bool = False


def keeps_deleted(store: BackupStore, name: str) -> bool:
    """Whether a file's data stays after a delete. Google does not tell: all its objects have a version."""
    if not isinstance(store, Bucket) or store.place.kind == "gs":
        return False
    answer = store.query({"versioning": ""})
    if answer is not None and answer.findtext("{*}Status") == "Enabled":
        return True
    return store.version(name) not in (None, "null")


def hidden_backups(store: BackupStore, cluster: str) -> tuple[Hidden, ...]:
    """Find the deleted backups of a cluster that are still stored, newest first."""
    found = _hidden(store, f"{cluster}-")
    return tuple(
        found[name] for name in sorted(found, reverse=True) if backup_pattern(cluster).fullmatch(name)
    )


def hidden_backup(store: BackupStore, name: str) -> Hidden | None:
    """Find one deleted backup, whatever it is called."""
    return _hidden(store, name.removesuffix(".age")).get(name)


def _hidden(store: BackupStore, start: str) -> dict[str, Hidden]:
    """Find the files that are deleted, or whose manifests all are."""
    if not isinstance(store, Bucket):
        return {}
    try:
        files = _files(store, start)
    except ValueError:
        return {}
    manifests: dict[str, list[str]] = {}
    for name in files:
        if match := re.fullmatch(f"(.+?){MANIFEST}", name):
            manifests.setdefault(match[1], []).append(name)
    found = {}
    for name, file in files.items():
        own = manifests.get(name, [])
        if file.deleted or (own and all(files[each].deleted for each in own)):
            gone = {
                each: files[each]
                for each in (name, *own, pki_of(name))
                if each in files and files[each].deleted
            }
            found[name] = Hidden(name, file.size or 0, _undelete(store, gone))
    return found


def _files(store: Bucket, start: str) -> dict[str, _File]:
    """List the files that have data, deleted or not; ValueError if the answer is not usable."""
    files: dict[str, _File] = {}
    for page in _pages(store, start):
        for entry in (*page.iterfind("{*}Version"), *page.iterfind("{*}DeleteMarker")):
            file = files.setdefault(entry.findtext("{*}Key", "").rpartition("/")[2], _File())
            if entry.tag.endswith("Version"):
                file.size = digits(entry.findtext("{*}Size", "")) if file.size is None else file.size
            elif _VERSION.fullmatch(version := entry.findtext("{*}VersionId", "")):
                file.markers.append(version)
                file.deleted |= entry.findtext("{*}IsLatest") == "true"
    return {name: files[name] for name in listed({k: v.size for k, v in files.items() if v.size is not None})}


def _pages(store: Bucket, start: str) -> Iterator[Element]:
    after: dict[str, str] = {}
    for _ in range(PAGES):
        page = store.query({"versions": "", "prefix": _key(store, start), **after})
        if page is None or not page.tag.endswith("ListVersionsResult"):
            break
        yield page
        if page.findtext("{*}IsTruncated") != "true":
            return
        after = {
            "key-marker": page.findtext("{*}NextKeyMarker", ""),
            "version-id-marker": page.findtext("{*}NextVersionIdMarker", ""),
        }
    raise ValueError("the list of versions is incomplete")


def _undelete(store: Bucket, files: dict[str, _File]) -> str:
    markers = [
        {"Key": _key(store, name), "VersionId": each} for name in files for each in files[name].markers
    ]
    flags = {"endpoint": "--endpoint-url", "region": "--region"}
    options = [word for option, value in store.place.options.items() for word in (flags[option], value)]
    objects = json.dumps({"Objects": markers}, separators=(",", ":"))
    return shlex.join(
        ("aws", "s3api", "delete-objects", "--bucket", store.place.host, *options, "--delete", objects)
    )


def _key(store: Bucket, name: str) -> str:
    return f"{store.place.path}/{name}".lstrip("/")
