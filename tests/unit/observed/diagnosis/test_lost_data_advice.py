"""`replace-node` is advised only where other members can be a quorum."""

import json

import pytest

from etcdctl_remote.observed.diagnosis.examine import failure_in
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.state import HostState


@pytest.mark.parametrize("logged", ["input/output error", "walpb: crc mismatch"])
@pytest.mark.parametrize(("size", "task"), [(1, "restore"), (2, "recover"), (3, "replace-node")])
def test_the_task_for_a_broken_disk_depends_on_the_number_of_members(logged, size, task):
    """A sole member needs a backup. Of two members, the other one is no quorum alone, so it must be recovered."""
    listed = tuple(f"n{number}=https://10.0.0.{number}:2380" for number in range(1, size + 1))
    host = HostState(
        "n1",
        installed=UnitConfig(
            data="/var/lib/etcd", wal=None, config="", etcdctl="", endpoint="", initial_cluster=listed
        ),
    )
    fix = str(failure_in(host, [json.dumps({"MESSAGE": logged})]).fix)
    assert f"run `{task}" in fix
    assert ("replace-node" in fix) == (size == 3)


@pytest.mark.parametrize(
    ("then", "now", "counts"), [("/wal", "", False), ("/wal", "/wal", True), ("", "", True)]
)
def test_a_panic_with_a_wal_dir_that_was_taken_back_is_no_loss(then, now, counts):
    host = HostState("n1", installed=UnitConfig(data="/d", wal=now, config="", etcdctl="", endpoint=""))
    start = json.dumps({"level": "info", "msg": "starting an etcd server", "wal-dir": then})
    panic = "panic: tocommit(9) is out of range [lastIndex(0)]"
    failure = failure_in(host, [json.dumps({"MESSAGE": line}) for line in (start, panic)])
    assert (failure is not None) == counts
