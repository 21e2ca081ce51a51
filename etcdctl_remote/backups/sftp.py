"""Backups on a server that speaks SFTP, over our own SSH: its host key is checked as that of a node is.

How it is reached, the operator's OpenSSH configuration says: keys, agent, jump hosts, known hosts.
"""

from __future__ import annotations

import hashlib
import posixpath
import re
import shlex
import threading
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO, TypeVar

from ..desired.inventory.model import SshSpec
from ..desired.inventory.places import StoreAddress
from ..errors import Failed, HostKeyRefused, LoginFailed, Unreachable
from ..remote.ssh_config import route
from ..secret import Secret
from .atomic_file import PART, PIECE, explain_errors, is_abandoned, piece_writer, taken, writing
from .store import Sent, listed

if TYPE_CHECKING:
    from ..remote.connection import Link
    from ..remote.login import Keyring
    from ..remote.sftp import Entry, Sftp

T = TypeVar("T")

PAUSES = (0.5, 2.0, 5.0, 15.0)
"""Seconds before each new try after a cut; they begin anew once more bytes have come over."""
AGAIN = 32 << 20
"""Bytes that go over a second time after a cut: more than are under way at a time."""
HASHING = 600.0
"""Seconds that a server may take to hash a file before it has to give it back instead."""
ANSWER = 1 << 16
"""Bytes of an answer that are read: a sum, and what a login shell says before it."""
_SUM = re.compile(r"^([0-9a-f]{64})\b", re.M)


@dataclass
class SftpFolder:
    """A folder on a server; see `Store`. One that is missing is made, but not what it lies in."""

    url: str
    place: StoreAddress
    ask: Callable[[str], Secret] | None = None
    """Asks for the passphrase of a key."""
    pauses: tuple[float, ...] = PAUSES
    made: bool = field(default=False, init=False)
    _link: Link | None = None
    _keyring: Keyring | None = None
    _lock: threading.Lock = field(default_factory=threading.Lock)

    @property
    def folder(self) -> str:
        """The folder as the server knows it: relative to the home, or from the root."""
        return self.place.path.removeprefix("/~/").rstrip("/") or "/"

    def sizes(self) -> dict[str, int]:
        """List the files; where there is no folder yet, there are none."""
        with self._told("its files cannot be listed"):
            there = self._persisting(self._files)
            return listed({name: found.size for name, found in there.items()})

    def put(self, name: str, source: Path, sent: Sent) -> None:
        """Store a file; see `Store.put`. After a cut it goes on about where it was."""
        with self._told(f"{name} cannot be stored"), source.open("rb") as file:
            upload = Upload(file, sent)
            self._persisting(lambda server: self._put(server, name, upload), lambda: upload.furthest)

    def get(self, name: str, into: Path, sent: Sent) -> None:
        """Fetch a file; see `Store.get`. After a cut it goes on where it was."""
        with writing(into) as file, self._told(f"{name} cannot be fetched"):
            take, path = piece_writer(file, into, sent), posixpath.join(self.folder, name)
            self._persisting(lambda server: server.read(path, file.tell(), take), file.tell)

    def remove(self, name: str) -> None:
        """Delete a file; see `Store.remove`."""
        with self._told(f"{name} cannot be deleted"):
            self._persisting(lambda server: server.remove(posixpath.join(self.folder, name)))

    def _files(self, server: Sftp) -> dict[str, Entry]:
        return {} if server.size(self.folder) is None else server.files(self.folder)

    def _put(self, server: Sftp, name: str, upload: Upload) -> None:
        """Write beside, have it hashed there, then rename: which never replaces a file."""
        path, half = (posixpath.join(self.folder, each) for each in (name, f".{name}{PART}"))
        if server.size(path) is not None:
            if self._sum(server, path) != upload.sum():
                raise taken(self.url, name)
            return
        if not upload.begun:
            self._make(server)
        server.write(half, upload.begin(server.size(half) or 0), upload.read)
        if self._sum(server, half) != upload.sum():
            server.remove(half)
            raise Failed(f"{self.url}: what the server has of {name} is not what was sent", "run it again")
        server.rename(half, path)

    def _make(self, server: Sftp) -> None:
        """Make the folder; where there is one, sweep what runs that were killed left half."""
        if server.size(self.folder) is None:
            server.make(self.folder)
            self.made = True
        for name, found in server.files(self.folder).items():
            if is_abandoned(name, found.changed):
                with suppress(OSError):
                    server.remove(posixpath.join(self.folder, name))

    def _sum(self, server: Sftp, path: str) -> str:
        """Have the server hash a file; one that runs no commands has to give it back."""
        assert self._link is not None  # noqa: S101 (there is a session)
        try:
            channel = self._link.session(f"sha256sum -- {shlex.quote(path)}")
            channel.settimeout(HASHING)
            channel.shutdown_write()
            with channel.makefile("rb") as said:
                found = _SUM.search(said.read(ANSWER).decode("utf-8", "replace"))
        except (Unreachable, OSError):
            if not self._link.alive:
                raise
            found = None
        if found:
            return found[1]
        total = hashlib.sha256()
        server.read(path, 0, total.update)
        return total.hexdigest()

    def _persisting(self, do: Callable[[Sftp], T], moved: Callable[[], int] = lambda: 0) -> T:
        """Do something over SFTP; where the connection is cut, again over a new one."""
        waits, before = iter(self.pauses), moved()
        while True:
            try:
                with self._connected().sftp() as server:
                    return do(server)
            except (HostKeyRefused, LoginFailed):
                raise
            except Unreachable:
                if moved() > before:
                    waits, before = iter(self.pauses), moved()
                wait = next(waits, None)
                if self._link is None or wait is None:
                    raise
            threading.Event().wait(wait)

    def _connected(self) -> Link:
        """Return the connection, or make one; it ends with the program."""
        from ..remote.jump_hosts import Gateways, open_route
        from ..remote.login import Keyring
        from ..remote.wire import Timeouts

        with self._lock:
            if self._link is None or not self._link.alive:
                ask = self.ask
                if self._keyring is None:
                    self._keyring = Keyring(lambda path: ask(f"passphrase of {path}")) if ask else Keyring()
                way = route(SshSpec(self.place.user, self.place.port), self.place.host)
                gateways = Gateways(self._keyring, Timeouts())
                self._link = open_route(way, self.place.host, gateways, gateways.patience)
            return self._link

    def _told(self, what: str) -> AbstractContextManager[None]:
        """Say where the server refuses something, and what."""
        return explain_errors(
            f"{self.url}: {what}", "see that the folder there is yours, and that its disk has room"
        )


@dataclass
class Upload:
    """A file on its way, and how far it has come."""

    file: BinaryIO
    sent: Sent
    begun: bool = False
    """Whether the half file on the server is ours."""
    furthest: int = 0
    total: hashlib._Hash = field(default_factory=hashlib.sha256)

    def begin(self, there: int) -> int:
        """Begin, or go on a bit before what the server has: its last pieces may have come in any order."""
        position = max(0, there - AGAIN) if self.begun else 0
        self.begun = True
        return self.file.seek(position)

    def read(self, size: int) -> bytes:
        """Read the next piece; hash and tell of it what was not read before."""
        piece = self.file.read(size)
        new = self.file.tell() - self.furthest
        if new > 0:
            self.total.update(piece[-new:])
            self.sent(new)
            self.furthest += new
        return piece

    def sum(self) -> str:
        """Return the SHA-256 of all of it, in hex; reads what was not read yet."""
        self.file.seek(self.furthest)
        while self.read(PIECE):
            pass
        return self.total.hexdigest()
