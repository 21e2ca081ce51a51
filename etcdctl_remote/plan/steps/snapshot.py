"""Stream a member's snapshot to this computer, without a file on the node.

etcdctl writes a snapshot to `<path>.part`, syncs it and renames it. If that path is a link to a pipe, all data comes
through, and then the sync fails (seen with 3.4.23, 3.5.33, 3.6.14 and 3.7.1). So success is judged by the checksum
that etcd appends to each snapshot, not by the exit code.

A linearizable read on the same member comes first. So the snapshot has every write that was acknowledged until then,
whichever member it comes from.
"""

import hashlib
import json
import os
import re
import shutil
import zlib
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import BinaryIO

from ... import scripts
from ...errors import Damaged, Failed, Refused
from ...observed.host.unit_state import Client
from ...observed.member.log_secrets import without_secrets
from ...remote import compression
from ...remote.exchange import ErrorTail
from ...remote.host import Command, Host
from ...values.quantities import size
from ..requests.choice import member_api

_MAX_ENTRY_BYTES = 1000
_MEMBER = re.compile(rb'{"id":\d+,"peerURLs":\[([^]]{1,500})\][^{}]{0,200}?"name":"([^"\\]{1,200})"')
"""Finds URLS and NAME in a database's `{"id":1,"peerURLs":[URLS],"name":"NAME"`, within `_MAX_ENTRY_BYTES` bytes."""
GROWTH = 1 << 30
"""Bytes by which a database may grow between its observation and its snapshot, in addition to doubling."""
REREADS = 2
"""How often a database file is read again. A running etcd may write to it meanwhile, even without clients."""
TRAILER = 32
"""Bytes at the end of a snapshot: the SHA-256 of all bytes before them."""


@dataclass
class TrailerCheck:
    """Hash all but the last 32 bytes of a stream, and compare the hash with those bytes."""

    total: hashlib._Hash = field(default_factory=hashlib.sha256)  # of all bytes so far, except `tail`
    tail: bytes = b""  # the last 32 bytes so far
    size: int = 0

    def take(self, data: bytes) -> None:
        self.size += len(data)
        if len(data) < TRAILER:  # a part of the old tail stays in the tail
            data = self.tail + data
        else:
            self.total.update(self.tail)
        self.total.update(memoryview(data)[:-TRAILER])
        self.tail = data[-TRAILER:]

    @property
    def sound(self) -> bool:
        """Whether it is a complete snapshot: bbolt's pages (a multiple of 512 bytes), followed by their checksum."""
        return self.size % 512 == TRAILER and self.total.digest() == self.tail

    @property
    def sha256(self) -> str:
        """The checksum of the whole stream, including the last 32 bytes, in hex."""
        total = self.total.copy()
        total.update(self.tail)
        return total.hexdigest()


@dataclass(frozen=True)
class Sums:
    """The size in bytes of a file on this computer, and its SHA-256 in hex."""

    size: int
    sha256: str


@dataclass(frozen=True)
class SnapshotSource:
    """A snapshot that a host is about to send."""

    host: str
    about: str
    run: Callable[[Callable[[bytes], None]], str]
    """Calls its argument with each piece of the snapshot, and returns the sender's error output."""
    size: int | None
    """The size of the database, if that is known."""


def members(path: Path) -> dict[str, str]:
    """Return the peer URLs of a snapshot's members, by name. Free pages are read too, so removed members may appear."""
    peer_urls: dict[str, str] = {}
    tail = b""
    with path.open("rb") as file:
        while piece := file.read(1 << 20):
            for urls, name in _MEMBER.findall(tail + piece):
                unquoted_urls = urls.replace(b'"', b"").decode("utf-8", "replace")
                peer_urls[name.decode("utf-8", "replace")] = unquoted_urls
            tail = piece[-_MAX_ENTRY_BYTES:]  # an entry may span two pieces
    return dict(sorted(peer_urls.items()))


def fetch(host: Host, client: Client, into: Path, sent: Callable[[int], None], size: int) -> Sums:
    """Write a member's snapshot to a new, private file; Failed unless it is complete. `sent` gets each piece's size."""
    about = "save a snapshot"
    member = member_api(host, client, about)
    return _save(SnapshotSource(host.name, about, lambda take: member.snapshot(take, size), size), into, sent)


def fetch_file(host: Host, data: str, into: Path, sent: Callable[[int], None]) -> Sums:
    """Make a snapshot of a member's database file, without etcd. It lacks the writes that are only in the log."""
    command = Command(
        scripts.load("data/send_database"), (data,), about="read the database file", writes=False
    )

    def read_once() -> Sums:
        into.unlink(missing_ok=True)
        return receive_snapshot(host, command, into, sent)

    for _ in range(REREADS):
        with suppress(Incomplete):
            return read_once()
    return read_once()


