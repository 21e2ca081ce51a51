"""`status` names a killed change from the hosts' record, and never a run that is still going on."""

import signal

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Shape
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes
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


def test_a_killed_restart_is_advised_for_the_other_members(lab):
    before = drive.pids(lab)
    kill_after_a_restart(lab, "restart")
    waiting = [name for name, pid in drive.pids(lab).items() if pid and pid == before[name]]
    command = ["restart", *(word for name in waiting for word in ("--node", name))]
    assert len(waiting) == 2
    assert f"`{' '.join(command)}`" in advice(lab)["change-unfinished"]
    assert " ".join(command) not in drive.must(lab, *command, "-y").commands
    assert '"unfinished": []' in execute(lab.node("n1"), "cat /var/lib/etcdctl-remote/last-change")


def test_a_killed_change_of_the_port_is_named_and_its_last_endpoint_stays(lab):
    drive.edit(lab, ports="{client: 2479}")
    for _ in range(2):
        kill_after_a_restart(lab, "deploy")
    status = drive.document(lab, "status")
    assert status["advice_codes"] == ["change-unfinished", "last-endpoint"], status
    (last,) = next(finding["nodes"] for finding in status["findings"] if finding["code"] == "last-endpoint")
    pids = drive.pids(lab)
    drive.ends(lab, exit_codes.REFUSED, "restart", "--node", last, "-y", codes="last-endpoint")
    assert drive.pids(lab) == pids
    drive.deploy(lab)
    assert advice(lab) == {}


def test_a_replacement_is_named_after_its_new_host_has_died(lab, release):
    release(NEWEST)
    command = "replace-node --name n3 --with n4"
    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
    kill_point = ("all", "promote n4 *", "held")
    killed = drive.run(lab, *kill_point, *command.split(), "-y", program=PROGRAM_KILLED_AT)
    assert killed.code == KILLED, killed
    execute(lab.node("n4"), "systemctl stop ssh.socket ssh etcd || :")
    found = advice(lab)
    assert f"`{command}`" in found["member-change-unfinished"], found

    execute(lab.node("n4"), "systemctl start etcd ssh")
    until(lambda: drive.run(lab, "health").code == 0)
    drive.must(lab, *command.split(), "-y")
    assert not any("unfinished" in code for code in advice(lab))
