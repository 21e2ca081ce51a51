"""One run at a time on a cluster: a lock on every host, held as long as we are connected.

The kernel keeps the lock (flock) for a process on the host, and that process exits with our connection. So a killed
laptop leaves no lock behind, and no stale file can name a wrong holder. If the host does not notice a broken link (sshd
may take two hours), the process exits because our heartbeats have stopped.

A run that needs only a majority of the hosts takes as many locks as it can get. Any two majorities
share a host, so still only one run is active at a time.

Each run has a random name, which it writes into the lock. A command writes only while the lock is held under that
name (`Fence` adds this check). So a run that has lost the lock can change nothing more on that host.

A command that a dead laptop started may continue for a while, such as an unpack or a stop. So every writing command
holds a shared lock on a second file, the *busy file*, for as long as it lives. The next run waits for that file too.

A plain lock file would outlive a killed run, and people would learn to delete it.
"""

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
from ..desired.layout import Layout
from ..errors import (
    CommandFailed,
    ConnectionLost,
    HostKeyRefused,
    Locked,
    LoginFailed,
    Problem,
    Unreachable,
    UsageError,
    gather,
)
from ..local.background import start_thread
from .fence import (
    EXIT_BUSY,
    EXIT_LOCK_TAKEN,
    Beside,
    Fence,
    FencedHost,
    Terms,
    busy_error,
    describe_commands,
    lock_error,
)
from .fleet import Fleet
from .host import Command, HeldCommand, Host

PATIENCE = 30.0
"""Seconds to wait for another run's command. An unpack takes a few; only a failing disk takes longer."""
RELEASE = 2.0
"""Seconds given to all hosts to free their locks at the end. A frozen host does not respond."""
RECORDING_RELEASE = 15.0
"""Seconds given to a host that also writes a record, and waits for its disk."""
QUICK_RELEASE = 0.3
"""Seconds given to free the locks after Ctrl-C: the connections are closed next, and that frees the locks too."""
BEAT = 5.0
"""Seconds between two heartbeats to the processes that hold our locks."""
SILENCE = 30.0
"""Seconds without a heartbeat after which a host frees our lock. Long enough for a busy or briefly paused laptop."""


@dataclass(frozen=True)
class Lock:
    """The locks of one run, by host."""

    fence: Fence
    held: dict[str, HeldCommand] = field(default_factory=dict)
    left_out: dict[str, Problem] = field(default_factory=dict)
    """The hosts that could not be locked, each with the reason. Nothing is written there."""

    def guard_fleet(self, fleet: Fleet) -> Fleet:
        """Return a fleet of only the locked hosts. Every command that writes there does so under this lock."""
        locked = replace(fleet, hosts={name: fleet.hosts[name] for name in self.held})
        return _with_terms(locked, self.fence)

    def beat(self, released: threading.Event) -> None:
        """Send every host a regular heartbeat until `released` is set."""
        while not released.wait(BEAT):
            for held in list(self.held.values()):
                held.beat()

    def take_again(self, host: Host) -> None:
        """Take the lock on a host that has rebooted."""
        _take(self, lambda line: None, host)

    def release_recording(self, fleet: Fleet, lines: Mapping[str, str]) -> dict[str, str]:
        """Free these hosts' locks, each after it has written the record in its line. Say why some have not."""
        leaving = {name: (self.held.pop(name), line) for name, line in lines.items()}
        outcomes = fleet.spread(leaving, lambda pair: pair[0].close_with(pair[1], RECORDING_RELEASE))
        return {name: str(failure) for name, failure in outcomes.items() if failure}

    def alive(self) -> bool:
        return not any(held.why_ended() for held in self.held.values())

    def require(self) -> None:
        """Raise ConnectionLost naming the hosts whose lock is gone: another run may be active there."""
        lost = {
            name: f"the lock is gone: {why}" for name, held in self.held.items() if (why := held.why_ended())
        }
        if lost:
            raise ConnectionLost("the cluster's lock was lost", "run the task again", lost)


@contextmanager
def hold(
    fleet: Fleet,
    who: str,
    task: str,
    now: datetime | None = None,
    path: str = Layout.LOCK,
    tell: Callable[[str], None] = lambda line: None,
) -> Iterator[Lock]:
    """Take the lock on every host. If another run has it, the error names its user, task and start time.

    The first host by name is locked first and alone. So if two runs start together, one gets
    every lock and the other none. `tell` shows the operator what the run waits for.
    """
    with _new_lock(fleet, who, task, now, path) as lock:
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
    path: str = Layout.LOCK,
    tell: Callable[[str], None] = lambda line: None,
) -> Iterator[Lock]:
    """Take the lock on as many hosts as possible, and at least on a majority of all nodes. The others are left out.

    The hosts are tried one by one until one is locked, then the rest together, so that one of two runs gets them all.
    A host that another run has locked is not left out: that is an error.
    """
    with _new_lock(fleet, who, task, now=None, path=path) as lock:
        lock.left_out.update(unreachable)
        node_count = len(unreachable) + len(fleet.hosts)
        waiting = sorted(fleet.hosts)
        while waiting and 2 * len(lock.left_out) < node_count:  # a majority is still possible
            hosts = waiting if lock.held else waiting[:1]
            waiting = waiting[len(hosts) :]
            lock.left_out.update(_try_to_take(lock, fleet, hosts, tell))
        if 2 * len(lock.left_out) >= node_count:
            raise _no_majority_error(lock.left_out, node_count)
        yield lock


