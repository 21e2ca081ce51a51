"""The step that takes a snapshot from a copy of a surviving member's data."""

import base64
import re
from dataclasses import dataclass
from pathlib import Path

from .... import scripts
from ....errors import Failed
from ....etcd.files.wal import Tail
from ....observed.diagnosis.log_patterns import DAMAGED, NOT_DAMAGE
from ....pki.temporary_root import temporary_root
from ....plan.step import Progress, adding_up
from ....plan.steps.restore import PREPARED
from ....plan.steps.snapshot import Incomplete, receive_snapshot
from ....plan.traits import OnAnyMember
from ....remote.host import Command, Host
from ....values import untrusted

_UNDECODABLE = r"proto:\s"
"""etcd's error for a record that is not valid protobuf. The copy has no peers, so the record came from the log."""
_PANIC = re.compile(r"^panic: (.+?)(?: \[recovered.*)?$", re.MULTILINE)


class Unreadable(Failed):
    """The data of a survivor is damaged, so trying again does not help."""


class CrashesEtcd(Unreadable):
    """etcd reads the data, but panics on it, as on a log entry that it cannot apply. The other logs have that entry too."""


@dataclass(frozen=True)
class SnapshotFromData(OnAnyMember):
    """Copy a member's data, mark the copy's whole log as committed, start a lone etcd on it, and download a snapshot."""

    host: str
    data: str
    wal: str
    programs: str  # the directory of etcd's binaries
    last: str  # the name of the log's last file
    tail: Tail  # where the log ends, and the records that mark all of it as committed
    into: Path
    copy: str = f"{PREPARED}.new"
    """Where the copy is made, below the data directory."""

    disturbs = None  # starts a copy, in its own directory and on sockets there

    def __str__(self) -> str:
        return f"copy {self.data}/member, start a temporary etcd on the copy, and save a snapshot of it"

    def run(self, host: Host, progress: Progress) -> None:
        sent = adding_up(progress, total=0)  # the size is not known
        commit_records = base64.b64encode(self.tail.commit_records).decode()
        certificate = temporary_root()  # with it, the script is root in the temporary etcd
        directories = (self.data, self.wal, self.programs)
        self.into.unlink(missing_ok=True)
        values = (*directories, certificate, self.last, str(self.tail.end), commit_records, self.copy)
        try:
            receive_snapshot(
                host,
                Command(scripts.load("backups/restore/revive"), values, about=str(self)),
                self.into,
                sent,
            )
        except Incomplete as error:
            if re.search(f"{DAMAGED}|{_UNDECODABLE}", error.why):
                raise Unreadable(
                    f"{self.host}: its data is damaged, and etcd cannot start with it: {error.why}",
                    "recover from another node, or restore a backup",
                ) from error
            if (panic := _PANIC.search(error.etcd_log)) and not NOT_DAMAGE.search(error.etcd_log):
                raise CrashesEtcd(
                    f"{self.host}: etcd crashes on a copy of its data: {untrusted.line(panic[1])}",
                    "run `recover --salvage`, or restore a backup",
                ) from error
            raise
