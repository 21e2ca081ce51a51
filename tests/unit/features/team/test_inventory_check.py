"""Which changes of a colleague a task would revert, if it ran from a folder with an old inventory.

An `OperatorFolder` is one operator's inventory and certificate store. All folders use the same hosts, and each host has a
*change record* of the applied values. A revert *changes access* if it takes away TLS, auth or a client's rights, or lets a
removed client back in. Such a revert needs the cluster's name.
"""

import shutil

import pytest

from etcdctl_remote.features.team.inventory_check import moved_elsewhere, reverted_by_task, unseen_changes
from tests.unit.features.team.team import DEPLOY, NODES, RENEW, deployed_folder

APP = {"clients": {"app": {"prefix": "/a/"}}}
WIDER = {"clients": {"app": {"prefix": ["/a/", "/b/"]}}}
READER = {"clients": {"app": {"prefix": "/a/", "access": "read"}}}


def reverted_keys(folder, policy=DEPLOY):
    """Return the inventory keys that a task would revert, each with whether that changes access."""
    return {
        each.key: each.changes_access for each in reverted_by_task(policy, unseen_changes(folder.session()))
    }


@pytest.mark.parametrize(
    ("before", "after", "by_deploy", "by_renewal"),
    [
        # The inventory changes from `before` to `after`. The two others are `reverted_keys` of a folder that has `before`.
        ({}, {"settings": {"snapshot-count": 7}}, {"settings.snapshot-count": False}, {}),
        ({}, {"auth": False}, {"auth": False}, {}),
        ({"tls": {"clients": "both"}}, {}, {"tls.clients": True}, {}),
        ({}, APP, {"clients.app": True}, {}),
        (APP, WIDER, {"clients.app": True}, {}),
        (READER, APP, {"clients.app": True}, {}),
        (WIDER, APP, {"clients.app": False}, {}),  # the revert takes no right away
        (APP, {}, {"clients.app": True}, {}),
    ],
)
def test_only_the_folder_that_never_had_the_value_reverts_it(tmp_path, before, after, by_deploy, by_renewal):
    first = deployed_folder(tmp_path, **before)
    old = first.copy("b")
    first.write_inventory(**after).deploy()

    assert reverted_keys(old) == by_deploy
    assert reverted_keys(old, RENEW) == by_renewal
    # The first folder had the applied value, so going back is deliberate there.
    assert reverted_keys(first.write_inventory(**before)) == {}


def test_a_task_with_nothing_to_do_sees_a_change_only_with_the_new_inventory(tmp_path):
    """Once a folder has run a task with the new inventory, going back to the old one is deliberate."""
    first = deployed_folder(tmp_path)
    other = first.copy("b")
    first.write_inventory(**APP).deploy()
    for inventory, reverted in (({}, {"clients.app": True}), (APP, {})):
        with other.write_inventory(**inventory).recording_change():
            pass  # a task with nothing to do
        assert reverted_keys(other.write_inventory()) == reverted


def test_only_an_address_that_the_node_has_left_is_outdated(tmp_path):
    first = deployed_folder(tmp_path)
    old = first.copy("b", "*.jsonl")  # without the journal
    first.write_inventory(nodes=NODES | {"n3": "192.0.2.30"}).deploy()
    shutil.rmtree(old.path / "certs")
    shutil.copytree(first.path / "certs", old.path / "certs", symlinks=True)

    assert list(moved_elsewhere(old.session())) == ["n3"]
    assert reverted_keys(old.write_inventory(nodes=NODES | {"n3": "192.0.2.31"})) == {}
    assert moved_elsewhere(first.write_inventory().session()) == {}  # there, moving back is deliberate
    assert "192.0.2" not in first.node_file("n1").read_text()


def test_the_record_has_no_private_value(tmp_path):
    private = {"service": {"Environment": "KEY=hunter2"}, "clients": {"app": {"prefix": "/hunter2/"}}}
    first = deployed_folder(tmp_path, **private)
    record = first.node_file("n1").read_text()  # n1's change record
    assert "clients.app" in record
    assert "hunter2" not in record
    assert first.unchecked_session().certs.load().token not in record
