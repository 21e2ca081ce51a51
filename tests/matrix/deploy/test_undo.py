"""`destroy --undo` brings back the cluster with all its writes.

`destroy` keeps the data in /var/lib/etcd.DATE, from where the undo takes it back. PROGRAM_KILLED_AT is our program, killed
at the point that its first three arguments name: a host, a step, and a moment.
"""

import re

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes, released
from tests.cluster import compatibility, drive, invariants, saved_cluster
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

UNDO = ("destroy", "--undo", "-y")


def destroy_cluster(lab):
    """Write the key `kept`, destroy the cluster, and return the ID that it had."""
    drive.put(lab.nodes[0], "kept", "yes")
    cluster_id = drive.document(lab, "status")["cluster_id"]
    assert "destroy --undo" in drive.must(lab, "destroy", "--confirm", lab.name).commands
    return cluster_id


def assert_cluster_is_back(lab, cluster_id):
    assert [drive.get(node, "kept") for node in lab.nodes] == ["yes"] * len(lab.nodes)
    assert drive.document(lab, "status")["cluster_id"] == cluster_id
    invariants.assert_consistent(lab.nodes)
    drive.assert_converged(lab)


def test_status_names_the_undo_and_a_killed_undo_is_finished(lab3):
    saved_cluster.restore(lab3)
    drive.must(lab3, "backup")
    cluster_id = destroy_cluster(lab3)

    status = drive.ends(lab3, 0, "status")
    assert status.json()["advice_codes"] == ["destroyed"]
    assert not any(command.startswith("restore") for command in status.commands)

    with drive.assert_untouched(lab3):
        drive.must(lab3, "destroy", "--undo", "-n")
    # Kill the run after the host's step with this index. With "any", the steps of all hosts are counted together.
    for host, step in (("n1", "0"), ("n2", "1"), ("any", "0")):
        assert drive.run(lab3, host, step, "after", *UNDO, program=PROGRAM_KILLED_AT).code == KILLED
    drive.must(lab3, *UNDO)
    assert_cluster_is_back(lab3, cluster_id)

    # Nothing is left to undo.
    assert drive.run(lab3, *UNDO).code == exit_codes.REFUSED


def test_an_undo_killed_just_before_the_start_is_finished_by_start(lab3):
    """The hosts then look like those of a cluster that was stopped on purpose, so the undo starts nothing."""
    saved_cluster.restore(lab3)
    cluster_id = destroy_cluster(lab3)
    kill_point = ("all", f"write *{Layout.UNIT}", "after")
    assert drive.run(lab3, *kill_point, *UNDO, program=PROGRAM_KILLED_AT).code == KILLED
    assert "start" in drive.ends(lab3, exit_codes.REFUSED, *UNDO).commands
    drive.must(lab3, "start", "-y")
    assert_cluster_is_back(lab3, cluster_id)


def test_a_member_without_data_is_left_out_and_replaced(lab3):
    saved_cluster.restore(lab3)
    cluster_id = destroy_cluster(lab3)
    # With another date, n3's data no longer belongs to this destroy.
    execute(lab3.node("n3"), "mv /var/lib/etcd.2* /var/lib/etcd.20200101T000000")
    kill_point = ("any", "3", "after")  # after the fourth step of all hosts together
    assert drive.run(lab3, *kill_point, *UNDO, program=PROGRAM_KILLED_AT).code == KILLED
    assert "replace-node --name n3" in drive.ends(lab3, exit_codes.FAILED, *UNDO).commands
    assert drive.document(lab3, "status")["tolerates"] == 0
    drive.must(lab3, "replace-node", "--name", "n3", "-y")
    assert_cluster_is_back(lab3, cluster_id)


def test_members_that_had_lost_their_identity_files_come_back_too(lab3):
    saved_cluster.restore(lab3)
    execute(lab3.node("n2"), "rm /etc/etcd/identity")
    execute(lab3.node("n3"), "rm /etc/etcd/identity /etc/etcd/member")
    cluster_id = destroy_cluster(lab3)
    drive.must(lab3, *UNDO)
    assert_cluster_is_back(lab3, cluster_id)


def test_the_cluster_from_before_a_new_deploy_is_chosen_by_its_date(lab3):
    """Auth is on, because then the undo must also take the old cluster's key for tokens from the certificate store."""
    drive.edit(lab3, auth="true")
    drive.deploy(lab3)
    cluster_id = destroy_cluster(lab3)
    assert "destroy --undo" in drive.deploy(lab3).commands

    # While the new cluster exists, the undo is refused, and names the old one's date.
    drive.must(lab3, "stop", "--confirm", lab3.name)
    refused = drive.ends(lab3, exit_codes.REFUSED, *UNDO)
    (date,) = re.findall(r"--date (\w+)", refused.err)
    drive.must(lab3, "destroy", "--confirm", lab3.name)
    drive.must(lab3, *UNDO, "--date", date)
    assert_cluster_is_back(lab3, cluster_id)


def test_data_on_mount_points_comes_back_after_a_restore(lab_factory):
    """On a mount point, the data that the restore moved aside lies beside the data that `destroy` moved aside."""
    lab = lab_factory(disks={"/mnt/data": 400, "/mnt/wal": 400})
    drive.edit(lab, paths="{data: /mnt/data, wal: /mnt/wal}")
    drive.deploy(lab)
    drive.must(lab, "backup")
    drive.must(lab, "restore", "--from", "latest", "--confirm", lab.name)
    # The lab's small disks are in memory, so `reboot` says that it would lose the data.
    assert "tmpfs" in drive.run(lab, "reboot", "-y").err
    cluster_id = destroy_cluster(lab)
    drive.must(lab, *UNDO)
    assert_cluster_is_back(lab, cluster_id)


def test_a_destroy_that_was_killed_between_data_and_log_is_undone(lab3):
    drive.edit(lab3, paths="{wal: /var/lib/etcd-wal}")
    drive.deploy(lab3)
    drive.put(lab3.nodes[0], "kept", "yes")
    cluster_id = drive.document(lab3, "status")["cluster_id"]
    words = ("destroy", "--confirm", lab3.name)
    # Kill the run once all hosts have moved the data. With "held", none goes on to move the log.
    kill_point = ("all", "move /var/lib/etcd aside *", "held")
    assert drive.run(lab3, *kill_point, *words, program=PROGRAM_KILLED_AT).code == KILLED
    for node in lab3.nodes:
        execute(node, "test -d /var/lib/etcd-wal/wal && test ! -e /var/lib/etcd")
    drive.must(lab3, *words)
    drive.must(lab3, *UNDO)
    assert_cluster_is_back(lab3, cluster_id)


def test_deleted_data_is_refused(lab3):
    saved_cluster.restore(lab3)
    drive.must(lab3, "destroy", "--confirm", lab3.name, "--delete-data")
    assert "backup.list" in drive.ends(lab3, exit_codes.REFUSED, *UNDO).commands


@pytest.mark.parametrize("former", [released.LAST], indirect=True)
def test_a_destroy_by_the_last_release_is_undone(lab3, former):
    drive.must(lab3, "deploy", "-y", program=compatibility.program(former))
    drive.put(lab3.nodes[0], "kept", "yes")
    cluster_id = drive.document(lab3, "status")["cluster_id"]
    drive.must(lab3, "destroy", "--confirm", lab3.name, "-y", program=compatibility.program(former))
    drive.must(lab3, *UNDO)
    assert_cluster_is_back(lab3, cluster_id)
