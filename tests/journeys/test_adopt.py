"""A cluster that another tool installed is attached, and then taken over while its clients write.

To *attach* is to write an inventory for a cluster that the other tool keeps managing. To *adopt* is to take it over.
`adopting.managers` says whose unit runs etcd on each node: "ours", or "theirs" for that of the old installation.
"""

import pytest
import yaml

from etcdctl_remote.engine.rollout import canary
from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import adopting, drive
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster


def test_a_cluster_from_kubespray_is_attached_and_then_adopted_under_traffic(lab3, tmp_path):
    installer = INSTALLERS["kubespray"]
    with installed_cluster(lab3, installer, tmp_path):
        members = adopting.member_list(lab3, installer)

        # Attach, and preview the adoption. Neither changes the hosts.
        with drive.assert_untouched(lab3, but="/var/lib/etcd/"):
            adopting.attach(lab3)
            status = drive.document(lab3, "status")
            assert (status["state"], status["advice"]) == ("healthy", [])
            assert "test restore passed" in drive.must(lab3, "backup").out
            preview = drive.must(lab3, "adopt")
        inventory = yaml.safe_load(lab3.inventory.read_text("utf-8"))
        # The inventory has kubespray's values, and the preview names its backup timer and the CA key on its hosts.
        assert (inventory["user"], inventory["settings"]["auto-compaction-retention"]) == ("root", 8)
        assert "backup-etcd.timer" in preview.out
        assert installer.ca_key in preview.out

        # Adopt. The members stay the same.
        with adopting.traffic(lab3, installer, tmp_path, wait=1.0, pause=0.06):
            done = drive.must(lab3, "adopt", "-y")
        assert "test restore passed" in done.err
        assert adopting.managers(lab3, installer) == ["ours"] * 3
        assert adopting.member_list(lab3, installer) == members
        drive.assert_converged(lab3)


def test_a_unit_of_another_name_is_adopted_and_given_back_on_both_systems(lab3, tmp_path):
    """The lab has Debian 12 and 13. On 13, systemd asks for a reload after any unit was enabled or disabled."""
    assert {execute(node, "cut -d. -f1 /etc/debian_version").strip() for node in lab3.nodes} == {"12", "13"}
    # Its unit is not called etcd.service.
    installer = INSTALLERS["how-to"]
    with installed_cluster(lab3, installer, tmp_path):
        adopting.write_inventory(lab3)
        drive.must(lab3, "adopt", "-y")
        assert adopting.managers(lab3, installer) == ["ours"] * 3
        # With the canary's keys in this backup, the next one would seem to have lost most of a small cluster's keys.
        (backup,) = lab3.state.glob("backups/*.db")
        assert canary.PREFIX.encode() not in backup.read_bytes()

        drive.must(lab3, "adopt", "--undo", "-y")
        assert adopting.managers(lab3, installer) == ["theirs"] * 3
        for node in lab3.nodes:
            assert execute(node, 'systemctl show -P NeedDaemonReload "$1"', installer.unit).strip() == "no"
