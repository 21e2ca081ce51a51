"""The lock across three hosts: one run proceeds, the others are refused, and a suspended run cannot act any more.

A *run* is one invocation of a task. It locks a file on every host, in the order of their names. Through `guard_fleet`, each
writing command first checks on its host that the lock is still this run's. The tests' command creates the file `made`.
"""

import fcntl
import json
import os
import re
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pytest

from etcdctl_remote.errors import Locked, Overdue
from etcdctl_remote.remote.fence import FencedHost, StartBy
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote.lock import hold
from tests import exit_codes
from tests.contract.lock_hosts import connect_fleet
from tests.waiting import PATIENCE, until

from .connections import Start
from .sshd import Sshd

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root takes the lock")

NAMES = ("n1", "n2", "n3")
LOCK_FILE = "@/run.lock"
"""In commands for these hosts, `@/` stands for the host's own folder: see `HostInFolder`."""
RUNS = 8
SINCE = datetime(2026, 11, 5, 12, 30, tzinfo=UTC)
LOCKED_MESSAGE = (
    r"(n\d): the cluster is locked: run-(\d+)@laptop has been running deploy since 2026-11-05T12:30:00\+00:00"
)


@pytest.fixture
def hosts(start: Start, tmp_path: Path) -> list[Sshd]:
    """Start three servers on this machine. Each has a folder that stands for its host's files."""
    return [start(name, "MaxStartups 100") for name in NAMES]


def ssh_settings(hosts: list[Sshd]) -> dict[str, str]:
    """Return each host's SSH settings as JSON."""
    return {
        name: json.dumps(
            {
                "user": host.ssh().user,
                "port": host.port,
                "key": str(host.key),
                "known": str(host.known_hosts),
                "folder": str(host.folder),
            }
        )
        for name, host in zip(NAMES, hosts, strict=True)
    }


@pytest.fixture
def connect(hosts: list[Sshd]) -> Iterator[Callable[[], Fleet]]:
    """Yield a function that connects to all three hosts. The connections are closed after the test."""
    with ExitStack() as stack:

        def connect_all() -> Fleet:
            fleet = connect_fleet(ssh_settings(hosts))
            stack.callback(fleet.close)
            return fleet

        yield connect_all


def test_only_one_of_many_concurrent_runs_gets_the_lock(
    connect: Callable[[], Fleet], hosts: list[Sshd]
) -> None:
    fleets = [connect() for _ in range(RUNS)]
    together = threading.Barrier(RUNS)
    refusals = threading.Semaphore(0)
    proceeded = list[int]()
    refused = list[Locked]()

    def run(number: int) -> None:
        together.wait(PATIENCE)
        try:
            with hold(fleets[number], who=f"run-{number}@laptop", task="deploy", now=SINCE, path=LOCK_FILE):
                proceeded.append(number)
                # Keep the lock until all other runs were refused.
                assert all(refusals.acquire(timeout=PATIENCE) for _ in range(RUNS - 1))
        except Locked as error:
            refused.append(error)
            refusals.release()

    with ThreadPoolExecutor(RUNS) as pool:
        for future in [pool.submit(run, number) for number in range(RUNS)]:
            future.result(2 * PATIENCE)

    assert (len(proceeded), len(refused)) == (1, RUNS - 1)
    for error in refused:
        match = re.fullmatch(LOCKED_MESSAGE, error.message)
        assert match, error.message
        host, holder = match.groups()
        assert (host, int(holder)) == ("n1", proceeded[0])
        assert error.exit_code == exit_codes.REFUSED

    # The lock is free again.
    with hold(connect(), who="bob", task="deploy", path=LOCK_FILE) as lock:
        assert lock.alive()


# -- a run that was killed or suspended --------------------------------------------------------

LOCK_HOLDER = """
import json, sys
from etcdctl_remote.errors import Problem
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote import lock as locks
from etcdctl_remote.remote.lock import hold
from tests.contract.lock_hosts import connect_fleet
locks.SILENCE = 3600.0
fleet = connect_fleet(json.loads(sys.argv[1]))
with hold(fleet, "ann@laptop", "restart", path="@/run.lock") as lock:
    hosts = lock.guard_fleet(fleet).hosts
    print("held", flush=True)
    for name in sys.stdin:
        try:
            hosts[name.strip()].run(Command('touch "$1"', ("@/made",), about="restart etcd"))
            print("did it", flush=True)
        except Problem as error:
            print(error.exit_code, error.message, flush=True)
"""
"""A program that takes the lock, and runs one command on each host that a line of standard input names.

It prints `did it`, or an exit code and an error. Its lock does not expire for lack of heartbeats.
"""


class FirstRun:
    """A run in another process, which holds the lock."""

    def __init__(self, hosts: list[Sshd]) -> None:
        pipe = subprocess.PIPE
        words = [sys.executable, "-c", LOCK_HOLDER, json.dumps(ssh_settings(hosts))]
        self.process = subprocess.Popen(words, stdin=pipe, stdout=pipe, text=True)
        assert self.read_line() == "held"

    def read_line(self) -> str:
        assert self.process.stdout
        return self.process.stdout.readline().strip()

    def act(self, host: str) -> str:
        """Have the run create `made` on a host. Return `did it`, or the exit code and the error."""
        assert self.process.stdin
        self.process.stdin.write(f"{host}\n")
        self.process.stdin.flush()
        return self.read_line()

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()


@pytest.fixture
def first_run(hosts: list[Sshd]) -> Iterator[FirstRun]:
    """Yield a run that holds the lock and has done one step."""
    run = FirstRun(hosts)
    try:
        assert run.act("n1") == "did it"
        (hosts[0].folder / "made").unlink()
        yield run
    finally:
        run.kill()


