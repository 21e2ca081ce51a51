"""Steps that free space in a database, and make a cluster writable again. Each may run twice."""

from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass

from .... import scripts
from ....errors import CommandFailed, Failed, Refused, describe_error
from ....etcd.api.gateway import ALARM, ERRORS, MemberApi
from ....observed.host.unit_state import Client
from ....observed.member.member_state import CORRUPT
from ....plan.quorum_gate import Act, Intent
from ....plan.requests.choice import member_api
from ....plan.requests.interface import EXIT_ALARM_ACTIVE
from ....plan.step import Progress
from ....plan.traits import OnAnyMember
from ....remote.host import Command, Host
from ....values.quantities import seconds, size
from .. import database_copies

LOG = 64 << 20
"""Bytes that etcd allocates for its next log file. This much must stay free beside a copy of the database."""


@dataclass(frozen=True)
class RemoveCopies:
    """Remove the copies of the database that an interrupted defragmentation left."""

    host: str
    data: str
    left: int  # the size of those copies, in bytes

    disturbs = None  # of files that no process has open

    def __str__(self) -> str:
        return f"remove the files left by an interrupted defragmentation ({size(self.left)})"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(scripts.load("upkeep/data/remove_copies"), (self.data,), about=str(self)))


@dataclass(frozen=True)
class Defragment:
    """Have a member rewrite its database into a new file. The stage's gate must be a `Permit`.

    The member is unavailable meanwhile, and finishes even if the client stops waiting.
    """

    host: str
    client: Client
    data: str
    size: int  # of the database file, in bytes
    used: int
    """Bytes of the database that are in use. Only these are copied."""
    stall: float
    """Seconds for which the member may be unavailable."""
    sync: bool = False
    """Whether the step must sync the directory, because this etcd renames the new file into place without doing so."""

    @property
    def disturbs(self) -> Intent:
        return Intent(Act.DEFRAGMENT, self.host)

    def __str__(self) -> str:
        free = 100 * (self.size - self.used) // max(self.size, 1)
        return f"defragment {size(self.size)} ({free} % free): unavailable for up to {seconds(self.stall)}"

    def run(self, host: Host, progress: Progress) -> None:
        self.refuse_full(database_copies.find_copies(host, self.data))
        member_api(host, self.client, "defragment").defragment()
        if self.sync:
            about = "sync the directory of the defragmented database"
            host.run(Command(scripts.load("upkeep/data/sync_database"), (self.data,), about=about))

    def refuse_full(self, copies: database_copies.DatabaseCopies) -> None:
        """Refuse if the copy would not fit. etcd 3.4 would exit, and all versions leave half a copy on the full disk."""
        if copies.free + copies.leftover_bytes < self.used + LOG:
            raise Refused(
                f"{self.host}: {self.data} has {size(copies.free)} free, but the database copy and the log need up to "
                f"{size(self.used + LOG)}; the member was not defragmented",
                f"free some space on that host: see `df -h {self.data}`",
            )


@dataclass(frozen=True)
class Compact:
    """Discard history before a revision, and wait until this member has removed it from its database."""

    host: str
    client: Client
    revision: int

    disturbs = None  # history only; members serve meanwhile

    def __str__(self) -> str:
        return f"discard history before revision {self.revision}, and wait until it is removed"

    def run(self, host: Host, progress: Progress) -> None:
        member_api(host, self.client, str(self)).compact(self.revision)


@dataclass(frozen=True)
class DisarmAlarms(OnAnyMember):
    """Disarm all alarms; etcdctl cannot disarm just one."""

    host: str
    client: Client
    agreed: bool = False
    """Whether the members were seen to hold the same data. If not, a CORRUPT alarm is never disarmed."""

    disturbs = None  # lets writes in again

    def __str__(self) -> str:
        return "disarm the alarms"

    def run(self, host: Host, progress: Progress) -> None:
        protected_alarm = "" if self.agreed else CORRUPT
        try:
            member_api(host, self.client, str(self)).disarm(protected_alarm)
        except CommandFailed as error:
            if error.exit_status != EXIT_ALARM_ACTIVE:
                raise
            raise Refused(
                f"{host.name}: the alarm {CORRUPT} was raised in the meantime; no alarm was disarmed",
                "run `alarms.resolve` to compare the members' data",
            ) from error


_ACTIVATE = 1  # etcd's number for the action that raises an alarm
_CORRUPT = 2  # etcd's number for the alarm CORRUPT


@dataclass(frozen=True)
class RaiseCorruptAlarm:
    """Raise a CORRUPT alarm that names the faulty member. Until an alarm does, no safety check passes.

    etcdctl has no command for that, so the request goes directly to the member on this host.
    """

    host: str
    target: str
    member_id: int
    connect: Callable[[], MemberApi]

    disturbs = None  # there is an alarm already

    def __str__(self) -> str:
        return f"raise the alarm {CORRUPT} for {self.target}, whose data differs"

    def run(self, host: Host, progress: Progress) -> None:
        try:
            with closing(self.connect()) as member:
                member.ask(ALARM, {"action": _ACTIVATE, "memberID": str(self.member_id), "alarm": _CORRUPT})
        except ERRORS as error:
            raise Failed(
                f"{self.host}: {self}: {describe_error(error)}",
                f"do it by hand: run `sudo systemctl disable --now etcd` on {self.target}, then `alarms.resolve`, then "
                f"immediately `replace-node --name {self.target}`",
            ) from error


@dataclass(frozen=True)
class ProveWrites(OnAnyMember):
    """Check that a member accepts writes, with a transaction that etcd checks but never applies."""

    host: str
    client: Client

    disturbs = None  # writes nothing

    def __str__(self) -> str:
        return "check that it accepts writes"

    def run(self, host: Host, progress: Progress) -> None:
        member_api(host, self.client, str(self)).try_write()
