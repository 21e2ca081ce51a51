"""kubeadm's API server under a real kubelet, set up from the client files that our release 0.3.0 delivered.

The pod mounts the client's folder. A running pod did not see the files that 0.3.0 renewed, but it must see those of this
version. `former` is 0.3.0, and `compatibility.program` its command line. `kubelet.api_server` returns a process ID.
"""

import re

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import compatibility, drive, kubelet, preinstalled
from tests.cluster import declared_clients as clients
from tests.lab.fixture_types import NEWEST

pytestmark = [pytest.mark.cluster, pytest.mark.alone]


@pytest.fixture
def lab(tmp_path, release):
    archive = release(NEWEST)
    with kubelet.lab(tmp_path) as kubelet_lab:
        drive.edit(kubelet_lab, version=NEWEST)
        preinstalled.preinstall(kubelet_lab, NEWEST, archive)
        yield kubelet_lab


def client_from_the_manual():
    """Return the client `kube` from the first example in docs/clients.md, whose `reload` restarts the pod."""
    example = re.search(r"```yaml\n(.*?)```", (drive.ROOT / "docs/clients.md").read_text(), re.S)[1]
    return yaml.safe_load(example)["clients"]["kube"] | {"hosts": ["n1"]}


@pytest.mark.parametrize("former", ["0.3.0"], indirect=True)
def test_a_static_pod_follows_new_certificates_cas_and_endpoints(lab, former):
    node = lab.node("n1")
    files = clients.directory(lab, "kube")
    confirm = ("--confirm", lab.name)

    def pod_has_the_files():
        """Whether the API server sees the same client files as its host."""
        places = (files, f"/proc/{kubelet.api_server(node)}/root{files}")
        on_host, in_pod = (execute(node, 'cd "$1" && sha256sum *', place) for place in places)
        return in_pod == on_host

    clients.declare(lab, kube={"kind": "apiserver", "hosts": ["n1"]})
    drive.must(lab, "deploy", *confirm, program=compatibility.program(former))
    kubelet.start(node, files)
    first_process = kubelet.api_server(node)
    drive.must(lab, "rotate-certs", "--force", *confirm, program=compatibility.program(former))
    assert not pod_has_the_files()  # after a renewal by 0.3.0, the pod still sees the old files

    # This version's renewals reach the pod, which never restarts.
    for words in (["deploy"], ["rotate-certs", "--force"], ["rotate-certs", "--force"]):
        drive.must(lab, *words, *confirm)
        assert pod_has_the_files()
    drive.must(lab, "restart", *confirm)
    kubelet.await_write(node)
    assert kubelet.api_server(node) == first_process

    # A new CA and a new port need the manual's `reload`.
    clients.declare(lab, kube=client_from_the_manual())
    drive.must(lab, "deploy", *confirm)
    drive.must(lab, "rotate-certs", "--ca", *confirm)
    kubelet.await_write(node)
    drive.edit(lab, ports="{client: 2479}")
    drive.must(lab, "deploy", *confirm)
    kubelet.await_write(node)
    assert pod_has_the_files()
    drive.assert_converged(lab)

    # `check` reads the pod's manifest, and notices a CA file that the pod does not mount.
    assert "kube-apiserver" in drive.must(lab, "check", "--from", "n1").out
    manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"
    execute(
        node,
        'cp "$1/ca.crt" /srv; sed -i "s|--etcd-cafile=.*|--etcd-cafile=/srv/ca.crt|" "$2"',
        files,
        manifest,
    )
    unmounted = drive.ends(lab, exit_codes.FAILED, "check", "--from", "n1", codes="client-file")
    assert "/srv/ca.crt" in unmounted.out
    assert f"{manifest}:" in unmounted.out
