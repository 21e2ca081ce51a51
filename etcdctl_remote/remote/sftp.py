"""Files over SFTP, for a backup store whose server may not run commands.

This wraps paramiko's client to keep many requests in flight, up to a limit.
"""

import errno
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import wraps
from stat import S_ISREG
from typing import Any, Concatenate

from ..local.debug_log import log_work

WRITE = 255 << 10  # the most bytes that every OpenSSH takes in one request; fewer, larger requests are faster
READ = 64 << 10  # the most that every OpenSSH returns for one
PORTABLE = 32 << 10
"""Bytes in one request to a server that is not OpenSSH."""
WINDOW = 16 << 20
"""Bytes that are requested before the first of them arrive."""
_EXTENDED = 200
"""The packet type for extensions, such as fsync, which only some servers know (draft-ietf-secsh-filexfer-02, 8)."""


@dataclass(frozen=True)
class RemoteFile:
    """A regular file in a folder."""

    size: int
    changed: float
    """Seconds of the epoch, by the server's clock."""


def _log_calls[**P, T](method: Callable[Concatenate[Sftp, P], T]) -> Callable[Concatenate[Sftp, P], T]:
    @wraps(method)
    def call(session: Sftp, /, *args: P.args, **options: P.kwargs) -> T:
        with log_work(session.host, f"SFTP {method.__name__}"):
            return method(session, *args, **options)

    return call


@dataclass(frozen=True)
class Sftp:
    """One session. An OSError comes from the server; without an `errno`, the server gave no reason."""

    client: Any
    """A `paramiko.SFTPClient`."""
    openssh: bool  # whether the server is OpenSSH
    host: str

    @_log_calls
    def files(self, folder: str) -> dict[str, RemoteFile]:
        return {
            entry.filename: RemoteFile(entry.st_size or 0, entry.st_mtime or 0)
            for entry in self.client.listdir_attr(folder)
            if S_ISREG(entry.st_mode or 0)
        }

    @_log_calls
    def size(self, path: str) -> int | None:
        """Return the size of a file, or of a folder; None if there is none."""
        try:
            return self.client.stat(path).st_size or 0
        except FileNotFoundError:
            return None

    @_log_calls
    def make(self, folder: str) -> None:
        """Make a folder for its owner only."""
        self.client.mkdir(folder, 0o700)

    @_log_calls
    def remove(self, path: str) -> None:
        """Delete a file. A missing file is not an error."""
        with suppress(FileNotFoundError):
            self.client.remove(path)

    @_log_calls
    def rename(self, old: str, new: str) -> None:
        """Rename a file. Raises OSError if a file with the new name exists."""
        self.client.rename(old, new)

    @_log_calls
    def write(self, path: str, start: int, piece: Callable[[int], bytes]) -> None:
        """Write what `piece(max_bytes)` returns until it is empty, from the offset `start`. At 0, the file is made anew."""
        with self.client.open(path, "r+b" if start else "wb") as file:
            file.MAX_REQUEST_SIZE = WRITE if self.openssh else PORTABLE
            self.client.chmod(path, 0o600)
            file.seek(start)
            file.set_pipelined(True)
            last_byte = b""
            while data := piece(file.MAX_REQUEST_SIZE):
                file.write(data)
                last_byte = data[-1:]
            # Pipelined writes are not checked. So write the last byte again: an ordinary write reports all their errors.
            file.set_pipelined(False)
            file.seek(file.tell() - len(last_byte))
            file.write(last_byte)
            with suppress(OSError):  # not every server can sync a file; OpenSSH can
                self.client._request(_EXTENDED, "fsync@openssh.com", file.handle)

    @_log_calls
    def read(self, path: str, start: int, take: Callable[[bytes], object]) -> None:
        """Pass on a file from `start` to its end."""
        with self.client.open(path, "rb") as file:
            size = file.stat().st_size or 0
            file.MAX_REQUEST_SIZE = READ if self.openssh else PORTABLE
            file.seek(start)
            for begin in range(start, size, WINDOW):
                end = min(size, begin + WINDOW)
                self._request_range(file, begin, end)
                while (left := end - file.tell()) > 0:
                    data = file.read(min(left, file.MAX_REQUEST_SIZE))
                    if not data:
                        file.stat()  # a lost connection looks like the end of the file; this raises in that case
                        raise OSError(errno.EIO, "the file became shorter during the transfer")
                    take(data)

    def _request_range(self, file: Any, begin: int, end: int) -> None:
        """Request a whole range, like `prefetch`, but without its thread: that prints a traceback if the link dies."""
        request_size = file.MAX_REQUEST_SIZE
        file._prefetching = True
        file._prefetch_done = False
        requests = [(offset, min(request_size, end - offset)) for offset in range(begin, end, request_size)]
        file._prefetch_thread(requests, None)  # the thread's body, run here; None: no limit on open requests
