"""Access that a task could not end, or would open unseen, is named. A real etcdctl tries it."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import authorities, drive, saved_cluster
from tests.cluster import declared_clients as clients
from tests.cluster.folders import assert_refused, run_with_confirm

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

REJECT_NEW_PEERS = "-p tcp --dport 2380 --syn -j REJECT --reject-with tcp-reset"


def advice_codes(lab):
    return drive.document(lab, "status")["advice_codes"]


def test_revocations_that_cannot_restart_still_refuse_new_connections(lab3, tmp_path, programs):
    saved_cluster.restore(lab3)
    for name in ("first", "second", "third"):
        drive.must(lab3, "certs.issue", "--name", name, "--out", str(tmp_path / name))
    run_with_confirm(lab3, "certs.revoke", "--name", "first")
    pids = drive.pids(lab3)

    execute(lab3.node("n2"), f"iptables -w -I INPUT {REJECT_NEW_PEERS}")
    for name in ("second", "third"):
        assert authorities.can_write(programs("3.6.18"), lab3, tmp_path / name, name)
        failed = drive.ends(lab3, exit_codes.FAILED, "certs.revoke", "--name", name, "-y")
        assert "deploy" in failed.commands
        assert not authorities.can_write(programs("3.6.18"), lab3, tmp_path / name, name)
    execute(lab3.node("n2"), f"iptables -w -D INPUT {REJECT_NEW_PEERS}")
    assert drive.pids(lab3) == pids
    assert "revocation-unfinished" in advice_codes(lab3)

    drive.deploy(lab3)
    assert "revocation-unfinished" not in advice_codes(lab3)


def test_status_names_a_deleted_client_until_it_is_revoked(lab_factory):
    lab = lab_factory(nodes=1)
    put = (lab, lab.nodes[0], "app", "--command-timeout=3s", "put", "a", "1")
    clients.declare(lab, app={"hosts": ["n1"], "reload": "true"})
    drive.deploy(lab)
    clients.declare(lab)
    assert "keys-still-work" in advice_codes(lab)
    assert clients.ask(*put) == "OK"

    run_with_confirm(lab, "certs.revoke", "--name", "app")
    assert "keys-still-work" not in advice_codes(lab)
    assert clients.ask(*put) != "OK"


def test_a_restore_that_ends_auth_is_a_danger_also_if_no_member_runs(lab_factory, tmp_path, programs):
    lab = lab_factory(nodes=1)
    drive.deploy(lab)
    drive.must(lab, "backup")
    clients.declare(lab, auth=True)
    run_with_confirm(lab, "deploy")
    clients.declare(lab, auth=None)
    drive.must(lab, "certs.issue", "--name", "batch", "--out", str(tmp_path / "batch"))
    as_batch = (programs("3.6.18"), lab, tmp_path / "batch", "batch")
    assert not authorities.can_write(*as_batch)

    drive.stop_members(lab.nodes[0])
    restore = ("restore", "--from", "latest", "--confirm", lab.name)
    assert_refused(lab, "lets-in", *restore)
    drive.must(lab, *restore, "--allow", "lets-in")
    assert authorities.can_write(*as_batch)
