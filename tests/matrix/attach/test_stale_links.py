"""After a brief outage, etcd's metrics may report a working link as down for good. A new connection decides then.

That takes a race inside etcd, so the program here is made to read every link as down. All connections are real.
"""

import sys
import time

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.observed.member.links import CONNECT_SECONDS
from tests.cluster import adopting, drive
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster

READ_NO_LINKS = """
from etcdctl_remote.features.attach.installation import observer
from etcdctl_remote.program import main
observer.active_peers = lambda metrics: frozenset()
main()
"""
PROGRAM = (sys.executable, "-c", READ_NO_LINKS)
REJECT_PEER = 'iptables -w "$1" INPUT -s "$2" -p tcp --dport 2380 --syn -j REJECT'


def status(lab):
    return drive.run(lab, "status", "-o", "json", program=PROGRAM).json()


@pytest.mark.parametrize("installer", ["etcdadm", "percona"], ids=["tls", "plain"])
def test_a_link_counts_only_while_the_peer_accepts_a_new_connection(lab3, tmp_path, installer):
    first, second, _ = lab3.nodes
    with installed_cluster(lab3, INSTALLERS[installer], tmp_path):
        adopting.attach(lab3)
        time.sleep(CONNECT_SECONDS + 1)  # no link of a younger member is tried
        linked = status(lab3)
        execute(second, REJECT_PEER, "-I", first.address)
        cut = status(lab3)
        execute(second, REJECT_PEER, "-D", first.address)
        restart = drive.run(lab3, "restart", "--node", "n3", "-y", program=PROGRAM)
    assert (linked["state"], linked["tolerates"]) == ("healthy", 1), linked
    assert (cut["state"], cut["tolerates"]) == ("degraded", 0), cut
    assert restart.code == 0, restart
