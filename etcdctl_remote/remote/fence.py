"""Run every writing command under its run's lock, for as long as the command lives.

The lock ends when the laptop dies, but a running command does not. So the command holds a shared lock on a second file,
the busy file, and the next holder of the lock waits for it. The command locks the busy file before it checks who holds
the lock, and a new holder writes its name before it tries the busy file. So either the new holder sees the command, or
the command sees the new holder.

A laptop that wakes from sleep still sends what it was about to send. So a short script before each command, its *guard*,
checks on the host that this run still holds the lock. Otherwise the command does not run.

The task `check` takes no lock (see `Beside`). Only the commands with which it listens on etcd's ports lock the busy file.
They lock it exclusively, and do not start while a run holds the lock.
"""

import json
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import BinaryIO, Protocol

from .. import scripts
from ..errors import CommandFailed, ConnectionLost, Locked, Overdue, Problem, Refused
from ..values import untrusted
from .host import Command, HeldCommand, Host, Listener, Result, Tunnel

EXIT_LOCK_TAKEN = 75
"""Exit code of the remote script when another run holds the lock (EX_TEMPFAIL)."""
EXIT_BUSY = 76
"""Exit code of the remote script when a command of another run is still running."""
EXIT_TOO_LATE = 79
"""Exit code of the remote script for a command that arrives too late."""
LOST = "lost"
"""What the script prints if this run had the lock, and no run has it now."""

_FIND_HOLDER = "`sudo sh -c 'ls -l /proc/[0-9]*/fd/* 2>&1 | grep run/etcdctl-remote'`"
"""The command that shows which process has the lock files open."""


class Terms(Protocol):
    """The conditions that a command must meet before it starts."""

    def apply_to(self, command: Command, now: datetime, *, ends: bool = True) -> Command:
        """Add these conditions to a command. `ends`: the host kills it at its timeout. Otherwise it is open-ended."""
        ...


@dataclass(frozen=True)
class Fence:
    """The terms for a run with the lock: `holder` must still own the file `lock`, and the command holds the file `busy`."""

    lock: str
    busy: str
    holder: str  # the run's line in the lock file, as JSON

    def apply_to(self, command: Command, now: datetime, *, ends: bool = True) -> Command:
        if not _writes_as_root(command):
            return command
        description = _describe_command(command.about, now)
        if ends:
            description += f", for {command.timeout:g} s at most"
        guard_args = (self.busy, self.lock, self.holder, description, "ends" if ends else "")
        return command.after(scripts.load("lock/under"), *guard_args)


@dataclass(frozen=True)
class Beside:
    """The terms for a task without the lock: its open-ended commands start only on an idle host, and a new run waits."""

    lock: str
    busy: str
    whose: str  # such as "a check by USER"; a run that has to wait shows it
    all_writes: bool = False
    """Whether that also holds for commands that end by themselves, because they use the same files as a run."""

    def apply_to(self, command: Command, now: datetime, *, ends: bool = True) -> Command:
        """Make a command exclusive, unless it ends by itself or does not write as root."""
        if (ends and not self.all_writes) or not _writes_as_root(command):
            return command
        guard_args = (self.busy, self.lock, _describe_command(f"{command.about} for {self.whose}", now))
        return command.after(scripts.load("lock/beside"), *guard_args)


@dataclass
class StartBy:
    """The terms after a safety check: the first writing command runs only until its host's uptime is `by` seconds.

    A link may stall for seconds and then continue. By then, the observation that allowed the command may be out of date.
    """

    by: float
    halting: bool = False
    """Whether the host was already shutting down when it was observed. If not, a later shutdown also blocks the command."""
    begun: bool = False  # whether a command has already been given the deadline

    def apply_to(self, command: Command, now: datetime, *, ends: bool = True) -> Command:
        """Add the deadline to the first command that writes as root. All others stay as they are."""
        if self.begun or not _writes_as_root(command):
            return command
        self.begun = True
        return command.after(scripts.load("lock/due"), f"{self.by:.0f}", "halting" if self.halting else "")


def _writes_as_root(command: Command) -> bool:
    return command.writes and command.root


def _describe_command(about: str, now: datetime) -> str:
    return f"{' '.join(about.split())}, since {now.isoformat(timespec='seconds')}"


