"""Run scripts on this computer: the command that makes a client load new certificates, and a temporary etcd."""

import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import cast

from .. import scripts
from ..errors import CommandFailed, TimedOut
from ..local.debug_log import HERE, LoggedWork, log_work
from .host import Command, Host, Result


@dataclass(frozen=True)
class ThisComputer:
    """A `Host` with only `name` and `run`. Commands run as the operator, in `folder`."""

    name: str
    folder: Path

    def run(self, command: Command) -> Result:
        """Run to the end; CommandFailed on a non-zero exit."""
        with _log_script(command) as outcome:
            process = subprocess.run(  # noqa: S603
                _argv(command), cwd=self.folder, capture_output=True, timeout=command.timeout, check=False
            )
            outcome.record_exit(process.returncode)
        if process.returncode:
            raise CommandFailed(
                self.name, command.about, process.returncode, process.stderr.decode("utf-8", "replace")
            )
        return Result(0, process.stdout, process.stderr)


def run_guarded(command: Command, folder: Path) -> Result:
    """Run a script in `folder`, and accept any exit code. Nothing that it starts outlives it, or this process."""
    argv = _argv(command.after(scripts.load("local/guard")))
    pipe = subprocess.PIPE
    # The guard runs before the script. It kills the process group once our end of this pair closes, even if we die.
    our_end, guards_end = socket.socketpair()
    with _log_script(command) as outcome, our_end:
        with guards_end:
            process = subprocess.Popen(  # noqa: S603
                argv, cwd=folder, stdin=guards_end.fileno(), stdout=pipe, stderr=pipe, start_new_session=True
            )
        with process:
            try:
                out, err = process.communicate(timeout=command.timeout)
            finally:
                _end_group(our_end)
        outcome.record_exit(process.returncode)
    return Result(process.returncode, out, err)


def _end_group(to_guard: socket.socket) -> None:
    """Have the script `local/guard` kill its process group, and wait until all those processes have ended."""
    with suppress(OSError):
        to_guard.shutdown(socket.SHUT_WR)
        to_guard.recv(1)  # returns when the last process that inherited the other end is gone


def _argv(command: Command) -> list[str]:
    return ["sh", "-c", command.script, "sh", *command.args]


@contextmanager
def _log_script(command: Command) -> Iterator[LoggedWork]:
    with log_work(HERE, command.log_name) as outcome:
        try:
            yield outcome
        except subprocess.TimeoutExpired:
            raise TimedOut(f"{HERE}: {command.about}: not finished after {command.timeout:g} s") from None


def beside_inventory(name: str, inventory: Path) -> Host:
    """Return this computer as a host for a plan's steps. Commands run in the inventory's folder."""
    return cast(Host, ThisComputer(name, inventory.absolute().parent))
