"""Take a run's lock on a loopback sshd."""

from contextlib import AbstractContextManager, suppress
from datetime import UTC, datetime
from pathlib import Path

from etcdctl_remote.errors import Refused
from etcdctl_remote.remote.lock import Lock, hold
from tests.waiting import until

from .connections import Connect
from .sshd import Sshd

SINCE = datetime(2026, 11, 5, 12, 30, tzinfo=UTC)


def lock_path(server: Sshd) -> str:
    """Return this test's lock file. All its nodes are one machine, so a test locks only one node."""
    return str(server.folder / "lock")


def holding_lock(server: Sshd, connect: Connect, *, who: str) -> AbstractContextManager[Lock]:
    """Hold the lock for a `deploy`, over a new connection."""
    return hold(connect(server), who, task="deploy", now=SINCE, path=lock_path(server))


def try_to_lock(server: Sshd, connect: Connect, *, who: str) -> None:
    """Ask for the lock, where the test expects a refusal."""
    holding_lock(server, connect, who=who).__enter__()


def has_waiter(path: Path) -> bool:
    """Whether a process waits for the lock on a file."""
    lines = Path("/proc/locks").read_text().splitlines()
    return any("->" in line and f":{path.stat().st_ino} " in line for line in lines)  # "->" marks a waiter


def await_lock(server: Sshd, connect: Connect) -> None:
    """Take the lock, as soon as it is free."""
    fleet = connect(server)

    def takes_lock() -> bool:
        with suppress(Refused), hold(fleet, who="bob", task="deploy", now=SINCE, path=lock_path(server)):
            return True
        return False

    until(takes_lock)
