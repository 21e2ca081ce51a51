"""State that only one operator's folder has is shared, or the task says that it is not.

Each test collects its results, and compares them all at the end.

A folder is an operator's directory, with the inventory, the certificate store and the journal. `folders.copy` returns the
same cluster as it is run from a copy of that folder, which then misses all later changes.
"""

import json
import shutil

import pyrage
import pytest

from tests import exit_codes
from tests.cluster import declared_clients, drive, folders, saved_cluster, secrets
from tests.cluster.client_access import members_accept
from tests.cluster.folders import run_with_confirm
from tests.lab.fixture_types import NEWEST

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.timeout(600)]


@pytest.fixture
def lab(lab_factory):
    return lab_factory(nodes=1)


@pytest.fixture
def can_write(lab, programs):
    # Whether the member accepts a write with the certificate NAME.crt in this directory.
    def with_certificate(folder, name):
        files = f"--cacert={lab.state}/certs/{lab.name}/current/ca.crt --cert={folder}/{name}.crt --key={folder}/{name}.key"
        # `--endpoints=` is filled in with each member in turn. The result is the set of outcomes: {True} if all accept.
        return members_accept(lab, programs(NEWEST), f"etcdctl --endpoints= {files} put /a 1") == {True}

    return with_certificate


def run_confirmed(lab, line):
    """Run a task that may fail. `run_with_confirm`, in contrast, asserts success."""
    return drive.run(lab, *line.split(), "--confirm", lab.name)


def share_store(lab, place, recipients, **pki):
    """Have the inventory share the store in `place`/disk, and encrypt it and the backups for these age recipients."""
    shared = {"at": f"{place}/disk/shared", "identity": f"{place}/identity", "recipients": recipients}
    (place / "disk").mkdir(exist_ok=True)
    drive.edit(lab, pki=json.dumps({"shared": shared, **pki}), backup=json.dumps({"encrypt": recipients}))


def test_a_colleague_leaves_during_a_ca_replacement(lab, tmp_path, can_write):
    leaving = pyrage.x25519.Identity.generate()
    own_recipient = folders.new_identity(tmp_path)
    share_store(lab, tmp_path, [own_recipient, str(leaving.to_public())])
    declared_clients.declare(lab, auth=True)
    drive.deploy(lab)
    colleague = folders.copy(lab, tmp_path / "colleague")
    cron = folders.copy(lab, tmp_path / "cron")
    run_with_confirm(colleague, "rotate-certs", "--ca", "--pause-before-drop")
    drive.must(colleague, "certs.issue", "--name", "root", "--out", str(tmp_path / "root"))

    # The colleague leaves, and keeps a certificate of the CA that is being introduced.
    share_store(lab, tmp_path, [own_recipient])
    run_with_confirm(lab, "deploy")
    (lab.state / "certs" / lab.name / "backups.key").unlink()
    assert can_write(tmp_path / "root", "root")
    finished = run_confirmed(lab, "rotate-certs --ca")
    # This ends the replacement that the colleague began. Only a further one shuts the colleague's certificate out.
    if finished.code:
        assert "rotate-certs --ca" in finished.commands
        run_with_confirm(lab, "rotate-certs", "--ca", "--allow", "locks-out")
    run_with_confirm(lab, "rotate-certs", "--passwords")
    results = {"finish": finished.code, "root writes": can_write(tmp_path / "root", "root")}

    # A cron job's old inventory still names the colleague, who must not be able to read its backup.
    results["backup"] = drive.run(cron, "backup", "--no-drill", "-o", "json").json()["problem_codes"]
    (snapshot,) = cron.state.glob("backups/**/*.age")
    # age's header has one such line for each recipient.
    results["readers"] = snapshot.read_bytes().count(b"-> X25519 ")

    # Encrypting the CA keys leaves no plain one behind.
    # The search for leaked secrets after the test needs this identity to read the encrypted keys.
    secrets.register_opener(pyrage.x25519.Identity.from_str((tmp_path / "identity").read_text()))
    protection = {"protect": "age", "recipients": [own_recipient], "identity": f"{tmp_path}/identity"}
    share_store(lab, tmp_path, [own_recipient], ca_key=protection)
    drive.must(lab, "certs.init")
    results["plain keys"] = len(list(lab.state.glob("certs/*/ca/*/*.key")))
    assert results == {
        "finish": exit_codes.FAILED,
        "root writes": False,
        "backup": ["inventory-outdated"],
        "readers": 1,
        "plain keys": 0,
    }


def test_catching_up_without_a_shared_store(lab, tmp_path, can_write):
    declared_clients.declare(lab, app={"hosts": ["n1"], "reload": "true"})
    drive.deploy(lab)
    drive.must(lab, "certs.issue", "--name", "billing")
    other = folders.copy(lab, tmp_path / "other")
    drive.must(lab, "certs.issue", "--name", "billing", "--out", str(tmp_path / "second"))

    # The other folder revokes by name, but does not know the second certificate.
    revoked = run_with_confirm(other, "certs.revoke", "--name", "billing")
    results = {"limit is said": "certs.revoke --serial SERIAL" in revoked.commands}
    copy = str(tmp_path / "store.age")
    drive.must(other, "certs.backup", "--out", copy, "--recipient", folders.new_identity(tmp_path))
    restored = drive.must(lab, "certs.restore", "--from", copy, "--identity", str(tmp_path / "identity"))
    results["advised"] = "`certs.revoke --serial" in restored.out
    assert can_write(tmp_path / "second", "billing")
    run_with_confirm(lab, "certs.revoke", "--name", "billing")
    results["second writes"] = can_write(tmp_path / "second", "billing")

    # The other folder loses its store, and rebuilds it from the hosts.
    shutil.rmtree(other.state / "certs")
    drive.must(other, "certs.restore", "--from-hosts")
    run_confirmed(other, "deploy")
    results["new CA"] = run_confirmed(other, "rotate-certs --ca --allow locks-out").code
    assert declared_clients.ask(lab, lab.nodes[0], "app", "put", "/a", "1") == "OK"
    assert results == {"limit is said": True, "advised": True, "second writes": False, "new CA": 0}


def test_stop_and_destroy_name_a_member_that_the_inventory_lacks(lab3, tmp_path):
    saved_cluster.restore(lab3)
    old = folders.copy(lab3, tmp_path / "old")
    drive.list_only_nodes(old, "n1", "n2")
    runs = [run_confirmed(old, "destroy --dry-run"), run_confirmed(old, "stop")]
    run_with_confirm(lab3, "stop")
    runs += [
        run_confirmed(old, "stop"),
        run_confirmed(old, "destroy"),
        run_confirmed(old, "destroy --outdated"),
    ]
    # REFUSED means that nothing was done. FAILED means that the task ran on n1 and n2, and left n3 out.
    assert [done.code for done in runs] == [
        exit_codes.REFUSED,  # destroy --dry-run
        exit_codes.REFUSED,  # stop, while n3 runs
        exit_codes.FAILED,  # stop, after all were stopped
        exit_codes.REFUSED,  # destroy
        exit_codes.FAILED,  # destroy --outdated
    ]
    for done in runs:
        assert "n3" in done.err, done
    assert "n3" in runs[-1].out
