"""Activity on a host: its boot time, a scheduled shutdown, and a running package manager."""

import fcntl
import os
import subprocess
import sys
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote import scripts
from etcdctl_remote.observed.host.activity import with_activity
from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.observed.state import HostState
from tests.shells import runs, sh

pytestmark = runs()

# `ticks` is when PID 1 started, in hundredths of a second after the kernel's boot. `usec` is when userspace started, in
# microseconds. The later of the two counts as the host's boot.
STAT = "stat=S 0 0 0 0 -1 4194560 3 2 0 2 7 5 5 2 10 -10 14 0 {ticks} 50225152 4078"
USERSPACE_START = "UserspaceTimestampMonotonic={usec}"


@pytest.mark.parametrize(
    # `up` is the kernel's uptime, and `booted` the expected seconds since the host's boot.
    ("up", "ticks", "usec", "booted"),
    [
        ("61191.73", "24", "1500000", 61190.23),  # a machine
        ("61191.73", "6119000", "61190100000", 1.63),  # a container on an old machine
        ("61191.73", "24", "61190000000", 1.73),  # a soft reboot
        ("5.00", "6119000", "61190100000", 5.0),  # a container that shows its own uptime
        ("61191.73", "24", "", 61191.49),  # only PID 1's start is known
        ("61191.73", "", "1500000", 61190.23),  # only userspace's start is known
        ("61191.73", "", "", None),  # neither is known
        ("", "24", "1500000", None),  # no uptime
        ("soon", "24", "1500000", None),  # the uptime is no number
    ],
)
def test_uptime_is_computed_for_machines_and_containers(
    up: str, ticks: str, usec: str, booted: float | None
) -> None:
    activity = with_activity(
        HostState("n1"), [f"uptime={up}", STAT.format(ticks=ticks or "x"), USERSPACE_START.format(usec=usec)]
    )
    assert activity.booted == (None if booted is None else pytest.approx(booted))


def test_missing_activity_output_means_unknown() -> None:
    assert with_activity(HostState("n1"), []) == HostState("n1", booted=None, halting="", packaging="")
    assert parse("n1", "\n@@end\n").booted is None


@pytest.mark.parametrize(
    ("lines", "halting"),
    [
        (["SystemState=running"], ""),
        (["SystemState=degraded"], ""),
        (["SystemState=stopping"], "systemd is shutting down"),
        (
            ["scheduled=USEC=1795242735594963", "scheduled=WARN_WALL=1", "scheduled=MODE=reboot"],
            "reboot is scheduled for 2026-11-21T06:32:15+00:00",
        ),
        (["scheduled=MODE=poweroff"], "poweroff is scheduled"),
        (["scheduled=garbage"], "shutdown is scheduled"),
        (
            [
                "SystemState=starting",
                "job=12 reboot.target start waiting",
                "job=13 ssh.service start waiting",
            ],
            "a job for reboot.target is queued",
        ),
        (
            ["nologin=/run/nologin: System is going down. "],
            "logins are blocked by /run/nologin: System is going down.",
        ),
        (["SystemState=stopping", "nologin=/run/nologin: x"], "systemd is shutting down"),
    ],
)
def test_pending_shutdown_is_detected(lines: list[str], halting: str) -> None:
    assert with_activity(HostState("n1"), lines).halting == halting


