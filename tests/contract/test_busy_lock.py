"""A new run waits for the commands that a dead run has left on a host.

Each writing command holds a shared lock on the *busy* file, which is beside the run's lock file. `lock.guard_fleet`
returns hosts whose commands do so. `beside` returns hosts for a *check*: a lockless task.
"""

import fcntl
import os
import re
import signal
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from etcdctl_remote.errors import ConnectionLost, Refused
from etcdctl_remote.remote import lock as locks
from etcdctl_remote.remote.host import Command, Host
from etcdctl_remote.remote.lock import beside, hold
from tests.waiting import until

from .connections import Connect
from .lock_holders import SINCE, await_lock, has_waiter, holding_lock, lock_path, try_to_lock
from .sshd import Sshd

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root takes the lock")


@pytest.fixture(autouse=True)
def no_expiry(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable the lock's expiry, so that only the test's own action can free it."""
    monkeypatch.setattr(locks, "SILENCE", 3600.0)


# Writes its parent's process ID to `$1.process`, waits for a line from the pipe $1, and then creates `$1.done`.
WORK = 'exec 8<>"$1"; echo $PPID >"$1.process"; read -r _ <&8; echo done >"$1.done"'


@pytest.fixture
def orphaned_command(server: Sshd, connect: Connect) -> Iterator[tuple[Path, int]]:
    """Leave a command running after its run has died. Yield the pipe that ends it, and the process ID that it wrote."""
    pipe = server.folder / "pipe"
    os.mkfifo(pipe)
    os.mkfifo(f"{pipe}.process")
    with holding_lock(server, connect, who="ann") as lock:
        host = lock.guard_fleet(connect(server)).hosts["n1"]
        run = threading.Thread(
            target=run_until_lost, args=(host, Command(WORK, (str(pipe),), about="unpack etcd"))
        )
        run.start()
        process = int(Path(f"{pipe}.process").read_text())
        server.signal_sessions(signal.SIGKILL)
        run.join()
    yield pipe, process
    finish(pipe)


def run_until_lost(host: Host, command: Command) -> None:
    """Run a command, and expect its connection to be lost."""
    with pytest.raises(ConnectionLost):
        host.run(command)


def finish(pipe: Path) -> None:
    """Let the command end, if it still runs."""
    with suppress(OSError):  # nobody reads the pipe any more
        descriptor = os.open(pipe, os.O_WRONLY | os.O_NONBLOCK)
        os.write(descriptor, b"\n")
        os.close(descriptor)


def test_new_run_waits_for_the_command_of_a_dead_run(
    server: Sshd, connect: Connect, orphaned_command: tuple[Path, int]
) -> None:
    pipe, process = orphaned_command
    messages: list[str] = []

    def tell(line: str) -> None:
        messages.append(line)
        finish(pipe)

    with hold(connect(server), "bob", "deploy", SINCE, lock_path(server), tell):
        assert pipe.with_suffix(".done").exists()
    (line,) = messages
    assert re.fullmatch(
        rf"n1: waiting for a command of another run: unpack etcd, since \S+, for 60 s at most \(process {process}\)",
        line,
    )


def test_wait_for_the_command_of_a_dead_run_times_out_with_its_pid(
    server: Sshd, connect: Connect, orphaned_command: tuple[Path, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    pipe, process = orphaned_command
    monkeypatch.setattr(locks, "PATIENCE", 0.0)
    with pytest.raises(Refused, match=rf"unpack etcd, since .* \(process {process}\)") as caught:
        try_to_lock(server, connect, who="bob")
    assert "wait until it finishes" in caught.value.hint
    assert "stop it with `sudo kill PROCESS` on n1" in caught.value.hint

    os.kill(process, signal.SIGTERM)
    await_lock(server, connect)
    assert not pipe.with_suffix(".done").exists()


def test_read_only_command_does_not_take_the_busy_lock(
    server: Sshd, connect: Connect, orphaned_command: tuple[Path, int]
) -> None:
    """A command holds the busy lock through an open file, which `ls` shows among its descriptors."""
    with hold(connect(server), "bob", "deploy", SINCE, f"{lock_path(server)}-other") as lock:
        host = lock.guard_fleet(connect(server)).hosts["n1"]
        assert host.run(Command("ls -l /proc/self/fd", writes=False)).text.count("busy") == 0
        assert host.run(Command("ls -l /proc/self/fd")).text.count("busy") == 1


@pytest.mark.parametrize("check", [True, False])
def test_command_is_refused_after_another_run_took_the_lock(
    server: Sshd, connect: Connect, check: bool
) -> None:
    marker = server.folder / "made"
    touch = Command('touch -- "$1"', (str(marker),), about="touch")
    with holding_lock(server, connect, who="ann") as lost:
        host: Host = lost.guard_fleet(connect(server)).hosts["n1"]
        lost.held["n1"].close()  # ends the process that holds ann's lock
        with hold(connect(server), who="bob", task="stop", now=SINCE, path=lock_path(server)) as lock:
            with pytest.raises(Refused, match="bob has been running stop since"):
                host.run(touch, check=check)
            assert not marker.exists()
            lock.guard_fleet(connect(server)).hosts["n1"].run(touch, check=check)
            assert marker.exists()


def test_preflight_listeners_and_the_lock_exclude_each_other(server: Sshd, connect: Connect) -> None:
    """To test the network, a check opens listeners on etcd's ports.

    So listeners cannot start while a run has the lock or another check listens, and a new run waits for them.
    """
    listen = Command("echo open; exec cat >/dev/null", about="listen on 2380")
    bob, eve = (
        beside(connect(server), f"a check by {who}", lock_path(server)).hosts["n1"] for who in ("bob", "eve")
    )

    # No listener starts under a lock.
    with (
        holding_lock(server, connect, who="ann"),
        pytest.raises(Refused, match="ann has been running deploy since"),
    ):
        bob.hold(listen)

    # No second listener starts, but other commands of a check run.
    held = bob.hold(listen)
    with pytest.raises(Refused, match="still running: listen on 2380 for a check by bob, since"):
        eve.hold(listen)
    assert eve.run(Command("echo a file", about="measure the disk")).text == "a file\n"

    # A run waits until the listener has ended.
    messages = list[str]()

    def tell(line: str) -> None:
        messages.append(line)
        held.close()

    with hold(connect(server), "ann", "deploy", SINCE, lock_path(server), tell):
        assert held.why_ended()
    assert "waiting for a command of another run: listen on 2380 for a check by bob" in messages[0]


def test_command_waits_while_a_check_briefly_holds_the_busy_lock(server: Sshd, connect: Connect) -> None:
    with (
        holding_lock(server, connect, who="ann") as lock,
        ThreadPoolExecutor() as pool,
        Path(f"{lock_path(server)}.busy").open("a") as busy,
    ):
        fcntl.flock(busy, fcntl.LOCK_EX)
        running = pool.submit(lock.guard_fleet(connect(server)).hosts["n1"].run, Command("echo done"))
        until(lambda: has_waiter(Path(busy.name)))
        fcntl.flock(busy, fcntl.LOCK_UN)
        assert running.result().text == "done\n"


def test_a_command_keeps_its_arguments_and_its_exit_code(server: Sshd, connect: Connect) -> None:
    with holding_lock(server, connect, who="ann") as lock:
        host = lock.guard_fleet(connect(server)).hosts["n1"]
        result = host.run(Command('cat; printf "%s|" "$#" "$@"; exit 7', ("a b", "c")), b"in ", check=False)
        assert (result.exit, result.stdout, result.stderr) == (7, b"in 2|a b|c|", b"")
