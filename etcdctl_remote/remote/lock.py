"""One run at a time on a cluster: a lock on every host, held as long as we are connected.

The kernel keeps the lock (flock), for a process on the host that ends with our connection. So
a killed laptop leaves no lock behind, and no file can lie about who holds it. Where a cut link is not
noticed there (sshd may take two hours), the process ends because it has heard nothing from us for a while.

A run that can do with a majority of the hosts takes as many locks as it gets. Two majorities
share a host, so it is still one run at a time.

Each run has a random name, which it writes into the lock. A command that writes does so only while the lock is
held and has that name: a run that has lost the lock can do nothing more on that host.

What the dead laptop began may go on for a while: an unpack, a stop. So every command that
writes holds a second file, shared, for as long as it lives; whoever takes the lock waits
for that one too.
"""

from __future__ import annotations

import json
import secrets
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial

from .. import scripts
from ..errors import CommandFailed, ConnectionLost, Locked, Problem, Unreachable, UsageError, gather
from .fence import BUSY, TAKEN, Beside, Fence, Fenced, Terms, listed, still_busy, taken
from .fleet import Fleet
from .host import Command, Held, Host

PATH = "/run/etcdctl-remote.lock"
PATIENCE = 30.0
"""Seconds we wait for that: an unpack takes a few, and nothing but a sick disk takes longer."""
RETURN = 2.0
"""Seconds given to all hosts to free their locks at the end; one that is frozen does not answer."""
HASTE = 0.3
"""The same after Ctrl-C: the connections are closed next, and that frees the locks too."""
BEAT = 5.0
"""Seconds between two signs of life to those that hold our locks."""
SILENCE = 30.0
"""Seconds without one after which they end: a laptop that is busy, or stopped for a moment, is not gone."""


@dataclass(frozen=True)
class Lock:
    """The locks of one run, by host."""

    fence: Fence
    held: dict[str, Held] = field(default_factory=dict)
    left_out: dict[str, Problem] = field(default_factory=dict)
    """Why the others have none: nothing is written there."""

    def fenced(self, fleet: Fleet) -> Fleet:
        """The hosts that are locked; every command that writes there does so under this lock."""
        locked = replace(fleet, hosts={name: fleet.hosts[name] for name in self.held})
        return _on(locked, self.fence)

    def beat(self, over: threading.Event) -> None:
        """Give every host a sign of life now and then, until it is over."""
        while not over.wait(BEAT):
            for held in list(self.held.values()):
                held.beat()

    def alive(self) -> bool:
        """Whether every host still holds its lock for us."""
        return not any(held.ended() for held in self.held.values())

    def require(self) -> None:
        """Raise ConnectionLost naming the hosts whose lock is gone: others may be at work there."""
        lost = {name: f"the lock is gone: {why}" for name, held in self.held.items() if (why := held.ended())}
        if lost:
            raise ConnectionLost("the cluster's lock was lost", "run the task again", lost)


@contextmanager
def hold(
    fleet: Fleet,
    who: str,
    task: str,
    now: datetime | None = None,
    path: str = PATH,
    tell: Callable[[str], None] = lambda line: None,
) -> Iterator[Lock]:
    """Take the lock on every host, or Refused: who has it, with which task, and since when.

    The first host by name is asked first and alone, so that of two runs that start together
    one gets everything and the other nothing. `tell` hears what we wait for.
    """
    with _lock(fleet, who, task, now, path) as lock:
        names = sorted(fleet.hosts)
        for hosts in (names[:1], names[1:]):
            if hosts:
                fleet.each(partial(_take, lock, tell), hosts, doing="take the lock")
        yield lock


