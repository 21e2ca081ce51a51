"""A learner that needs a snapshot, and does not get it for a while."""

from collections.abc import Iterator
from contextlib import contextmanager

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode
from tests.cluster import drive
from tests.cluster.status_queries import DATA

LOG_MADE = f"test ! -s {DATA}/member/wal/0.tmp || echo yes"
"""etcd's spare WAL file stays empty until all its space is allocated."""


def deploy_with_short_log(lab: Lab) -> None:
    """Deploy with a short raft log, and write more entries than the log keeps."""
    drive.edit(lab, settings="{snapshot-count: 10, snapshot-catchup-entries: 10}")
    drive.deploy(lab)
    execute(
        lab.nodes[0],
        "for n in $(seq 120); do etcdctl.sh put key $(printf %04000d $n) >/dev/null || exit 1; done",
    )


@contextmanager
def without_snapshot(node: LabNode) -> Iterator[None]:
    """Block the leader's snapshot during the block, by resetting each peer connection that exceeds 100 kB.

    The snapshot has a connection of its own, and no other connection sends as much.
    """
    large = "-m connbytes --connbytes 100000: --connbytes-dir original --connbytes-mode bytes"
    rule = f"INPUT -p tcp --dport 2380 {large} -j REJECT --reject-with tcp-reset"
    execute(node, f"iptables -I {rule}")
    yield
    execute(node, f"iptables -D {rule}")
