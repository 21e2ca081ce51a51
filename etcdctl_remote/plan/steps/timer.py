"""Remove the timer of scheduled backups from a host, which also belongs to every uninstallation."""

from dataclasses import dataclass

from ... import scripts
from ...desired.host.schedule import SERVICE, TIMER
from ...remote.host import Command, Host
from ..step import Progress


@dataclass(frozen=True)
class ForgetTimer:
    """Stop the timer, and remove everything of the schedule except the backups."""

    host: str
    files: tuple[str, ...]
    folder: str
    keeps_backups: bool = True
    """For the title: false if an earlier step has deleted them."""

    disturbs = None  # ends only the backup timer's service

    def __str__(self) -> str:
        kept = f"; the backups in {self.folder} are kept" if self.keeps_backups else ""
        return f"stop and remove {TIMER}{kept}"

    def run(self, host: Host, progress: Progress) -> None:
        values = (TIMER, SERVICE, self.folder, *self.files)
        host.run(Command(scripts.load("backups/unschedule"), values, about=str(self), timeout=120.0))
