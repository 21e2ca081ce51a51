"""Where backups lie: a folder, an SFTP server, an object store. Four verbs, and a name that stands is whole."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Protocol

from ..errors import unchanged
from ..plan.steps.snapshot import Damaged
from ..quantities import size

Sent = Callable[[int], None]
"""Called with the number of bytes after each piece."""
_NAME = re.compile(r"[^./\x00-\x1f\x7f][^/\x00-\x1f\x7f]{0,254}")


def listed(sizes: Mapping[str, int]) -> dict[str, int]:
    """Return what a store may list, in order: plain names, of files that are not hidden. No name is a path."""
    return {name: sizes[name] for name in sorted(sizes) if _NAME.fullmatch(name)}


def at_most(most: int, name: str, sent: Sent) -> Sent:
    """Return what ends a fetch that brings more bytes than were told: an endless file would fill the disk."""
    came = 0

    def counted(count: int) -> None:
        nonlocal came
        came += count
        if came > most:
            raise unchanged(
                Damaged(
                    f"{name} is larger than it should be: more than {size(most)} came",
                    "take another backup: `backup.list`",
                )
            )
        sent(count)

    return counted


class Store(Protocol):
    """Files under plain names, in one place."""

    @property
    def url(self) -> str:
        """Where it is, as it is shown: without secrets."""
        ...

    @property
    def made(self) -> bool:
        """Whether its folder was not there and was made by us just now: something may not be mounted."""
        ...

    def sizes(self) -> Mapping[str, int]:
        """List the whole files by name, with their sizes in bytes; Failed if the store cannot be asked."""
        ...

    def put(self, name: str, source: Path, sent: Sent) -> None:
        """Store a file under a name that is free: whole and verified, or not at all.

        Refused where something else has that name; a file that is there already, byte for byte, is fine.
        """
        ...

    def get(self, name: str, into: Path, sent: Sent) -> None:
        """Fetch a file to a path that is free: whole, or Failed and nothing there."""
        ...

    def remove(self, name: str) -> None:
        """Remove a file; one that is gone is fine. Refused where the store keeps what it has."""
        ...
