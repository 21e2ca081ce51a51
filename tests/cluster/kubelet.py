"""kubeadm's API server as a static pod, under a real kubelet and containerd. No registry is needed."""

import time
from contextlib import contextmanager

import yaml

from etcdctl_remote.features.lab import nodes as labs
from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import each
from tests.lab import archives, owners
from tests.waiting import until

from . import applications, debian_packages, preinstalled
from .applications import KUBERNETES

OS = "debian13"
PACKAGES = ("containerd", "runc", "catatonit", "curl")
SOCKET = "unix:///run/containerd/containerd.sock"
SYSCTLS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000,
    "kernel/keys/root_maxbytes": 25000000,
}
"""The kernel settings that kubelet demands. The kernel is this machine's, so kubelet is shown plain files instead."""

_CONTAINERD = """version = 2
[plugins."io.containerd.grpc.v1.cri"]
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
sandbox_image = "localhost/catatonit:1"
[plugins."io.containerd.grpc.v1.cri".containerd]
snapshotter = "native"
"""
_KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "staticPodPath": "/etc/kubernetes/manifests",
    "containerRuntimeEndpoint": SOCKET,
    "cgroupDriver": "cgroupfs",
    "protectKernelDefaults": True,
    "oomScoreAdj": 0,
    "enforceNodeAllocatable": [],
    "authorization": {"mode": "AlwaysAllow"},
    "authentication": {"webhook": {"enabled": False}},
    "enableServer": False,
    "cgroupsPerQOS": False,
    "makeIPTablesUtilChains": False,
    "failSwapOn": False,
    "localStorageCapacityIsolation": False,
    "evictionHard": {"memory.available": "0%"},
    "imageGCHighThresholdPercent": 100,
}
_INSTALL = """set -e
export DEBIAN_FRONTEND=noninteractive
apt-get update -qq
apt-get install -qq -y --no-install-recommends -o Dpkg::Options::=--force-confold \
    -o Dpkg::Options::=--force-unsafe-io "$@" >/dev/null
ln -sf /dev/null /dev/kmsg
systemctl daemon-reload
systemctl start containerd"""
# $1 a program, $2 the tag, $3 the entry point. kube-apiserver names the ELF loader, although it needs no library.
_IMAGE = """set -e
cd "$(mktemp -d -p /srv)"
tar -chf layer.tar "$1" $(ldd /bin/sh | grep -o '/[^ ]*ld-linux[^ ]*')
cat >config.json <<END
{"architecture": "$(dpkg --print-architecture)", "os": "linux", "config": {"Env": ["PATH=${1%/*}"], "Entrypoint": $3},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -c-64)"]}}
END
cat >manifest.json <<END
[{"Config": "config.json", "RepoTags": ["localhost/${1##*/}:$2"], "Layers": ["layer.tar"]}]
END
tar -c * | ctr -n k8s.io images import --snapshotter native -"""
_KUBEADM = """set -e
cat "$1/kubeadm.yaml" - >/etc/kubeadm.yaml <<END
kubernetesVersion: v$2
imageRepository: localhost
apiServer: {extraArgs: [{name: token-auth-file, value: /etc/kubernetes/pki/tokens.csv}]}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $3}
nodeRegistration: {criSocket: "$4"}
END
/opt/kubeadm init phase certs all --config /etc/kubeadm.yaml
/opt/kubeadm init phase control-plane apiserver --config /etc/kubeadm.yaml
echo lab,admin,1,system:masters >/etc/kubernetes/pki/tokens.csv
systemctl start kubelet"""
# $1 the versions of Kubernetes and $2 of etcd, $3 the members so far, $4 the name, $5 the address, $6 containerd's socket,
# $7 `new` or `existing`
_STACKED = """set -e
cat >/etc/kubeadm.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v$1
imageRepository: localhost
apiServer: {extraArgs: [{name: token-auth-file, value: /etc/kubernetes/pki/tokens.csv}]}
etcd: {local: {imageTag: $2-0, extraArgs: [{name: initial-cluster, value: "$3"}, {name: initial-cluster-state, value: $7}]}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $5}
nodeRegistration: {name: $4, criSocket: "$6"}
END
/opt/kubeadm init phase certs all --config /etc/kubeadm.yaml
/opt/kubeadm init phase etcd local --config /etc/kubeadm.yaml
echo lab,admin,1,system:masters >/etc/kubernetes/pki/tokens.csv
systemctl start kubelet"""
_ADD_MEMBER = """cd /etc/kubernetes/pki/etcd
ask() { /opt/etcd/v*/etcdctl --cacert ca.crt --cert peer.crt --key peer.key "$@"; }
ask get any && ask member add "$1" --peer-urls "https://$2:2380"; :"""


@contextmanager
def lab(state, size=1):
    """Yield a lab whose nodes are ready for `start`. No other test can use it afterwards."""
    owner = owners.me()
    shape = labs.Shape(size, OS, owner=owner, own_cgroups=True)
    new_lab = labs.up(f"test-{owner.partition(':')[0]}-kubelet", shape, state)
    try:
        each(new_lab.nodes, prepare)
        yield new_lab
    finally:
        labs.down(new_lab.name, state=state)