def test_holders_of_package_manager_locks_are_named() -> None:
    frontend_lock = "/var/lib/dpkg/lock-frontend"
    database_lock = "/var/lib/dpkg/lock"
    lines = [
        f"lock={frontend_lock}|77|apt-get",  # the file, and the ID and name of the process
        f"lock={database_lock}|78|dpkg",
        f"lock={database_lock}|-1|",  # the holder is unknown
        "pid=/run/dnf.pid|9|sshd",  # a stale file: another program has that ID by now
    ]
    assert with_activity(HostState("n1"), lines).packaging == (
        f"apt-get (process 77) holds {frontend_lock}; dpkg (process 78) holds {database_lock}; "
        f"an unknown process holds {database_lock}"
    )

    both = with_activity(
        HostState("n1"), [f"lock={frontend_lock}|77|aptitude", f"lock={database_lock}|77|aptitude"]
    )
    assert both.packaging == f"aptitude (process 77) holds {frontend_lock} and {database_lock}"
    assert (
        with_activity(HostState("n1"), ["pid=/run/dnf.pid|9|dnf"]).packaging
        == "dnf (process 9) holds /run/dnf.pid"
    )
    assert parse("n1", f"\n@@around\nlock={frontend_lock}|77|apt-get\n").packaging.startswith("apt-get")


@given(
    st.lists(st.sampled_from(["uptime", "stat", "scheduled", "lock", "pid", "job"]) | st.text(max_size=9)),
    st.text(),
)
def test_any_activity_output_is_parsed_without_an_exception(keys: list[str], value: str) -> None:
    assert isinstance(with_activity(HostState("n1"), [f"{key}={value}" for key in keys]), HostState)


# -- the shell -------------------------------------------------------------------------------


def lock_holders(path: Path) -> list[str]:
    """Return the script's lines about the processes that hold a lock on `path`."""
    process = subprocess.run(
        sh(scripts.load("lib/host_activity") + 'locked "$1"', path),
        capture_output=True,
        text=True,
        check=False,
    )
    assert process.stderr == ""
    return process.stdout.splitlines()


def test_only_a_lock_that_is_held_counts(tmp_path: Path) -> None:
    """Only an exclusive fcntl lock counts, as dpkg and rpm take it: no flock, no shared lock, and no mere file."""
    path = tmp_path / "lock"
    other = tmp_path / "other"
    path.touch()
    other.touch()
    with path.open("r+") as file:
        assert lock_holders(path) == []

        fcntl.flock(file, fcntl.LOCK_EX)
        assert lock_holders(path) == []
        fcntl.flock(file, fcntl.LOCK_UN)

        fcntl.lockf(file, fcntl.LOCK_SH)
        assert lock_holders(path) == []

        fcntl.lockf(file, fcntl.LOCK_EX)
        own_program = Path("/proc/self/comm").read_text(encoding="utf-8").strip()
        assert lock_holders(path) == [f"lock={path}|{os.getpid()}|{own_program}"]
        assert lock_holders(other) == []
    assert lock_holders(path) == []


WAIT_FOR_LOCK = "import fcntl, sys; f = open(sys.argv[1], 'r+'); print('waits', flush=True); fcntl.lockf(f, fcntl.LOCK_EX)"


def test_process_waiting_for_a_lock_is_not_named_as_its_holder(tmp_path: Path) -> None:
    path = tmp_path / "lock"
    path.touch()
    inode_field = f":{path.stat().st_ino} "
    with path.open("r+") as file:
        fcntl.lockf(file, fcntl.LOCK_EX)
        with subprocess.Popen(
            [sys.executable, "-c", WAIT_FOR_LOCK, str(path)], stdout=subprocess.PIPE
        ) as other:
            assert other.stdout
            assert other.stdout.readline() == b"waits\n"
            # /proc/locks marks a waiting process with `->`.
            while not any("->" in line and inode_field in line for line in lines_of_locks()):
                assert other.poll() is None
            (line,) = lock_holders(path)
            assert line.startswith(f"lock={path}|{os.getpid()}|")
            other.kill()


def lines_of_locks() -> list[str]:
    return Path("/proc/locks").read_text(encoding="ascii").splitlines()


def test_script_reports_this_machines_uptime() -> None:
    process = subprocess.run(
        sh(scripts.load("lib/host_activity") + "host_activity"), capture_output=True, text=True, check=False
    )
    up = float(Path("/proc/uptime").read_text(encoding="ascii").split()[0])
    booted = with_activity(HostState("n1"), process.stdout.splitlines()).booted
    assert booted is not None
    assert 0 <= booted <= up
