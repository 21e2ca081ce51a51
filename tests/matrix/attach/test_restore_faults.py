"""Restores under a hand-written unit that are killed half-way, or must not begin.

A restore swaps a host's data with two renames: the old `member` goes into `moved-aside.*`, and the new one comes out of
`etcdctl-remote.restored`. `kill_after` runs a task, and kills it once all hosts have done the step with the given title.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import attached
from tests.cluster.attached import changed_after_backup, run

pytestmark = pytest.mark.cluster

# Take the host back to when the old data was moved aside and the new data was not yet in place. Then start etcd, as a
# boot would. The file `whole` marks old data that is complete.
BOOT_BETWEEN_RENAMES = """set -e; cd /var/lib/etcd; mkdir etcdctl-remote.restored; mv member etcdctl-remote.restored/
rm moved-aside.*/whole; systemctl start --no-block etcd
timeout 60 sh -c 'until [ -d member/wal ]; do sleep 0.1; done'"""


@pytest.fixture
def etcdctl(lab3, tmp_path):
    """The etcdctl of an attached cluster. The key `precious` is "kept" in the backup, and "later" in the cluster."""
    with changed_after_backup(lab3, "kubespray", tmp_path) as owners_etcdctl:
        yield owners_etcdctl


@pytest.fixture
def restore(lab3):
    return f"restore --from latest --confirm {lab3.name}"


@pytest.fixture
def undo(lab3):
    return f"restore --undo --confirm {lab3.name}"


def test_a_setting_that_etcd_would_reject_stops_no_member(lab3, etcdctl, restore):
    before = attached.processes(lab3)
    each(lab3.nodes, lambda node: execute(node, "echo ETCD_HEARTBEAT_INTERVAL=abc >>/etc/etcd.env"))
    assert "ETCD_HEARTBEAT_INTERVAL" in run(lab3, restore, code=exit_codes.REFUSED).err
    assert attached.processes(lab3) == before
    each(lab3.nodes, lambda node: execute(node, "sed -i '$d' /etc/etcd.env"))  # drops that line again


@pytest.mark.parametrize("rerun", [pytest.param(True, id="rerun"), pytest.param(False, id="undo")])
def test_a_host_boots_between_the_two_renames(lab3, etcdctl, restore, undo, rerun):
    attached.kill_after(lab3, "move * aside*", restore)
    execute(lab3.nodes[1], BOOT_BETWEEN_RENAMES)
    run(lab3, restore if rerun else undo)
    assert etcdctl("get", "precious") == ("kept" if rerun else "later")
