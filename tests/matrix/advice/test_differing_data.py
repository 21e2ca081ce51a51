"""etcd's check at the start stops the member that starts, although another may have the wrong data."""

import pytest

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.releases import BUILT_WITH_GO
from tests.cluster import drive
from tests.waiting import until

pytestmark = pytest.mark.cluster

OVERWRITE = """db=/var/lib/etcd/member/snap/db
until grep -qa GOOD- $db; do sleep 0.1; done
for at in $(grep -boa GOOD- $db | cut -d: -f1); do printf EVIL | dd of=$db bs=1 seek=$at conv=notrunc status=none; done"""


@pytest.mark.parametrize("version", ["3.4.23", *BUILT_WITH_GO])
def test_a_sound_follower_that_crashes_beside_a_damaged_leader_is_not_blamed(lab_factory, version):
    lab = lab_factory(version=version)
    drive.deploy(lab)
    leader = lab.node(drive.document(lab, "status")["leader"])
    follower = next(node for node in lab.nodes if node is not leader)
    drive.put(leader, "precious", "GOOD-value")
    execute(leader, OVERWRITE)
    execute(follower, "systemctl restart --no-block etcd")
    until(lambda: execute(follower, "systemctl show -P SubState etcd").strip() == "auto-restart", pause=0.3)
    (advice,) = drive.document(lab, "status")["advice"]
    assert "does not know which of them is right" in advice
    assert "`compare`" in advice
    assert "replace-node" not in advice
