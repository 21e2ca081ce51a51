"""How to continue from an outdated certificate store. One member is enough: unit tests cover hosts that disagree.

A folder is an operator's directory, with the inventory, the certificate store and the journal. `folders.copy` returns the
same cluster as it is run from a copy of that folder, which then misses all later changes.
"""

import json

import pytest

from etcdctl_remote.plan.journal import operator
from tests import exit_codes, released
from tests.cluster import compatibility, declared_clients, drive, folders
from tests.cluster.client_access import members_accept
from tests.cluster.folders import assert_refused, run_with_confirm
from tests.lab import faults
from tests.lab.fixture_types import NEWEST

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

RESTORE = ("restore", "--from", "latest")


@pytest.fixture
def lab(lab_factory, tmp_path):
    lab = lab_factory(nodes=1)
    drive.edit(lab, backup=json.dumps({"to": str(tmp_path / "backups")}))
    return lab


@pytest.fixture
def client_accepted(lab, programs, tmp_path):
    """Return a function that tries the certificate that `copy_then_revoke` issued: {True} if accepted, or {False}."""
    files = f"--cacert={tmp_path}/ca.crt --cert={tmp_path}/client.crt --key={tmp_path}/client.key"
    # `--endpoints=` is filled in with the member's address.
    return lambda: members_accept(lab, programs(NEWEST), f"etcdctl --endpoints= {files} endpoint health")


def assert_restore_refused(lab):
    return assert_refused(lab, "store-outdated", *RESTORE, "--confirm", lab.name)


def copy_then_revoke(lab, tmp_path):
    """Issue a certificate into `tmp_path`, and revoke it. Return a copy of the folder from before the revocation."""
    drive.deploy(lab)
    drive.must(lab, "certs.issue", "--name", "client", "--out", str(tmp_path))
    drive.must(lab, "backup")
    old = folders.copy(lab, tmp_path / "old")
    run_with_confirm(lab, "certs.revoke", "--name", "client")
    return old


def test_a_revoked_certificate_comes_back_only_with_outdated_and_confirm(lab, tmp_path, client_accepted):
    old = copy_then_revoke(lab, tmp_path)

    error = assert_restore_refused(old)
    assert "certs.revoke" in error["error"]
    assert "--outdated" in error["hint"]
    assert client_accepted() == {False}

    assert drive.run(old, *RESTORE, "--outdated", "-y").code == exit_codes.USAGE  # not confirmed
    drive.assert_line(run_with_confirm(old, *RESTORE, "--outdated"), "client", "`certs.revoke --serial")
    assert client_accepted() == {True}

    # Now the first folder is the outdated one.
    drive.assert_converged(old)
    assert_refused(lab, "store-outdated", "plan")


def test_outdated_store_is_detected_on_destroyed_hosts_and_on_blank_ones(lab, tmp_path, client_accepted):
    old = copy_then_revoke(lab, tmp_path)
    drive.must(old, "backup")

    # Destroyed hosts.
    run_with_confirm(lab, "destroy")
    assert_refused(old, "store-outdated", "destroy", "--undo", "--confirm", lab.name)
    drive.must(lab, "destroy", "--undo", "-y")

    # Blank hosts.
    faults.reset(lab)
    assert "--from-hosts" not in assert_restore_refused(old)["hint"]
    run_with_confirm(lab, *RESTORE)
    assert client_accepted() == {False}
    assert_restore_refused(old)


def test_catching_up_from_the_hosts_keeps_the_ca_and_brings_no_old_secret_back(
    lab, tmp_path, client_accepted
):
    (node,) = lab.nodes
    declared_clients.declare(
        lab, auth=True, pg={"kind": "gateway", "hosts": ["n1"], "prefix": "/", "reload": "true"}
    )
    old = copy_then_revoke(lab, tmp_path)
    # The client's secrets that the old folder knows. The two rotations replace them.
    leaked = {declared_clients.read(lab, node, "pg", name) for name in ("client.key", "password")}
    drive.must(lab, "rotate-certs", "--force", "-y")
    drive.must(lab, "rotate-certs", "--passwords", "-y")
    serials = drive.certificates(lab)

    assert "`certs.restore --from-hosts`" in assert_restore_refused(old)["hint"]
    drive.must(old, "certs.restore", "--from-hosts")
    drive.must(old, "deploy", "-y")
    assert drive.certificates(lab) == serials
    assert client_accepted() == {False}
    assert not leaked & {declared_clients.read(lab, node, "pg", name) for name in ("client.key", "password")}
    assert declared_clients.ask(lab, node, "pg", "put", "/a", "1") == "OK"


def test_hosts_that_a_released_version_changed_are_judged_by_their_certificates(lab, tmp_path):
    # Release 0.3.0 of our program leaves no record of its changes on the hosts.
    old_program = compatibility.program(released.install("0.3.0", tmp_path / "released"))
    run_with_confirm(lab, "deploy", program=old_program)
    old = folders.copy(lab, tmp_path / "old")
    drive.must(lab, "rotate-certs", "--force", "-y", program=old_program)
    refusal = assert_refused(old, "store-outdated", "rotate-certs", "--if-needed", "-y")
    assert operator() not in refusal["error"]  # nobody is known to have made the change

    # The hosts get their previous certificates back, so the old folder is up to date again.
    drive.must(lab, "rotate-certs", "--back", "-y")
    assert (lab.state / "certs" / lab.name / ".gitignore").read_text() == "*\n"
    drive.assert_converged(old)


def test_a_signed_manifest_vouches_for_the_shared_store_but_not_to_a_new_laptop(
    lab, tmp_path, client_accepted
):
    shared = {"at": str(tmp_path / "shared"), "identity": str(tmp_path / "identity")}
    drive.edit(lab, pki=json.dumps({"shared": {**shared, "recipients": [folders.new_identity(tmp_path)]}}))
    old = copy_then_revoke(lab, tmp_path)
    drive.must(lab, "backup")
    faults.reset(lab)

    # A copy without the certificate store and the journal.
    new = folders.copy(lab, tmp_path / "new", "certs", "*.jsonl")
    # The new laptop is refused. Run the first command in backticks that the refusal advises.
    advised = assert_refused(new, "refused", *RESTORE, "--confirm", lab.name)["hint"].split("`")[1]
    drive.must(new, *advised.split())
    drive.must(new, *RESTORE, "--dry-run")
    # The old folder has a store, with which it can check the manifest's signature. So it catches up by itself.
    run_with_confirm(old, *RESTORE)
    assert client_accepted() == {False}
