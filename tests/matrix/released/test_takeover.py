"""This checkout takes over a cluster from the last release, which is `old`. `tests/stored/` has all releases."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes, released
from tests.cluster import adopting, attached, compatibility, drive, folders, installers
from tests.cluster import declared_clients as clients
from tests.cluster.compatibility import MOVED_ASIDE, Former

pytestmark = [pytest.mark.cluster, pytest.mark.parametrize("former", [released.LAST], indirect=True)]

OWNER = installers.INSTALLERS["kubespray"]
"""The other tool. Its cluster begins with the key `precious`, whose value is "kept"."""


def test_members_clients_and_auth_stay_as_they_are_and_the_backup_is_restored(lab3, former):
    """Here the release also installs etcd itself."""
    n1 = lab3.nodes[0]
    old = Former(lab3, former)
    execute(n1, "touch /srv/reloads")
    app = {"hosts": ["n1"], "prefix": "/app/", "reload": "echo reloaded >>/srv/reloads"}
    clients.declare(lab3, auth=True, app=app, web={**app, "kind": "gateway"})
    old.change("deploy")
    drive.put(n1, "/app/precious", "kept")
    old.run("backup")

    before = clients.auth_state(n1), execute(n1, "cat /srv/reloads")
    compatibility.deploy_without_restart(lab3)
    assert (clients.auth_state(n1), execute(n1, "cat /srv/reloads")) == before

    drive.must(lab3, "rotate-certs", "--passwords", "-y")
    drive.put(n1, "/app/precious", "later")
    folders.run_with_confirm(lab3, "restore", "--from", "latest")
    for name in ("app", "web"):
        assert clients.ask(lab3, n1, name, "get", "/app/precious") == "kept"
    assert clients.auth_state(n1)[0]
    drive.assert_converged(lab3)


def test_adopted_cluster_needs_no_restart_and_is_given_back(lab3, former, tmp_path):
    old = Former(lab3, former)
    with installers.installed_cluster(lab3, OWNER, tmp_path):
        assert adopting.inspect_hosts(lab3, program=old.program).code == 0
        before = adopting.files(lab3)
        old.change("adopt")

        compatibility.deploy_without_restart(lab3)
        drive.must(lab3, "adopt", "--undo", "-y")
        assert adopting.managers(lab3, OWNER) == ["theirs"] * 3
        assert adopting.files(lab3) == before


def test_killed_changes_of_an_attached_cluster_are_finished_and_undone(lab3, former, tmp_path):
    old = Former(lab3, former)

    def values():
        return {installers.etcdctl(node, OWNER, "get", "precious").split()[-1] for node in lab3.nodes}

    with installers.installed_cluster(lab3, OWNER, tmp_path):
        adopting.attach(lab3, program=old.program)
        old.run("backup")
        installers.etcdctl(lab3.nodes[0], OWNER, "put", "precious", "later")
        owners_files = attached.owners_files(lab3)

        before = compatibility.member_ids(lab3)
        old.kill_after(MOVED_ASIDE, "replace-node --name n3")
        drive.ends(lab3, 0, "status", codes="member-change-unfinished")
        folders.run_with_confirm(lab3, "replace-node", "--name", "n3")
        assert drive.changed_paths(before, compatibility.member_ids(lab3)) == {"n3"}

        colleague = folders.copy(lab3, tmp_path / "colleague")
        old.kill_after(MOVED_ASIDE, "restore --from latest")
        drive.ends(lab3, exit_codes.REFUSED, "defrag", "-y", codes="restore-unfinished")
        folders.run_with_confirm(lab3, "restore", "--from", "latest")
        assert values() == {"kept"}

        attached.await_healthy(colleague)  # only the hosts' record leads from its cluster ID to the new one
        folders.run_with_confirm(lab3, "restore", "--undo")
        assert values() == {"later"}
        assert attached.owners_files(lab3) == owners_files
