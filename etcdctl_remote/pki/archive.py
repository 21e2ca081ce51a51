"""A whole store as one file, and back: a tar, its one folder named as the cluster.

Never seen on a disk but encrypted. That proves nobody's hand: whoever knows a recipient can make one. So what is
unpacked is taken only as a store writes it: folders, files, and the one link, which leads nowhere else.
"""

from __future__ import annotations

import io
import re
import shutil
import tarfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from ..errors import UsageError
from ..secret import Secret
from . import disk
from .disk import PARTIAL

LARGEST = 256 << 20
"""Bytes; that of 250 nodes has about twenty million."""
MOST = 100_000
"""Files; that of 250 nodes has about six thousand."""
_LINK = "current"
_LOCK = ".lock"

Tree = Mapping[str, bytes | str]
"""Content of files, and targets of links, by their paths in the store."""


@dataclass(frozen=True)
class Archive:
    """The name of a cluster, and all that its store holds."""

    cluster: str
    tree: Tree

    @property
    def bytes(self) -> int:
        """How much that is."""
        return sum(len(content) for content in self.tree.values())


def tree(root: Path) -> Tree:
    """Read all of a store but its lock and what interrupted runs left."""
    return dict(sorted(_walk(root, root)))


def _walk(root: Path, folder: Path) -> Iterator[tuple[str, bytes | str]]:
    for path in folder.iterdir():
        name = str(path.relative_to(root))
        if path.name.startswith(PARTIAL) or name == _LOCK:
            continue
        if path.is_symlink():
            yield name, str(path.readlink())
        elif path.is_dir():
            yield from _walk(root, path)
        else:
            yield name, path.read_bytes()


def pack(archive: Archive) -> Secret:
    """Write a tar, modes and owner as they should be wherever it is unpacked."""
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for name, content in archive.tree.items():
            entry = tarfile.TarInfo(f"{archive.cluster}/{name}")
            entry.mode = 0o600
            if isinstance(content, str):
                entry.type, entry.linkname = tarfile.SYMTYPE, content
                tar.addfile(entry)
            else:
                entry.size = len(content)
                tar.addfile(entry, io.BytesIO(content))
    return Secret(stream.getvalue())


def unpack(content: Secret, place: str) -> Archive:
    """Read a tar; UsageError if it is none, or holds what no store does."""
    found: dict[str, bytes | str] = {}
    clusters: set[str] = set()
    try:
        with tarfile.open(fileobj=io.BytesIO(content.reveal), mode="r:") as tar:
            for entry in tar:
                if entry.isdir():
                    continue
                cluster, name = _split(entry.name)
                clusters.add(cluster)
                found[name] = _content(tar, entry, name)
                if len(found) > MOST:
                    raise ValueError(f"more than {MOST} files")
    except (tarfile.TarError, ValueError, OverflowError, RecursionError) as error:
        raise UsageError(f"{place} holds no backup of certificates: {error}; nothing was changed") from error
    if len(clusters) != 1:
        raise UsageError(f"{place} holds no backup of one cluster's certificates; nothing was changed")
    return Archive(clusters.pop(), found)


def _split(text: str) -> tuple[str, str]:
    parts = PurePosixPath(text).parts
    below_link = len(parts) > 2 and parts[1] == _LINK
    if len(parts) < 2 or text.startswith("/") or ".." in parts or "\0" in text or below_link:
        raise ValueError(f"{text!r} in it is no file of a store")
    return parts[0], "/".join(parts[1:])


def _content(tar: tarfile.TarFile, entry: tarfile.TarInfo, name: str) -> bytes | str:
    """Read a file, or where the link leads: into the store, whatever stood there. A sparse file is as large as it says."""
    if entry.issym() and name == _LINK:
        folder, generation = ("", "", *PurePosixPath(entry.linkname).parts)[-2:]
        if folder == "generations" and re.fullmatch("[0-9]{1,9}", generation):
            return f"{folder}/{generation}"
    stream = tar.extractfile(entry) if entry.isreg() and not entry.issparse() else None
    if stream is None:
        raise ValueError(f"{entry.name!r} in it is neither a file nor the link `{_LINK}`")
    return stream.read()


def write(archive: Archive, root: Path) -> None:
    """Bring a store to the disk, durably, at a place where nothing is."""
    shutil.rmtree(root, ignore_errors=True)
    disk.directory(root)
    for name, content in archive.tree.items():
        path = root / name
        disk.directory(path.parent)
        if isinstance(content, str):
            path.symlink_to(content)
        else:
            disk.file(path, content)
    for folder in (*(path for path in root.rglob("*") if path.is_dir() and not path.is_symlink()), root):
        disk.sync(folder)
