"""The last release is killed in one change after another. This checkout reports each change, and finishes it.

The killed run's journal is lost, so only the hosts show the change. The key `precious` shows which data is in use.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes, released
from tests.cluster import compatibility, drive, folders, invariants
from tests.cluster.compatibility import MEMBER_REMOVED, MOVED_ASIDE, SERVING, STARTED, STOPPED, Former

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.preinstalled,
    pytest.mark.parametrize("former", [released.LAST], indirect=True),
]


@pytest.fixture
def old(lab3, former):
    old = Former(lab3, former)
    old.change("deploy")
    drive.put(lab3.nodes[0], "precious", "kept")
    return old


def kill(old, step, command, code):
    """Kill the release after this step. `status` must then give the code."""
    old.kill_after(step, command)
    journal_path(old.lab.inventory).unlink()
    drive.ends(old.lab, 0, "status", codes=code)


def finish(lab, command, precious):
    """Run a command. Then exactly the lab's nodes vote, each has this value, and nothing is left to do."""
    folders.run_with_confirm(lab, *command.split())
    assert set(invariants.member_list(lab.nodes[0])) == {node.name for node in lab.nodes}
    assert {drive.get(node, "precious") for node in lab.nodes} == {precious}
    assert compatibility.advice_codes(lab) == []


def test_killed_restores_undo_and_recovery_are_ended(old):
    lab = old.lab
    restore = f"restore --from {old.run('backup -o json').json()['name']}"
    drive.put(lab.nodes[0], "precious", "later")

    kill(old, STOPPED, restore, "restore-unfinished")
    with drive.assert_untouched(lab):
        drive.ends(lab, exit_codes.REFUSED, "deploy", "-y", codes="restore-unfinished")
    finish(lab, "start", precious="later")

    kill(old, SERVING, restore, "restore-unfinished")
    drive.put(lab.nodes[0], "precious", "meanwhile")
    finish(lab, restore, precious="meanwhile")

    kill(old, MOVED_ASIDE, "restore --undo", "restore-unfinished")
    finish(lab, "restore --undo", precious="later")

    for node in lab.nodes[1:]:
        execute(node, "systemctl stop etcd; rm -r /var/lib/etcd/member")
    kill(old, MOVED_ASIDE, "recover", "restore-unfinished")
    finish(lab, "recover", precious="later")
    drive.assert_converged(lab)


def test_killed_replacement_removal_and_addition_are_finished(old):
    lab = old.lab
    before = compatibility.member_ids(lab)
    kill(old, MEMBER_REMOVED, "replace-node --name n3", "member-change-unfinished")
    finish(lab, "replace-node --name n3", precious="kept")
    assert drive.changed_paths(before, compatibility.member_ids(lab)) == {"n3"}

    kill(old, MEMBER_REMOVED, "remove-node --name n3", "member-change-unfinished")
    folders.run_with_confirm(lab, "remove-node", "--name", "n3")
    assert set(compatibility.member_ids(lab)) == {"n1", "n2"}
    assert drive.pids(lab)["n3"] == 0

    drive.list_only_nodes(lab, "n1", "n2", "n3")
    kill(old, STARTED, "add-node", "member-change-unfinished")
    compatibility.await_learner(lab, "n3")
    with_learner = compatibility.member_ids(lab)
    finish(lab, "add-node", precious="kept")
    assert compatibility.member_ids(lab) == with_learner
    drive.assert_converged(lab)
