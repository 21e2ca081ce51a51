"""Steps that give a database its room back, and a cluster its writes. Each may run twice."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from ... import scripts
from ...errors import CommandFailed, Failed, Refused
from ...observed import auth, database_copies, etcdctl
from ...observed.state import CORRUPT, DENIAL
from ...quantities import seconds, size
from ...remote.host import Command, Host, Result
from ..step import Progress

if TYPE_CHECKING:
    from ...observed.gateway import Gateway

LOG = 64 << 20
"""Bytes that etcd takes at once for its next piece of log: so many stay free beside a copy."""

PATIENT = 3600
"""Seconds for what etcd ends by itself however long it takes: to give up asking stops nothing."""


ALARM = "/v3/maintenance/alarm"

RAISED = 65
"""Exit code of the far script for an alarm that is not to be disarmed (EX_DATAERR)."""


@dataclass(frozen=True)
class RemoveCopies:
    """Remove copies of the database that a defragmentation left which was cut off."""

    host: str
    data: str
    left: int
    diff: str = ""

    def __str__(self) -> str:
        return f"remove what a defragmentation left that was cut off ({size(self.left)})"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(scripts.load("data/remove_copies"), (self.data,), about=str(self)))


@dataclass(frozen=True)
class Defragment:
    """Have a member copy what its database holds into a new file. Only a gated stage may carry it.

    It answers nobody meanwhile, and goes on to the end whoever gives up waiting.
    """

    host: str
    etcdctl: tuple[str, ...]
    data: str
    size: int
    used: int
    """Bytes in use: so many are copied."""
    stall: float
    """Seconds that it may take."""
    diff: str = ""

    def __str__(self) -> str:
        free = 100 * (self.size - self.used) // max(self.size, 1)
        return f"defragment {size(self.size)}, {free} % of it free: it answers nobody for up to {seconds(self.stall)}"

    def run(self, host: Host, progress: Progress) -> None:
        self.refuse_full(database_copies.look(host, self.data))
        words = (*self.etcdctl, f"--command-timeout={PATIENT}s", "defrag")
        command = Command(scripts.load("etcdctl/change"), words, about="defragment", timeout=PATIENT + 30.0)
        asked(host, command, "`health` and `logs` say more; then run it again")

    def refuse_full(self, found: database_copies.DatabaseCopies) -> None:
        """Refuse where the copy has no room: etcd 3.4 ends in that, and all leave half a copy on the full disk."""
        if found.free + found.left < self.used + LOG:
            raise Refused(
                f"{self.host}: {self.data} has {size(found.free)} free, and the copy and the log take up to "
                f"{size(self.used + LOG)}; it was not defragmented",
                f"make room there: `df -h {self.data}`",
            )


@dataclass(frozen=True)
class Compact:
    """Discard history before a revision, and wait until this member has removed it from its database."""

    host: str
    etcdctl: tuple[str, ...]
    revision: int
    diff: str = ""

    def __str__(self) -> str:
        return f"discard history before revision {self.revision}, and wait until it is removed"

    def run(self, host: Host, progress: Progress) -> None:
        words = (
            *self.etcdctl,
            f"--command-timeout={PATIENT}s",
            "compaction",
            "--physical",
            str(self.revision),
        )
        asked(host, Command(scripts.load("etcdctl/compact"), words, about=str(self), timeout=PATIENT + 30.0))


@dataclass(frozen=True)
class DisarmAlarms:
    """Disarm all alarms; etcd knows no other way."""

    host: str
    etcdctl: tuple[str, ...]
    agreed: bool = False
    """Whether the members were seen to hold the same: else one that says otherwise is never disarmed."""
    diff: str = ""

    def __str__(self) -> str:
        return "disarm the alarms"

    def run(self, host: Host, progress: Progress) -> None:
        never = "" if self.agreed else CORRUPT
        try:
            asked(host, Command(scripts.load("etcdctl/disarm"), (never, *self.etcdctl), about=str(self)))
        except CommandFailed as error:
            if error.exit_status != RAISED:
                raise
            raise Refused(
                f"{host.name}: the alarm {CORRUPT} was raised meanwhile; nothing was disarmed",
                "`alarms.resolve` compares what the members hold",
            ) from error


@dataclass(frozen=True)
class RaiseCorruptAlarm:
    """Have an alarm about data that differs name whose it is: while they name nobody, no gate opens for anybody.

    etcdctl has no word for that, so the member on this host is asked itself.
    """

    host: str
    target: str
    member_id: int
    connect: Callable[[], Gateway]
    diff: str = ""

    def __str__(self) -> str:
        return f"raise the alarm {CORRUPT} for {self.target}, whose data differs"

    def run(self, host: Host, progress: Progress) -> None:
        from ...observed.gateway import TROUBLE

        try:
            member = self.connect()
            try:
                member.ask(ALARM, {"action": "ACTIVATE", "memberID": str(self.member_id), "alarm": CORRUPT})
            finally:
                member.close()
        except TROUBLE as error:
            raise Failed(
                f"{self.host}: {self}: {error}",
                f"by hand: on {self.target} `sudo systemctl disable --now etcd`, then `alarms.resolve`, then at once "
                f"`replace-node --name {self.target}`",
            ) from error


@dataclass(frozen=True)
class ProveWrites:
    """See that a member takes writes, by one that etcd judges and never does: nothing of it stays."""

    host: str
    etcdctl: tuple[str, ...]
    diff: str = ""

    def __str__(self) -> str:
        return "see that it takes writes"

    def run(self, host: Host, progress: Progress) -> None:
        asked(host, Command(scripts.load("etcdctl/try_write"), self.etcdctl, about=str(self)))


def asked(host: Host, command: Command, hint: str = "see `alarms`") -> Result:
    """Run etcdctl; where it fails say what etcd said, without its log, and who needs which role if it is that."""
    try:
        return host.run(command)
    except CommandFailed as error:
        said = etcdctl.error_line(error.stderr) or error.stderr
        program = next((arg for arg in command.args if arg.endswith("/etcdctl")), "")
        way = auth.advise_users([host.name], program) if program and DENIAL.search(said) else hint
        raise CommandFailed(error.host, error.about, error.exit_status, said, way) from error
