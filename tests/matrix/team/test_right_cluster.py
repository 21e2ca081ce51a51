"""A task checks that it has the right cluster, although its folder has missed a recovery.

`old` is a copy of the operator's folder from before that change.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import declared_clients, drive, folders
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
