"""The copy of a data directory that is made before a start which may erase that directory.

Bitnami's start script tries etcd first, and deletes the directory if that fails, with all that was moved aside in it.
We cannot foresee such a failure, so we copy before every start. The copy is a tar in root's own `Layout.OWN`, because
the parent of the data directory may be outside the volume, or belong to another user.
"""

import shlex
from dataclasses import dataclass

from ... import scripts
from ...desired.layout import Layout
from ...errors import CommandFailed, Refused
from ...observed.diagnosis.remedies import ERASES
from ...observed.state import HostState
from ...remote.host import Command, Host
from ...remote.runners import Stoppable

SECONDS = 3600.0  # the timeout for making a copy


@dataclass(frozen=True)
class StartCopy:
    """Copies a stopped member's data directory to where only root can reach it."""

    data: str
    log: str  # the directory of the write-ahead log
    runner: Stoppable  # what starts and stops the member

    def __str__(self) -> str:
        return f"copy {self.data} to {Layout.OWN}"

    def require_room(self, host: Host, times: int = 1) -> None:
        """Refuse unless the host has room for `times` copies."""
        values = (self.data, Layout.OWN, str(times))
        self._run(host, Command(scripts.load("attach/copy_room"), values, "look for room", writes=False))

    def make(self, host: Host) -> None:
        self.require_room(host)
        values = (self.data, self.log, Layout.OWN)
        self._run(host, Command(scripts.load("attach/copy_data"), values, str(self), timeout=SECONDS))

    def advise_putting_back(self, node: str, log_id: str) -> str:
        """Say where the copy is, and how to put it back. Its name has `log_id`, which identifies the write-ahead log."""
        archive = f"{Layout.OWN}/before-start.{log_id}.tar"
        unpacked = shlex.quote(f"{self.data}.{log_id}")
        commands = (
            f"sudo mkdir {unpacked}",
            f"sudo tar -xf {archive} -C {unpacked}",
            f"sudo mv -T --backup=numbered {unpacked} {shlex.quote(self.data)}",
        )
        return (
            f"Its data from before is in {archive}. If no member has that data any more, {self.runner.advise_stop(node)}, "
            f"and then `{' && '.join(commands)}` there"
        )

    def _run(self, host: Host, command: Command) -> None:
        try:
            host.run(command)
        except CommandFailed as error:
            raise Refused(
                f"{host.name} must not be started: {ERASES}, and {self.data} cannot be copied to {Layout.OWN} first: "
                f"{error.stderr.strip()[-300:]}",
                f"fix that, then run the task again. To start it by hand instead, {self.runner.advise_stop(host.name)}, "
                f"copy its data to another disk with `sudo cp -a {shlex.quote(self.data)} DIRECTORY`, and "
                f"{self.runner.advise_start(host.name)}",
            ) from error


def copy_for(host: HostState) -> StartCopy | None:
    """Return the copy that must be made before this member starts; None if its start erases nothing."""
    config = host.installed
    if not (config and config.start_erases and isinstance(config.runner, Stoppable)):
        return None
    return StartCopy(config.data, config.wal or f"{config.data}/member/wal", config.runner)
