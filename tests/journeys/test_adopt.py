"""A cluster that another tool installed is attached, and then taken over while its clients write."""

from __future__ import annotations

import pytest
import yaml

from tests.cluster import adopting, drive
from tests.cluster.installers import INSTALLERS, installed

pytestmark = pytest.mark.cluster


def test_a_cluster_from_kubespray_is_attached_and_then_adopted_under_traffic(lab3, tmp_path):
    installer = INSTALLERS["kubespray"]
    with installed(lab3, installer, tmp_path):
        members = adopting.member_list(lab3, installer)
        with drive.untouched(lab3, "/var/lib/etcd/"):
            adopting.attach(lab3)
            status = drive.document(lab3, "status")
            assert (status["state"], status["advice"]) == ("healthy", [])
            assert "test restore passed" in drive.must(lab3, "backup").out
            said = drive.must(lab3, "adopt")
        inventory = yaml.safe_load(lab3.inventory.read_text("utf-8"))
        assert (inventory["user"], inventory["settings"]["auto-compaction-retention"]) == ("root", 8)
        assert "backup-etcd.timer" in said.out
        assert installer.ca_key in said.out
        with adopting.traffic(lab3, installer, tmp_path, wait=1.0, pause=0.06):
            done = drive.must(lab3, "adopt", "-y")
        assert "test restore passed" in done.err
        assert adopting.managers(lab3, installer) == ["ours"] * 3
        assert adopting.member_list(lab3, installer) == members
        drive.assert_converged(lab3)
