"""Steps for the timer that takes scheduled backups on a node. None of them touches the member."""

from dataclasses import dataclass

from .... import scripts
from ....desired.host import service
from ....desired.host.schedule import SERVICE, TIMER
from ....desired.host.spec import FileSpec
from ....plan.step import Progress
from ....plan.steps.node import write_units
from ....plan.traits import ShowsDiff
from ....remote import units
from ....remote.host import Command, Host
from ....values import untrusted

MAX_RUN_SECONDS = 7300.0
"""Seconds to wait for a backup: a little more than the two hours after which the service gives up."""


@dataclass(frozen=True)
class InstallTimer(ShowsDiff):
    """Lint a service and its timer on their host, write both, and start the timer."""

    host: str
    units: tuple[FileSpec, ...]
    diff: str = ""

    disturbs = None  # the backups that it starts only read

    def __str__(self) -> str:
        return f"write {SERVICE} and {TIMER}, and start the timer"

    def run(self, host: Host, progress: Progress) -> None:
        write_units(host, self.units, units.replace_timer(TIMER, service.LINES))


@dataclass(frozen=True)
class TakeBackup:
    """Run a node's backup service now. It takes a backup if it is this node's turn.

    systemd runs the backup, and this task only watches. So if the task is killed, the next need not wait for the backup.
    """

    host: str

    disturbs = None  # only reads, at a low priority

    def __str__(self) -> str:
        return "take a backup, if it is this node's turn"

    def run(self, host: Host, progress: Progress) -> str | None:
        host.run(Command(scripts.load("backups/start"), (SERVICE,), about=f"start {SERVICE}"))
        about = "take a backup"
        wait = Command(
            scripts.load("backups/await"), (SERVICE,), about=about, writes=False, timeout=MAX_RUN_SECONDS
        )
        return untrusted.line(host.run(wait).text) or None
