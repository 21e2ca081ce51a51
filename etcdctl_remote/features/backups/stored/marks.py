"""A *mark* is a small file beside a backup, such as `NAME.undone`. It records what the operator has decided about its data.

It is no part of the manifest, which is signed. It needs no signature itself: it can keep a backup, or raise or end a
doubt, but never makes a backup count.
"""

import tempfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from enum import StrEnum
from pathlib import Path

from ..locations.store import BackupStore, at_most
from .listing import Listing
from .manifest import Manifest

MAX_MARK_BYTES = 1000


class BackupMark(StrEnum):
    """The suffixes of marks. Backup locations store them: never change one."""

    ACCEPTED = "accepted"
    """`backup --accept` took this backup, so the keys that it lacks were deleted on purpose."""
    BEFORE_UPGRADE = "before-upgrade"
    """`upgrade` or `downgrade` took this backup before its first restart."""
    GIVEN_UP = "given-up"
    """`recover` has rebuilt the cluster from older data than this."""
    PASSED_OVER = "passed-over"
    """A restore has taken other data than this, and is not undone. The file names that restore."""
    RESTORE_UNDONE = "restore-undone"
    """This backup was restored, and that restore was undone."""
    UNDONE = "undone"
    """This backup was taken between a restore and its undo."""

    def file_of(self, backup: str) -> str:
        return f"{backup}.{self}"


REPLACED = frozenset({BackupMark.PASSED_OVER, BackupMark.UNDONE})
"""The marks of backups whose data the operator has replaced on purpose."""
IN_DOUBT = REPLACED | {BackupMark.RESTORE_UNDONE}
"""The marks that keep a backup from being the `latest`."""
Marks = Mapping[str, Collection[BackupMark]]
"""The marks of backups, by the backup's name. Backups without a mark are left out."""


def marks_of(listing: Listing, backup: str) -> list[BackupMark]:
    return [mark for mark in BackupMark if mark.file_of(backup) in listing.files]


def find_marks(listing: Listing) -> Marks:
    return {backup: marks for backup in listing.manifest_files if (marks := marks_of(listing, backup))}


def marked(marks: Marks, mark: BackupMark) -> set[str]:
    """Name the backups that have this mark."""
    return {backup for backup, found in marks.items() if mark in found}


def replaced(marks: Marks) -> set[str]:
    return {backup for backup, found in marks.items() if not REPLACED.isdisjoint(found)}


def since_acceptance(newest_first: Iterable[Manifest], marks: Marks) -> Iterator[Manifest]:
    """Yield the backups down to the last accepted one."""
    accepted = marked(marks, BackupMark.ACCEPTED)
    for backup in newest_first:
        yield backup
        if backup.name in accepted:
            return


def store_mark(store: BackupStore, backup: str, mark: BackupMark, text: str = "") -> None:
    """Mark a backup. It is safe to do that twice, with the same `text`."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / mark.file_of(backup)
        file.write_text(f"{text or mark}\n", encoding="utf-8")
        store.put(file.name, file, lambda count: None)


def read_mark(store: BackupStore, backup: str, mark: BackupMark) -> str:
    """Return the text of a mark that exists."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / mark.file_of(backup)
        store.get(file.name, file, at_most(MAX_MARK_BYTES, file.name, lambda count: None))
        return file.read_text(encoding="utf-8", errors="replace").strip()
