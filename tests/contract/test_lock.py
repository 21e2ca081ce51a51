"""One run at a time: a second run is told who holds the lock, and a dead holder's lock is free.

A run locks a file on each host with `flock`. The host frees the lock if no heartbeat comes for `locks.SILENCE` seconds.
"""

import fcntl
import os
import re
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from etcdctl_remote.errors import ConnectionLost, Refused, UsageError
from etcdctl_remote.remote import lock as locks
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote.lock import Lock, beside, hold
from tests import exit_codes
from tests.waiting import PATIENCE, until

from .connections import Connect
from .lock_holders import SINCE, await_lock, has_waiter, holding_lock, lock_path, try_to_lock
from .processes import children, command_line
from .sshd import Sshd

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root takes the lock")


@pytest.fixture(autouse=True)
def no_expiry(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable the lock's expiry, so that only the test's own action can free it."""
    monkeypatch.setattr(locks, "SILENCE", 3600.0)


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


def test_the_release_writes_a_record_or_says_why_not(server: Sshd, connect: Connect, tmp_path: Path) -> None:
    fleet = connect(server)
    link = tmp_path / "current"
    link.symlink_to("abc")
    record = "x" * 50_000

    def release_writing(file: Path) -> dict[str, str]:
        with hold(fleet, who="ann@laptop", task="deploy", path=lock_path(server)) as lock:
            return lock.release_recording(fleet, {"n1": f"{link} {file} installed {record}"})

    file = tmp_path / "last-change"
    assert release_writing(file) == {}
    assert file.read_text() == f"abc\n{record}\n"
    assert "File exists" in release_writing(file / "below-a-file")["n1"]
