"""A `wal-dir` that was added while the log stayed in the data directory."""

import os
from dataclasses import replace
from urllib.parse import urlsplit

import pytest

from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.features.attach.installation.locate import Located
from etcdctl_remote.features.attach.installation.next_start import wrong_wal_dir
from etcdctl_remote.features.attach.installation.observer import read_host
from etcdctl_remote.observed.host.unit_state import UnitState, WrongDataDir
from etcdctl_remote.observed.state import Data, HostState
from etcdctl_remote.remote.runners import MissingRunner, Unit
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost, cluster_spec

FIRST = "0000000000000000-0000000000000000.wal"
RECORDS = 1000  # bytes in the log of the data directory


def write_log(folder, length):
    folder.mkdir(parents=True)
    (folder / FIRST).write_bytes((b"x" * length).ljust(8192, b"\0"))


def observe(data):
    etcd = FoundEtcd(MissingRunner("", str(data)), {"data-dir": str(data), "wal-dir": str(data / "added")})
    return read_host(cluster_spec(), Located(etcd, urlsplit("http://127.0.0.1:2379")), LocalHost("n1"))


@runs("attach/host")
@pytest.mark.parametrize(
    ("new_records", "is_wrong"),
    [(0, True), (200, True), (RECORDS - 200, False), (RECORDS, False)],
    ids=["no log", "a new log", "it has caught up", "a copy"],
)
def test_the_log_in_the_data_directory_counts_unless_the_other_has_its_entries(
    tmp_path, new_records, is_wrong
):
    write_log(tmp_path / "member/wal", RECORDS)
    if new_records:
        write_log(tmp_path / "added", new_records)
    host = observe(tmp_path)
    wrong_dir = WrongDataDir(str(tmp_path / "added"), has_new_log=bool(new_records))
    assert (host.data, host.wrong_dir) == (Data.MEMBER, wrong_dir if is_wrong else None)


@runs("attach/host")
def test_a_log_that_is_older_than_a_snapshot_is_not_the_members(tmp_path):
    write_log(tmp_path / "member/wal", RECORDS)
    os.utime(tmp_path / "member/wal" / FIRST, (0, 0))
    (tmp_path / "member/snap").mkdir()
    (tmp_path / "member/snap/1-1.snap").touch()
    host = observe(tmp_path)
    assert host.wrong_dir is None
    assert host.data is not Data.MEMBER


def test_the_setting_is_taken_back_and_only_a_process_with_the_real_log_keeps_running():
    etcd = FoundEtcd(Unit("etcd.service"), {"data-dir": "/data", "wal-dir": "/log"})
    running = HostState("n1", unit=UnitState("active", pid=7), wrong_dir=WrongDataDir("/log"))
    (finding,) = wrong_wal_dir(etcd, running)
    assert finding.problem == "its log lies in /data/member/wal, but --wal-dir in etcd.service leads to /log"
    assert "take back --wal-dir in etcd.service" in str(finding.fix)
    assert "stop" not in str(finding.fix)
    (finding,) = wrong_wal_dir(etcd, replace(running, wrong_dir=WrongDataDir("/log", has_new_log=True)))
    assert "stop" in str(finding.fix)
