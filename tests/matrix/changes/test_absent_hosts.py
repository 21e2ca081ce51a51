"""A change that has ended stays ended, also when a host was away meanwhile.

Each host keeps a record of a restore in /etc/etcd/before-restore, so a host that was off comes back with an outdated one.
The key `original` is written between the backup and the restore, and `since` after the interruption. STOPPED is the title
of the step that stops etcd.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import compatibility, drive, saved_cluster
from tests.cluster import declared_clients as clients
from tests.cluster.compatibility import STOPPED, advice_codes
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.timeout(900)]

RESTORE = ("restore", "--from", "latest")


def kill_after(lab, hosts, step, *words):
    # Kill the run once `hosts` have done the step.
    kill_point = (hosts, step, "after")
    done = drive.run(lab, *kill_point, *words, "--confirm", lab.name, program=PROGRAM_KILLED_AT)
    assert done.code == KILLED, done


def common_values(nodes, *keys):
    """Return the values of the keys, which must be the same on all these nodes."""
    (same_everywhere,) = {tuple(drive.get(node, key) for key in keys) for node in nodes}
    return same_everywhere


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


def declare_client_on_its_own_host(lab):
    """Deploy one member on n1 and a client on n2."""
    host = lab.node("n2")
    drive.list_only_nodes(lab, "n1")
    drive.shorten_connect_timeout(lab)
    clients.declare(
        lab, auth=True, web={"kind": "gateway", "hosts": {"web1": host.address}, "prefix": "/app/"}
    )
    return host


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
