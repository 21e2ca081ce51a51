"""A backup of etcd's manifest in kubelet's folder, under a real kubelet."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, kubelet
from tests.cluster.follow_advice import advice_with
from tests.waiting import until

pytestmark = pytest.mark.cluster

# Of two files with one pod, kubelet runs the one that it has read last.
EDIT_WITH_BACKUP = """set -e; cd /etc/kubernetes/manifests
sed 's/^\\( *\\)- etcd$/&\\n\\1- --max-wals=9/' etcd.yaml >etcd.yaml.backup"""


def runs_with_the_backups_flag(node):
    return "--max-wals=9" in execute(node, "pgrep -ax etcd; :")


def test_a_manifest_that_wins_over_kubeadms_is_named_by_all_tasks(tmp_path):
    with kubelet.lab(tmp_path) as lab:
        kubelet.start_stacked(lab, "3.6.18")
        lab.inventory.unlink(missing_ok=True)
        adopting.attach(lab)
        (node,) = lab.nodes
        execute(node, EDIT_WITH_BACKUP)
        until(lambda: runs_with_the_backups_flag(node), "a pod from the backup", pause=1.0)

        status = attached.status(lab)
        assert status["state"] != "healthy"
        advice_with(status, "needs-repair", "etcd.yaml.backup")
        assert "etcd.yaml.backup" in attached.run(lab, "check", exit_codes.FAILED).out
        assert "etcd.yaml.backup" in attached.run(lab, "may --node n1", exit_codes.REFUSED).out

        attached.follow_status(lab)
        until(lambda: not runs_with_the_backups_flag(node), "a pod from kubeadm's manifest", pause=1.0)
        attached.await_healthy(lab)
