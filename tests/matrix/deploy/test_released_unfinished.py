"""A released version was killed in the middle of a change. This version reports the change, and finishes it.

The killed run's journal is lost, so only the records that it wrote on the hosts show the change.

`former` is the released version. The key `precious` shows which data is in use: `assert_finished` asserts its value on
every member, and that nothing is left to do.
"""

from contextlib import contextmanager

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes, released
from tests.cluster import adopting, attached, compatibility, drive, folders, installers, invariants
from tests.cluster.compatibility import MOVED_ASIDE, STARTED, STOPPED, SWITCHED, advice_codes, assert_finished
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.lab.fixture_types import NEWEST

pytestmark = [pytest.mark.cluster, pytest.mark.parametrize("former", released.since("0.5.0"), indirect=True)]

RESTORE = "restore --from latest"
UNDO = "restore --undo"
REPLACE = "replace-node --name n3"
# Titles of steps, like STOPPED, MOVED_ASIDE, SWITCHED and STARTED. `*` matches any text.
MEMBER_REMOVED = "remove n3 *"
PUT_BACK = "put * back in its place"
# The tool that has installed the attached cluster.
OWNER = INSTALLERS["how-to"]


def kill(lab, former, step, command):
    """Run a command with the released version, kill it after this step, and delete its journal."""
    compatibility.kill_after(lab, former, step, *command.split(), "--confirm", lab.name)
    journal_path(lab.inventory).unlink()


def finish(lab, command):
    """Run a command with the consent that it needs: `-y` for `start`, and `--confirm` for the others."""
    consent = ("-y",) if command == "start" else ("--confirm", lab.name)
    drive.must(lab, *command.split(), *consent)


@pytest.fixture
def version():
    """The version of etcd. A test can override it with a parameter."""
    return NEWEST


@pytest.fixture
def deployed(lab_factory, former, version):
    """A cluster of the released version. `precious` was `kept` in its backup, and is `later` now."""
    lab3 = lab_factory(version=version)
    program = compatibility.program(former)
    drive.must(lab3, "deploy", "-y", program=program)
    drive.put(lab3.nodes[0], "precious", "kept")
    drive.must(lab3, "backup", program=program)
    drive.put(lab3.nodes[0], "precious", "later")
    return lab3


@pytest.mark.preinstalled
@pytest.mark.parametrize(
    ("step", "command", "precious"),
    [
        (STOPPED, "start", "later"),  # the old data is still in place
        (SWITCHED, "start", "kept"),  # the backup's data is in place
        (MOVED_ASIDE, UNDO, "later"),
    ],
)
def test_killed_restore_blocks_a_deploy_until_it_is_ended(deployed, former, step, command, precious):
    kill(deployed, former, step, RESTORE)
    assert "restore-unfinished" in advice_codes(deployed)
    with drive.assert_untouched(deployed):
        drive.assert_fails(deployed, exit_codes.REFUSED)
    finish(deployed, command)
    assert_finished(deployed, precious)


@pytest.mark.preinstalled
def test_repeated_restore_keeps_the_writes_since_the_kill_and_can_be_undone(deployed, former):
    kill(deployed, former, STARTED, RESTORE)
    execute(deployed.nodes[0], "etcdctl.sh put precious meanwhile --command-timeout=60s")
    assert "restore-unfinished" in advice_codes(deployed)
    assert drive.run(deployed, "restart", "-y").code == exit_codes.REFUSED
    finish(deployed, RESTORE)
    assert_finished(deployed, "meanwhile")
    finish(deployed, UNDO)
    assert_finished(deployed, "later")


@pytest.mark.preinstalled
@pytest.mark.parametrize(("version", "step"), [(NEWEST, MOVED_ASIDE), ("3.4.23", PUT_BACK)])
def test_killed_undo_is_finished(deployed, former, step):
    """etcd 3.4.23 cannot raise revisions, so there the undo renames the old data back, and records that differently."""
    folders.run_with_confirm(deployed, *RESTORE.split(), program=compatibility.program(former))
    kill(deployed, former, step, UNDO)
    assert "restore-unfinished" in advice_codes(deployed)
    finish(deployed, UNDO)
    assert_finished(deployed, "later")


@pytest.mark.preinstalled
def test_killed_recovery_is_finished(deployed, former):
    for node in deployed.nodes[1:]:
        execute(node, "systemctl stop etcd; rm -r /var/lib/etcd/member")
    kill(deployed, former, MOVED_ASIDE, "recover")
    assert "restore-unfinished" in advice_codes(deployed)
    finish(deployed, "recover")
    assert_finished(deployed, "later")