def receive_snapshot(
    host: Host,
    command: Command,
    into: Path,
    sent: Callable[[int], None],
    size: int | None = None,
    stdin: BinaryIO | None = None,
) -> Sums:
    """Write a command's output to a new file; Failed unless it is a complete snapshot."""

    def run(take: Callable[[bytes], None]) -> str:
        errors = ErrorTail()
        compression.download(host, command, size, out=take, err=errors.take, stdin=stdin)
        return str(errors)

    return _save(SnapshotSource(host.name, command.about, run, size), into, sent)


def _save(source: SnapshotSource, into: Path, sent: Callable[[int], None]) -> Sums:
    """Save a snapshot, limited to the size that the database can have grown to, and to the free space on this disk."""
    try:
        free = shutil.disk_usage(into.parent).free
        room = free - free // 20  # 5 % stays free
        limit = room if source.size is None else min(room, 2 * source.size + GROWTH)
        return _write(source, into, sent, limit)
    except OSError as error:
        raise Failed(
            f"{into.parent}: the snapshot cannot be written: {error.strerror or error}",
            "free some space there, or set XDG_CACHE_HOME to another folder",
        ) from error


def _write(source: SnapshotSource, into: Path, sent: Callable[[int], None], limit: int) -> Sums:
    check = TrailerCheck()
    errors = ""
    with os.fdopen(os.open(into, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:

        def take(data: bytes) -> None:
            check.take(data)
            if check.size > limit:
                raise Failed(
                    f"{source.host}: {source.about}: the download exceeded its limit of {size(limit)}",
                    f"if `status` shows that the database is that large, free some space in {into.parent}, or set "
                    f"XDG_CACHE_HOME to another folder; otherwise see `logs --node {source.host}`, and use another member",
                )
            file.write(data)
            sent(len(data))

        with suppress(zlib.error):  # a broken compressed stream: the check below reports it
            errors = source.run(take)
    if not check.sound:
        why = (
            main_error_line(errors)
            if check.size < _MIN_SNAPSHOT_BYTES
            else "the download is incomplete or damaged"
        )
        raise Incomplete(source.host, source.about, why, check.size, errors)
    return Sums(check.size, check.sha256)


_MIN_SNAPSHOT_BYTES = 512
"""With fewer bytes than this, the snapshot has not even started."""


class Incomplete(Failed):
    """The snapshot did not arrive completely."""

    def __init__(self, host: str, about: str, why: str, size: int, etcd_log: str = "") -> None:
        super().__init__(
            f"{host}: {about}: {why} ({size} bytes received)", "check `health`, then run the task again"
        )
        self.why = why
        self.etcd_log = etcd_log  # only its end


def read(path: Path) -> Sums:
    """Return the size and checksum of a local snapshot; Damaged unless it is complete."""
    check = TrailerCheck()
    try:
        with path.open("rb") as file:
            while piece := file.read(1 << 20):
                check.take(piece)
    except OSError as error:
        raise Refused(
            f"{path}: cannot be read: {error.strerror}", "name a snapshot that your user can read"
        ) from error
    return require_complete(path, check)


def require_complete(path: Path, check: TrailerCheck) -> Sums:
    """Return the size and checksum of a snapshot whose bytes `check` has taken; Damaged unless it is complete."""
    if not check.sound:
        raise Damaged.unchanged(
            f"{path.name} is not a complete snapshot: the checksum at its end does not match its {check.size} bytes",
            "the file is damaged or truncated; choose another backup from `backup.list`",
        )
    return Sums(check.size, check.sha256)


_CLOSED_BY_ETCD = "use of closed network connection"
_ERROR_PREFIX = re.compile(r"^(?:Error: |[-\d]+ [:.\d]+ C \| )")
"""The prefix of an error from etcdctl, or from etcd 3.4: `2024-01-31 12:00:00.123456 C | `."""


def main_error_line(text: str) -> str:
    """Return the most useful line of etcd's or etcdutl's output: a logged error, or else the first plain line.

    Errors at level info are skipped: etcd uses it for harmless ones, such as a host without a default route.
    So is a connection that etcd has closed itself: it may log that before the reason why it exits.
    """
    lines = [without_secrets(line.strip()) for line in text.splitlines() if line.strip()]
    logged = [error for line in lines if (error := _logged_error(line)) and _CLOSED_BY_ETCD not in error]
    plain = [_ERROR_PREFIX.sub("", line) for line in lines if not line.startswith("{")]
    return (logged or plain or ["no message"])[0]


def _logged_error(line: str) -> str:
    try:
        entry = json.loads(line)
    except ValueError:
        return ""
    if not isinstance(entry, dict) or entry.get("level") == "info":
        return ""
    message = entry.get("error")
    if not message and entry.get("level") == "fatal":
        message = entry.get("msg")
    return str(message or "")