@contextmanager
def hold_most(
    fleet: Fleet,
    unreachable: Mapping[str, Problem],
    who: str,
    task: str,
    path: str = PATH,
    tell: Callable[[str], None] = lambda line: None,
) -> Iterator[Lock]:
    """Take the lock on all hosts that give it, a majority of all nodes at least; the others are left out.

    The hosts are asked one by one until one has given it, then the rest together. Somebody
    else's lock on any of them is Refused, as ever.
    """
    with _lock(fleet, who, task, None, path) as lock:
        lock.left_out.update(unreachable)
        nodes, waiting = len(unreachable) + len(fleet.hosts), sorted(fleet.hosts)
        while waiting and 2 * len(lock.left_out) < nodes:
            hosts = waiting if lock.held else waiting[:1]
            waiting = waiting[len(hosts) :]
            lock.left_out.update(_failures(lock, fleet, hosts, tell))
        if 2 * len(lock.left_out) >= nodes:
            raise _too_few(lock.left_out, nodes)
        yield lock


@contextmanager
def _lock(fleet: Fleet, who: str, task: str, now: datetime | None, path: str) -> Iterator[Lock]:
    """A lock that no host has given yet; those that have at the end get it back."""
    since = (now or datetime.now(UTC)).isoformat(timespec="seconds")
    holder = json.dumps({"who": who, "task": task, "since": since, "run": secrets.token_hex(8)})
    lock = Lock(Fence(path, _busy(path), holder))
    patience, over = RETURN, threading.Event()
    threading.Thread(target=lock.beat, args=(over,), daemon=True, name="lock-beat").start()
    try:
        yield lock
    except KeyboardInterrupt:
        patience = HASTE
        raise
    finally:
        over.set()
        end = time.monotonic() + patience
        fleet.spread(lock.held, lambda held: held.close(max(0.0, end - time.monotonic())))


def beside(fleet: Fleet, whose: str, path: str = PATH) -> Fleet:
    """The same hosts without a lock: what is held open there is so only while nobody else is at work."""
    return _on(fleet, Beside(path, _busy(path), whose))


def _on(fleet: Fleet, terms: Terms) -> Fleet:
    return replace(fleet, hosts={name: Fenced(name, host, terms) for name, host in fleet.hosts.items()})


def _busy(path: str) -> str:
    return f"{path.removesuffix('.lock')}.busy"


def _failures(lock: Lock, fleet: Fleet, hosts: list[str], tell: Callable[[str], None]) -> dict[str, Problem]:
    """Take the lock on these hosts; why some did not give it, unless another run has it, or two are one host."""
    found = fleet.spread({name: fleet.hosts[name] for name in hosts}, partial(_take, lock, tell))
    failures = {name: error for name, error in found.items() if isinstance(error, Exception)}
    ends = {
        name: error
        for name, error in failures.items()
        if isinstance(error, Locked | UsageError) or not isinstance(error, Problem)
    }
    if ends:
        raise gather(ends, "take the lock")
    return {name: error for name, error in failures.items() if isinstance(error, Problem)}


def _too_few(left_out: Mapping[str, Problem], nodes: int) -> Problem:
    problem = gather(left_out, "take the lock")
    if len(left_out) == 1:
        return problem
    seen = (
        f"{len(left_out)} of {nodes} hosts cannot be locked: the others are no majority; nothing was changed"
    )
    way = (
        "; lost for good? `status` says how the cluster comes back"
        if isinstance(problem, Unreachable)
        else ""
    )
    return type(problem)(seen, f"{problem.hint}{way}", problem.hosts)


def _take(lock: Lock, tell: Callable[[str], None], host: Host) -> None:
    """Take one host's lock; wait for what a former run left under way there."""
    fence, end, told = lock.fence, time.monotonic() + PATIENCE, False
    args = (fence.lock, fence.busy, fence.holder, f"{SILENCE:g}")
    command = Command(scripts.load("lock/hold"), args, about=f"take the lock {fence.lock}", timeout=20.0)
    while True:
        try:
            lock.held[host.name] = host.hold(command)
            return
        except CommandFailed as error:
            if error.exit_status == TAKEN:
                if fence.holder in error.stderr:
                    raise UsageError(
                        f"{host.name}: this run has its lock already: another node of the inventory is the same host",
                        "give each node its own host: see `address` and `host`",
                    ) from error
                raise taken(host.name, error.stderr) from error
            if error.exit_status != BUSY:
                raise
            if time.monotonic() > end:
                raise still_busy(host.name, error.stderr) from error
            if not told:
                tell(f"{host.name}: waiting for what another run began there: {listed(error.stderr)}")
            told = True
