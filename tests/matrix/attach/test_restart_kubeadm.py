"""`restart` and `start` of kubeadm's members.

The fixture `k8s` is an attached cluster of three under real kubelets. Such a member is stopped by moving its manifest out
of the kubelet's folder. `kill_after` runs a task, and kills it once all hosts have done the step with the given title.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from etcdctl_remote.remote.runners import KUBEADM_ETCD
from tests import exit_codes
from tests.cluster import attached, kubelet
from tests.cluster.attached import run
from tests.waiting import until

pytestmark = pytest.mark.cluster


def manifests(lab):
    """Return the checksums and paths of each host's manifests, including any that were moved away."""
    return each(
        lab.nodes, lambda node: execute(node, "sha256sum $(find /etc/kubernetes -name '*.yaml*' | sort)")
    )


def test_a_killed_restart_is_finished_by_the_next(k8s):
    files = manifests(k8s)
    before = attached.processes(k8s)
    attached.kill_after(k8s, "restart etcd", "restart -y --node n2")
    run(k8s, "restart -y")
    assert all(old != new for old, new in zip(before, attached.processes(k8s), strict=True))
    assert manifests(k8s) == files
    attached.await_healthy(k8s)
    kubelet.await_write(k8s.nodes[0])


def test_a_stopped_pod_is_started_only_with_its_data(k8s):
    node = k8s.nodes[2]
    files = manifests(k8s)
    execute(node, 'mv "$1" "$2"', KUBEADM_ETCD.manifest, KUBEADM_ETCD.stopped_manifest)
    until(lambda: not attached.processes(k8s)[2], "the pod's end", pause=1.0)
    assert "`start`" in run(k8s, "restart -y", code=exit_codes.REFUSED).err

    # Without its data, the pod stays stopped.
    execute(node, "mv /var/lib/etcd/member /root/")
    assert attached.ends(k8s, exit_codes.FAILED, "start -y").json()["stages"] == []
    # `ls` prints nothing, because the manifest was not put back. Then `mv` returns the data.
    assert not execute(node, "ls /etc/kubernetes/manifests; mv /root/member /var/lib/etcd/")

    run(k8s, "start -y")
    assert manifests(k8s) == files
    attached.await_healthy(k8s)


def test_a_pod_without_its_key_is_not_restarted(k8s):
    key = "/etc/kubernetes/pki/etcd/peer.key"
    before = attached.processes(k8s)
    execute(k8s.nodes[1], 'mv "$1" "$1.away"', key)
    try:
        assert key in attached.refused(k8s, "restart -y").out
    finally:
        execute(k8s.nodes[1], 'mv "$1.away" "$1"', key)
    assert attached.processes(k8s) == before
