"""Real Docker and Podman inside lab nodes, and the usual ways to run etcd with them. The image has no shell."""

import json
from contextlib import contextmanager
from dataclasses import dataclass

import yaml

from etcdctl_remote.features.lab import nodes as labs
from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import each
from tests.lab import archives, owners
from tests.waiting import until

from . import adopting, applications, attached, debian_packages, kubelet, preinstalled

VERSION = "3.5.37"
IMAGE = f"localhost/etcd:v{VERSION}"
QUOTA = "--quota-backend-bytes=8388608"
LISTEN = "-advertise-client-urls=http://127.0.0.1:2379 -listen-client-urls http://0.0.0.0:2379"
PACKAGES = {"podman": ("podman", "crun"), "docker": ("docker.io", "docker-cli", "docker-compose")}

# A node has no overlay file system of its own, and must not change kernel settings.
_CONFIGURE = {
    "podman": r"""mkdir -p /etc/containers/systemd; cd /etc/containers
printf '[storage]\ndriver="vfs"\nrunroot="/run/containers/storage"\ngraphroot="/var/lib/containers/storage"\n' >storage.conf
printf '[containers]\nkeyring=false\ndefault_sysctls=[]\n' >containers.conf""",
    "docker": r"""mkdir -p /etc/docker
echo '{"storage-driver": "vfs", "ip-forward": false, "iptables": false, "ip6tables": false,
  "default-address-pools": [{"base": "10.231.0.0/16", "size": 24}]}' >/etc/docker/daemon.json
for unit in docker containerd; do
  mkdir -p /etc/systemd/system/$unit.service.d
  printf '[Service]\nExecStartPre=\nOOMScoreAdjust=0\nEnvironment=DOCKER_ALLOW_IPV6_ON_IPV4_INTERFACE=1\n' \
    >/etc/systemd/system/$unit.service.d/lab.conf
done""",
}
_INSTALL = f"""set -e; engine=$1; shift
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "$@" >/dev/null
[ "$engine" = podman ] || systemctl start docker
tar -cC /opt/etcd/v* etcd | "$engine" import - {IMAGE}
mv /opt/etcd/v*/etcdctl /root/
rm -r /opt/etcd"""
ETCDCTL = 'nsenter -n -t "$(pgrep -ox etcd)" /root/etcdctl'


@dataclass(frozen=True)
class Setup:
    """One way to run a member. In `text`, MEMBER stands for the flags that name it and its peers.

    ADDRESS stands for its host's address.
    """

    file: str
    text: str
    start: str
    stop: str
    data: str


QUADLET = Setup(
    file="/etc/containers/systemd/store.container",
    text=f"""[Container]
Image={IMAGE}
Exec=/etcd --data-dir /etcd-data {QUOTA} -advertise-client-urls=http://ADDRESS:2379 \\
  -listen-client-urls http://0.0.0.0:2379 MEMBER
Volume=/srv/q:/etcd-data
Network=host
CgroupsMode=disabled
Ulimit=host
Pull=never
[Service]
Restart=always
""",
    start="mkdir -p /srv/q && systemctl daemon-reload && systemctl start store",
    stop="systemctl stop store",
    data="/srv/q",
)
DOCKER_RUN = Setup(
    file="/etc/systemd/system/store.service",
    text=f"""[Service]
ExecStart=/usr/bin/docker run --rm --name store --user 1001 -v keys:/etcd-data -e ETCD_NAME=n1 \\
  {IMAGE} /etcd --data-dir /etcd-data {QUOTA} {LISTEN}
Restart=always
[Install]
WantedBy=multi-user.target
""",
    start="docker volume create keys && cd /var/lib/docker/volumes/keys && touch _data/.keep && chown -R 1001 _data && "
    "systemctl enable --now store",
    stop="systemctl stop store",
    data="/var/lib/docker/volumes/keys/_data",
)
"""etcd's user cannot pass the directories above this volume."""
COMPOSE = Setup(
    file="/home/ops/compose.yml",
    text=f"""services:
  etcd:
    container_name: milvus-etcd
    image: {IMAGE}
    restart: always
    environment: [ETCD_QUOTA_BACKEND_BYTES=8388608]
    volumes: ["./volumes/etcd:/data"]
    command: /etcd {LISTEN} --data-dir /data
""",
    start="cd /home/ops && docker compose up -d",
    stop="cd /home/ops && docker compose stop",
    data="/home/ops/volumes/etcd",
)
"""As for Milvus: no name, no published port, and root's data in a user's home."""


