"""`--from NODE:NAME` restores a backup or a data folder that exists only on a host."""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_a_timers_backup_and_each_kind_of_folder_are_restored(lab_factory):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    confirm = ("--confirm", lab.name)
    unsigned = (*confirm, "--allow", "unverified-backup")
    drive.deploy(lab)
    drive.must(lab, "backup.schedule", "--every", "24h", "-y")
    drive.put(node, "/early", "1")
    # Run the timer's service, and list the backups. They are named by the second, hence the sleep.
    run_timer = "sleep 1; systemctl start etcd-backup; cd /var/backups/etcd-*; ls *.db"
    timer_backup = "n1:" + execute(node, run_timer).split()[-1]
    drive.put(node, "/late", "2")

    drive.ends(lab, 0, "restore", "--from", timer_backup, *unsigned, codes="unverified-backup")
    assert (drive.get(node, "/early"), drive.get(node, "/late")) == ("1", "")

    # The error for an unknown name lists the host's copies. One is the data that the restore moved aside, which has /late.
    unknown = drive.run(lab, "usage", "--from", "n1:other")
    assert unknown.code == exit_codes.USAGE, unknown
    assert timer_backup in unknown.err, unknown
    (moved_aside,) = re.findall(r"n1:moved-aside\.\w+", unknown.err)
    drive.ends(
        lab,
        exit_codes.REFUSED,
        "restore",
        "--from",
        moved_aside,
        "--key",
        "/late",
        "-y",
        codes="unverified-backup",
    )
    drive.must(lab, "restore", "--from", moved_aside, "--key", "/late", *unsigned)
    assert drive.get(node, "/late") == "2"

    # `destroy` keeps the data in a folder that is named by its date, such as /var/lib/etcd.2026….
    drive.put(node, "/last", "3")
    drive.must(lab, "destroy", *confirm)
    destroyed_data = "n1:" + execute(node, "cd /var/lib; ls -d etcd.2*").strip()
    drive.must(lab, "restore", "--from", destroyed_data, *unsigned)
    assert drive.get(node, "/last") == "3"
