"""A cluster that another tool installed is taken over while its clients write, and then given back.

`adopting.managers` says whose unit runs etcd on each node: "ours", or "theirs" for that of the old installation.
"""

import json

import pytest

from etcdctl_remote.desired.layout import CANARY_KEYS
from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import adopting, drive
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster


def test_a_cluster_is_adopted_under_traffic_and_given_back_on_both_systems(lab3, tmp_path):
    """The lab has Debian 12 and 13. On 13, systemd asks for a reload after any unit was enabled or disabled."""
    assert {execute(node, "cut -d. -f1 /etc/debian_version").strip() for node in lab3.nodes} == {"12", "13"}
    installer = INSTALLERS["how-to"]  # its unit is not called etcd.service
    with installed_cluster(lab3, installer, tmp_path):
        members = adopting.member_list(lab3, installer)
        adopting.write_inventory(lab3)
        with adopting.traffic(lab3, installer, tmp_path, wait=1.0, pause=0.1):
            drive.must(lab3, "adopt", "-y")
        assert adopting.managers(lab3, installer) == ["ours"] * 3
        assert adopting.member_list(lab3, installer) == members
        drive.assert_converged(lab3)

        # The adoption has taken a backup, and has restored it as a test.
        (backup,) = lab3.state.glob("backups/*.db")
        (drill,) = json.loads(backup.with_suffix(".db.json").read_bytes())["drills"]
        assert drill["ok"]
        # The backup comes before the canary starts.
        assert CANARY_KEYS.encode() not in backup.read_bytes()

        drive.must(lab3, "adopt", "--undo", "-y")
        assert adopting.managers(lab3, installer) == ["theirs"] * 3
        for node in lab3.nodes:
            assert execute(node, 'systemctl show -P NeedDaemonReload "$1"', installer.unit).strip() == "no"
