"""After a run is killed, `status` says how to continue, and that advice completes the intended change.

`run_and_kill(lab, 2, "after", …)` kills a task after step 2, counted from 0. `PROGRAM_KILLED_AT` takes a step's title.
`follow_advice.follow` runs `status` and each advised command until the cluster is healthy, and returns those commands.
"""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from etcdctl_remote.plan.journal_entries import journal_path as journal_beside
from tests import exit_codes
from tests.cluster import drive, follow_advice, saved_cluster
from tests.cluster.follow_advice import advice_with
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.cluster.rotation_killed import run_and_kill

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

OFF_THE_LIST = 2
"""The index of the step of a removal after which the member is no longer in the member list."""
MOVED_ASIDE = 4
"""The index of the step of a removal after which the member's data is moved aside, and that is recorded."""


def test_advice_finishes_a_killed_removal(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "precious", "kept")
    removal = ("remove-node", "--name", "n3", "-y", "--confirm", lab3.name)
    assert run_and_kill(lab3, OFF_THE_LIST, "after", *removal).code == KILLED
    command = follow_advice.next_command(drive.document(lab3, "status")["advice"], lab3)
    assert command is not None
    assert command.text == "remove-node --name n3"
    drive.must(lab3, *removal)
    drive.list_only_nodes(lab3, "n1", "n2", "n3")  # put n3 back into the inventory
    assert follow_advice.follow(lab3) == ["add-node --name n3"]

    # Kill a second removal later on. This time the operator keeps the node, and `replace-node` ends the removal.
    assert run_and_kill(lab3, MOVED_ASIDE, "after", *removal).code == KILLED
    status = drive.document(lab3, "status")
    assert status["advice"] == [advice_with(status, "member-change-unfinished", "`remove-node --name n3`")]
    drive.must(lab3, "replace-node", "--name", "n3", "-y")
    assert follow_advice.follow(lab3) == []
    assert {drive.get(node, "precious") for node in lab3.nodes} == {"kept"}
    assert nodes_with_note(lab3) == []


def test_killed_replacement_is_finished_without_the_journal(lab3: Lab) -> None:
    """The host records the unfinished replacement, so another computer can finish it and keep the new member."""
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "precious", "kept")
    replacement = ("replace-node", "--name", "n3", "-y", "--confirm", lab3.name)
    old_id = member_id(lab3, "n3")
    # Kill the run once this step is done.
    kill_point = ("all", "start etcd", "after")
    assert drive.run(lab3, *kill_point, *replacement, program=PROGRAM_KILLED_AT).code == KILLED
    journal_beside(lab3.inventory).unlink()
    status = drive.document(lab3, "status")
    assert status["advice"][0] == advice_with(status, "member-change-unfinished", "`replace-node --name n3`")
    new_id = member_id(lab3, "n3")
    assert new_id != old_id

    # Kill the rerun after its last change. Only the note on the host is left, which the third run removes.
    kill_point = ("all", "promote n3 to a voter", "after")  # a step's title
    assert drive.run(lab3, *kill_point, *replacement, program=PROGRAM_KILLED_AT).code == KILLED
    journal_beside(lab3.inventory).unlink()
    assert nodes_with_note(lab3) == ["n3"]
    assert drive.document(lab3, *replacement)["stages"] == []
    assert member_id(lab3, "n3") == new_id
    assert nodes_with_note(lab3) == []
    assert follow_advice.follow(lab3) == []
    assert {drive.get(node, "precious") for node in lab3.nodes} == {"kept"}


def member_id(lab: Lab, name: str) -> str:
    return next(row["id"] for row in drive.document(lab, "members")["members"] if row["node"] == name)


def nodes_with_note(lab: Lab) -> list[str]:
    """Return the names of the nodes that have the note of an unfinished change."""
    script = "ls /var/lib/etcdctl-remote/member-change 2>/dev/null || :"
    return [node.name for node in lab.nodes if execute(node, script)]


def test_advice_resolves_an_unfinished_restore_with_missing_certificates(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    drive.put(lab3.nodes[0], "before", "kept")
    # Each host loses its certificates, and gets the record of a restore that has begun and not finished.
    break_host = (
        "systemctl stop etcd; rm -r /etc/etcd/pki; echo 20261121T050000 restore >/etc/etcd/before-restore"
    )
    for node in lab3.nodes:
        execute(node, break_host)

    # `start` refuses and asks for `deploy`. `deploy` refuses too, and prints the way out.
    assert "deploy" in drive.ends(lab3, exit_codes.REFUSED, "start", "-y").commands
    refused = drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", codes="restore-unfinished")
    (command,) = re.findall(r"`sudo (mv [^`]+)`", refused.err)

    # Move the record aside with the printed command. Then `deploy` works.
    for node in lab3.nodes:
        execute(node, command)
    drive.deploy(lab3)
    assert {drive.get(node, "before") for node in lab3.nodes} == {"kept"}
    for node in lab3.nodes:
        execute(node, "rm /etc/etcd/before-restore.aside")
