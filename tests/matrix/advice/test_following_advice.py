"""An operator who follows the advice word for word has a healthy cluster again after at most three commands.

Each situation has happened to a real operator. `follow` runs `status`, then the command that it advises, and so on.
It fails unless that makes the cluster healthy. `saved_cluster.restore` gives the lab a running cluster.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import drive, follow_advice, saved_cluster
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

STOP = "systemctl stop etcd"
DELETE_DATA = "rm -r /var/lib/etcd/member"
MISTYPE_FLAG = """sed -i 's/--listen-peer-urls/--lisen-peer-urls/' /etc/systemd/system/etcd.service
systemctl daemon-reload; systemctl restart --no-block etcd; sleep 2"""
# etcd refuses while the peer connections are new, so this retries.
REMOVE_N3 = """id=$(etcdctl.sh member list | awk -F ', ' '$3 == "n3" { print $1 }')
for try in $(seq 20); do etcdctl.sh member remove "$id" 2>/dev/null && exit; sleep 1; done; exit 1"""
# For each situation: a script, and the nodes on which it runs.
SITUATIONS = {
    "two members stopped": (STOP, "n2", "n3"),
    "data deleted while it runs": (DELETE_DATA, "n2"),
    "hosts reinstalled beside their data": (drive.MAKE_BLANK.replace(" /var/lib/etcd", "", 1), "n2", "n3"),
    "binaries deleted": (f"{STOP}; rm -r /opt/etcd /usr/local/bin/etcd*", "n1"),
    "flag mistyped": (MISTYPE_FLAG, "n2"),
    "member removed with etcdctl": (REMOVE_N3, "n1"),
    "package purged": (f"{STOP}; userdel etcd; rm -r /var/lib/etcd", "n2"),
}


@pytest.fixture
def lab(lab3):
    saved_cluster.restore(lab3)
    drive.put(lab3.node("n1"), "precious", "kept")
    return lab3


def assert_advice_repairs(lab):
    follow_advice.follow(lab)
    assert {drive.get(node, "precious") for node in lab.nodes} == {"kept"}


@pytest.mark.parametrize("situation", SITUATIONS)
def test_following_the_advice_restores_health_without_data_loss(lab, situation):
    script, *names = SITUATIONS[situation]
    for name in names:
        execute(lab.node(name), script)
    assert_advice_repairs(lab)


def test_a_host_that_has_booted_without_its_certificates_gets_them_back(lab):
    execute(lab.node("n1"), "rm -r /etc/etcd/pki")
    faults.reboot(lab.node("n1"))
    assert_advice_repairs(lab)