@pytest.mark.preinstalled
def test_replacement_killed_without_the_old_member_is_finished(deployed, former):
    before = compatibility.member_ids(deployed)
    kill(deployed, former, MEMBER_REMOVED, REPLACE)
    assert "member-change-unfinished" in advice_codes(deployed)
    finish(deployed, REPLACE)
    # `changed_paths` compares any two dicts: only n3 has a new ID.
    assert drive.changed_paths(before, compatibility.member_ids(deployed)) == {"n3"}
    assert_finished(deployed, "later")


@pytest.mark.preinstalled
def test_replacement_killed_after_the_promotion_keeps_the_new_member_once(deployed, former):
    """Only the host's record tells the new voter from the old one, so the first rerun must keep that voter.

    It must also delete the record, or n3 could never be replaced again. The second rerun shows that.
    """
    kill(deployed, former, "promote n3 to a voter", REPLACE)
    promoted = compatibility.member_ids(deployed)
    finish(deployed, REPLACE)
    assert compatibility.member_ids(deployed) == promoted
    finish(deployed, REPLACE)
    assert drive.changed_paths(promoted, compatibility.member_ids(deployed)) == {"n3"}
    assert_finished(deployed, "later")


@pytest.mark.preinstalled
def test_killed_removal_and_killed_addition_are_finished(deployed, former):
    removal = "remove-node --name n3"
    kill(deployed, former, MEMBER_REMOVED, removal)
    assert "member-change-unfinished" in advice_codes(deployed)
    finish(deployed, removal)
    assert list(yaml.safe_load(deployed.inventory.read_text())["nodes"]) == ["n1", "n2"]
    assert set(invariants.member_list(deployed.nodes[0])) == {"n1", "n2"}
    assert drive.pids(deployed)["n3"] == 0  # its etcd is stopped

    drive.list_only_nodes(deployed, "n1", "n2", "n3")
    assert "member-change-unfinished" not in advice_codes(deployed)
    compatibility.kill_after(deployed, former, STARTED, "add-node", "-y")
    compatibility.await_learner(deployed, "n3")
    members = compatibility.member_ids(deployed)
    roles = {row["node"]: row["role"] for row in drive.document(deployed, "status")["members"]}
    assert roles["n3"] == "learner"
    # 0.5.0 did not record an addition.
    expected = "learner" if former.version == "0.5.0" else "member-change-unfinished"
    assert expected in advice_codes(deployed)
    drive.must(deployed, "add-node", "-y")
    assert compatibility.member_ids(deployed) == members
    assert_finished(deployed, "later")


@contextmanager
def attached_by_released_version(lab, former, folder):
    """Like the fixture `deployed`, for another tool's cluster. Afterwards, assert that this tool's files are unchanged."""
    program = compatibility.program(former)
    with installed_cluster(lab, OWNER, folder):
        adopting.attach(lab, program=program)
        drive.must(lab, "backup", program=program)
        installers.etcdctl(lab.nodes[0], OWNER, "put", "precious", "later")
        before = attached.owners_files(lab)
        yield
        attached.await_healthy(lab)
        assert attached.owners_files(lab) == before


def attached_values(lab):
    return {installers.etcdctl(node, OWNER, "get", "precious").split()[-1] for node in lab.nodes}


@pytest.mark.parametrize(("command", "precious"), [(RESTORE, "kept"), (UNDO, "later")])
def test_killed_restore_of_an_attached_cluster_is_ended(lab3, former, tmp_path, command, precious):
    with attached_by_released_version(lab3, former, tmp_path):
        kill(lab3, former, MOVED_ASIDE, RESTORE)
        assert "restore-unfinished" in advice_codes(lab3)
        folders.assert_refused(lab3, "restore-unfinished", "defrag", "-y")
        finish(lab3, command)
        assert attached_values(lab3) == {precious}


def test_killed_replacement_in_an_attached_cluster_is_finished(lab3, former, tmp_path):
    with attached_by_released_version(lab3, former, tmp_path):
        before = compatibility.member_ids(lab3)
        kill(lab3, former, MOVED_ASIDE, REPLACE)
        assert "member-change-unfinished" in advice_codes(lab3)
        finish(lab3, REPLACE)
        assert drive.changed_paths(before, compatibility.member_ids(lab3)) == {"n3"}
        assert attached_values(lab3) == {"later"}
