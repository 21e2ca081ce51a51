"""Backups on an SFTP server, over our own SSH client. Its host key is checked like a node's.

Keys, agent, jump hosts and known hosts come from the operator's OpenSSH configuration.
"""

import hashlib
import posixpath
import re
import shlex
import threading
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

from ....desired.inventory.backup_locations import StoreAddress
from ....desired.inventory.model import SshSpec
from ....errors import Failed, HostKeyRefused, LoginFailed, Unreachable
from ....local.debug_log import log_work
from ....local.durable import PART
from ....remote.connection import Link
from ....remote.jump_hosts import Gateways, open_route
from ....remote.login import SshKeys
from ....remote.sftp import RemoteFile, Sftp
from ....remote.ssh_config import route
from ....remote.wire import Timeouts
from ....values.secret import Secret
from ..stored.local_files import (
    PIECE,
    explain_errors,
    is_abandoned,
    name_taken_error,
    open_new_file,
    piece_writer,
)
from .store import Check, Sent, visible_files

PAUSES = (0.5, 2.0, 5.0, 15.0)
"""Seconds before each retry after a lost connection. The sequence restarts whenever the transfer has advanced."""
RESENT_BYTES = 32 << 20
"""Bytes that are sent again after a lost connection: more than can be in flight at a time."""
HASH_SECONDS = 600.0
"""Seconds that a server may take to hash a file. After that, the file is read back instead."""
MAX_HASH_OUTPUT = 1 << 16
"""Bytes of output that are read: a checksum, and whatever the login shell prints before it."""
_SHA256_IN_OUTPUT = re.compile(r"^([0-9a-f]{64})\b", re.M)


