"""How much disk a member's write-ahead log takes. It is no part of the database, so no answer of etcd shows it."""

import re
from dataclasses import dataclass

from ... import scripts
from ...errors import Failed
from ...remote.host import Command, Host
from ..diagnosis.remedies import Remedy, Wording

FILE_BYTES = 64_000_000
"""Bytes after which etcd begins a new file. By default it keeps five, and prepares a sixth."""


def advise_shrinking(wording: Wording) -> str:
    setting = wording.say(Remedy.SET, settings="snapshot-count: 1000, max-wals: 2")
    return f"etcd deletes old log files only after each `snapshot-count` writes. Write large values less often, or {setting}"


@dataclass(frozen=True)
class WalSize:
    size: int = 0
    age: int = 0
    """Seconds since the oldest file was last written."""

    def outgrows(self, database: int) -> bool:
        """Whether the log is large, and several times the size of its database."""
        return self.size >= max(5 * FILE_BYTES, 4 * database)


def measure(directory: str, host: Host) -> WalSize:
    command = Command(
        scripts.load("diagnose/wal_size"), (directory,), "measure the log", writes=False, timeout=10
    )
    match = re.fullmatch(r"([0-9]{1,18}) ([0-9]{1,12})", host.run(command).text.strip())
    if not match or not int(match[1]):
        raise Failed(f"{host.name}: no log was found in {directory}", "see `status`")
    return WalSize(size=int(match[1]), age=int(match[2]))
