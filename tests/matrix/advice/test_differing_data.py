"""etcd's corruption check stops the member that is starting, although another one may have the wrong data."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import damaged_value, drive
from tests.lab.archives import BUILT_WITH_GO
from tests.waiting import until

pytestmark = pytest.mark.cluster


@pytest.mark.parametrize("version", ["3.4.23", *BUILT_WITH_GO])
def test_a_sound_follower_that_crashes_beside_a_damaged_leader_is_not_blamed(lab_factory, version):
    lab = lab_factory(version=version)
    # Before 3.6, a starting member knows its peers only from a snapshot, and compares nothing without one.
    drive.edit(lab, settings="{snapshot-count: 5}")
    drive.deploy(lab)
    leader = lab.node(drive.document(lab, "status")["leader"])
    follower = next(node for node in lab.nodes if node is not leader)

    damaged_value.put(lab)
    # More writes than `snapshot-count`, so that every member has a snapshot.
    execute(leader, "for n in $(seq 6); do sleep 0.1; etcdctl.sh put other $n; done")
    # Overwrite the value in the leader's database file. The follower then finds different hashes at its start, and exits.
    damaged_value.damage(leader)
    execute(follower, "systemctl restart --no-block etcd")
    until(lambda: execute(follower, "systemctl show -P SubState etcd").strip() == "auto-restart", pause=0.3)

    (advice,) = drive.document(lab, "status")["advice"]
    assert "`compare`" in advice
    assert "replace-node" not in advice
