"""kubeadm's only member, under a real kubelet.

The tests share one attached cluster. `run` runs a task, and asserts its exit code.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from tests import exit_codes
from tests.cluster import adopting, applications, attached, kubelet, power_damage
from tests.cluster.attached import run
from tests.cluster.follow_advice import advice_with
from tests.waiting import until

pytestmark = pytest.mark.cluster

KUBECTL = "/opt/kubectl --server https://localhost:6443 --token lab --insecure-skip-tls-verify"
# A sed script for the manifest: the startup probe asks a closed port every second, and one failure is enough.
FAILING_PROBE = (
    "/startupProbe:/,/timeoutSeconds/"
    "{s/port: .*/port: 2399/; s/failureThreshold: .*/failureThreshold: 1/; s/periodSeconds: .*/periodSeconds: 1/}"
)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with kubelet.lab(tmp_path_factory.mktemp("kubeadm")) as lab:
        kubelet.start_stacked(lab, "3.6.18")
        lab.inventory.unlink(missing_ok=True)
        adopting.attach(lab)
        yield lab


def test_a_damaged_database_is_salvaged_without_a_backup(lab):
    (node,) = lab.nodes
    (program,) = applications.kubernetes("kubectl", "kubernetes-client", ["kubectl"])
    write(node, "/opt/kubectl", program.read_bytes(), mode=0o755)
    execute(node, f"{KUBECTL} create configmap last --from-literal=written=just-before")
    # As after a power cut: the database's root page is zeroed, and etcd is killed.
    execute(node, f"pkill -STOP -x etcd; {power_damage.ZEROED_ROOT}; pkill -9 -x etcd")

    run(lab, " ".join(power_damage.advised_command(lab, "member/snap/db")))
    kubelet.await_write(node)
    assert execute(node, f"{KUBECTL} get configmap last -o jsonpath={{.data.written}}") == "just-before"


def test_a_failing_probe_and_differing_cgroup_drivers_are_named(lab):
    """The kubelet keeps stopping etcd if a probe fails, or if it and containerd have different cgroup drivers.

    The lab's pods have no cgroups, so the test only edits the driver in kubelet's file.
    """
    (node,) = lab.nodes
    execute(node, "rm /etc/kubernetes/manifests/kube-apiserver.yaml; pkill -9 -x kube-apiserver; :")
    kubelet.edit_etcd(node, FAILING_PROBE)
    until(lambda: "told-to-stop" in attached.status(lab)["advice_codes"], "the second restart", pause=5.0)
    probes = ("startupProbe", "/readyz", "2399", "livenessProbe", "/livez", "2381")
    assert "SystemdCgroup" not in advice_with(attached.status(lab), "told-to-stop", *probes, "cgroupfs")

    execute(node, "sed -i s/cgroupfs/systemd/ /etc/kubelet/config.yaml")
    finding = run(lab, "diagnose -o json", code=exit_codes.FAILED).json()["findings"][0]
    assert finding["code"] == "told-to-stop"
    assert "SystemdCgroup = true" in finding["help"]