@dataclass
class FencedHost:
    """A `Host` whose writing commands start only if they meet the `terms`."""

    name: str
    host: Host
    terms: Terms

    def run(
        self,
        command: Command,
        stdin: bytes | BinaryIO = b"",
        *,
        check: bool = True,
        sent: Callable[[int], None] | None = None,
    ) -> Result:
        """Run under the lock; Refused if another run has taken it meanwhile."""
        guarded = self._guard(command)
        has_guard = guarded is not command
        with self._explain_refusal(has_guard):
            result = self.host.run(guarded, stdin, check=check, sent=sent)
        stderr = result.stderr.decode("utf-8", "replace")
        if has_guard and (problem := guard_error(self.name, command.about, result.exit, stderr)):
            raise problem  # without `check`, the guard's refusal came as a result
        return result

    def lines(self, command: Command) -> Iterator[str]:
        return self.host.lines(self._guard(command, ends=False))

    def stream(
        self,
        command: Command,
        stdin: BinaryIO | None,
        out: Callable[[bytes], None],
        err: Callable[[bytes], None],
    ) -> int:
        return self.host.stream(self._guard(command, ends=False), stdin, out, err)

    def hold(self, command: Command, stdin: bytes = b"") -> HeldCommand:
        guarded = self._guard(command, ends=False)
        with self._explain_refusal(guarded is not command):
            return self.host.hold(guarded, stdin)

    def refuse_recorded(self) -> None:
        self.host.refuse_recorded()

    def dial(self, address: str, port: int, timeout: float) -> Tunnel:
        return self.host.dial(address, port, timeout)

    def relay(self, address: str, port: int) -> Tunnel:
        return self.host.relay(address, port)

    def listen_back(self, address: str = "127.0.0.1") -> Listener:
        return self.host.listen_back(address)

    def _guard(self, command: Command, *, ends: bool = True) -> Command:
        return self.terms.apply_to(command, datetime.now(UTC), ends=ends)

    @contextmanager
    def _explain_refusal(self, has_guard: bool) -> Iterator[None]:
        try:
            yield
        except CommandFailed as error:
            if has_guard and (
                problem := guard_error(self.name, error.about, error.exit_status, error.stderr)
            ):
                raise problem from error
            raise


def guard_error(host: str, about: str, code: int, stderr: str) -> Problem | None:
    """Say why a guard did not run its command; None if the exit code is the command's own."""
    if code == EXIT_LOCK_TAKEN:
        return lock_error(host, stderr)
    if code == EXIT_BUSY:
        return busy_error(host, stderr)
    if code == EXIT_TOO_LATE:
        return Overdue(
            f"{host}: {about}: not run: its safety check had expired",
            "the connection stalled, or the host is overloaded; run the task again to continue",
            rerun=True,
        )
    return None


def lock_error(host: str, text: str) -> Problem:
    """Build the error for a lock that this run does not hold. It names the holder, if the lock file records one."""
    if text.strip().endswith(LOST):
        return ConnectionLost(
            f"{host}: this run has lost the cluster's lock, and makes no more changes on this host",
            "run the task again",
        )
    holder_json, _, rest = text.strip().partition("\n")  # the holder as JSON, then a line with its pid
    process, _, _ = rest.partition("\n")
    how_to_free = f"run `sudo kill {process}` on {host} to free the lock there; the next run names any other locked host"
    if not re.fullmatch(r"[0-9]{1,10}", process):
        how_to_free = f"run {_FIND_HOLDER} on {host} to see which process has the lock"
    hint = (
        "wait for that run to finish. If its computer is off or disconnected, the lock expires in 30 seconds. "
        f"If the run hangs, {how_to_free}"
    )
    try:
        holder = json.loads(holder_json)
        who, task, since = (untrusted.line(holder[key], 200) for key in ("who", "task", "since"))
        activity = f"{who} has been running {task} since {since}"
    except ValueError, KeyError, TypeError, RecursionError:
        activity = "another run is active"
    return Locked(f"{host}: the cluster is locked: {activity}", hint)


def busy_error(host: str, text: str) -> Problem:
    """Name the command that another run started and left running."""
    how_to_stop = f"stop it with `sudo kill PROCESS` on {host}"
    if not text.strip():
        how_to_stop = f"run {_FIND_HOLDER} on {host} to find its process"
    return Refused(
        f"{host}: a command of another run is still running: {describe_commands(text)}",
        f"wait until it finishes, then run the task again. If it hangs, {how_to_stop}",
    )


def describe_commands(text: str) -> str:
    """Describe the commands that run on a host, as they recorded themselves."""
    commands = "; ".join(text.strip().split("\n"))
    return untrusted.line(commands, 1000) or "an unknown command"
