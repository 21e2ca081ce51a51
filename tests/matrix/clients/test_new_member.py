"""Applications are declared, auth is turned on, and both last through a change of members and a restore.

`clients.declare` writes the inventory's `auth` and `clients`, and `clients.ask` runs etcdctl with the files that a client
was given. `app` logs in with its certificate, and `pg` with a password.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import declared_clients as clients
from tests.cluster import drive

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_clients_get_their_files_and_keep_their_access(lab_factory):
    lab = lab_factory(nodes=2)
    n1, n2 = lab.nodes
    drive.list_only_nodes(lab, "n1")
    declared = {
        "app": {
            "hosts": ["n1"],
            "prefix": "/app/",
            "reload": "echo x >>/run/reloads",
            "ready": "test -s /run/reloads",
        },
        "pg": {
            "kind": "gateway",
            "hosts": {"db": n2.address},
            "group": "ops",
            "prefix": "/service/",
            "access": "read",
        },
    }
    clients.declare(lab, auth=True, **declared)
    drive.deploy(lab)
    drive.assert_converged(lab)
    auth_is_on, _ = clients.auth_state(n1)
    assert auth_is_on
    assert clients.ask(lab, n1, "app", "put", "/app/a", "1") == "OK"
    assert "permission denied" in clients.ask(lab, n1, "app", "put", "/service/a", "1")
    # With auth on, only root may read the key of our own tasks. A client's password is also readable by its group.
    assert execute(n1, f"stat -L -c '%a %U:%G' {drive.PKI}/etcdctl.key") == "600 root:root\n"
    assert (
        execute(n2, 'stat -L -c "%a %U:%G" "$1/password"', clients.directory(lab, "pg")) == "640 root:ops\n"
    )
    drive.must(lab, "backup")

    drive.list_only_nodes(lab, "n1", "n2")
    assert "app gets the new endpoints" in drive.must(lab, "add-node", "-y").err
    assert clients.read(lab, n2, "pg", "endpoints") == f"https://{n1.address}:2379,https://{n2.address}:2379"
    assert execute(n1, "cat /run/reloads") == "x\n"  # `app` was reloaded exactly once

    drive.must(lab, "restore", "--from", "latest", "--confirm", lab.name)  # from before n2 was a member
    # The user of the new member is there, although the backup lacks it.
    assert clients.users(n2) == ["app", "etcdctl-n1", "etcdctl-n2", "pg", "root"]
    assert clients.ask(lab, n1, "app", "get", "/app/a") == "1"
    assert clients.ask(lab, n2, "pg", "get", "/service/a") == ""
    assert "permission denied" in clients.ask(lab, n2, "pg", "put", "/service/a", "1")
    drive.assert_converged(lab)
