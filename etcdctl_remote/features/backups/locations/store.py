"""Where backups are stored: a folder, an SFTP server or an object store. A file gets its name only once it is complete."""

import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Protocol

from ....errors import Damaged
from ....values.quantities import size

Sent = Callable[[int], None]
"""Called with the number of bytes after each piece."""
Check = Callable[[bytes], None]
"""Called with each piece in order, so that a checksum needs no second reading."""
_NAME = re.compile(r"[^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]{0,254}")  # no leading dot; no slash or control code


def visible_files(sizes: Mapping[str, int]) -> dict[str, int]:
    """Return the sizes of the files with plain names, sorted by name. Hidden files and paths are left out."""
    return {name: sizes[name] for name in sorted(sizes) if _NAME.fullmatch(name)}


def at_most(most: int, name: str, sent: Sent) -> Sent:
    """Wrap `sent` so that it stops the fetch of the file `name` after `most` bytes: an endless one would fill the disk."""
    received = 0

    def count_piece(count: int) -> None:
        nonlocal received
        received += count
        if received > most:
            raise Damaged.unchanged(
                f"{name} is larger than expected: more than {size(most)} were received",
                "choose another backup from `backup.list`",
            )
        sent(count)

    return count_piece


class BackupStore(Protocol):
    """Files under plain names, in one place."""

    @property
    def url(self) -> str:
        """The store's address as it is shown, without secrets."""
        ...

    @property
    def newly_created(self) -> bool:
        """Whether this run had to create the folder. That can mean that a disk is not mounted."""
        ...

    def sizes(self) -> Mapping[str, int]:
        """Return the size in bytes of each complete file, by name; Failed if the store cannot be listed."""
        ...

    def put(self, name: str, source: Path, sent: Sent) -> None:
        """Store a file under a new name. It is stored completely and verified, or not at all.

        Refused if a different file has that name. An identical file is fine.
        """
        ...

    def get(self, name: str, into: Path, sent: Sent, check: Check | None = None) -> None:
        """Fetch a file to a new path. If that fails, raise Failed and leave no file there."""
        ...

    def checksum(self, name: str) -> str:
        """Compute the SHA-256 of a stored file, without using this computer's disk."""
        ...

    def remove(self, name: str) -> None:
        """Remove a file. A missing file is fine. Refused if the store forbids deletion."""
        ...
