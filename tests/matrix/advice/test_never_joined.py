"""A host that never ran a member has lost no data, also where no quorum can say so."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import adopting, attached, drive, installers
from tests.cluster.installers import INSTALLERS, etcdctl, installed_cluster
from tests.waiting import until

pytestmark = pytest.mark.cluster

KUBESPRAY = INSTALLERS["kubespray"]


def assert_no_loss(lab):
    done = drive.ends(lab, 0, "status")
    assert done.json()["state"] == "down", done
    assert "data-lost" not in done.codes, done
    assert not [command for command in done.commands if command.startswith(("recover", "restore"))], done


def test_a_host_that_was_never_added_beside_a_cluster_without_a_quorum(lab3, tmp_path):
    first, second, third = lab3.nodes
    with installed_cluster(lab3, KUBESPRAY, tmp_path):
        adopting.attach(lab3)
        execute(third, "systemctl stop etcd; rm -r /var/lib/etcd/member")
        execute(second, "systemctl stop etcd")
        drive.ends(lab3, 0, "status", codes="data-lost")  # the member list still has it

        execute(second, "systemctl start etcd")
        (listed,) = drive.lines_with(etcdctl(first, KUBESPRAY, "member", "list"), third.address)
        remove = f"etcdctl {' '.join(installers.etcdctl_flags(first, KUBESPRAY))} member remove {listed.split(',')[0]}"
        until(lambda: execute(first, f"{remove} 2>/dev/null; :"), pause=1)
        execute(second, "systemctl stop etcd")
        assert_no_loss(lab3)


def test_a_new_cluster_with_spaces_in_its_initial_cluster(lab3, tmp_path):
    with_spaces = ", ".join(f"{node.name}=https://{node.address}:2380" for node in lab3.nodes)
    installer = replace(KUBESPRAY, settings={"initial-cluster": with_spaces})
    with installed_cluster(lab3, installer, tmp_path, serves=False):
        until(lambda: execute(lab3.nodes[0], "ls /var/lib/etcd/member/wal 2>/dev/null; :"))
        adopting.attach(lab3)
        assert_no_loss(lab3)
        for node in lab3.nodes[1:]:
            execute(node, "sed -i '/^ETCD_INITIAL_CLUSTER=/s/, /,/g' /etc/etcd.env")
        attached.await_healthy(lab3)
