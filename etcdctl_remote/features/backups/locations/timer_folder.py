"""The backups that a host's timer has taken, as a store that is only read. The host's answers are untrusted."""

import hashlib
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from .... import scripts
from ....errors import Failed, Refused
from ....remote.exchange import ErrorTail
from ....remote.host import Command, Host
from ....values.untrusted import line
from ..stored.local_files import open_new_file, piece_writer
from .store import Check, Sent

_ROW = re.compile("([0-9]{1,15}) ([A-Za-z0-9][A-Za-z0-9._-]{0,199})")  # SIZE NAME


@dataclass
class TimerFolder:
    """The folder of `backup.schedule` on one host; see `BackupStore`."""

    host: Host
    path: str
    files: dict[str, int] = field(default_factory=dict)
    """The size of each file, by name, as `read_timer_folder` found them."""
    newly_created: bool = False  # `BackupStore` demands it; we never create this folder

    @property
    def url(self) -> str:
        return self.host.name

    def sizes(self) -> dict[str, int]:
        return self.files

    def get(self, name: str, into: Path, sent: Sent, check: Check | None = None) -> None:
        with open_new_file(into) as file:
            self._read(name, piece_writer(file, into, sent, check))

    def checksum(self, name: str) -> str:
        checksum = hashlib.sha256()
        self._read(name, checksum.update)
        return checksum.hexdigest()

    def put(self, name: str, source: Path, sent: Sent) -> None:
        raise self._read_only_error()

    def remove(self, name: str) -> None:
        raise self._read_only_error()

    def _read(self, name: str, take: Callable[[bytes], None]) -> None:
        command = Command(scripts.load("backups/send"), (self.path, name), f"send {name}", writes=False)
        errors = ErrorTail()  # keeps the end of standard error
        exit_status = self.host.stream(command, None, take, errors.take)
        if exit_status:
            message = f"{self.url}: {self.path}/{name} cannot be read: {line(errors)}"
            raise Failed.unchanged(message, "`backup.schedule --show` shows the backups of all hosts")

    def _read_only_error(self) -> Refused:
        return Refused(f"{self.url}: only the timer changes {self.path}")


def read_timer_folder(host: Host, path: str) -> TimerFolder:
    """List the folder once. It is empty on a host that never had a schedule."""
    command = Command(scripts.load("backups/sizes"), (path,), "list its backups", writes=False)
    rows = map(_ROW.fullmatch, host.run(command).text.split("\n"))
    return TimerFolder(host, path, {row[2]: int(row[1]) for row in rows if row})
