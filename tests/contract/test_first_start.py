"""Interrupt a first start at every stage. Check how its data directory is classified, and that etcd then starts.

A killed first start can leave a database without a raft log, or with a log that has only its *head*: the three records
that every log begins with. Such data is `Data.NO_LOG`, and the step `SetAside` moves it away so that etcd can start anew.
`SEGMENT` is the log's first file. `running_etcd` kills its etcd at the end of the block.
"""

import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.data.directory import read_contents
from etcdctl_remote.observed.state import Data
from etcdctl_remote.plan.steps.data import SetAside
from tests.contract.plain_member import SECONDS, SEGMENT, running_etcd, wait_for_leader
from tests.lab.archives import FOR_TESTS
from tests.lab.fixture_types import Release
from tests.shells import sh
from tests.simulation.fake_hosts import LocalHost
from tests.unit.observed.bolt import database

pytestmark = [pytest.mark.contract, pytest.mark.slow]

HEAD_BYTES = 80
"""The offset from which the script `data/holds` looks for records: the most bytes that a head can have."""
SHORTEST_RECORD = 16
"""The minimum size in bytes of a record, including its frame."""


def comes_up(programs: Path, data: Path) -> bool:
    """Whether etcd starts and elects itself in time. It is stopped afterwards."""
    with running_etcd(programs, data) as (process, client):
        if up := wait_for_leader(process, client):
            process.terminate()
            process.wait(SECONDS)
    return up


def set_aside_until(end: float, data: Path) -> None:
    """Call `set_aside` until it raises, or until the time `end`.

    One call may find nothing to move, because a starting etcd truncates its log and then extends it again.
    """
    while time.monotonic() < end:
        set_aside(data)


def leave_a_bare_log(data: Path) -> None:
    """Make the data look as if the first start was interrupted after the log's first records."""
    segment = (data / SEGMENT).read_bytes()
    (data / SEGMENT).write_bytes(segment[:HEAD_BYTES].ljust(64 << 20, b"\0"))
    (data / "member/snap/db").write_bytes(database())


def end_of_head(segment: bytes) -> int:
    """Return the offset at which a log's first three records end."""
    at = 0
    for _ in range(3):
        # A frame's first 7 bytes have the record's size.
        size = int.from_bytes(segment[at : at + 7], "little")
        at += 8 + size + -size % 8  # the frame, the record, and padding to a multiple of 8
    return at


def wait_for(path: Path) -> None:
    end = time.monotonic() + SECONDS
    while not path.exists():
        assert time.monotonic() < end


def classify(data: Path) -> Data:
    """Return how `data/holds` and `read_contents` classify a data directory."""
    done = subprocess.run(
        sh(scripts.load("data/holds"), data, ""), capture_output=True, text=True, check=True
    )
    assert done.stderr == ""
    return read_contents(done.stdout.splitlines())[0]


def set_aside(data: Path, active: str = "inactive") -> None:
    """Run the step on this machine, with a fake systemctl that reports the unit as `active` says."""
    programs = data.parent / "bin"
    programs.mkdir(exist_ok=True)
    (programs / "systemctl").write_text(f"#!/bin/sh\necho {active}\n")
    (programs / "systemctl").chmod(0o755)
    host: Any = LocalHost("n1", path=f"{programs}:{LocalHost.path}")
    SetAside("n1", str(data)).run(host, lambda done, total: None)


@pytest.fixture(params=FOR_TESTS)
def member(request: pytest.FixtureRequest, programs: Release, tmp_path: Path) -> tuple[Path, Path]:
    """Return the programs of a release, and an empty data directory."""
    data = tmp_path / "data"
    data.mkdir(mode=0o700)
    return programs(str(request.param)), data


@pytest.mark.parametrize("awaited_path", ["member/snap/db", "member/wal"])
def test_killed_first_start_is_recognised_and_etcd_starts_after_cleanup(
    member: tuple[Path, Path], awaited_path: str
) -> None:
    programs, data = member
    with running_etcd(programs, data):
        wait_for(data / awaited_path)

    # etcd runs on for a moment before the kill, so any of these is possible.
    assert classify(data) in (Data.EMPTY, Data.NO_LOG, Data.MEMBER)
    set_aside(data)
    assert classify(data) in (Data.EMPTY, Data.MEMBER)
    assert comes_up(programs, data)


def test_data_directory_in_use_by_etcd_is_not_moved_aside(member: tuple[Path, Path]) -> None:
    """This etcd is started by hand, so systemd does not know it. The data also stays while systemd keeps restarting etcd."""
    programs, data = member
    with running_etcd(programs, data):
        wait_for(data / "member/wal")
    leave_a_bare_log(data)

    # An etcd has locked the database.
    with running_etcd(programs, data) as (process, _):
        end = time.monotonic() + SECONDS
        # Wait for that lock: `flock -n` succeeds as long as the file is free.
        while subprocess.run(["flock", "-n", data / "member/snap/db", "true"], check=False).returncode == 0:
            assert time.monotonic() < end
        with pytest.raises(Refused, match=r"n1: .*/member/snap/db is locked: .*nothing was moved") as refused:
            set_aside_until(end, data)
        assert f"stop the etcd that uses {data}" in refused.value.hint
        assert process.poll() is None

    # systemd says that etcd runs, or may run.
    leave_a_bare_log(data)
    for active in ("activating", "active", "deactivating", ""):
        with pytest.raises(
            Refused, match=f"n1: systemd reports that etcd.service is {active or 'in an unknown state'}"
        ):
            set_aside(data, active)
    assert sorted(entry.name for entry in data.iterdir()) == ["member"]
    assert classify(data) is Data.NO_LOG

    # The unit has failed, so nothing uses the data.
    set_aside(data, active="failed")
    assert classify(data) is Data.EMPTY
    assert comes_up(programs, data)


def test_only_a_log_without_a_record_is_set_aside(member: tuple[Path, Path]) -> None:
    programs, data = member
    assert comes_up(programs, data)
    segment = (data / SEGMENT).read_bytes()
    database_before = (data / "member/snap/db").read_bytes()
    head = end_of_head(segment)
    assert HEAD_BYTES - SHORTEST_RECORD < head <= HEAD_BYTES, "the script looks for records from this byte on"

    # One record after the head makes it a member's data, which must stay.
    (data / SEGMENT).write_bytes(segment[: head + SHORTEST_RECORD].ljust(len(segment), b"\0"))
    set_aside(data)
    assert classify(data) is Data.MEMBER

    # The head alone is moved aside, with the database.
    (data / SEGMENT).write_bytes(segment[:head].ljust(len(segment), b"\0"))
    assert classify(data) is Data.NO_LOG
    set_aside(data)
    assert classify(data) is Data.EMPTY
    (aside,) = data.glob("moved-aside.*")
    assert (aside / SEGMENT).read_bytes()[:head] == segment[:head]
    assert (aside / "member/snap/db").read_bytes() == database_before
    assert comes_up(programs, data)
