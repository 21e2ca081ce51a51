"""Every command that writes, under the lock of its run, for as long as it lives.

The lock dies with the laptop; the command that was under way does not. It holds a file of its
own, shared, which whoever takes the lock next waits for. It takes that file before it looks
whose the lock is, and a new holder writes his name before he tries that file: so either he
sees the command, or the command sees him.

A laptop that slept and woke sends what it was about to send. So each command looks on its host
whether the lock is still held by this run; otherwise it does nothing.

A check takes no lock; only its listeners hold that file, alone, and not while the lock is taken.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import BinaryIO, Protocol

from .. import scripts, untrusted
from ..errors import CommandFailed, ConnectionLost, Locked, Overdue, Problem, Refused
from .host import Command, Held, Host, Listener, Result, Tunnel

TAKEN = 75
"""Exit code of the far script when somebody else holds the lock (EX_TEMPFAIL)."""
BUSY = 76
"""Exit code of the far script when what another run began still goes on."""
LATE = 79
"""Exit code of the far script for a command that comes too late."""
LOST = "lost"
"""What it says if nobody has the lock, and this run did."""

_FIND = "`sudo sh -c 'ls -l /proc/[0-9]*/fd/* 2>&1 | grep run/etcdctl-remote'`"
"""Shows which process has the files open."""


class Terms(Protocol):
    """What a command needs before it begins."""

    def under(self, command: Command, now: datetime, *, ends: bool = True) -> Command:
        """The same command on these terms. `ends`: whether its host kills it once its time is up."""
        ...


@dataclass(frozen=True)
class Fence:
    """What a command has to hold, and whose the lock has to be."""

    lock: str
    busy: str
    holder: str

    def under(self, command: Command, now: datetime, *, ends: bool = True) -> Command:
        """The same command under the lock; one that only reads, or is not root, stays as it is."""
        if not (command.writes and command.root):
            return command
        told = _told(command.about, now) + (f", for {command.timeout:g} s at most" if ends else "")
        own = (self.busy, self.lock, self.holder, told, "ends" * ends)
        return _after(scripts.load("lock/under"), own, command)


@dataclass(frozen=True)
class Beside:
    """For what is held open without the lock: nobody else may be at work, and whoever comes waits."""

    lock: str
    busy: str
    whose: str

    def under(self, command: Command, now: datetime, *, ends: bool = True) -> Command:
        """The same command, alone; one that ends by itself, only reads or is not root stays as it is."""
        if ends or not (command.writes and command.root):
            return command
        own = (self.busy, self.lock, _told(f"{command.about} for {self.whose}", now))
        return _after(scripts.load("lock/beside"), own, command)


@dataclass
class Due:
    """The first command that writes begins by a certain uptime of its host, in seconds, or not at all.

    A link may stall for seconds, and carry on: what was seen before may not be true any more.
    """

    by: float
    begun: bool = False

    def under(self, command: Command, now: datetime, *, ends: bool = True) -> Command:
        """The first command that writes as root, on these terms; all others stay as they are."""
        if self.begun or not (command.writes and command.root):
            return command
        self.begun = True
        return _after(scripts.load("lock/due"), (f"{self.by:.0f}",), command)


def _after(guard: scripts.Script, args: tuple[str, ...], command: Command) -> Command:
    """Put a guard with its arguments before a command."""
    return replace(command, script=scripts.joined(guard, command.script), args=(*args, *command.args))


def _told(about: str, now: datetime) -> str:
    return f"{' '.join(about.split())}, since {now.isoformat(timespec='seconds')}"


@dataclass
class Fenced:
    """A host whose writing commands run on such terms; see `Host`."""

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
        """Run under the lock; Refused if it went to another run meanwhile."""
        under = self._under(command)
        with self._explained(under is not command):
            result = self.host.run(under, stdin, check=check, sent=sent)
        said = result.stderr.decode("utf-8", "replace")
        if under is not command and (problem := refused(self.name, command.about, result.exit, said)):
            raise problem
        return result

    def lines(self, command: Command) -> Iterator[str]:
        return self.host.lines(self._under(command, ends=False))

    def stream(
        self,
        command: Command,
        stdin: BinaryIO | None,
        out: Callable[[bytes], None],
        err: Callable[[bytes], None],
    ) -> int:
        return self.host.stream(self._under(command, ends=False), stdin, out, err)

    def hold(self, command: Command, stdin: bytes = b"") -> Held:
        under = self._under(command, ends=False)
        with self._explained(under is not command):
            return self.host.hold(under, stdin)

    def dial(self, address: str, port: int, timeout: float) -> Tunnel:
        return self.host.dial(address, port, timeout)

    def relay(self, address: str, port: int) -> Tunnel:
        return self.host.relay(address, port)

    def listen_back(self, address: str = "127.0.0.1") -> Listener:
        return self.host.listen_back(address)

    def _under(self, command: Command, *, ends: bool = True) -> Command:
        return self.terms.under(command, datetime.now(UTC), ends=ends)

    @contextmanager
    def _explained(self, changed: bool) -> Iterator[None]:
        """Say who is in the way of a command that is on our terms."""
        try:
            yield
        except CommandFailed as error:
            if changed and (problem := refused(self.name, error.about, error.exit_status, error.stderr)):
                raise problem from error
            raise


def refused(host: str, about: str, code: int, said: str) -> Problem | None:
    """Say why a command did nothing that came on our terms; None where it was itself that ended with this code."""
    if code == TAKEN:
        return taken(host, said)
    if code == BUSY:
        return still_busy(host, said)
    if code == LATE:
        return Overdue(
            f"{host}: {about} came to its host too late: what had allowed it was old by then",
            "the link stalls, or the host is overloaded: run the task again, it goes on from here",
            rerun=True,
        )
    return None


def taken(host: str, text: str) -> Problem:
    """Name the holder, if the lock file tells of him."""
    if text.strip().endswith(LOST):
        return ConnectionLost(
            f"{host}: this run has lost the cluster's lock: nothing more is done there", "run the task again"
        )
    described, process, *_ = *text.strip().split("\n"), ""
    free = f"`sudo kill {process}` on {host} frees the lock there, and the next run names the other hosts"
    if not re.fullmatch(r"[0-9]{1,10}", process):
        free = f"{_FIND} on {host} shows which process has the lock"
    hint = f"wait for that run to end; if its laptop is gone, half a minute is enough. If it hangs, {free}"
    try:
        holder = json.loads(described)
        who, task, since = (untrusted.line(holder[key], 200) for key in ("who", "task", "since"))
        seen = f"{who} runs {task} since {since}"
    except (ValueError, KeyError, TypeError, RecursionError):
        seen = "another run"
    return Locked(f"{host}: the cluster is locked: {seen}", hint)


def still_busy(host: str, text: str) -> Problem:
    """Name what another run began and did not see the end of."""
    end = f"`sudo kill PROCESS` on {host} ends it"
    if not text.strip():
        end = f"{_FIND} on {host} shows its process"
    return Refused(
        f"{host}: what another run began there still goes on: {listed(text)}",
        f"it ends by itself; run the task again then. If it hangs, {end}",
    )


def listed(text: str) -> str:
    """Name what goes on at a host, by its own words."""
    said = "; ".join(text.strip().split("\n"))
    return untrusted.line(said, 1000) or "a command that does not tell its name"
