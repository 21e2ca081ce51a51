"""From the places of an inventory to their stores. What each kind needs is imported with the first of it."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

from ..desired.inventory import places
from ..desired.inventory.model import ClusterSpec
from ..errors import UsageError, collecting, refuse_mistakes
from ..secret import Secret
from .store import Store

Ask = Callable[[str], Secret]


def opened(cluster: ClusterSpec, ask: Ask | None = None) -> tuple[Store, ...]:
    """Return the stores of an inventory; UsageError lists everything that one of them lacks: credentials, a library.

    Nothing is contacted yet. `ask` is asked for the passphrase of an SSH key.
    """
    found: list[Store] = []
    wrong: list[UsageError] = []
    for text in cluster.backup.to:
        with collecting(wrong):
            found.append(store_of(text, cluster.source, ask))
    refuse_mistakes(wrong)
    return tuple(found)


def store_of(text: str, inventory: Path, ask: Ask | None = None) -> Store:
    """Open one place: an address, or a folder, which lies beside the inventory if it is relative."""
    if not places.is_address(text):
        from .folder import Folder

        return Folder(Path(os.path.normpath(inventory.absolute().parent / Path(text).expanduser())))
    try:
        place = places.parse(text)
    except ValueError as error:
        raise UsageError(str(error)) from None
    if place.kind == "sftp":
        from .sftp import SftpFolder

        return SftpFolder(text, place, ask)
    from .cloud import Bucket

    return Bucket(text, place)


def file_of(text: str, inventory: Path, ask: Ask | None = None) -> tuple[Store, str]:
    """Open the store that one backup lies in, given by its path or address; and return its name there."""
    path, mark, options = text.partition("?") if places.is_address(text) else (text, "", "")
    folder, slash, name = path.rpartition("/")
    if not name:
        raise UsageError(f"{text} names no file", "`backup.list` shows what there is")
    return store_of(f"{folder or slash or '.'}{mark}{options}", inventory, ask), name
