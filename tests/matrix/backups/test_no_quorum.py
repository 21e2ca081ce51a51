"""Without a quorum, `backup` saves what the best member has.

Such a backup is *unconfirmed*: no majority vouches that it has every write. So the task fails, although it saves a file.
The key `last` is the last write, and each test restores the backup to look for it.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

KILL = "systemctl kill -s KILL etcd; systemctl stop etcd"


def take_unconfirmed_backup(lab):
    backup = drive.ends(lab, exit_codes.FAILED, "backup").json()
    assert backup["agreement"]["verdict"] == "unconfirmed"
    assert backup["problem_codes"] == ["backup-unconfirmed"]
    assert backup["drilled"]
    return backup


def value_after_restore(lab, backup):
    done = drive.must(lab, "restore", "--from", backup["name"], "--confirm", lab.name)
    assert backup["agreement"]["verdict"] in done.err
    return drive.get(lab.nodes[0], "last")


def test_stopped_member_with_the_last_write_is_preferred_to_a_running_one(lab3):
    """The last write is only in the log, because with this setting etcd commits to its database once an hour."""
    drive.edit(lab3, auth="true", settings="{backend-batch-interval: 1h}")
    drive.deploy(lab3)
    n1, n2, n3 = lab3.nodes
    confirmed = drive.document(lab3, "backup")["name"]

    # n3 misses the last write, and is then the only member that runs.
    drive.stop_members(n3)
    drive.put(n1, "last", "acknowledged")
    execute(n1, KILL)
    execute(n2, KILL)
    execute(n3, "systemctl start --no-block etcd")

    backup = take_unconfirmed_backup(lab3)
    assert backup["node"] != "n3"
    # The backup has left nothing in the member's data.
    assert execute(lab3.node(backup["node"]), "ls /var/lib/etcd/member").split() == ["snap", "wal"]
    # `latest` still means the confirmed backup, but the plan names the newer one.
    planned = drive.must(lab3, "restore", "--from", "latest", "-n").out
    assert confirmed in planned
    assert f"`restore --from {backup['name']}`" in planned
    assert value_after_restore(lab3, backup) == "acknowledged"


def test_last_running_member_is_saved_and_keeps_running(lab3):
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "last", "acknowledged")
    for node in lab3.nodes[1:]:
        execute(node, f"{KILL}; rm -r /var/lib/etcd/member")
    before = drive.pids(lab3)
    backup = take_unconfirmed_backup(lab3)
    assert drive.pids(lab3) == before
    assert drive.run(lab3, "backup.list", "--check").code == exit_codes.FAILED
    assert value_after_restore(lab3, backup) == "acknowledged"


def test_database_file_is_saved_if_no_log_is_left(lab3):
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "last", "acknowledged")
    drive.must(lab3, "stop", "--confirm", lab3.name)
    for node in lab3.nodes:
        execute(node, "rm -r /var/lib/etcd/member/wal")
    backup = take_unconfirmed_backup(lab3)
    assert value_after_restore(lab3, backup) == "acknowledged"