@contextmanager
def _new_lock(fleet: Fleet, who: str, task: str, now: datetime | None, path: str) -> Iterator[Lock]:
    """Yield a lock that has no host yet. On exit, release it on every host that was locked."""
    since = (now or datetime.now(UTC)).isoformat(timespec="seconds")
    holder = json.dumps({"who": who, "task": task, "since": since, "run": secrets.token_hex(8)})
    lock = Lock(Fence(path, busy_file(path), holder))
    release_seconds = RELEASE
    released = threading.Event()
    start_thread("lock-beat", lock.beat, released)
    try:
        yield lock
    except KeyboardInterrupt:
        release_seconds = QUICK_RELEASE
        raise
    finally:
        released.set()
        deadline = time.monotonic() + release_seconds
        fleet.spread(lock.held, lambda held: held.close(max(0.0, deadline - time.monotonic())))


def beside(fleet: Fleet, whose: str, path: str = Layout.LOCK, *, all_writes: bool = False) -> Fleet:
    """Return the fleet for a task that takes no lock. Its open-ended commands start only where no other run is active."""
    return _with_terms(fleet, Beside(path, busy_file(path), whose, all_writes))


def _with_terms(fleet: Fleet, terms: Terms) -> Fleet:
    return replace(fleet, hosts={name: FencedHost(name, host, terms) for name, host in fleet.hosts.items()})


def busy_file(path: str) -> str:
    """Return the path of the busy file that belongs to a lock file."""
    return f"{path.removesuffix('.lock')}.busy"


def _try_to_take(
    lock: Lock, fleet: Fleet, hosts: list[str], tell: Callable[[str], None]
) -> dict[str, Problem]:
    """Lock these hosts, and return why some failed. Raises if another run has the lock, or two nodes are one host."""
    outcomes = fleet.spread({name: fleet.hosts[name] for name in hosts}, partial(_take, lock, tell))
    failures = {name: error for name, error in outcomes.items() if isinstance(error, Exception)}
    fatal = {
        name: error
        for name, error in failures.items()
        if isinstance(error, Locked | UsageError) or not isinstance(error, Problem)  # the latter is a bug
    }
    if fatal:
        raise gather(fatal, "take the lock")
    return {name: error for name, error in failures.items() if isinstance(error, Problem)}


def _no_majority_error(left_out: Mapping[str, Problem], node_count: int) -> Problem:
    problem = gather(left_out, "take the lock")
    if len(left_out) == 1:  # one host's own error says it best
        return problem
    refusing = [name for name, error in left_out.items() if isinstance(error, HostKeyRefused | LoginFailed)]
    if 2 * (len(left_out) - len(refusing)) < node_count and refusing:  # their logins would give the majority
        return gather({name: left_out[name] for name in refusing}, "the login")
    message = f"{len(left_out)} of {node_count} hosts cannot be locked, and the task needs a majority"
    hint = problem.hint
    if isinstance(problem, Unreachable):
        hint += "; if the hosts are lost for good, `status` shows how to recover the cluster"
    return type(problem).unchanged(message, hint, problem.hosts)


def _take(lock: Lock, tell: Callable[[str], None], host: Host) -> None:
    """Take one host's lock, and wait for any command that an earlier run left running there."""
    fence = lock.fence
    deadline = time.monotonic() + PATIENCE
    announced = False
    args = (fence.lock, fence.busy, fence.holder, f"{SILENCE:g}")
    command = Command(scripts.load("lock/hold"), args, about=f"take the lock {fence.lock}", timeout=20.0)
    while True:
        try:
            lock.held[host.name] = host.hold(command)
            return
        except CommandFailed as error:
            if error.exit_status == EXIT_LOCK_TAKEN:
                if fence.holder in error.stderr:  # the script has printed the holder, and that is this run
                    raise UsageError(
                        f"{host.name}: this run has already locked this host: two nodes in the inventory are one host",
                        "give each node its own host: check `address` and `host`",
                    ) from error
                raise lock_error(host.name, error.stderr) from error
            if error.exit_status != EXIT_BUSY:
                raise
            if time.monotonic() > deadline:
                raise busy_error(host.name, error.stderr) from error
            if not announced:
                tell(f"{host.name}: waiting for a command of another run: {describe_commands(error.stderr)}")
            announced = True
