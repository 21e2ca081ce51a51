"""How much disk a member's write-ahead log takes. It is no part of the database, so no answer of etcd shows it."""

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace

from ... import scripts
from ...errors import Failed
from ...remote.host import Command, Host
from ...values import untrusted
from ..diagnosis.remedies import Remedy, Wording

FILE_BYTES = 64_000_000
"""Bytes after which etcd begins a new file. By default it keeps five, and prepares a sixth."""
WHY_IT_GROWS = "etcd deletes old log files only after each `snapshot-count` writes"
_FILE = re.compile(r"([0-9]{1,18}) ([0-9]{1,12}) .*?(?:-([0-9a-f]{1,16})\.wal)?")
"""A line of `lib/log_files.sh`. A file's name ends with the index of its first entry."""
_SNAPSHOT_COUNTS = (10_000, 1000, 100, 10)


@dataclass(frozen=True)
class WalSize:
    size: int = 0
    age: int = 0
    """Seconds since the oldest file was last written."""
    writes_per_file: int = 1000
    """How many entries its last full file has."""

    @classmethod
    def of(cls, lines: Iterable[str], now: float) -> WalSize:
        files = [match for line in lines if (match := _FILE.fullmatch(line))]
        oldest = min((int(file[2]) for file in files), default=now)
        measured = cls(size=sum(int(file[1]) for file in files), age=int(now - oldest))
        match sorted(int(file[3], 16) for file in files if file[3]):
            case [*_, before, last]:
                return replace(measured, writes_per_file=last - before)
            case _:
                return measured

    def outgrows(self, database: int) -> bool:
        """Whether the log is large, and several times the size of its database."""
        return self.size >= max(5 * FILE_BYTES, 4 * database)

    def advise_settings(self, wording: Wording) -> str:
        """Name the settings with which etcd writes a snapshot for each file, and keeps two files."""
        count = next(
            (count for count in _SNAPSHOT_COUNTS if count <= self.writes_per_file), _SNAPSHOT_COUNTS[-1]
        )
        return wording.say(Remedy.SET, settings=f"snapshot-count: {count}, max-wals: 2")

    def advise_shrinking(self, wording: Wording) -> str:
        return f"{WHY_IT_GROWS}. Write large values less often, or {self.advise_settings(wording)}"


def measure(directory: str, host: Host) -> WalSize:
    command = Command(
        scripts.load("diagnose/wal_size"), (directory,), "measure the log", writes=False, timeout=10
    )
    now, _, files = host.run(command).text.partition("\n")
    measured = WalSize.of(files.splitlines(), untrusted.seconds(now) or 0)
    if not measured.size:
        raise Failed(f"{host.name}: no log was found in {directory}", "see `status`")
    return measured
