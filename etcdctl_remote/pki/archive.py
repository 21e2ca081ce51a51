"""Pack a certificate store into a tar and unpack it. The tar has one folder, named after the cluster.

On disk the tar is always encrypted. Encryption does not prove who created it: anyone who knows a recipient can encrypt.
So unpacking accepts only what a store contains: folders, files, and one link that points into the store.
"""

import io
import re
import shutil
import tarfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from ..errors import UsageError
from ..local import disk, durable, gitignore, presence
from ..values.secret import Secret

MAX_BYTES = 256 << 20
MAX_FILES = 100_000
"""Far above real sizes: a store of 250 nodes has about 20 MB in about 6000 files."""
_LINK = "current"  # the only symlink of a store; it points to generations/NUMBER
_LOCK = ".lock"
_FINDER_FILE = ".DS_Store"
"""macOS writes it into a folder that someone looks at. It is no part of the store."""

Tree = Mapping[str, bytes | str]
"""By path in the store: the content of a file (bytes), or the target of a link (str)."""


@dataclass(frozen=True)
class StoreArchive:
    """The name of a cluster, and all that its store holds."""

    cluster: str
    tree: Tree

    @property
    def bytes(self) -> int:
        return sum(len(content) for content in self.tree.values())


def tree(root: Path) -> Tree:
    """Read a whole store, except its lock, its .gitignore, the Finder's files and the leftovers of interrupted runs."""
    return dict(sorted(_walk(root, root)))


def _walk(root: Path, folder: Path) -> Iterator[tuple[str, bytes | str]]:
    for path in folder.iterdir():
        name = str(path.relative_to(root))
        if path.name.startswith(disk.PARTIAL) or path.name == _FINDER_FILE or name in (_LOCK, gitignore.FILE):
            continue
        if presence.is_symlink(path):
            yield name, str(path.readlink())
        elif presence.is_dir(path):
            yield from _walk(root, path)
        else:
            yield name, path.read_bytes()


def pack(archive: StoreArchive) -> Secret:
    """Write a tar whose modes and owner are right wherever it is unpacked."""
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w", format=tarfile.PAX_FORMAT) as tar:
        for name, content in archive.tree.items():
            entry = tarfile.TarInfo(f"{archive.cluster}/{name}")
            entry.mode = 0o600
            if isinstance(content, str):
                entry.type = tarfile.SYMTYPE
                entry.linkname = content
                tar.addfile(entry)
            else:
                entry.size = len(content)
                tar.addfile(entry, io.BytesIO(content))
    return Secret(stream.getvalue())


def unpack(content: Secret, place: str) -> StoreArchive:
    """Read a tar, which messages call `place`. UsageError if it is no tar, or has an entry that no store has."""
    files: dict[str, bytes | str] = {}
    clusters: set[str] = set()
    try:
        with tarfile.open(fileobj=io.BytesIO(content.reveal), mode="r:") as tar:
            for entry in tar:
                if entry.isdir() or PurePosixPath(entry.name).name == _FINDER_FILE:
                    continue
                cluster, name = _split_entry_name(entry.name)
                clusters.add(cluster)
                files[name] = _read_entry(tar, entry, name)
                if len(files) > MAX_FILES:
                    raise ValueError(f"more than {MAX_FILES} files")
    except (tarfile.TarError, ValueError, OverflowError, RecursionError) as error:
        raise UsageError.unchanged(f"{place} is not a backup of certificates: {error}") from error
    if len(clusters) != 1:
        raise UsageError.unchanged(f"{place} does not contain the certificates of exactly one cluster")
    return StoreArchive(clusters.pop(), files)


def _split_entry_name(entry_name: str) -> tuple[str, str]:
    """Return the cluster's name and the path in the store; ValueError if the entry does not belong in a store."""
    parts = PurePosixPath(entry_name).parts
    below_link = len(parts) > 2 and parts[1] == _LINK  # CLUSTER/current/x would be written through the link
    if len(parts) < 2 or entry_name.startswith("/") or ".." in parts or "\0" in entry_name or below_link:
        raise ValueError(f"its entry {entry_name!r} does not belong in a certificate store")
    return parts[0], "/".join(parts[1:])


def _read_entry(tar: tarfile.TarFile, entry: tarfile.TarInfo, name: str) -> bytes | str:
    """Return the content of a file, or the target of the link `current`, cut down to `generations/NUMBER`.

    Sparse files are refused: they can unpack to any size.
    """
    if entry.issym() and name == _LINK:
        target = PurePosixPath(entry.linkname)
        if target.parent.name == "generations" and re.fullmatch("[0-9]{1,9}", target.name):
            return f"generations/{target.name}"
    stream = tar.extractfile(entry) if entry.isreg() and not entry.issparse() else None
    if stream is None:
        raise ValueError(f"its entry {entry.name!r} is not a regular file or the link `{_LINK}`")
    return stream.read()


def write(archive: StoreArchive, root: Path) -> None:
    """Write a store to `root`, durably. `root` must not be in use: anything there is removed."""
    shutil.rmtree(root, ignore_errors=True)
    disk.make_directory(root)
    if gitignore.FILE not in archive.tree:
        gitignore.ignore(root)
    for name, content in archive.tree.items():
        path = root / name
        disk.make_directory(path.parent)
        if isinstance(content, str):
            path.symlink_to(content)
        else:
            disk.write_new_file(path, content)
    subfolders = [path for path in root.rglob("*") if presence.is_dir(path) and not presence.is_symlink(path)]
    for folder in (*subfolders, root):
        durable.sync_folder(folder)
