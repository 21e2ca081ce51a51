"""The step that takes all that a surviving member holds out of a copy of its data."""

from __future__ import annotations

import base64
import re
from dataclasses import dataclass
from pathlib import Path

from ... import scripts
from ...errors import Failed
from ...observed.wal import Tail
from ...remote.host import Command, Host
from ..causes import DAMAGED
from ..step import Progress
from .snapshot import Incomplete, received

_UNDECODABLE = r"proto:\s"
"""How etcd ends at a record that is no protobuf message. The copy has no peers, so it came from the log."""


class Unreadable(Failed):
    """The data of a survivor is damaged: to try it again is of no use."""


@dataclass(frozen=True)
class SnapshotFromData:
    """Start a copy of a member's data alone, all of its log committed, and bring its snapshot to this computer."""

    host: str
    data: str
    wal: str
    programs: str
    pki: str
    last: str
    """The name of the log's last file."""
    tail: Tail
    into: Path
    diff: str = ""

    def __str__(self) -> str:
        return f"copy {self.data}/member, start the copy alone, and save all it holds"

    def run(self, host: Host, progress: Progress) -> None:
        done = 0

        def sent(count: int) -> None:
            nonlocal done
            done += count
            progress(done, 0)

        record = base64.b64encode(self.tail.committing).decode()
        places = (self.data, self.wal, self.programs, self.pki)
        self.into.unlink(missing_ok=True)
        values = (*places, self.last, str(self.tail.end), record)
        try:
            received(host, Command(scripts.load("restore/revive"), values, about=str(self)), self.into, sent)
        except Incomplete as error:
            if not re.search(f"{DAMAGED}|{_UNDECODABLE}", error.why):
                raise
            raise Unreadable(
                f"{self.host}: its data is damaged, and etcd cannot start with it: {error.why}",
                "take that of another node, or a backup",
            ) from error