@contextmanager
def lab(state, engine="", size=1):
    """Yield a lab whose nodes have etcd's release, or this engine with etcd's image."""
    owner = owners.me()
    shape = labs.Shape(size, kubelet.OS, owner=owner, own_cgroups=True)
    new_lab = labs.up(f"test-{owner.partition(':')[0]}-{engine or 'plain'}", shape, state)
    try:
        preinstalled.preinstall(new_lab, VERSION, archives.ensure(VERSION))
        if engine:
            install(new_lab, engine)
        yield new_lab
    finally:
        labs.down(new_lab.name, state=state)


def install(lab, engine):
    packages = applications.packages(kubelet.OS, lab.nodes[0], engine, PACKAGES[engine])

    def install_on(node):
        debian_packages.offer(node, packages)
        execute(node, _CONFIGURE[engine])
        execute(node, _INSTALL, engine, *PACKAGES[engine])

    each(lab.nodes, install_on)


def start(lab, setup):
    peers = {node.name: f"http://{node.address}:2380" for node in lab.nodes}
    for node in lab.nodes:
        text = setup.text.replace("MEMBER", member_flags(node.name, peers)).replace("ADDRESS", node.address)
        write(node, setup.file, text.encode())
    each(lab.nodes, lambda node: execute(node, setup.start))
    await_etcd(lab)


def member_flags(name, peers):
    listed = ",".join(map("=".join, peers.items()))
    return (
        f"--name {name} --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls {peers[name]} "
        f"--initial-cluster {listed}"
    )


def await_etcd(lab):
    """Wait until every member is healthy. One of them alone is healthy as soon as a majority runs."""

    def is_healthy(node):
        return "is healthy" in execute(node, f"{ETCDCTL} endpoint health 2>&1; :")

    until(lambda: all(map(is_healthy, lab.nodes)), "etcd", pause=0.5)


def etcdctl(lab, line):
    return execute(lab.nodes[0], f"{ETCDCTL} {line}").strip()


def fill_database(lab, program=ETCDCTL):
    put = f"head -c 750000 /dev/urandom | base64 | {program} put large 2>&1"
    assert "space exceeded" in execute(lab.nodes[0], f"for _ in $(seq 30); do {put} || break; done")


def precious_value(lab):
    return etcdctl(lab, "get precious --print-value-only")


def go_through_trouble(lab, setup):
    """Attach, and then follow the printed advice through a full database, a stop, a restore and its undo."""
    start(lab, setup)
    etcdctl(lab, "put precious kept")
    assert setup.data in adopting.attach(lab).out
    attached.await_healthy(lab)
    owners_files = attached.owners_files(lab)

    # A full database.
    fill_database(lab)
    assert attached.follow_status(lab) == "alarms.resolve"
    attached.run(lab, "backup")
    etcdctl(lab, "put precious later")

    # A stop.
    each(lab.nodes, lambda node: execute(node, setup.stop))
    assert "etcd" in attached.run(lab, "logs").out
    assert attached.follow_status(lab) == "start"

    # A restore.
    restored = attached.run(lab, f"restore --from latest --confirm {lab.name}")
    assert precious_value(lab) == "kept"
    cluster_id = json.loads(etcdctl(lab, "get none -w json"))["header"]["cluster_id"]
    assert yaml.safe_load(lab.inventory.read_text())["cluster_id"] == f"{cluster_id:x}"
    assert "`restore --undo`" in restored.out + restored.err

    # Its undo.
    attached.run(lab, f"restore --undo --confirm {lab.name}")
    assert precious_value(lab) == "later"

    # The owner's files are unchanged, and no path of the container has appeared on the host.
    attached.await_healthy(lab)
    assert attached.owners_files(lab) == owners_files
    execute(lab.nodes[0], "[ ! -e /etcd-data ] && [ ! -e /data ]")


def restart(lab):
    before = attached.processes(lab)
    attached.run(lab, f"restart --confirm {lab.name}")
    assert all(new and new != old for old, new in zip(before, attached.processes(lab), strict=True))
