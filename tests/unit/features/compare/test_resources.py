"""Before a member hashes its data, scripts find out how much memory and CPU it has, and read its database into the cache."""

import os

import pytest

from tests.shells import runs
from tests.unit.scripts.programs import SILENT_SUCCESS

# The files of cgroups v2 and v1 for process 7, without any limit.
VERSION_2 = {
    "proc/7/cgroup": "0::/pods/etcd",
    "cgroup/pods/etcd/memory.max": "max",
    "cgroup/pods/etcd/cpu.max": "max 100000",
}
VERSION_1 = {
    "proc/7/cgroup": "4:memory:/etcd\n2:cpu,cpuacct:/etcd\n0::/etcd",
    "cgroup/memory/memory.limit_in_bytes": "9223372036854771712",
    "cgroup/cpu/cpu.cfs_quota_us": "-1",
}
# Each key is the expected output: the bytes of memory that are left, and the percent of one core.
# What is left of a limit is the limit minus the memory in use (`anon` or `total_rss`).
LIMITS = {
    "1024000 100": VERSION_2,  # the host's 1000 kB
    "600 25": {  # the parent's 900 - 300 is less than etcd's own 800
        **VERSION_2,
        "cgroup/pods/etcd/memory.high": "800",
        "cgroup/pods/memory.max": "900",
        "cgroup/pods/memory.stat": "anon 300\nanon_thp 1\ninactive_anon 2",
        "cgroup/pods/cpu.max": "25000 100000",
    },
    # The limit of the script's own cgroup counts too, and it is used up.
    "0 100": {**VERSION_2, "cgroup/user/memory.high": "100", "cgroup/user/memory.stat": "anon 101"},
    "400 50": {  # 500 - 100
        **VERSION_1,
        "cgroup/memory/etcd/memory.limit_in_bytes": "500",
        "cgroup/memory/etcd/memory.stat": "rss 1\ntotal_rss 100\ntotal_rss_huge 2",
        "cgroup/cpu/etcd/cpu.cfs_quota_us": "5000",
        "cgroup/cpu/etcd/cpu.cfs_period_us": "10000",
    },
}


@runs("compare/resources")
@pytest.mark.parametrize("expected", LIMITS)
def test_the_tightest_limit_of_host_and_cgroups_counts(host, tmp_path, expected):
    files = {"proc/meminfo": "MemAvailable:    1000 kB", "proc/self/cgroup": "0::/user", **LIMITS[expected]}
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    swapped = {"/proc/": f"{tmp_path}/proc/", "/sys/fs/cgroup": tmp_path / "cgroup"}
    assert host.run("compare/resources", 7, swapped=swapped) == (0, f"{expected}\n", "")


@runs("compare/cache_database", "compare/cache_database.owner")
def test_reading_the_database_prints_nothing_and_ends_in_time(host, tmp_path):
    database = tmp_path / "member/snap/db"
    database.parent.mkdir(parents=True)
    database.write_text("secret")
    assert host.run("compare/cache_database", tmp_path, 60) == SILENT_SUCCESS
    database.unlink()
    os.mkfifo(database)  # reading it never ends
    assert host.run("compare/cache_database", tmp_path, 0.1).code == 124  # timed out
