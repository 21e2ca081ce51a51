"""Bring a member's snapshot to this computer as it comes, without a file on the node.

etcdctl writes a snapshot to `<path>.part`, syncs it and renames it. Where that is a link to a pipe all of it comes
through, and then the sync fails (seen with 3.4.23, 3.5.33, 3.6.14 and 3.7.1): so what decides is the sum that etcd
puts behind each snapshot, not the exit code.

A linearizable read through the same member goes before it: so every write that was acknowledged until then is in it,
whichever member it is.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import shutil
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from ... import scripts
from ...errors import Failed, Refused, unchanged
from ...quantities import size
from ...remote.exchange import ErrorTail
from ...remote.host import Command, Host

_LONGEST = 1000
_MEMBER = re.compile(rb'{"id":\d+,"peerURLs":\[([^]]{1,500})\][^{}]{0,200}?"name":"([^"\\]{1,200})"')
"""A member in etcd's database, and the most bytes that it takes."""
GROWTH = 1 << 30
"""Bytes by which a database may grow from a look to its snapshot, beside that it may double."""
TRAILER = 32
"""Bytes at the end of a snapshot: the SHA-256 of all before."""


@dataclass
class TrailerCheck:
    """Hash all but the last 32 bytes of what comes, and hold it against those."""

    total: hashlib._Hash = field(default_factory=hashlib.sha256)
    tail: bytes = b""
    size: int = 0

    def take(self, data: bytes) -> None:
        """Take in the next piece."""
        self.size += len(data)
        joined = self.tail + data
        self.total.update(joined[:-TRAILER])
        self.tail = joined[-TRAILER:]

    @property
    def sound(self) -> bool:
        """Whether it is a whole snapshot: bbolt's pages, and their sum behind them."""
        return self.size % 512 == TRAILER and self.total.digest() == self.tail

    @property
    def whole(self) -> str:
        """The sum of all that came, the last 32 bytes too, in hex."""
        total = self.total.copy()
        total.update(self.tail)
        return total.hexdigest()


@dataclass(frozen=True)
class Sums:
    """A file on this computer: bytes, and SHA-256 in hex."""

    size: int
    sha256: str


def members(path: Path) -> dict[str, str]:
    """Find the members that a snapshot lists: peer URLs by name. Free pages are read, too: some may be gone since."""
    found: dict[str, str] = {}
    tail = b""
    with path.open("rb") as file:
        while piece := file.read(1 << 20):
            for urls, name in _MEMBER.findall(tail + piece):
                found[name.decode("utf-8", "replace")] = urls.replace(b'"', b"").decode("utf-8", "replace")
            tail = piece[-_LONGEST:]
    return dict(sorted(found.items()))


def fetch(host: Host, etcdctl: tuple[str, ...], into: Path, sent: Callable[[int], None], told: int) -> Sums:
    """Write a member's snapshot to a new file, for its owner only; Failed unless all of it came."""
    return received(
        host, Command(scripts.load("backups/snapshot"), etcdctl, about="save a snapshot"), into, sent, told
    )


def received(
    host: Host, command: Command, into: Path, sent: Callable[[int], None], told: int | None = None
) -> Sums:
    """Write what a command sends to a new file; Failed unless that is a whole snapshot.

    It has an end: at what a database that had `told` bytes can have become, and before the disk here is full.
    """
    try:
        free = shutil.disk_usage(into.parent).free
        room = free - free // 20
        return _received(host, command, into, sent, room if told is None else min(room, 2 * told + GROWTH))
    except OSError as error:
        raise Failed(
            f"{into.parent}: the snapshot cannot be written: {error.strerror or error}",
            "make room there, or name another place by XDG_CACHE_HOME",
        ) from error


def _received(host: Host, command: Command, into: Path, sent: Callable[[int], None], most: int) -> Sums:
    trailed, errors = TrailerCheck(), ErrorTail()
    with os.fdopen(os.open(into, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:

        def take(data: bytes) -> None:
            trailed.take(data)
            if trailed.size > most:
                raise Failed(
                    f"{host.name}: {command.about}: it did not end after {size(most)}",
                    f"if its database is that big (`status`), make room in {into.parent}, or name another place by "
                    f"XDG_CACHE_HOME; else see `logs --node {host.name}`, and ask another member",
                )
            file.write(data)
            sent(len(data))

        host.stream(command, None, take, errors.take)
    if not trailed.sound:
        why = said(str(errors)) if trailed.size < _LEAST else "it broke off"
        raise Incomplete(host.name, command.about, why, trailed.size)
    return Sums(trailed.size, trailed.whole)


_LEAST = 512
"""Bytes below which what came is no beginning of a snapshot either."""


class Incomplete(Failed):
    """No whole snapshot came."""

    def __init__(self, host: str, about: str, why: str, size: int) -> None:
        super().__init__(f"{host}: {about}: {why} ({size} bytes came)", "`health`; then run it again")
        self.why = why


class Damaged(Refused):
    """What lies there is not what was saved."""


def read(path: Path, sent: Callable[[int], None] = lambda size: None) -> Sums:
    """Sum up a snapshot that lies here; Damaged unless it is whole."""
    trailed = TrailerCheck()
    try:
        with path.open("rb") as file:
            while piece := file.read(1 << 20):
                trailed.take(piece)
                sent(len(piece))
    except OSError as error:
        raise Refused(f"{path}: cannot be read: {error.strerror}", "name a snapshot that is yours") from error
    if not trailed.sound:
        raise unchanged(
            Damaged(
                f"{path.name} is no whole snapshot: what stands at its end is not the sum of its {trailed.size} bytes",
                "it is damaged, or cut short; take another backup (`backup.list`)",
            )
        )
    return Sums(trailed.size, trailed.whole)


_PREFIX = re.compile(r"^(?:Error: |[-\d]+ [:.\d]+ C \| )")
"""What stands before an error of etcdctl, and of etcd 3.4."""


def said(text: str) -> str:
    """Return the telling line of what etcd or etcdutl wrote: an error in its log, or its first plain line.

    What goes wrong and does not matter, as that a host has no default route, etcd logs for information.
    """
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    logged = [error for line in lines if (error := _error(line))]
    plain = [_PREFIX.sub("", line) for line in lines if not line.startswith("{")]
    return (logged or plain or ["no message"])[0]


def _error(line: str) -> str:
    try:
        entry = json.loads(line)
    except ValueError:
        return ""
    if not isinstance(entry, dict) or entry.get("level") == "info":
        return ""
    return str(entry.get("error") or "")
