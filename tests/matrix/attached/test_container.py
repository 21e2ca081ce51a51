"""One member in a real Podman container, whose image has nothing but etcd."""

from __future__ import annotations

import pytest

from etcdctl_remote.lab import nodes as labs
from etcdctl_remote.lab import releases
from etcdctl_remote.lab.hosts import execute
from tests.cluster import adopting, applications, attached, debian_packages, kubelet, preinstalled
from tests.lab import owners
from tests.waiting import until

pytestmark = pytest.mark.cluster

VERSION = "3.5.37"
PACKAGES = ("podman", "crun")
_RUN = r"""set -e
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "$@" >/dev/null
printf '[storage]\ndriver="vfs"\nrunroot="/run/containers/storage"\ngraphroot="/var/lib/containers/storage"\n' \
  >/etc/containers/storage.conf
printf '[containers]\nkeyring=false\ndefault_sysctls=[]\n' >/etc/containers/containers.conf
tar -cC /opt/etcd/v* etcd | podman import -q - localhost/etcd:v3.5.37
rm -r /opt/etcd
mkdir /srv/volume
podman run -d --name store --cgroups disabled --network host --ulimit host -v /srv/volume:/data -e ETCD_NAME=n1 \
  localhost/etcd:v3.5.37 /etcd --data-dir /data/etcd"""


@pytest.fixture
def host(tmp_path):
    owner = owners.me()
    shape = labs.Shape(1, kubelet.OS, owner=owner, own_cgroups=True)
    lab = labs.up(f"test-{owner.partition(':')[0]}-podman", shape, tmp_path)
    yield lab
    labs.down(lab.name, state=tmp_path)


def test_a_member_in_a_container(host):
    (node,) = host.nodes
    debian_packages.offer(node, applications.packages(kubelet.OS, node, "podman", PACKAGES))
    preinstalled.preinstall(host, VERSION, releases.ensure(VERSION))
    execute(node, _RUN, *PACKAGES)
    until(lambda: "ready to serve" in execute(node, "podman logs store 2>&1"), "etcd")
    host.inventory.unlink(missing_ok=True)
    assert "/srv/volume/etcd" in adopting.attach(host).out
    attached.look_with_every_task(host)
    assert "etcdutl snapshot restore" in attached.run(host, "restore --from latest -y", 4).err
    execute(node, "podman stop store")
    assert "`sudo podman start store`" in attached.status(host)["advice"][0]
    execute(node, "podman start store")
    attached.await_healthy(host)
