"""The commands of each guide work, and print what the page shows.

A reader types a guide's commands into a real terminal. `reader.examples` maps texts of the page, such as addresses, to
what is typed instead in the lab.
"""

import tempfile
from contextlib import contextmanager
from pathlib import Path

import pyrage
import pytest
import yaml

from etcdctl_remote.features.lab import access
from etcdctl_remote.features.lab import nodes as labs
from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import each
from tests.cluster import (
    applications,
    control_plane,
    debian_packages,
    kubelet,
    preinstalled,
    prometheus,
    secrets,
)
from tests.cluster.guide_reader import HOSTS, Reader
from tests.cluster.screen import screen
from tests.lab import owners
from tests.lab.fixture_types import NEWEST
from tests.waiting import until

pytestmark = pytest.mark.cluster

PATRONI = ("patroni", "postgresql", "python3-etcd", "python3-dnspython")
# Installs the packages that are its arguments. PostgreSQL creates no database of its own, because Patroni does that.
INSTALL = """set -e
mkdir -p /etc/postgresql-common
echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf
export DEBIAN_FRONTEND=noninteractive
apt-get update -qq
apt-get install -qq -y --no-install-recommends -o Dpkg::Options::=--force-confold \
    -o Dpkg::Options::=--force-unsafe-io "$@" >/dev/null"""
# The lab has only the API server's image. So only its phases of `kubeadm init` run, with the reader's file ($2), and the
# controller manager is a plain process.
KUBEADM_INIT = """#!/bin/sh -e
cat >>"$2" <<END
kubernetesVersion: v{version}
imageRepository: localhost
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint:
  advertiseAddress: {address}
END
for phase in 'certs all' 'kubeconfig super-admin' 'control-plane apiserver'; do
    /opt/kubeadm init phase $phase "$@"
done
install -D -m 600 -o ops /etc/kubernetes/super-admin.conf /home/ops/.kube/config
systemctl start kubelet
timeout 120 sh -c 'until curl -sfk https://localhost:6443/readyz; do sleep 1; done'
cd /etc/kubernetes
systemd-run -q /opt/kube-controller-manager --kubeconfig $PWD/super-admin.conf --leader-elect=false --secure-port=0 \\
    --service-account-private-key-file $PWD/pki/sa.key --root-ca-file $PWD/pki/ca.crt
kubectl --kubeconfig super-admin.conf wait --for=create --timeout=120s serviceaccount/default
"""


@contextmanager
def guide_reader(lab, **clients):
    """Yield a reader of a guide. Its home has a short path, because pytest's would change the layout of the output."""
    with tempfile.TemporaryDirectory(prefix="") as home:
        Path(home, "etcd").mkdir()
        shell = "env -u ETCDCTLREMOTE_INVENTORY bash --norc --noprofile"
        with screen(Path(home, "etcd"), rows=300, shell=shell, HOME=home, HISTFILE="") as terminal:
            yield Reader(lab, terminal, Path(home), HOSTS | clients)


@contextmanager
def own_lab(state, archive, **shape):
    """Yield a lab that no later test uses, because a reset does not remove applications."""
    # The owner is this process, as `PID:START TIME`. The PID makes the lab's name unique.
    owner = owners.me()
    lab = labs.up(f"test-{owner.partition(':')[0]}-guide", labs.Shape(owner=owner, **shape), state)
    try:
        access.write_inventory(lab, NEWEST)
        preinstalled.preinstall(lab, NEWEST, archive)
        yield lab
    finally:
        labs.down(lab.name, state=state)


@pytest.mark.alone
def test_the_kubernetes_guide_ends_with_a_restored_namespace(release, tmp_path):
    with (
        own_lab(tmp_path, release(NEWEST), nodes=4, os=kubelet.OS, own_cgroups=True) as lab,
        # A keyword maps a client's host to the address that the guide uses for it.
        guide_reader(lab, cp1="10.0.0.31") as reader,
    ):
        install_kubernetes(reader.nodes["cp1"])
        reader.examples["kubeadm init"] = "/opt/kubeadm-init"
        reader.deploy_first_cluster()
        reader.follow("kubernetes.md", tmp_path / "transcript")


