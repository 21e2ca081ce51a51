"""`status` names a killed change from the hosts' record, and never a run that is still going on."""

import signal

import pytest

from etcdctl_remote.features.lab.model import Shape
from etcdctl_remote.plan.journal_entries import journal_path
from tests.cluster import drive
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.journals import read, runs
from tests.lab.fixture_types import NEWEST
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


@pytest.fixture(scope="module")
def lab(lab_for_module):
    """Return a cluster of three members, and a spare host."""
    lab = lab_for_module(Shape(nodes=4), NEWEST)
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    drive.deploy(lab)
    return lab


def advice(lab):
    status = drive.document(lab, "status")
    return dict(zip(status["advice_codes"], status["advice"], strict=True))


def kill_after_a_restart(lab, *words):
    killed = drive.run(lab, "all", "restart etcd*", "held", *words, "-y", program=PROGRAM_KILLED_AT)
    assert killed.code == KILLED, killed
    until(lambda: drive.run(lab, "health").code == 0)


def test_a_killed_revocation_is_named_until_deploy_has_finished_it(lab, tmp_path):
    drive.must(lab, "certs.issue", "--name", "app", "--out", str(tmp_path / "app"))
    kill_after_a_restart(lab, "certs.revoke", "--name", "app")
    found = advice(lab)
    assert all(value in found["change-unfinished"] for value in ("certs.revoke", "`deploy`")), found

    earlier_runs = len(runs(read(journal_path(lab.inventory))))
    finishing = drive.start(lab, "deploy", "-y")
    drive.await_event(lab, finishing, "step", "restart etcd", runs=earlier_runs)
    drive.suspend(finishing)
    try:
        meanwhile = drive.must(lab, "status", "-o", "json")
    finally:
        finishing.send_signal(signal.SIGCONT)
    assert "change-running" in meanwhile.codes, meanwhile
    assert not any("unfinished" in code for code in meanwhile.codes), meanwhile
    assert "`deploy`" not in meanwhile.err, meanwhile  # nor do its last lines advise to finish the change
    assert drive.finish(finishing).code == 0
    assert advice(lab) == {}
