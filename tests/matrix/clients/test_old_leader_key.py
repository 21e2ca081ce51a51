"""Old data that is moved back by a rename must not make Patroni promote a former primary. No real Patroni runs here.

The key `leader` names Patroni's primary. Each test lets it change from pg1 to pg2, and then tries to bring back the data in
which it is still pg1.
"""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import damaged_value, drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

SCOPE = "/service/sql/"


def write_leader(lab, name):
    """Write Patroni's keys with this leader. They say that Patroni is paused, so that no restore waits for a primary."""
    for key, value in {"initialize": "7", "config": '{"pause": true}', "leader": name}.items():
        drive.put(lab.nodes[0], SCOPE + key, value)


def test_undo_of_a_destroy_is_refused_and_the_advised_restore_has_no_leader_key(lab3):
    saved_cluster.restore(lab3)
    first = lab3.nodes[0]
    confirm = ("--confirm", lab3.name)
    write_leader(lab3, "pg1")
    drive.put(first, "/app", "old")
    drive.must(lab3, "destroy", *confirm)
    # The name of the moved data ends with its date, in 15 characters such as 20260101T120000.
    date = execute(first, "ls -d /var/lib/etcd.* /var/lib/etcd/moved* 2>/dev/null || true").strip()[-15:]
    drive.deploy(lab3)
    write_leader(lab3, "pg2")
    drive.must(lab3, "destroy", *confirm)

    done = drive.run(lab3, "destroy", "--undo", "--date", date, *confirm)
    assert done.code == exit_codes.REFUSED, done
    drive.assert_line(done, SCOPE, "pg1", "pg2")

    (copy,) = re.findall(r"`restore --from (n\d:\S+)`", done.err)
    drive.must(lab3, "restore", "--from", copy, *confirm, "--allow", "unverified-backup")
    assert (drive.get(first, "/app"), drive.get(first, f"{SCOPE}leader")) == ("old", "")


def test_undo_by_renames_is_refused_while_etcd_is_down(lab3):
    saved_cluster.restore(lab3)
    confirm = ("--confirm", lab3.name)
    write_leader(lab3, "pg1")
    damaged_value.put(lab3)
    drive.must(lab3, "backup")
    # An undo usually rebuilds the cluster from the majority's old data, and can drop the leader key on the way. Here n1's
    # old data is damaged and n3's is deleted. Without a majority, the undo could only rename each folder back.
    damaged_value.damage(lab3.node("n1"))
    drive.must(lab3, "restore", "--from", "latest", *confirm)
    execute(lab3.node("n3"), "rm /var/lib/etcd/moved-aside.*/member/snap/db")
    write_leader(lab3, "pg2")
    drive.must(lab3, "stop", *confirm)

    done = drive.run(lab3, "restore", "--undo", *confirm)
    assert done.code == exit_codes.REFUSED, done
    drive.assert_line(done, SCOPE, "pg1", "pg2")
