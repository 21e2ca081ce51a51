"""Files of a host by SFTP: for a store of backups, whose server may run no commands.

paramiko's client does it, in its own words: what is here keeps many requests under way at a time, and their number
bounded.
"""

from __future__ import annotations

import errno
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from stat import S_ISREG
from typing import Any

WRITE, READ = 255 << 10, 64 << 10
"""Bytes that every OpenSSH takes and gives in one request; each costs this computer as much, whatever its size."""
ANYBODY = 32 << 10
"""The same for any other server."""
WINDOW = 16 << 20
"""Bytes that are asked for before the first of them are there."""
_EXTENDED = 200
"""A request that only some servers know (draft-ietf-secsh-filexfer-02, 8)."""


@dataclass(frozen=True)
class Entry:
    """A regular file in a folder."""

    size: int
    changed: float
    """Seconds of the epoch, by the server's clock."""


@dataclass(frozen=True)
class Sftp:
    """One session. An OSError is the server's word; without an `errno` it said no more than that it failed."""

    client: Any
    """A `paramiko.SFTPClient`."""
    openssh: bool

    def files(self, folder: str) -> dict[str, Entry]:
        """List the regular files of a folder."""
        return {
            found.filename: Entry(found.st_size or 0, found.st_mtime or 0)
            for found in self.client.listdir_attr(folder)
            if S_ISREG(found.st_mode or 0)
        }

    def size(self, path: str) -> int | None:
        """Return the size of a file, or of a folder; None if there is none."""
        try:
            return self.client.stat(path).st_size or 0
        except FileNotFoundError:
            return None

    def make(self, folder: str) -> None:
        """Make a folder for its owner only."""
        self.client.mkdir(folder, 0o700)

    def remove(self, path: str) -> None:
        """Delete a file; one that is gone is fine."""
        with suppress(FileNotFoundError):
            self.client.remove(path)

    def rename(self, old: str, new: str) -> None:
        """Rename a file; an OSError if there is another one of that name."""
        self.client.rename(old, new)

    def write(self, path: str, start: int, piece: Callable[[int], bytes]) -> None:
        """Write pieces until there is none: from the start to a new file, for its owner only, else into it."""
        with self.client.open(path, "r+b" if start else "wb") as file:
            file.MAX_REQUEST_SIZE = WRITE if self.openssh else ANYBODY
            self.client.chmod(path, 0o600)
            file.seek(start)
            file.set_pipelined(True)
            last = b""
            while data := piece(file.MAX_REQUEST_SIZE):
                file.write(data)
                last = data[-1:]
            # A pipelined write is not answered for; the first that is not hears of all before it.
            file.set_pipelined(False)
            file.seek(file.tell() - len(last))
            file.write(last)
            with suppress(OSError):  # to the disk, where the server knows how: OpenSSH's does
                self.client._request(_EXTENDED, "fsync@openssh.com", file.handle)

    def read(self, path: str, start: int, take: Callable[[bytes], object]) -> None:
        """Hand on a file from a position to its end."""
        with self.client.open(path, "rb") as file:
            size = file.stat().st_size or 0
            file.MAX_REQUEST_SIZE = READ if self.openssh else ANYBODY
            file.seek(start)
            for begin in range(start, size, WINDOW):
                self._ask(file, begin, min(size, begin + WINDOW))
                while (left := min(size, begin + WINDOW) - file.tell()) > 0:
                    if not (data := file.read(min(left, file.MAX_REQUEST_SIZE))):
                        file.stat()  # a cut looks like the end of a file; this tells one from the other
                        raise OSError(errno.EIO, "it has become shorter meanwhile")
                    take(data)

    def _ask(self, file: Any, begin: int, end: int) -> None:
        """Ask for all of a range: as `prefetch` does, but here, and not in a thread that dies loudly with the link."""
        each = file.MAX_REQUEST_SIZE
        file._prefetching, file._prefetch_done = True, False
        file._prefetch_thread([(at, min(each, end - at)) for at in range(begin, end, each)], None)
