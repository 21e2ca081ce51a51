"""Backups in a folder of this computer: a disk, a stick, a mounted share."""

import hashlib
import os
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

from ....desired.inventory import backup_locations
from ....desired.inventory.model import ClusterSpec
from ....errors import Failed
from ....local import durable, presence
from ..stored.local_files import (
    PIECE,
    explain_errors,
    name_taken_error,
    open_new_file,
    piece_writer,
    sweep,
    write_error,
)
from .store import Check, Sent, visible_files

_READ_FLAGS = os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW | os.O_NONBLOCK
"""A listed file may have become a link or a pipe since. Do not follow the link, and do not block on the pipe."""


@dataclass
class Folder:
    """A folder; see `BackupStore`. A missing folder is created, but not its parent: a disk may not be mounted."""

    path: Path
    for_git: bool = False
    """Whether its files are safe to commit. Otherwise a new folder gets a .gitignore."""
    url: str = field(init=False)
    newly_created: bool = field(default=False, init=False)

    def __post_init__(self) -> None:
        self.url = str(self.path)

    def sizes(self) -> dict[str, int]:
        """List the files. A missing folder counts as empty, but its parent must exist."""
        with explain_errors(
            f"{self.url}: cannot be listed", "check that it is a folder and that you can read it"
        ):
            if not presence.is_dir(self.path.parent):
                raise Failed(
                    f"{self.url}: {self.path.parent} does not exist",
                    "if it is on a disk or a share, mount it",
                )
            entries = list(os.scandir(self.path)) if presence.exists(self.path) else []
            regular = [entry for entry in entries if entry.is_file(follow_symlinks=False)]
            return visible_files({entry.name: entry.stat(follow_symlinks=False).st_size for entry in regular})

    def put(self, name: str, source: Path, sent: Sent) -> None:
        """Copy a file in, and read it back from the disk; see `BackupStore.put`."""
        target = self.path / name
        try:
            self._create_if_missing()
            sweep(self.path)  # removes the partial files of killed runs
            if os.path.lexists(target):
                return self._require_identical(target, source)
            with source.open("rb") as origin, open_new_file(target) as file:
                while piece := origin.read(PIECE):
                    file.write(piece)
                    sent(len(piece))
                _drop_from_cache(file)
                if not _same_content(file, origin):
                    raise _bad_disk_error(target)
        except OSError as error:
            raise write_error(target, error) from error

    def take_over(self, source: Path, sha256: str, sent: Sent) -> None:
        """Store a private file that the caller no longer needs: by a hard link if possible, else by a copy."""
        if self._try_link(source, sha256):
            sent(source.stat().st_size)
        else:
            self.put(source.name, source, sent)

    def _try_link(self, source: Path, sha256: str) -> bool:
        """Verify a file on the disk, and hard-link it into the folder. False if it must be copied instead.

        A link is used because a rename could replace an existing backup.
        """
        target = self.path / source.name
        try:
            self._create_if_missing()
            if source.stat().st_dev != self.path.stat().st_dev:
                return False
            sweep(self.path)
            with source.open("r+b") as file:
                _drop_from_cache(file)
                if hashlib.file_digest(file, "sha256").hexdigest() != sha256:
                    raise _bad_disk_error(target)
            try:
                os.link(source, target)
            except OSError:  # no hard links here, or the name is taken
                return False
            durable.sync_folder(self.path)
        except OSError as error:
            raise write_error(target, error) from error
        return True

    def get(self, name: str, into: Path, sent: Sent, check: Check | None = None) -> None:
        with open_new_file(into) as file, explain_errors(f"{self.url}: {name} cannot be read"):
            take = piece_writer(file, into, sent, check)
            with os.fdopen(os.open(self.path / name, _READ_FLAGS), "rb") as origin:
                while piece := origin.read(PIECE):
                    take(piece)

    def checksum(self, name: str) -> str:
        with (
            explain_errors(f"{self.url}: {name} cannot be read"),
            os.fdopen(os.open(self.path / name, _READ_FLAGS), "rb") as file,
        ):
            return hashlib.file_digest(file, "sha256").hexdigest()

    def remove(self, name: str) -> None:
        with explain_errors(
            f"{self.url}: {name} cannot be deleted", "check the owner and permissions of the folder"
        ):
            (self.path / name).unlink(missing_ok=True)
            durable.sync_folder(self.path)

    def _create_if_missing(self) -> None:
        if not presence.is_dir(self.path):
            self.path.mkdir(mode=0o700)
            self.newly_created = True
            durable.sync_folder(self.path.parent)
            if not self.for_git:
                from ....local import gitignore  # noqa: PLC0415 (so that tasks that only read load less)

                gitignore.ignore(self.path)

    def _require_identical(self, target: Path, source: Path) -> None:
        with target.open("rb") as existing, source.open("rb") as new:
            if not _same_content(existing, new):
                raise name_taken_error(self.url, target.name)


def _drop_from_cache(file: BinaryIO) -> None:
    """Sync a file. Where the system allows it, the next read then comes from the disk."""
    file.flush()
    durable.sync(file.fileno())
    if hasattr(os, "posix_fadvise"):
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _same_content(file: BinaryIO, other: BinaryIO) -> bool:
    file.seek(0)
    other.seek(0)
    while piece := file.read(PIECE):
        if piece != other.read(PIECE):
            return False
    return not other.read(1)


def _bad_disk_error(target: Path) -> Failed:
    return Failed(
        f"{target}: the data read back from the disk differs from what was written", "replace the disk"
    )


def folder_of(text: str, inventory: Path) -> Folder:
    """Open a folder as an inventory names it."""
    return Folder(backup_locations.folder_path(text, inventory))


def local_names(cluster: ClusterSpec) -> list[str]:
    """List the backups in the cluster's local folders, such as `prod-20260131T020000Z.db.age`, newest first; unverified."""
    folders = (
        folder_of(text, cluster.source) for text in cluster.backup.to if not backup_locations.is_address(text)
    )
    pattern = re.compile(rf"{re.escape(cluster.name)}-[0-9]{{8}}T[0-9]{{6}}Z\.db(\.age)?")
    names = {name for folder in folders for name in folder.sizes() if pattern.fullmatch(name)}
    return sorted(names, reverse=True)
