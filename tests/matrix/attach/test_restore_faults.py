"""Restores under a hand-written unit that fail half-way, or must not begin.

A restore swaps a host's data with two renames: the old `member` goes into `moved-aside.*`, and the new one comes out of
`etcdctl-remote.restored`. `kill_after` runs a task, and kills it once all hosts have done the step with the given title.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import attached
from tests.cluster.attached import changed_after_backup, run
from tests.cluster.follow_advice import commands_in

pytestmark = pytest.mark.cluster

DROP_IN = "/etc/systemd/system/etcd.service.d/fail.conf"
FAIL_NEXT_START = f"printf '[Service]\\nExecStartPre=/bin/false\\n' >{DROP_IN}; systemctl daemon-reload"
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


def test_an_undo_reaches_back_before_a_restore_that_failed_on_one_host(lab3, etcdctl, restore, undo):
    execute(lab3.nodes[2], FAIL_NEXT_START)
    run(lab3, restore, code=exit_codes.FAILED)
    after_failure = attached.status(lab3)
    ways_to_finish = commands_in(after_failure["advice"][0])
    assert set(ways_to_finish) <= set(run(lab3, "check", code=exit_codes.FAILED).commands)

    execute(lab3.nodes[2], f"rm {DROP_IN}; systemctl daemon-reload")
    run(lab3, restore)
    run(lab3, undo)
    assert etcdctl("get", "precious") == "later"
    assert after_failure["advice_codes"] == ["restore-unfinished", "unhealthy"]


def test_a_setting_that_etcd_would_reject_stops_no_member(lab3, etcdctl, restore):
    before = attached.processes(lab3)
    each(lab3.nodes, lambda node: execute(node, "echo ETCD_HEARTBEAT_INTERVAL=abc >>/etc/etcd.env"))
    assert "ETCD_HEARTBEAT_INTERVAL" in run(lab3, restore, code=exit_codes.REFUSED).err
    assert attached.processes(lab3) == before
    each(lab3.nodes, lambda node: execute(node, "sed -i '$d' /etc/etcd.env"))  # drops that line again


def test_a_second_restore_that_has_changed_nothing_leaves_the_first_to_undo(lab3, etcdctl, restore, undo):
    run(lab3, restore)
    attached.kill_after(lab3, "restore the snapshot *", restore)  # a step's title
    # The first undo only ends the killed restore. The second undoes the finished one.
    run(lab3, undo)
    assert etcdctl("get", "precious") == "kept"
    run(lab3, undo)
    assert etcdctl("get", "precious") == "later"


@pytest.mark.parametrize("rerun", [pytest.param(True, id="rerun"), pytest.param(False, id="undo")])
def test_a_host_boots_between_the_two_renames(lab3, etcdctl, restore, undo, rerun):
    attached.kill_after(lab3, "move * aside*", restore)
    execute(lab3.nodes[1], BOOT_BETWEEN_RENAMES)
    run(lab3, restore if rerun else undo)
    assert etcdctl("get", "precious") == ("kept" if rerun else "later")
