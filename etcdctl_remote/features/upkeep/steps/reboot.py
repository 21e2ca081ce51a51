"""The steps of a host's maintenance: stop its member, run the operator's command, reboot."""

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field

from .... import scripts
from ....desired.layout import Layout
from ....errors import (
    CommandFailed,
    ConnectionLost,
    Failed,
    HostKeyRefused,
    Problem,
    Unreachable,
    message_without_host,
)
from ....plan.quorum_gate import Act, Intent
from ....plan.step import Progress
from ....plan.traits import RebootsHost, ShowsList
from ....remote.host import Command, Host
from ....values import untrusted
from ..boot import read_boot

PAUSE = 2.0
"""Seconds between two attempts to reach a host that reboots."""


@dataclass(frozen=True)
class StopForReboot:
    """Stop etcd as the first half of a restart. If this task ends early, the host starts etcd again by itself."""

    host: str

    @property
    def disturbs(self) -> Intent:
        return Intent(Act.RESTART, self.host)

    def __str__(self) -> str:
        return "stop etcd"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(scripts.load("upkeep/reboot/stop"), (Layout.LOCK,), about=str(self), timeout=180))


def stay_stopped(host: Host) -> None:
    """Keep the host from starting etcd when the run ends."""
    host.run(Command(scripts.load("upkeep/reboot/stay_stopped"), about="keep etcd stopped"))


@dataclass(frozen=True)
class RunCommand(ShowsList):
    """Run the operator's command as root, and pass on its output."""

    host: str
    diff: str
    """The command. It may hold a password, so it is kept in `diff`, which unlike the title never reaches the journal."""
    tell: Callable[[str], None] = field(repr=False, compare=False)

    disturbs = None  # planned only after the stop of the host's member

    def __str__(self) -> str:
        return "run your command"

    def run(self, host: Host, progress: Progress) -> None:
        command = Command(
            scripts.load("upkeep/reboot/run"), (self.diff, Layout.COMMAND_OUTPUT), about=str(self)
        )
        try:
            for line in host.lines(command):
                self.tell(f"{self.host} | {line.rstrip()[: untrusted.LINE]}")
        except CommandFailed as error:
            raise Failed(
                f"{self.host}: the command exited with {error.exit_status}, so the host was not rebooted",
                f"its output is above, and in {Layout.COMMAND_OUTPUT} on that host",
            ) from error


@dataclass(frozen=True)
class Reboot(RebootsHost):
    """Reboot a host, wait until it has another boot id, and take its lock again. The stage's gate must be a `Permit`."""

    host: str
    within: float  # seconds for the host to come back
    reconnect: Callable[[str], None] = field(repr=False, compare=False)
    lock_again: Callable[[str], None] = field(repr=False, compare=False)
    needed: Callable[[], bool] | None = field(default=None, repr=False, compare=False)
    """Asks whether the host needs a reboot. It must cache the answer: if asking outlasts the gate, the step runs again."""

    @property
    def disturbs(self) -> Intent:
        return Intent(Act.RESTART, self.host)

    def __str__(self) -> str:
        return "reboot if the system asks for it" if self.needed else "reboot"

    def run(self, host: Host, progress: Progress) -> str | None:
        if self.needed and not self.needed():
            return "the system asks for no reboot"
        before = read_boot(host)
        with suppress(ConnectionLost):  # sshd may be gone before it answers
            host.run(Command(scripts.load("upkeep/reboot/reboot"), about="reboot"))
        progress(0, 0, f"waiting up to {self.within:g} s for the host to come back")
        end = time.monotonic() + self.within
        while why := self._try_reconnect(host, before.id):
            if time.monotonic() > end:
                raise Unreachable(
                    f"{self.host} is not back {self.within:g} s after its reboot: {why}",
                    "look at its console. etcd starts by itself when the host is up; `status` shows that",
                )
            time.sleep(PAUSE)
        return None

    def _try_reconnect(self, host: Host, old_boot_id: str) -> str:
        """Reconnect, and lock the host if it has booted. Return why it is not back yet; empty if it is."""
        try:
            self.reconnect(self.host)
            boot = read_boot(host)
            if boot.id == old_boot_id or boot.booting:
                return "it is still booting" if boot.booting else "it has not shut down yet"
            self.lock_again(self.host)
        except HostKeyRefused:
            raise
        except Problem as problem:
            return message_without_host(self.host, problem)
        return ""
