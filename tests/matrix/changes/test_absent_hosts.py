"""A change that has ended stays ended, also when a host was away meanwhile.

Each host keeps a record of a restore in /etc/etcd/before-restore, so a host that was off comes back with an outdated one.
The key `original` is written between the backup and the restore, and `since` after the interruption. STOPPED and SWITCHED
are the titles of the steps that stop etcd and that complete the swap of the data.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes, released
from tests.cluster import compatibility, drive, saved_cluster
from tests.cluster import declared_clients as clients
from tests.cluster.compatibility import STOPPED, SWITCHED, advice_codes
from tests.cluster.folders import run_with_confirm
from tests.cluster.follow_advice import follow
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.timeout(900)]

RESTORE = ("restore", "--from", "latest")
UNDO = ("restore", "--undo")
STATUS_SECONDS = 15
"""How long `status` and `start` may take, although one member is stuck."""


def kill_after(lab, hosts, step, *words):
    # Kill the run once `hosts` have done the step. With "all-but-n1", n1 never begins the step's stage.
    kill_point = (hosts, step, "after")
    done = drive.run(lab, *kill_point, *words, "--confirm", lab.name, program=PROGRAM_KILLED_AT)
    assert done.code == KILLED, done


def common_values(nodes, *keys):
    """Return the values of the keys, which must be the same on all these nodes."""
    (same_everywhere,) = {tuple(drive.get(node, key) for key in keys) for node in nodes}
    return same_everywhere


@pytest.mark.alone
def test_a_host_that_missed_the_end_of_an_undo_is_one_member_to_replace(lab3):
    """The absent host is n1, because tasks ask it first."""
    n1, n2, _ = lab3.nodes
    drive.shorten_connect_timeout(lab3)
    clients.declare(lab3, auth=True, web={"kind": "gateway", "hosts": ["n2"], "prefix": "/app/"})
    drive.deploy(lab3)
    endpoints = clients.read(lab3, n2, "web", "endpoints")
    drive.must(lab3, "backup")
    drive.put(n2, "original", "yes")
    run_with_confirm(lab3, *RESTORE)

    # The undo is killed before n1 has switched, and `start` ends it without n1.
    kill_after(lab3, "all-but-n1", f"Switch to the new data: {SWITCHED}", *UNDO)  # a step's title
    faults.power_off(n1)
    drive.run(lab3, "start", "-y")
    drive.put(n2, "since", "yes")
    assert clients.read(lab3, n2, "web", "endpoints") == endpoints

    faults.power_on_with_stuck_etcd(n1)
    status = drive.ends(lab3, 0, "status")
    started = drive.run(lab3, "start", "-y")
    assert "restore-unfinished" not in status.codes
    assert any(command.startswith("replace-node --name n1") for command in started.commands)
    # `follow` runs the advice of `status` until none is left, and returns the commands.
    assert follow(lab3) == ["replace-node --name n1"]
    assert common_values(lab3.nodes, "original", "since") == ("yes", "yes")
    # The undo has ended, so a second one is refused.
    assert drive.run(lab3, *UNDO, "--confirm", lab3.name).code == exit_codes.REFUSED
    assert max(status.seconds, started.seconds) < STATUS_SECONDS


def test_a_restore_that_start_gave_up_does_not_return_with_a_host(lab3):
    n1, n2, n3 = lab3.nodes
    saved_cluster.restore(lab3)
    drive.shorten_connect_timeout(lab3)
    drive.must(lab3, "backup")
    drive.put(n1, "original", "yes")

    # The restore is killed, and `start` gives it up without n3.
    kill_after(lab3, "all", STOPPED, *RESTORE)
    faults.power_off(n3)
    drive.run(lab3, "start", "-y")
    drive.put(n1, "since", "yes")

    faults.power_on(n3)
    execute(n3, "until etcdctl.sh get since; do sleep 0.2; done")
    assert advice_codes(lab3) == []
    drive.must(lab3, "start", "-y")
    # All three hosts now have the same record.
    assert len({execute(node, "cat /etc/etcd/before-restore") for node in (n1, n2, n3)}) == 1
    assert common_values(lab3.nodes, "original", "since") == ("yes", "yes")
    drive.assert_converged(lab3)


# `former` is a released version of our program.
@pytest.mark.parametrize("former", [released.LAST], indirect=True)
def test_a_restore_that_a_release_gave_up_does_not_return_with_a_host(lab3, former):
    n1, _, n3 = lab3.nodes
    program = compatibility.program(former)
    drive.shorten_connect_timeout(lab3)
    drive.must(lab3, "deploy", "-y", program=program)
    drive.must(lab3, "backup", program=program)
    drive.put(n1, "original", "yes")
    compatibility.kill_after(lab3, former, STOPPED, *RESTORE, "--confirm", lab3.name)
    faults.power_off(n3)
    drive.run(lab3, "start", "-y", program=program)

    faults.power_on(n3)
    execute(n3, "until etcdctl.sh get original; do sleep 0.2; done")
    assert "restore-unfinished" not in advice_codes(lab3)
    drive.must(lab3, "deploy", "-y")
    assert common_values(lab3.nodes, "original") == ("yes",)


def declare_client_on_its_own_host(lab):
    """Deploy one member on n1 and a client on n2."""
    host = lab.node("n2")
    drive.list_only_nodes(lab, "n1")
    drive.shorten_connect_timeout(lab)
    clients.declare(
        lab, auth=True, web={"kind": "gateway", "hosts": {"web1": host.address}, "prefix": "/app/"}
    )
    return host


def test_a_restore_is_finished_although_the_host_of_a_client_is_down(lab_factory):
    lab = lab_factory(nodes=2)
    host = declare_client_on_its_own_host(lab)
    n1 = lab.node("n1")
    drive.deploy(lab)
    drive.must(lab, "backup")
    faults.power_off(host)
    assert "deploy" in drive.ends(lab, exit_codes.FAILED, *RESTORE, "--confirm", lab.name).commands
    assert "restore-unfinished" not in advice_codes(lab)

    faults.power_on(host)
    assert "repeats-restore" not in drive.ends(lab, 0, *RESTORE, "-n").codes  # nothing was written since
    drive.put(n1, "since", "yes")
    retried = drive.ends(lab, exit_codes.REFUSED, *RESTORE, "--confirm", lab.name, codes="repeats-restore")
    assert any(command.startswith("deploy") for command in retried.commands)
    drive.deploy(lab)
    login = ":".join(clients.read(lab, host, "web", name) for name in ("username", "password"))
    assert execute(n1, 'etcdctl.sh --user "$1" put /app/a 1', login).strip() == "OK"
    assert drive.get(n1, "since") == "yes"
    drive.must(lab, *RESTORE, "--confirm", lab.name)
    assert drive.get(n1, "since") == ""


@pytest.mark.parametrize("former", ["0.6.0"], indirect=True)  # later releases finish such a restore
def test_a_restore_that_a_release_left_open_for_a_client_is_not_done_again(lab_factory, former):
    lab = lab_factory(nodes=2)
    host = declare_client_on_its_own_host(lab)
    n1 = lab.node("n1")
    program = compatibility.program(former)
    drive.must(lab, "deploy", "-y", program=program)
    drive.must(lab, "backup", program=program)
    faults.power_off(host)
    assert drive.run(lab, *RESTORE, "--confirm", lab.name, program=program).code == exit_codes.FAILED
    drive.put(n1, "since", "yes")
    assert "restore-unfinished" in advice_codes(lab)
    # This version ends the open restore without repeating it. It fails only because the client's host is still off.
    assert drive.run(lab, *RESTORE, "--confirm", lab.name).code == exit_codes.FAILED
    assert "restore-unfinished" not in advice_codes(lab)
    assert drive.get(n1, "since") == "yes"
