"""One run at a time: a second run is told who holds the lock, and a dead holder's lock is free.

A run locks a file on each host with `flock`. The host frees the lock if no heartbeat comes for `locks.SILENCE` seconds.
Each writing command also holds a shared lock on a second file, the *busy* file, so that a new run can wait for the commands
of a dead one. `lock.guard_fleet` returns hosts whose commands do so. `beside` returns hosts for a *check*: a lockless task.
"""

from __future__ import annotations

import fcntl
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, suppress
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.errors import ConnectionLost, Refused, UsageError
from etcdctl_remote.remote import lock as locks
from etcdctl_remote.remote.host import Command, Host
from etcdctl_remote.remote.lock import Lock, beside, hold
from tests import exit_codes
from tests.waiting import PATIENCE, until

from .connections import Connect
from .sshd import Sshd, children, command_line

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root takes the lock")

SINCE = datetime(2026, 11, 5, 12, 30, tzinfo=UTC)


@pytest.fixture(autouse=True)
def no_expiry(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable the lock's expiry, so that only the test's own action can free it."""
    monkeypatch.setattr(locks, "SILENCE", 3600.0)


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


def test_second_run_is_refused_with_the_name_of_the_lock_holder(server: Sshd, connect: Connect) -> None:
    anns_fleet = connect(server)
    bobs_fleet = connect(server)
    with hold(anns_fleet, who="ann@laptop", task="deploy", now=SINCE, path=lock_path(server)) as lock:
        assert lock.alive()
        with pytest.raises(
            Refused, match=r"ann@laptop has been running deploy since 2026-11-05T12:30:00\+00:00"
        ) as caught:
            hold(bobs_fleet, who="bob@desk", task="deploy", now=SINCE, path=lock_path(server)).__enter__()
        assert caught.value.exit_code == exit_codes.REFUSED
        lock.require()
        match = re.search(r"`sudo kill (\d+)` on n1 to free the lock", caught.value.hint)
        assert match is not None

    assert not lock.alive()
    with hold(bobs_fleet, who="bob@desk", task="deploy", now=SINCE, path=lock_path(server)) as lock:
        assert lock.alive()


def test_refusal_names_a_new_holder_not_the_previous_holder(server: Sshd, connect: Connect) -> None:
    """The file still names the previous run when the attempt fails, so we wait briefly for the new holder's name."""
    path = Path(lock_path(server))
    # A lock file has the holder as JSON, and on its second line the holder's process ID. This one is left from an old run.
    path.write_text('{"who": "old", "task": "stop", "since": "x"}\n1\n7\n', encoding="utf-8")
    # This holder takes the lock at once, but writes its name only after a line of input.
    # It reads its own process ID from /proc, writes with `1<>`, which does not truncate, and ends at a second line.
    late_holder = """exec 9<>"$1"; flock 9; read -r self _ </proc/self/stat; echo taken; read -r _
printf '%s\n%s\n' '{"who": "ann", "task": "deploy", "since": "now"}' "$self" 1<>"$1"; read -r _"""
    with (
        subprocess.Popen(
            ["sh", "-c", late_holder, "sh", str(path)], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        ) as holder,
        ThreadPoolExecutor() as pool,
    ):
        assert holder.stdin
        assert holder.stdout
        assert holder.stdout.readline() == b"taken\n"
        bobs_attempt = pool.submit(
            hold(connect(server), who="bob", task="deploy", now=SINCE, path=str(path)).__enter__
        )

        # Only when bob has waited for the lock and given up does the holder write its name.
        until(lambda: has_waiter(path))
        until(lambda: not has_waiter(path))
        holder.stdin.write(b"\n")
        holder.stdin.flush()
        with pytest.raises(Refused, match=r"ann has been running deploy since now"):
            bobs_attempt.result()
        holder.communicate(b"\n")


def test_two_nodes_on_the_same_host_are_a_usage_error(server: Sshd, connect: Connect) -> None:
    """The run meets its own lock. That is a mistake in the inventory, so no other run is blamed."""
    with pytest.raises(UsageError, match="two nodes in the inventory are one host") as caught:
        hold(connect(server, "n1", "n2"), "ann", "deploy", SINCE, lock_path(server)).__enter__()
    assert caught.value.host == "n2"
    await_lock(server, connect)  # the failed run has freed n1's lock


def test_killing_the_process_in_the_hint_frees_the_lock(server: Sshd, connect: Connect) -> None:
    with holding_lock(server, connect, who="ann"):
        with pytest.raises(Refused) as caught:
            try_to_lock(server, connect, who="bob")
        process = int(re.findall(r"kill (\d+)", caught.value.hint)[0])
        os.kill(process, signal.SIGTERM)
        await_lock(server, connect)


def await_loss(lock: Lock) -> None:
    """Wait until the holder has noticed that its lock is lost."""
    until(lambda: not lock.alive())


def test_lock_is_released_when_the_connection_is_cut(server: Sshd, connect: Connect) -> None:
    with holding_lock(server, connect, who="ann") as lock:
        server.signal_sessions(signal.SIGKILL)
        await_loss(lock)
        with pytest.raises(ConnectionLost, match="lock was lost"):
            lock.require()
        await_lock(server, connect)


def test_ctrl_c_waits_for_no_frozen_host(
    server: Sshd, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(locks, "RELEASE", PATIENCE)
    fleet = connect(server)
    holding = hold(fleet, who="ann", task="deploy", now=SINCE, path=lock_path(server))
    holding.__enter__()
    server.signal_sessions(signal.SIGSTOP)
    began = time.monotonic()
    # Leave the block as Ctrl-C would. A false result lets the interrupt through.
    assert not holding.__exit__(KeyboardInterrupt, KeyboardInterrupt(), None)
    assert time.monotonic() - began < PATIENCE / 2
    assert locks.QUICK_RELEASE < 0.9  # the seconds that it waits after Ctrl-C, in place of `RELEASE`
    fleet.close()
    server.signal_sessions(signal.SIGCONT)
    await_lock(server, connect)


def test_lock_expires_without_heartbeats(
    server: Sshd, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a cut that sshd does not notice, or a suspend, the next run gets the lock and the former one gets an error."""
    monkeypatch.setattr(locks, "SILENCE", 0.5)
    with holding_lock(server, connect, who="ann") as lock:
        await_lock(server, connect)
        await_loss(lock)
        with pytest.raises(ConnectionLost) as caught:
            lock.require()
        assert "the host received nothing from this computer for 0.5 s" in caught.value.hosts["n1"]


def test_heartbeats_keep_the_lock(server: Sshd, connect: Connect, monkeypatch: pytest.MonkeyPatch) -> None:
    """The lock ends when its holder's `timeout` runs out. Each heartbeat must replace that process."""
    monkeypatch.setattr(locks, "BEAT", 0.1)
    with holding_lock(server, connect, who="ann") as lock:
        holder = int(Path(lock_path(server)).read_text().splitlines()[1])
        timers = set()

        def restarted_twice():
            timers.update(pid for pid in children(holder) if command_line(pid).startswith(b"timeout\0"))
            return len(timers) >= 3  # the first `timeout`, and two replacements

        until(restarted_twice)
        with pytest.raises(Refused, match="ann has been running deploy"):
            try_to_lock(server, connect, who="bob")
        assert lock.alive()


# A program that takes the lock, prints "held", and sleeps.
HOLDER = """
import sys, time
from etcdctl_remote.remote import lock as locks
from pathlib import Path
from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, SshSpec, Version
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.lock import beside, hold
user, port, key, known, path = sys.argv[1:]
ssh = SshSpec(user=user, port=int(port), key=Path(key), known_hosts=Path(known))
cluster = ClusterSpec("demo", Version(3, 6, 14), (NodeSpec("n1", "127.0.0.1", ssh=ssh),), Path("x"))
fleet, _ = Fleet.connect(cluster)
locks.SILENCE = 3600.0
with hold(fleet, "ann", "deploy", path=path):
    print("held", flush=True)
    time.sleep(600)
"""


def test_lock_is_released_when_the_program_is_killed(server: Sshd, connect: Connect) -> None:
    words = [
        str(word)
        for word in (server.ssh().user, server.port, server.key, server.known_hosts, lock_path(server))
    ]
    with subprocess.Popen(
        [sys.executable, "-c", HOLDER, *words], stdout=subprocess.PIPE, text=True
    ) as holder:
        assert holder.stdout is not None
        assert holder.stdout.readline() == "held\n"
        with pytest.raises(Refused):
            hold(connect(server), "bob", "deploy", path=lock_path(server)).__enter__()
        holder.kill()
        await_lock(server, connect)


def test_lock_files_have_mode_600(server: Sshd, connect: Connect) -> None:
    """Anybody who can read a file can lock it, so old lock files also get mode 600. Commands keep their own umask."""
    path = Path(lock_path(server))
    marker = server.folder / "made"
    busy = path.with_suffix(".busy")
    busy.touch(0o644)
    check = beside(connect(server), "a check", str(path)).hosts["n1"]
    check.hold(Command("echo open; cat >/dev/null", about="listen")).close()
    assert modes(path, busy) == [0o600, 0o600]

    for file in (path, busy):
        file.chmod(0o644)
    with hold(connect(server), who="ann", task="deploy", now=SINCE, path=str(path)) as lock:
        assert modes(path, busy) == [0o600, 0o600]

        busy.unlink()
        lock.guard_fleet(connect(server)).hosts["n1"].run(Command(': >"$1"', (str(marker),)))
        assert modes(busy, marker) == [0o600, 0o644]


def modes(*paths: Path) -> list[int]:
    return [path.stat().st_mode & 0o777 for path in paths]


def test_hint_omits_a_recorded_pid_that_does_not_hold_the_lock(server: Sshd, connect: Connect) -> None:
    """The files keep the IDs of processes that have ended, and IDs are reused."""
    assert server.process is not None
    other = server.process.pid
    path = Path(lock_path(server))
    path.write_text(f'{{"who": "ann", "task": "deploy", "since": "noon"}}\n{other}\n')
    with path.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        with pytest.raises(Refused, match="the cluster is locked: another run") as caught:
            hold(connect(server), who="bob", task="deploy", now=SINCE, path=str(path)).__enter__()
    assert "kill" not in caught.value.hint
    assert "grep run/etcdctl-remote'` on n1 to see which process has the lock" in caught.value.hint


def test_hint_omits_the_reused_pid_of_a_finished_command(
    server: Sshd, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A finished command stays listed until the next run, and another process may have its ID by then."""
    assert server.process is not None
    other = server.process.pid
    busy = Path(f"{lock_path(server)}.busy")
    # The busy file lists each command with two process IDs and its description.
    busy.write_text(f"{other} {other} unpack etcd\n")
    monkeypatch.setattr(locks, "PATIENCE", 0.0)
    with busy.open() as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        with pytest.raises(Refused, match="an unknown command") as caught:
            try_to_lock(server, connect, who="bob")
    assert "kill" not in caught.value.hint
    assert "grep run/etcdctl-remote'` on n1 to find its process" in caught.value.hint


def test_lock_file_with_garbage_still_blocks_a_second_run(server: Sshd, connect: Connect) -> None:
    """The kernel's lock decides, whatever the file contains."""
    with holding_lock(server, connect, who="ann"):
        Path(lock_path(server)).write_text("garbage")
        with pytest.raises(Refused, match="another run"):
            try_to_lock(server, connect, who="bob")


# -- commands left by a dead run -------------------------------------------------------------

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


def await_lock(server: Sshd, connect: Connect) -> None:
    """Take the lock, as soon as it is free."""
    fleet = connect(server)

    def takes_lock() -> bool:
        with suppress(Refused), hold(fleet, who="bob", task="deploy", now=SINCE, path=lock_path(server)):
            return True
        return False

    until(takes_lock)