def prepare(node):
    """Install kubelet, containerd and the API server's image on a node that has its own cgroups."""
    _assert_confined(node)
    _configure(node)
    _install(node)


def _assert_confined(node):
    assert execute(node, "findmnt -no OPTIONS /proc/sys").startswith("ro,")
    assert execute(node, "findmnt -Rno FSTYPE /sys/fs/cgroup").split() == ["cgroup2"]
    assert "cgroup.type" in execute(node, "ls /sys/fs/cgroup").split(), "this is the machine's root cgroup"


def _configure(node):
    stand_ins = {name: f"/etc/kubelet/{name.replace('/', '.')}" for name in SYSCTLS}
    unit = "[Service]\nExecStart=/opt/kubelet --config /etc/kubelet/config.yaml\n"
    unit += "".join(f"BindReadOnlyPaths={path}:/proc/sys/{name}\n" for name, path in stand_ins.items())
    files = {
        "/etc/containerd/config.toml": _CONTAINERD,
        "/etc/systemd/system/containerd.service.d/no-modprobe.conf": "[Service]\nExecStartPre=\n",
        "/etc/kubelet/config.yaml": yaml.safe_dump(_KUBELET),
        "/etc/systemd/system/kubelet.service": unit,
        **{stand_ins[name]: f"{value}\n" for name, value in SYSCTLS.items()},
    }
    for path, text in files.items():
        execute(node, 'mkdir -p "${1%/*}" && printf %s "$2" >"$1"', path, text)


def _install(node):
    debian_packages.offer(node, applications.packages(OS, node, "containerd", PACKAGES))
    execute(node, _INSTALL, *PACKAGES)
    kubelet = applications.kubernetes("kubelet", package="kubernetes-node", names=["kubelet"])
    for program in (*applications.kubernetes(), *kubelet):
        write(node, f"/opt/{program.name}", program.read_bytes(), mode=0o755)
    execute(node, _IMAGE, "/usr/bin/catatonit", "1", '["catatonit", "-P"]')
    execute(node, _IMAGE, "/opt/kube-apiserver", f"v{KUBERNETES}", "[]")


def start(node, files):
    """Have kubeadm write the manifest from the `kubeadm.yaml` in these files, and wait until the pod works."""
    execute(node, _KUBEADM, files, KUBERNETES, node.address, SOCKET)
    await_write(node)


def start_stacked(lab, version):
    """Run kubeadm's own etcd on all nodes, and an API server on the first. No etcd binary stays on the hosts.

    As with `kubeadm join`, the first member lists only itself, and the others are added one by one.
    """
    first, *others = lab.nodes

    def load_image(node):
        execute(node, _IMAGE, f"/opt/etcd/v{version}/etcd", f"{version}-0", "[]")

    def start_member(node):
        so_far = lab.nodes[: lab.nodes.index(node) + 1]
        members = ",".join(f"{member.name}=https://{member.address}:2380" for member in so_far)
        state = "new" if node is first else "existing"
        execute(node, _STACKED, KUBERNETES, version, members, node.name, node.address, SOCKET, state)

    preinstalled.preinstall(lab, version, archives.ensure(version))
    each(lab.nodes, load_image)
    start_member(first)
    ca = execute(
        first, "tar -cC / etc/kubernetes/pki/etcd/ca.crt etc/kubernetes/pki/etcd/ca.key | base64 -w0"
    )
    each(others, lambda node: execute(node, 'echo "$1" | base64 -d | tar -xC /', ca))
    for node in others:
        until(
            lambda node=node: "added" in execute(first, _ADD_MEMBER, node.name, node.address),
            "the join",
            pause=1.0,
        )
        start_member(node)
    each(lab.nodes, lambda node: execute(node, "rm -rf /opt/etcd /srv/tmp.*"))
    execute(first, "/opt/kubeadm init phase control-plane apiserver --config /etc/kubeadm.yaml")
    await_write(first)


def edit_etcd(node, expression):
    """Change etcd's manifest with sed, without a second file among the manifests."""
    execute(
        node,
        'cd /etc/kubernetes; sed "$1" manifests/etcd.yaml >edited; mv edited manifests/etcd.yaml',
        expression,
    )


def await_write(node):
    def writes():
        url = f"{applications.KUBECTL}/api/v1/namespaces/default/configmaps"
        body = f'{{"metadata": {{"name": "at-{time.monotonic_ns()}"}}}}'
        return "resourceVersion" in execute(node, f'{url} --json "$1"; :', body)

    logs = "journalctl -u kubelet -n 20 -o cat; tail /var/log/pods/*/*/*.log; :"
    until(writes, lambda: execute(node, logs), pause=1.0)


def api_server(node):
    """Return the API server's process ID."""
    return int(execute(node, "pgrep -x kube-apiserver"))
