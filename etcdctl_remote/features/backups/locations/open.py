"""Open the stores for an inventory's backup locations."""

from collections.abc import Callable
from pathlib import Path

from ....desired.inventory import backup_locations
from ....desired.inventory.model import ClusterSpec
from ....errors import UsageError, collect_into, refuse_mistakes
from ....values.secret import Secret
from .folder import folder_of
from .store import BackupStore

Ask = Callable[[str], Secret]


def open_backup_stores(cluster: ClusterSpec, ask: Ask | None = None) -> tuple[BackupStore, ...]:
    """Return the stores of an inventory. One UsageError lists what any of them lacks, such as credentials or a library.

    Nothing is contacted yet. `ask` is asked for the passphrase of an SSH key.
    """
    stores: list[BackupStore] = []
    mistakes: list[UsageError] = []
    for text in cluster.backup.to:
        with collect_into(mistakes):
            stores.append(open_backup_store(text, cluster.source, ask))
    refuse_mistakes(mistakes)
    return tuple(stores)


def open_backup_store(text: str, inventory: Path, ask: Ask | None = None) -> BackupStore:
    """Open one location: an address, or a folder. A relative folder is relative to the inventory."""
    if not backup_locations.is_address(text):
        return folder_of(text, inventory)
    try:
        place = backup_locations.parse(text)
    except ValueError as error:
        raise UsageError(str(error)) from None
    if place.kind == "sftp":
        from .sftp import SftpFolder  # noqa: PLC0415 (most tasks open no remote location)

        return SftpFolder(text, place, ask)
    from .cloud import Bucket  # noqa: PLC0415

    return Bucket(text, place)


def open_backup_file(text: str, inventory: Path, ask: Ask | None = None) -> tuple[BackupStore, str]:
    """Split `s3://bucket/folder/NAME?region=R` into the open store `s3://bucket/folder?region=R` and NAME; a path alike."""
    path, separator, options = text.partition("?") if backup_locations.is_address(text) else (text, "", "")
    folder, slash, name = path.rpartition("/")
    if not name:
        raise UsageError(f"{text} has no file name", "`backup.list` shows the available backups")
    location = folder or slash or "."  # "/NAME" is in the root, and a bare "NAME" in "."
    return open_backup_store(f"{location}{separator}{options}", inventory, ask), name