@dataclass
class SftpFolder:
    """A folder on a server; see `BackupStore`. A missing folder is created, but not its parent."""

    url: str
    place: StoreAddress
    ask: Callable[[str], Secret] | None = None
    """Asks for the passphrase of a key."""
    pauses: tuple[float, ...] = PAUSES
    newly_created: bool = field(default=False, init=False)
    _link: Link | None = None
    _keyring: SshKeys | None = None
    _lock: threading.Lock = field(default_factory=threading.Lock)

    @property
    def folder(self) -> str:
        """The folder as the server knows it: `/~/backups` in the URL is `backups` in the home, and `/srv/x` is absolute."""
        return self.place.path.removeprefix("/~/").rstrip("/") or "/"

    def sizes(self) -> dict[str, int]:
        with self._explain_errors("its files cannot be listed"):
            files = self._run_with_retries(self._files)
            return visible_files({name: file.size for name, file in files.items()})

    def put(self, name: str, source: Path, sent: Sent) -> None:
        """Store a file; see `BackupStore.put`. After a lost connection it resumes near where it stopped."""
        with self._explain_errors(f"{name} cannot be stored"), source.open("rb") as file:
            upload = SftpUpload(file, sent)
            self._run_with_retries(
                lambda server: self._put(server, name, upload), lambda: upload.hashed_bytes
            )

    def get(self, name: str, into: Path, sent: Sent, check: Check | None = None) -> None:
        """Fetch a file; see `BackupStore.get`. After a lost connection it resumes where it stopped."""
        with open_new_file(into) as file, self._explain_errors(f"{name} cannot be fetched"):
            take = piece_writer(file, into, sent, check)
            path = posixpath.join(self.folder, name)
            self._run_with_retries(lambda server: server.read(path, file.tell(), take), file.tell)

    def checksum(self, name: str) -> str:
        path = posixpath.join(self.folder, name)
        with self._explain_errors(f"{name} cannot be read"):
            return self._run_with_retries(lambda server: self._hash_file(server, path))

    def remove(self, name: str) -> None:
        with self._explain_errors(f"{name} cannot be deleted"):
            self._run_with_retries(lambda server: server.remove(posixpath.join(self.folder, name)))

    def _files(self, server: Sftp) -> dict[str, RemoteFile]:
        return {} if server.size(self.folder) is None else server.files(self.folder)

    def _put(self, server: Sftp, name: str, upload: SftpUpload) -> None:
        """Write under a temporary name, check the hash, then rename. An SFTP rename never replaces a file."""
        path = posixpath.join(self.folder, name)
        partial_path = posixpath.join(self.folder, f".{name}{PART}")
        if server.size(path) is not None:
            if self._hash_file(server, path) != upload.sha256():
                raise name_taken_error(self.url, name)
            return  # the same file is there already
        if not upload.owns_partial_file:
            self._prepare_folder(server)
        position = upload.begin(server.size(partial_path) or 0)
        server.write(partial_path, position, upload.read)
        if self._hash_file(server, partial_path) != upload.sha256():
            server.remove(partial_path)
            raise Failed(
                f"{self.url}: the stored copy of {name} differs from the uploaded file", "run the task again"
            )
        server.rename(partial_path, path)

    def _prepare_folder(self, server: Sftp) -> None:
        if server.size(self.folder) is None:
            server.make(self.folder)
            self.newly_created = True
        for name, file in server.files(self.folder).items():
            if is_abandoned(name, file.changed):  # a partial file that a killed run left
                with suppress(OSError):
                    server.remove(posixpath.join(self.folder, name))

    def _hash_file(self, server: Sftp, path: str) -> str:
        """Have the server hash a file. If it runs no commands, read the file back."""
        assert self._link is not None  # noqa: S101 (there is a session)
        try:
            with log_work(self._link.host, "sha256sum"):
                channel = self._link.session(f"sha256sum -- {shlex.quote(path)}")
                channel.settimeout(HASH_SECONDS)
                channel.shutdown_write()
                with channel.makefile("rb") as output:
                    match = _SHA256_IN_OUTPUT.search(output.read(MAX_HASH_OUTPUT).decode("utf-8", "replace"))
        except Unreachable, OSError:
            if not self._link.alive:
                raise
            match = None
        if match:
            return match[1]
        checksum = hashlib.sha256()
        server.read(path, 0, checksum.update)
        return checksum.hexdigest()

    def _run_with_retries[T](self, action: Callable[[Sftp], T], progress: Callable[[], int] = lambda: 0) -> T:
        """Run `action`, and again over a new connection if that is lost. `progress` returns the bytes transferred so far."""
        waits = iter(self.pauses)
        last_progress = progress()
        while True:
            try:
                with self._connect().sftp() as server:
                    return action(server)
            except HostKeyRefused, LoginFailed:
                raise
            except Unreachable:
                if progress() > last_progress:
                    waits = iter(self.pauses)
                    last_progress = progress()
                wait = next(waits, None)
                never_connected = self._link is None
                if never_connected or wait is None:
                    raise
            threading.Event().wait(wait)

    def _connect(self) -> Link:
        """Return the connection, or open one. It stays open until the program exits."""
        with self._lock:
            if self._link is None or not self._link.alive:
                ask = self.ask
                if self._keyring is None:
                    self._keyring = SshKeys(lambda path: ask(f"passphrase of {path}")) if ask else SshKeys()
                ssh_route = route(SshSpec(self.place.user, self.place.port), self.place.host)
                gateways = Gateways(self._keyring, Timeouts())
                self._link = open_route(ssh_route, self.place.host, gateways, gateways.patience)
            return self._link

    def _explain_errors(self, failure: str) -> AbstractContextManager[None]:
        return explain_errors(
            f"{self.url}: {failure}",
            "check that you can write to the folder on the server, and that its disk has free space",
        )


@dataclass
class SftpUpload:
    """A file that is being uploaded. It outlives a lost connection, so that the next attempt can resume."""

    file: BinaryIO
    sent: Sent
    owns_partial_file: bool = False  # whether this upload has begun it; a killed run's file is not resumed
    hashed_bytes: int = 0  # they were also reported as progress
    digest: hashlib._Hash = field(default_factory=hashlib.sha256)

    def begin(self, partial_size: int) -> int:
        """Start, or resume a little before the end of the partial file: its last pieces may have come in any order."""
        position = max(0, partial_size - RESENT_BYTES) if self.owns_partial_file else 0
        self.owns_partial_file = True
        return self.file.seek(position)

    def read(self, size: int) -> bytes:
        """Read the next piece. Hash and report only the bytes that were not read before."""
        piece = self.file.read(size)
        new_bytes = self.file.tell() - self.hashed_bytes
        if new_bytes > 0:
            self.digest.update(piece[-new_bytes:])
            self.sent(new_bytes)
            self.hashed_bytes += new_bytes
        return piece

    def sha256(self) -> str:
        """Return the SHA-256 of the whole file, in hex; reads what was not read yet."""
        self.file.seek(self.hashed_bytes)
        while self.read(PIECE):
            pass
        return self.digest.hexdigest()