def install_kubernetes(node):
    kubelet.prepare(node)
    (kubectl,) = applications.kubernetes("kubectl", "kubernetes-client", ["kubectl"])
    write(node, "/usr/local/bin/kubectl", kubectl.read_bytes(), mode=0o755)
    _, manager = control_plane.programs()
    write(node, f"/opt/{manager.name}", manager.read_bytes(), mode=0o755)
    script = KUBEADM_INIT.format(version=applications.KUBERNETES, address=node.address)
    write(node, "/opt/kubeadm-init", script.encode(), mode=0o755)


def test_the_patroni_guide_ends_with_a_primary_and_a_replica(release, tmp_path):
    with (
        own_lab(tmp_path, release(NEWEST), nodes=5) as lab,
        guide_reader(lab, db1="10.0.0.21", db2="10.0.0.22") as reader,
    ):
        db1 = reader.nodes["db1"]
        packages = applications.packages(lab.os, db1, "patroni", PATRONI)
        each(("db1", "db2"), lambda name: install_patroni(name, reader.nodes[name], packages))
        reader.deploy_first_cluster()

        # Called before each command of the guide. `patronictl` must show both database hosts as running.
        def await_replica(command):
            if "patronictl" in command.text:
                until(
                    lambda: execute(db1, f"{command.text}; :").count("running") == 2,
                    lambda: execute(db1, "journalctl -u patroni -n 40"),
                    pause=2.0,
                )

        reader.follow("patroni.md", tmp_path / "transcript", before=await_replica)
        secrets.scan_and_stop([lab])  # search the nodes for leaked secrets


def install_patroni(name, node, packages):
    debian_packages.offer(node, packages)
    execute(node, INSTALL, *PATRONI)
    config = {
        "scope": "shop",
        "name": name,
        "restapi": dict.fromkeys(("listen", "connect_address"), f"{node.address}:8008"),
        "bootstrap": {"dcs": applications.PATRONI_TIMEOUTS, "initdb": ["no-sync"]},
        "postgresql": {
            **dict.fromkeys(("listen", "connect_address"), f"{node.address}:5432"),
            "data_dir": "/var/lib/postgresql/data",
            "bin_dir": execute(node, "echo /usr/lib/postgresql/*/bin").strip(),
            "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replica"}},
            "basebackup": [{"checkpoint": "fast"}, "no-sync"],
            "pg_hba": ["host all,replication all samenet trust"],
        },
    }
    write(node, "/etc/patroni/config.yml", yaml.safe_dump(config).encode())


def test_the_first_guide_works_on_blank_hosts(lab3, tmp_path):
    with guide_reader(lab3) as reader:
        reader.follow("first-cluster.md", tmp_path / "transcript")


@pytest.mark.preinstalled
def test_the_production_guide_works_for_cron_prometheus_and_a_colleague(lab3, tmp_path):
    with guide_reader(lab3) as reader:
        for folder in ("nas", "bob"):
            (reader.home / folder).mkdir()
        reader.examples |= {
            "/mnt/nas/etcd": str(reader.home / "nas"),
            "age1alice…": new_age_key(reader.home),
            "age1bob…": new_age_key(reader.home / "bob"),
        }
        reader.deploy_first_cluster()
        reader.follow("production.md", tmp_path / "transcript")
        # Prometheus reaches all three members with the files that the guide has written.
        with prometheus.scraping(reader.folder / "monitoring") as server:
            until(lambda: server.values("up") == ["1"] * 3, lambda: server.get("targets"), pause=0.5)


def new_age_key(home):
    identity = pyrage.x25519.Identity.generate()
    (home / "age.key").touch(0o600)
    (home / "age.key").write_text(f"{identity}\n")
    return str(identity.to_public())
