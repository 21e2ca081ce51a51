"""What is said of a disk that fills up. Sizes are in MB."""

from dataclasses import replace

import pytest

from etcdctl_remote.observed.host.disk import disk
from tests.unit.observed.host_states import UNIT_CONFIG, healthy_hosts, serving_host, status_of


def findings(size, free, *, log_files, database=32, writes_per_file=64):
    names = (f"{number:016x}-{number * writes_per_file:016x}.wal" for number in range(log_files))
    line = f"/dev/sdb {size * 1000} 0 {free * 1000} {100 - 100 * free // size}% /data"
    filled = disk([line], [f"64000000 1700000000 /data/member/wal/{name}" for name in names])
    host = replace(serving_host("n1", db_size=database * 10**6), installed=UNIT_CONFIG, disk=filled)
    return [each for each in status_of(healthy_hosts() | {"n1": host}).findings if each.nodes == ("n1",)]


@pytest.mark.parametrize(("size", "free"), [(100_000, 10_000), (1000, 400)])
def test_a_disk_with_room_for_etcd_or_a_quarter_free_is_fine(size, free):
    assert findings(size, free, log_files=7) == []


@pytest.mark.parametrize(("writes_per_file", "count"), [(3, 10), (64, 10), (640, 100), (10**6, 10_000)])
def test_a_long_log_gets_a_snapshot_for_each_file(writes_per_file, count):
    (finding,) = findings(570, 108, log_files=7, writes_per_file=writes_per_file)
    assert finding.code == "disk-nearly-full"
    assert f"snapshot-count: {count}, max-wals: 2" in str(finding.fix)


@pytest.mark.parametrize(
    ("disk_and_files", "code", "first_step"),
    [
        ({"size": 570, "free": 10, "log_files": 8}, "needs-repair", "enlarge"),
        ({"size": 2000, "free": 300, "log_files": 2, "database": 1500}, "disk-nearly-full", "enlarge"),
        ({"size": 5000, "free": 100, "log_files": 2}, "disk-nearly-full", "free some space"),
        ({"size": 5000, "free": 10, "log_files": 2}, "needs-repair", "free some space"),
    ],
)
def test_the_fix_follows_what_fills_the_disk(disk_and_files, code, first_step):
    (finding,) = findings(**disk_and_files)
    assert (finding.code, str(finding.fix).startswith(first_step)) == (code, True)
    assert ("du " in str(finding.fix)) == ("--exclude=/data/member " in str(finding.fix))
