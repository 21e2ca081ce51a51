"""The hand-made cluster of the part `mistakes`, on a lab whose networks are put back afterwards."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests.matrix.mistakes.hand_made import hand_made

# The engine mounts /etc/hosts, so it can only be overwritten. Its own rules in the table `nat` must stay.
RESTORE_NETWORK = """kept=$(grep -v '[.]test$' /etc/hosts); echo "$kept" >/etc/hosts
iptables -w -t nat -S | sed -n '/--comment unusual/s/^-A/-D/p' | xargs -rL 1 iptables -w -t nat"""


@pytest.fixture
def cluster(lab_factory, release):
    with hand_made(lab_factory(nodes=4), release) as cluster:
        yield cluster
        each(cluster.whole_lab.nodes, lambda node: execute(node, RESTORE_NETWORK))