def test_a_killed_run_frees_all_hosts_at_once(first_run: FirstRun, connect: Callable[[], Fleet]) -> None:
    """After `kill -9` of the holder, another run gets the lock long before the heartbeat would time out."""
    fleet = connect()
    with pytest.raises(Locked, match="ann@laptop has been running restart since"):
        hold(fleet, who="bob", task="deploy", path=LOCK_FILE).__enter__()
    first_run.kill()

    def takes_lock() -> bool:
        with suppress(Locked), hold(fleet, who="bob", task="deploy", path=LOCK_FILE):
            return True
        return False

    until(takes_lock)


def kill_lock_holder(host: Sshd) -> None:
    """End the process that holds a host's lock, as the error message advises."""
    # The lock file's second line is the ID of the process that holds it.
    process = int((host.folder / "run.lock").read_text(encoding="utf-8").splitlines()[1])
    os.kill(process, signal.SIGTERM)
    until(lambda: is_free(host))


def is_free(host: Sshd) -> bool:
    with (host.folder / "run.lock").open() as file, suppress(BlockingIOError):
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    return False


def test_suspended_run_is_refused_after_another_run_takes_the_lock(
    first_run: FirstRun, connect: Callable[[], Fleet], hosts: list[Sshd]
) -> None:
    first_run.process.send_signal(signal.SIGSTOP)
    for host in hosts:
        kill_lock_holder(host)
    with hold(connect(), who="bob@desk", task="upgrade", now=SINCE, path=LOCK_FILE) as lock:
        first_run.process.send_signal(signal.SIGCONT)
        for name, host in zip(NAMES, hosts, strict=True):
            refusal = f"{name}: the cluster is locked: bob@desk has been running upgrade since 2026-11-05T12:30:00+00:00"
            assert first_run.act(name) == f"{exit_codes.REFUSED} {refusal}"
            assert not (host.folder / "made").exists()
        lock.require()

    # It cannot act after bob's run has ended either.
    assert first_run.act("n2").startswith(
        f"{exit_codes.UNREACHABLE} n2: this run has lost the cluster's lock"
    )
    assert not (hosts[1].folder / "made").exists()


def test_suspended_run_is_refused_on_a_host_that_freed_its_lock(
    first_run: FirstRun, hosts: list[Sshd]
) -> None:
    first_run.process.send_signal(signal.SIGSTOP)
    kill_lock_holder(hosts[1])
    first_run.process.send_signal(signal.SIGCONT)
    assert (
        first_run.act("n2")
        == f"{exit_codes.UNREACHABLE} n2: this run has lost the cluster's lock, and makes no more changes on this host"
    )
    assert not (hosts[1].folder / "made").exists()


def test_suspended_run_with_closed_connections_changes_no_host(
    first_run: FirstRun, connect: Callable[[], Fleet], hosts: list[Sshd]
) -> None:
    """sshd closes them as with ClientAliveInterval. The next run gets the lock, and the resumed run reaches no host."""
    first_run.process.send_signal(signal.SIGSTOP)
    for host in hosts:
        host.signal_sessions(signal.SIGKILL)
        until(partial(is_free, host))
    with hold(connect(), who="bob@desk", task="upgrade", now=SINCE, path=LOCK_FILE):
        first_run.process.send_signal(signal.SIGCONT)
        for name, host in zip(NAMES, hosts, strict=True):
            assert re.match(rf"{exit_codes.UNREACHABLE} {name}: .*connection", first_run.act(name))
            assert not (host.folder / "made").exists()


def test_stale_run_is_refused_despite_same_user_task_and_start_time(
    connect: Callable[[], Fleet], hosts: list[Sshd]
) -> None:
    """The same operator starts the same task in the same second, so only a run's random name tells the two apart."""
    fleet = connect()
    touch = Command('touch "$1"', ("@/made",))
    with hold(fleet, who="ann", task="restart", now=SINCE, path=LOCK_FILE) as former:
        stale = former.guard_fleet(fleet).hosts
    with hold(fleet, who="ann", task="restart", now=SINCE, path=LOCK_FILE) as lock:
        for name, host in zip(NAMES, hosts, strict=True):
            with pytest.raises(Locked, match=f"{name}: the cluster is locked: ann has been running restart"):
                stale[name].run(touch)
            assert not (host.folder / "made").exists()
            lock.guard_fleet(fleet).hosts[name].run(touch)
            assert (host.folder / "made").exists()


def test_command_is_not_run_after_its_safety_check_expired(
    connect: Callable[[], Fleet], hosts: list[Sshd]
) -> None:
    """`StartBy` is the deadline that a safety check gives a command, as the host's uptime in seconds."""
    fleet = connect()
    marker = hosts[0].folder / "made"
    uptime = float(Path("/proc/uptime").read_text(encoding="ascii").split()[0])
    touch = Command(':>"$1"', ("@/made",), about="restart etcd")
    with hold(fleet, who="ann", task="restart", path=LOCK_FILE) as lock:
        host = lock.guard_fleet(fleet).hosts["n1"]
        with pytest.raises(Overdue, match="n1: restart etcd: not run: its safety check had expired"):
            FencedHost("n1", host, StartBy(by=uptime - 2)).run(touch)
        assert not marker.exists()

        due = StartBy(by=uptime + 600)
        FencedHost("n1", host, due).run(touch)
        marker.unlink()

        due.by = uptime - 2  # has passed, but binds only the first command that uses `due`
        FencedHost("n1", host, due).run(touch)
        assert marker.exists()
