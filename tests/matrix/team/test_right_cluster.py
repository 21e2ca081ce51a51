"""A task checks that it has the right cluster, although its folder has missed a recovery or a move.

`old` is a copy of the operator's folder from before that change.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import declared_clients, drive, folders, saved_cluster
from tests.cluster.folders import assert_refused, run_with_confirm

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

COUNTING = ("confirmed", "not-compared")


def backups_that_count(lab):
    (store,) = drive.run(lab, "backup.list", "-o", "json").json()["stores"]
    return [backup["name"] for backup in store["backups"] if backup["agreement"]["verdict"] in COUNTING]


def assert_names_the_recovery(text):
    assert all(value in text for value in ("n2", "n3", "recover")), text


def first_advice(lab):
    status = drive.run(lab, "status", "-o", "json").json()
    return status["advice_codes"][0], status["advice"][0]


def assert_backup_does_not_count(lab, *flags):
    before = backups_that_count(lab)
    done = drive.ends(lab, exit_codes.FAILED, "backup", *flags)
    assert_names_the_recovery(done.json()["agreement"]["why"])
    assert backups_that_count(lab) == before


def test_members_that_a_recovery_left_out_are_not_taken_for_the_cluster(lab3, tmp_path):
    n1, n2, n3 = lab3.nodes
    declared_clients.declare(lab3, auth=True)
    drive.deploy(lab3)
    old = folders.copy(lab3, tmp_path / "old")
    drive.must(old, "backup")
    drive.stop_members(n2, n3)
    drive.list_only_nodes(lab3, "n1")
    run_with_confirm(lab3, "recover", "--node", "n1")
    drive.put(n1, "/after", "the recovery")
    users = declared_clients.users(n1)
    assert "etcdctl-n2" not in users

    # While the others are down, the old folder gives them no users in the recovered cluster.
    assert drive.run(old, "deploy", "-y").code == exit_codes.REFUSED
    assert declared_clients.users(n1) == users
    drive.stop_members(n1)
    assert drive.run(old, "start", "-y").code == exit_codes.REFUSED

    execute(n3, "systemctl start --no-block etcd")
    for node in (n1, n2, n3):
        execute(node, "systemctl start etcd")
    assert_backup_does_not_count(old)
    assert_backup_does_not_count(old, "--node", "n2", "--accept")
    with drive.assert_untouched(lab3, but="/var/lib/etcd/member"):
        for words in (("deploy", "-y"), ("deploy", "--dry-run"), ("compact", "--revision", "2", "-y")):
            assert_names_the_recovery(assert_refused(old, "several-clusters", *words)["error"])
    assert declared_clients.users(n1) == users
    code, advice = first_advice(old)
    assert code == "several-clusters"
    assert_names_the_recovery(advice)

    # Now only the members that were left out answer.
    drive.stop_members(n1)
    assert_backup_does_not_count(old)
    code, advice = first_advice(old)
    assert code == "several-clusters"
    assert "`replace-node --name n1`" in advice
    assert_refused(old, "gives-up-writes", "replace-node", "--name", "n1", "--confirm", lab3.name)

    # The advised repair runs, and backups count beside the stopped members.
    execute(n1, "systemctl start etcd")
    for node in (n2, n3):
        execute(node, "systemctl disable --now etcd")
    drive.list_only_nodes(lab3, "n1", "n2")
    drive.must(lab3, "backup")
    run_with_confirm(lab3, "replace-node", "--name", "n2")
    assert drive.get(n2, "/after") == "the recovery"


START_AS_STRANGER = """systemctl stop etcd; cd /var/lib/etcd; mv member /root/member
/usr/local/bin/etcdutl snapshot restore /root/member/snap/db --skip-hash-check --data-dir /root/other --name n3 \
  --initial-cluster "n3=https://$1:2380" --initial-advertise-peer-urls "https://$1:2380" 2>&1
mv /root/other/member .; chown -R etcd: member; systemctl start etcd"""


def test_a_strangers_etcd_on_one_host_is_no_second_history(lab3):
    n1, n2, n3 = lab3.nodes
    saved_cluster.restore(lab3)
    execute(n3, START_AS_STRANGER, n3.address)
    drive.put(n3, "/whose", "a stranger's")
    drive.put(n1, "/whose", "ours")

    assert drive.document(lab3, "backup")["node"] in ("n1", "n2")
    counting = backups_that_count(lab3)
    assert len(counting) == 1

    # Without our quorum, the stranger's must not stand in for it.
    drive.stop_members(n2)
    assert drive.run(lab3, "backup").code != 0
    assert backups_that_count(lab3) == counting

    execute(n2, "systemctl start etcd")
    drive.stop_members(n3)
    run_with_confirm(lab3, "replace-node", "--name", "n3")
    assert drive.get(n3, "/whose") == "ours"


def test_after_a_move_the_old_inventory_is_called_outdated(lab3, tmp_path):
    n3 = lab3.node("n3")
    saved_cluster.restore(lab3)
    new = n3.address.rpartition(".")[0] + ".220"
    known = lab3.known_hosts.read_text("utf-8")
    host_keys = (line for line in known.splitlines(keepends=True) if n3.address in line)
    lab3.known_hosts.write_text(known + "".join(host_keys).replace(n3.address, new), "utf-8")
    old = folders.copy(lab3, tmp_path / "old")
    execute(n3, 'ip addr add "$1/24" dev eth0', new)
    try:
        # An address that no run has left is a wish to move, in whichever folder.
        wish = folders.copy(lab3, tmp_path / "wish", "*.jsonl")
        drive.edit_node(wish, "n3", f"{{host: {n3.address}, address: {new}}}")
        assert "new-address" in drive.run(wish, "status", "-o", "json").json()["advice_codes"]

        drive.must(lab3, "readdress", "-y", "--name", "n3", "--address", new)
        assert drive.document(lab3, "status")["advice"] == []

        status = drive.run(old, "status", "-o", "json").json()
        assert status["advice_codes"][0] == "inventory-outdated", status["advice"]
        assert "nodes.n3" in status["advice"][0]
        assert "`readdress" not in str(status["advice"])
        assert "`readdress" not in drive.run(old, "members").out
    finally:
        execute(n3, 'ip addr del "$1/24" dev eth0', new)
