"""The fsync probe: parsing dd's output, judging it, and cleaning up."""

import subprocess
from pathlib import Path

import pytest

from etcdctl_remote.engine.preflight.fsync import SIZE, WRITES, command, read, speed_finding
from etcdctl_remote.observed.host.findings import Grade
from tests.shells import runs, sh

DD_OUTPUT = "1+0 records in\n1+0 records out\n2300 bytes (2.3 kB, 2.2 KiB) copied, {} s, 6.9 MB/s\n"


def test_times_are_read_from_dd() -> None:
    text = "".join(DD_OUTPUT.format(seconds) for seconds in ("0.000331021", "0.0021", "9.9e-05"))
    assert read(text) == pytest.approx((0.099, 0.331021, 2.1))  # in milliseconds, and sorted


def test_percentile_uses_the_nearest_rank() -> None:
    # The 99th percentile of the times 1 to 100 ms is 99. Of 1 to 10 ms it is 10: nothing is interpolated.
    assert "at most 99 ms" in speed_finding("n1", "/d", range(1, 101)).message
    assert "at most 10 ms" in speed_finding("n1", "/d", range(1, 11)).message


@pytest.mark.parametrize(("slow", "result"), [(1.0, Grade.PASS), (11.0, Grade.WARN), (600.0, Grade.WARN)])
def test_fsync_slower_than_ten_milliseconds_is_a_warning(slow: float, result: Grade) -> None:
    # Of 100 writes, two are slow, so the 99th percentile is a slow one.
    finding = speed_finding("n1", "/var/lib/etcd", sorted([0.5] * 98 + [slow] * 2))
    assert finding.result is result
    assert f"{slow:.3g} ms" in finding.message


def test_no_write_in_time_is_a_warning() -> None:
    assert speed_finding("n1", "/d", []).result is Grade.WARN


def test_the_probe_writes_measures_and_removes(tmp_path: Path) -> None:
    data = tmp_path / "var" / "etcd"
    probe = command(str(data))
    assert probe.writes
    process = subprocess.run(
        sh(probe.script, *probe.args), capture_output=True, check=True, env={"PATH": "/usr/bin:/bin"}
    )
    writes = read(process.stdout.decode())
    assert 0 < len(writes) <= WRITES
    assert f"{SIZE} bytes".encode() in process.stdout
    assert list(tmp_path.iterdir()) == []


@runs("preflight/fsync", "preflight/fsync.owner")
def test_a_directory_of_data_is_never_written_to(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("etcdctl_remote.engine.preflight.fsync.WRITES", 2)  # each one starts three processes
    data = tmp_path / "etcd"
    data.mkdir()
    # Even a file that is created and removed again would change the directory's mtime.
    before = data.stat().st_mtime_ns
    probe = command(str(data))
    subprocess.run(sh(probe.script, *probe.args), capture_output=True, check=True)
    assert data.stat().st_mtime_ns == before
