"""A client keeps a host that leaves the cluster, and `status` says what a killed task has not yet done for the clients.

`clients.declare` writes the inventory's `auth` and `clients`, and `clients.ask` runs etcdctl with the files that a client
was given. `follow` runs the advice of `status` until none is left, and returns the commands.
"""

import pytest

from tests import exit_codes
from tests.cluster import declared_clients as clients
from tests.cluster import drive, folders
from tests.cluster.compatibility import advice_codes
from tests.cluster.follow_advice import follow
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.timeout(900)]

WEB = {"kind": "gateway", "hosts": ["n1"], "prefix": "/app/", "reload": "true"}


def test_a_client_keeps_the_hosts_of_a_replaced_and_of_a_removed_node(lab_factory):
    lab = lab_factory(nodes=4)
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    clients.declare(lab, app={"hosts": ["n1", "n2", "n3"]})
    drive.deploy(lab)
    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
    replaced = drive.must(lab, "replace-node", "--name", "n3", "--with", "n4", "-y")
    assert "clients.app.hosts" in replaced.commands
    folders.run_with_confirm(lab, "remove-node", "--name", "n2")
    endpoints = ",".join(f"https://{lab.node(name).address}:2379" for name in ("n1", "n4"))
    for name in ("n1", "n2", "n3"):
        assert clients.read(lab, lab.node(name), "app", "endpoints") == endpoints
    assert drive.run(lab, "plan").code == 0


def test_the_advice_in_an_outdated_folder_ends_a_killed_restore(lab_factory, tmp_path):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    clients.declare(lab, auth=False, web=WEB)
    drive.deploy(lab)
    drive.must(lab, "backup")
    clients.declare(lab, auth=True, web=WEB)
    folders.run_with_confirm(lab, "deploy")
    # A colleague's copy of the folder, which misses the new passwords.
    outdated = folders.copy(lab, tmp_path / "colleague")
    drive.must(lab, "rotate-certs", "--passwords", "-y")
    words = ("restore", "--from", "latest", "--confirm", lab.name)
    # Kill the restore when the backup's data, which is from before auth, already serves.
    kill_point = ("all", "record * that the data is in place", "after")  # a step's title
    killed = drive.run(lab, *kill_point, *words, program=PROGRAM_KILLED_AT)
    assert killed.code == KILLED, killed

    assert {"restore-unfinished", "auth-off", "store-outdated"} <= set(advice_codes(outdated))
    started = drive.run(outdated, "start", "-y")
    assert started.code == exit_codes.FAILED, started
    drive.assert_line(started, "`certs.restore --from-hosts")
    drive.must(outdated, "certs.restore", "--from-hosts")
    assert follow(outdated) == ["start"]
    auth_is_on, _ = clients.auth_state(node)
    assert auth_is_on
    assert clients.ask(lab, node, "web", "put", "/app/a", "1") == "OK"
