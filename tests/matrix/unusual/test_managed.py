"""`check` and `restart` accept an unusual firewall that works for etcd, also on a cluster that we have deployed."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


@pytest.mark.parametrize("target", ["REJECT", "DROP"])
def test_check_accepts_a_firewall_that_admits_only_etcds_user(lab3, target):
    saved_cluster.restore(lab3)
    n2 = lab3.node("n2")
    # On n2, only etcd's user may connect to the peers, so a test as any other user fails.
    execute(n2, f"iptables -w -A OUTPUT -p tcp --dport 2380 -m owner ! --uid-owner etcd -j {target}")
    drive.must(lab3, "check")
    drive.must(lab3, "restart", "--node", "n2", "-y")
    drive.assert_converged(lab3)

    # Now block new connections for every user, also for etcd's.
    execute(n2, f"iptables -w -A OUTPUT -p tcp --dport 2380 --syn -j {target}")
    rows = drive.ends(lab3, exit_codes.FAILED, "check").json()["result"]
    assert any("2380" in row["message"] and "n1" in row["message"] for row in rows if row["result"] == "fail")
