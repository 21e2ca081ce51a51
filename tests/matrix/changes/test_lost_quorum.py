"""Members stop, hosts reboot, a firewall closes. Each fault is reported correctly, and the cluster recovers."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests import exit_codes
from tests.cluster import drive
from tests.cluster.matrix_tasks import await_healthy
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_cluster_recovers_from_lost_quorum_cut_link_and_power_cut(lab3: Lab) -> None:
    drive.deploy(lab3)
    drive.put(lab3.nodes[0], "precious", "kept")
    lose_quorum(lab3)
    cut_link(lab3)
    cut_power(lab3)
    stop_and_destroy(lab3)


def lose_quorum(lab: Lab) -> None:
    """With two of three members stopped, `deploy` refuses and advises `start`, which brings them back."""
    each(lab.nodes[1:], lambda node: execute(node, "systemctl stop etcd"))
    with drive.assert_untouched(lab, but="/var/lib/etcd/"):
        drive.assert_fails(lab, exit_codes.REFUSED, "lost its quorum", "→ run `start`", task="deploy")
        assert "there is no quorum" in drive.must(lab, "status").out
    drive.must(lab, "start", "-y")
    assert_serves(lab)


def cut_link(lab: Lab) -> None:
    """No member is restarted while a member is cut off from the others."""
    faults.close(lab.node("n3"), port=2380)
    pids = drive.pids(lab)
    for node in ("n1", "n2"):
        done = drive.run(lab, "restart", "-y", "--node", node)
        assert done.code == exit_codes.REFUSED, done
    assert drive.pids(lab) == pids
    faults.rejoin(lab)  # opens the port again
    assert_serves(lab)


def cut_power(lab: Lab) -> None:
    """All hosts reboot at once; each comes back as the member it was."""
    each(lab.nodes, faults.reboot)
    assert_serves(lab)


def stop_and_destroy(lab: Lab) -> None:
    """`stop` and `destroy` need `--confirm`. A destroy keeps the data under another name."""
    for words in (("stop", "-y"), ("destroy", "-y")):
        assert drive.run(lab, *words).code == exit_codes.USAGE  # not confirmed
    drive.must(lab, "stop", "--confirm", lab.name)
    drive.must(lab, "start", "-y")
    assert_serves(lab)
    drive.must(lab, "destroy", "--confirm", lab.name)
    kept_files = each(lab.nodes, lambda node: execute(node, "grep -l precious -r /var/lib/etcd.*/member"))
    assert all(kept_files)


def assert_serves(lab: Lab) -> None:
    """Assert that every member has the key, and that nothing is left to do."""
    await_healthy(lab)
    assert {drive.get(node, "precious") for node in lab.nodes} == {"kept"}
    drive.assert_converged(lab)
