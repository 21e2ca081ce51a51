"""A member's data exists, but its host looks empty. Following the advice brings all of the data back.

`follow` runs the advice of `status` until none is left, and returns the commands. Unchanged member IDs show that no member
was replaced.
"""

import json

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests.cluster import drive, saved_cluster
from tests.cluster.follow_advice import follow
from tests.cluster.status_queries import DATA, member_ids, status_advice

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

UNIT = "/etc/systemd/system/etcd.service"
# Edits the unit so that the data directory is $1, and restarts etcd.
SET_DATA_DIR = f"""sed -i "s#--data-dir={DATA}#--data-dir=$1#" {UNIT}
systemctl daemon-reload; systemctl restart --no-block etcd; sleep 3"""
# The same for /srv/etcd, by a drop-in with a copy of the unit's `ExecStart` and its continuation lines.
DIR_DROP_IN = f"""mkdir -p {UNIT}.d; {{ echo '[Service]'; echo 'ExecStart='; sed -n '/^ExecStart=/,/[^\\\\]$/p' {UNIT}; }} |
sed 's#--data-dir={DATA}#--data-dir=/srv/etcd#' >{UNIT}.d/mine.conf
systemctl daemon-reload; systemctl restart --no-block etcd; sleep 3"""
# Writes a drop-in that discards the unit's `ExecStartPre` commands.
CLEAR_START_PRE = f"mkdir -p {UNIT}.d; printf '[Service]\\nExecStartPre=\\n' >{UNIT}.d/mine.conf"
HIDE_DATA_ON_MOUNT = f"""mv {DATA} /srv/disk; mkdir {DATA}
printf '[Mount]\\nWhat=/srv/disk\\nWhere={DATA}\\nType=none\\nOptions=bind\\n' >/etc/systemd/system/var-lib-etcd.mount
systemctl daemon-reload; systemctl start etcd; systemctl stop var-lib-etcd.mount; sleep 2"""
"""Moves a stopped member's data to a separate mount and then unmounts it, which also stops etcd."""
REMOVE_MOUNT = f"""systemctl stop etcd var-lib-etcd.mount; rm /etc/systemd/system/var-lib-etcd.mount; systemctl daemon-reload
rmdir {DATA}; mv /srv/disk {DATA}; systemctl start etcd"""
"""Undoes HIDE_DATA_ON_MOUNT."""


def assert_key_kept(lab: Lab) -> None:
    assert [drive.get(node, "precious") for node in lab.nodes] == ["kept"] * len(lab.nodes)


def test_wrong_data_path_or_unmounted_disk_needs_no_replacement(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    first, _, third = lab3.nodes
    drive.put(first, "precious", "kept")
    before = member_ids(lab3)

    # The unit names a wrong data directory.
    for data_dir, nodes in (("/srv/etcd", [third]), ("/srv/etcd", lab3.nodes), (f"{DATA}/default", [third])):
        each(nodes, lambda node, data_dir=data_dir: execute(node, SET_DATA_DIR, data_dir))
        assert data_dir in status_advice(lab3)
        assert follow(lab3) == ["deploy"]

    # A drop-in names a wrong one.
    execute(third, DIR_DROP_IN)
    assert follow(lab3) == [f"sudo mv {UNIT}.d/mine.conf {UNIT}.d/mine.conf.off", "deploy"]

    # The data's disk is not mounted.
    drive.stop_members(third)
    execute(third, HIDE_DATA_ON_MOUNT)
    assert follow(lab3)[0].endswith(" start var-lib-etcd.mount")
    execute(third, REMOVE_MOUNT)

    assert member_ids(lab3) == before
    assert_key_kept(lab3)


@pytest.mark.parametrize("drop_in", [":", CLEAR_START_PRE], ids=["guarded", "unguarded"])
def test_members_sent_to_an_empty_directory_start_no_empty_cluster(lab3: Lab, drop_in: str) -> None:
    """With `ExecStartPre=` cleared, nothing checks the marker, which shows that the host has had a member.

    So no setting that is left from the first start may still say `initial-cluster-state=new`.
    """
    drive.deploy(lab3)
    drive.put(lab3.nodes[0], "precious", "kept")
    drive.stop_members(*lab3.nodes)
    each(lab3.nodes, lambda node: execute(node, drop_in))
    each(lab3.nodes, lambda node: execute(node, SET_DATA_DIR, f"{DATA}/default"))
    assert drive.run(lab3, "health").code != 0
    assert f"{DATA}/default" in status_advice(lab3)
    assert follow(lab3) == ["deploy"]
    assert_key_kept(lab3)


def test_no_member_joins_empty_from_a_drop_ins_wrong_data_path(lab3: Lab) -> None:
    """The advice moves the drop-ins away, but systemd still uses what it has loaded."""
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "precious", "kept")
    before = member_ids(lab3)
    drive.stop_members(*lab3.nodes)
    each(
        lab3.nodes,
        lambda node: execute(node, DIR_DROP_IN.replace("/srv/etcd", f"{DATA}/default")),
    )

    move = f"mv {UNIT}.d/mine.conf {UNIT}.d/mine.conf.off"
    assert status_advice(lab3).count(f"`sudo {move}`") == len(lab3.nodes)
    each(lab3.nodes, lambda node: execute(node, move))
    drive.deploy(lab3)
    assert member_ids(lab3) == before
    assert_key_kept(lab3)


def test_deploy_restores_a_replaced_members_deleted_config_directory(lab3: Lab) -> None:
    """A replaced member's ID cannot be computed as for a first start, so it must be read from its log."""
    lab = lab3
    saved_cluster.restore(lab)
    third = lab.nodes[2]
    drive.must(lab, "replace-node", "--name", "n3", "--confirm", lab.name)
    before = member_ids(lab)

    execute(third, "rm -r /etc/etcd")
    rows = drive.run(lab, "check", "-o", "json").json()["result"]
    network = " ".join(row["message"] for row in rows if row["check"] == "network")
    assert "`deploy`" in network
    assert "`ss -ltnp`" not in network  # that advice would blame another machine or process
    for nodes in ([], lab.nodes):  # first only n3 lacks the directory, and then all nodes do
        each(nodes, lambda node: execute(node, "rm -r /etc/etcd"))
        assert follow(lab) == ["deploy"]
        assert json.loads(execute(third, "cat /etc/etcd/identity"))["member_id"] == before["n3"]
    assert member_ids(lab) == before
