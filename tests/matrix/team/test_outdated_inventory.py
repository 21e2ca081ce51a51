"""Tasks run with an inventory that lacks a change which was made from another folder.

A folder is an operator's directory, with the inventory, the certificate store and the journal. `folders.copy` returns the
same cluster as it is run from a copy of that folder, which then misses all later changes. A task that would undo such a
change names the operator who made it.
"""

import re
import shutil

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, declared_clients, drive, folders
from tests.cluster.folders import assert_refused, run_with_confirm
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster


@pytest.mark.preinstalled
def test_client_unknown_to_this_folder_loses_its_access_only_with_allow(lab_factory, tmp_path):
    lab = lab_factory(nodes=1)
    declared_clients.declare(lab, auth=True)
    drive.deploy(lab)
    drive.must(lab, "backup")
    old = folders.copy(lab, tmp_path / "old", "certs")  # without the certificate store
    declared_clients.declare(lab, auth=True, app={"hosts": ["n1"], "prefix": "/app/"})
    drive.must(lab, "deploy", "-y")
    # Give the old folder the current store, so that only its inventory is outdated.
    shutil.copytree(lab.state / "certs", old.state / "certs", symlinks=True)

    with drive.assert_untouched(lab, but="/var/lib/etcd/member"):
        refused = drive.ends(old, exit_codes.REFUSED, "deploy", "--confirm", lab.name)
    drive.assert_line(refused, "reverts-access", "clients.app")
    assert re.findall(r"--allow ([\w-]+)", refused.json()["hint"]) == ["locks-out", "reverts-access"]
    assert_refused(old, "inventory-outdated", "restore", "--from", "latest", "--confirm", lab.name)
    assert declared_clients.ask(lab, lab.nodes[0], "app", "put", "/app/a", "1") == "OK"
    run_with_confirm(old, "deploy", "--allow", "locks-out", "--allow", "reverts-access")
    assert "app" not in declared_clients.users(lab.nodes[0])
    # Now the first folder is the outdated one: its store lacks the revocation, and its inventory still has the client.
    assert_refused(lab, "store-outdated", "deploy", "-y")
    shutil.rmtree(lab.state / "certs")
    shutil.copytree(old.state / "certs", lab.state / "certs", symlinks=True)
    drive.assert_line(drive.ends(lab, exit_codes.REFUSED, "deploy", "-y"), "reverts-access", "clients.app")


def test_a_restore_does_not_bring_plain_http_back(lab_factory, tmp_path):
    lab = lab_factory(nodes=1)
    # Percona's installation has no TLS, so the copied inventory says plain HTTP.
    with installed_cluster(lab, INSTALLERS["percona"], tmp_path):
        adopting.write_inventory(lab)
        run_with_confirm(lab, "adopt")
        old = folders.copy(lab, tmp_path / "old")
        adopting.edit(lab, tls={"clients": "on", "peers": "on"})
        run_with_confirm(lab, "deploy")

        restore = ("restore", "--from", "latest", "--confirm", lab.name)
        assert "tls.clients" in assert_refused(old, "inventory-outdated", *restore)["error"]

        # Without the host's record of that change, the difference in TLS still refuses.
        execute(lab.nodes[0], "rm /var/lib/etcdctl-remote/last-change; systemctl stop etcd")
        assert assert_refused(old, "refused", *restore)["host_codes"] == {"n1": "tls-differs"}
