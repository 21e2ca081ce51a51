"""The scripts of the lock, without SSH; tests/contract has runs that compete for it.

There are two files. `lock` names the run that holds the lock. `busy` is held by each command under way, and describes it.

`host.run(script, *arguments)` runs a script on this machine, and returns its exit code, stdout and stderr.
Its `swapped` replaces texts in the script.
"""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdctl_remote.remote.fence import EXIT_LOCK_TAKEN, EXIT_TOO_LATE, LOST
from tests.shells import runs

from .programs import SILENT_SUCCESS, Programs, ScriptResult

EXPIRY_SECONDS = 600
LOCK, BUSY = "tmp.lock", "tmp.busy"
"""On a host they are below /run. With these names, `sync_order.py` expects no sync either."""


@contextmanager
def hold_lock(host: Programs, folder: Path, holder: str) -> Iterator[subprocess.Popen[str]]:
    """Hold the lock during the block, as a run does."""
    with host.start("lock/hold", folder / LOCK, folder / BUSY, holder, EXPIRY_SECONDS) as process:
        assert process.stdout.readline() == "held\n"
        yield process


@runs("lock/hold")
def test_second_run_gets_the_name_and_pid_of_the_lock_holder(host: Programs, tmp_path: Path) -> None:
    with hold_lock(host, tmp_path, "ann") as process:
        outcome = host.run("lock/hold", tmp_path / LOCK, tmp_path / BUSY, "bob", EXPIRY_SECONDS)
    assert outcome == (EXIT_LOCK_TAKEN, "", f"ann\n{process.pid}\n")


@runs("lock/hold")
def test_holder_and_process_replace_a_longer_text(host: Programs, tmp_path: Path) -> None:
    (tmp_path / LOCK).write_text("ann\n" + "089" * 9 + "\n")
    with hold_lock(host, tmp_path, "bob") as process:
        assert (tmp_path / LOCK).read_text().split("\n")[:2] == ["bob", str(process.pid)]


@runs("lock/hold")
@pytest.mark.parametrize(("ending", "is_written"), [("\n", True), ("", False)])
def test_a_whole_last_line_becomes_the_record(
    host: Programs, tmp_path: Path, ending: str, is_written: bool
) -> None:
    link = tmp_path / "current"
    link.symlink_to("abc")
    file = tmp_path / "own" / "last-change"
    record = r'{"who": "a\\b  \"$(c)\" *"}'
    with hold_lock(host, tmp_path, "ann") as process:
        process.communicate(f"\n\n{link} {file} installed {record}{ending}")
    assert process.returncode == 0
    assert (file.read_text() if file.exists() else None) == (f"abc\n{record}\n" if is_written else None)


@runs("lock/under")
def test_command_runs_only_for_the_lock_holder(host: Programs, tmp_path: Path) -> None:
    # A former holder's text, which the new holder must replace completely.
    (tmp_path / LOCK).write_text("a run with a longer name\n1\n12\n")

    def run_under_lock(holder: str) -> ScriptResult:
        return host.run("lock/under", tmp_path / BUSY, tmp_path / LOCK, holder, "restart etcd", "")

    with hold_lock(host, tmp_path, "ann"):
        assert run_under_lock("ann") == SILENT_SUCCESS
        assert (tmp_path / BUSY).read_text().endswith(" restart etcd\n")
        assert run_under_lock("bob").code == EXIT_LOCK_TAKEN
    assert run_under_lock("ann") == (EXIT_LOCK_TAKEN, "", f"{LOST}\n")


@runs("lock/beside")
def test_check_runs_only_while_the_lock_is_free(host: Programs, tmp_path: Path) -> None:
    values = (tmp_path / BUSY, tmp_path / LOCK, "listen")  # `listen` describes the work
    assert host.run("lock/beside", *values) == SILENT_SUCCESS
    assert (tmp_path / BUSY).read_text().endswith(" listen\n")
    with hold_lock(host, tmp_path, "ann"):
        assert host.run("lock/beside", *values).code == EXIT_LOCK_TAKEN


@runs("lock/due")
def test_command_past_its_deadline_is_refused(host: Programs) -> None:
    up = int(float(Path("/proc/uptime").read_text().split()[0]))
    # A deadline is an uptime of the host.
    assert host.run("lock/due", up - 1, "").code == EXIT_TOO_LATE
    assert host.run("lock/due", up + 600, "").code == 0


@runs("lock/due")
@pytest.mark.parametrize("sign", ["/run/nologin", "/run/systemd/shutdown/scheduled"])
def test_command_is_refused_after_a_shutdown_that_the_gate_did_not_see(host, tmp_path, sign):
    # The deadline is far away, but the sign of a shutdown exists. `halting` says that the gate knew of it.
    existing = {sign: tmp_path}
    codes = [host.run("lock/due", 10**9, seen, swapped=existing).code for seen in ("", "halting")]
    assert codes == [EXIT_TOO_LATE, 0]
