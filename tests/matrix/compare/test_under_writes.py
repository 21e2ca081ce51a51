"""The comparison of revisions raises no false alarm.

`health` compares the members' revisions. These differ for a moment whenever a client writes, and more so if a member is
slow.
"""

from contextlib import contextmanager

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

RUNS = 200
WRITE = "while :; do etcdctl.sh put busy value; done"
STALL = "while :; do pkill -STOP -x etcd; sleep 0.2; pkill -CONT -x etcd; sleep 0.2; done"
"""Freezes etcd for half of the time."""


@contextmanager
def background_loop(node, script):
    execute(node, 'systemd-run -q --unit=loop -p RuntimeMaxSec=1200 sh -c "$1"', script)
    try:
        yield
    finally:
        execute(node, "systemctl stop loop; pkill -CONT -x etcd")


def test_health_passes_every_time_under_writes_and_with_a_slow_member(lab3):
    saved_cluster.restore(lab3)
    n1, _, n3 = lab3.nodes
    drive.must(lab3, "move-leader", "--to", "n1", "-y")
    with background_loop(n1, WRITE), background_loop(n3, STALL):
        runs = [drive.run(lab3, "health") for _ in range(RUNS)]
    assert [run for run in runs if run.code] == []
    fields = execute(n1, "etcdctl.sh get busy -w fields").splitlines()
    (writes,) = (int(line.split()[-1]) for line in fields if line.startswith('"Version"'))
    assert writes > RUNS  # a key's version counts its writes, so the writer was busy
