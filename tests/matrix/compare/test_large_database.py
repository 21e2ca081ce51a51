"""A wrong value in a large database is found by hashes, and by snapshots where a hash would stall the member.

`damage` changes the value of KEY in one member's database file. etcd reads its whole database for a hash, so a member with
too little memory for that is compared by a downloaded snapshot.
"""

from collections import Counter
from contextlib import closing, contextmanager
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests.cluster import adopting, damaged_value, drive, saved_cluster
from tests.cluster.damaged_value import KEY, damage
from tests.cluster.database_load import GatewayClient, fill, sizes, tls_context
from tests.cluster.installers import INSTALLERS, etcdctl_flags, installed_cluster

pytestmark = pytest.mark.cluster

_LITTLE_MEMORY = """sed 's/^MemAvailable:.*/MemAvailable: 100000 kB/' /proc/meminfo >/run/meminfo
mount --bind /run/meminfo /proc/meminfo"""
_COUNT_SNAPSHOTS = "journalctl --sync; journalctl -u etcd | grep -c 'sending database snapshot to client'; :"
"""Counts the snapshots that a member has sent, by etcd's log."""
N3_DIFFERS = {"verdict": "confirmed", "members": ["n1", "n2"], "others": ["n3"], "why": ""}


@contextmanager
def little_memory(lab):
    """Let the nodes report 100 MB as available. A real limit could kill their members."""
    each(lab.nodes, lambda node: execute(node, _LITTLE_MEMORY))
    try:
        yield
    finally:
        each(lab.nodes, lambda node: execute(node, "umount /proc/meminfo && rm /run/meminfo"))


def snapshots_sent(lab):
    counts = each(lab.nodes, lambda node: execute(node, _COUNT_SNAPSHOTS))
    return Counter({node.name: int(count) for node, count in zip(lab.nodes, counts, strict=True)})


def back_up(lab, *flags):
    """Take a backup. Return its JSON, and the members whose database was downloaded."""
    before = snapshots_sent(lab)
    backup = drive.run(lab, "backup", *flags, "-o", "json").json()
    return backup, sorted(snapshots_sent(lab) - before)


@pytest.mark.preinstalled
def test_wrong_value_in_a_large_database(lab3, tmp_path):
    lab = lab3
    saved_cluster.restore(lab)
    with closing(GatewayClient(lab.nodes[0], tls_context(lab.nodes[0], tmp_path))) as client:
        fill(client, megabytes=135)
    assert min(in_use for _, in_use in sizes(lab).values()) > 128 << 20  # 128 MiB
    damaged_value.put(lab)
    damage(lab.node("n3"))

    backup, downloaded = back_up(lab, "--node", "n2")
    assert (backup["agreement"], downloaded) == (N3_DIFFERS, ["n2"])

    with little_memory(lab):
        backup, downloaded = back_up(lab, "--node", "n3", "--no-drill")
        assert (backup["agreement"], downloaded) == (N3_DIFFERS, ["n1", "n2", "n3"])
        done = drive.run(lab, "compare", "-o", "json")
    assert done.json()["odd"] == ["n3"]  # the members that differ from the majority
    assert [difference["key"] for difference in done.json()["differences"]] == [KEY]


def test_members_of_an_attached_cluster_are_prepared_and_hashed(lab3, tmp_path):
    installer = replace(INSTALLERS["debian"], nodes=3)
    with installed_cluster(lab3, installer, tmp_path):
        node = lab3.nodes[0]
        # Write 20 values of 1 MB.
        put = 'for n in $(seq 20); do printf %1000000s x | etcdctl "$@" put "large/$n" || exit; done'
        execute(node, put, *etcdctl_flags(node, installer))
        adopting.attach(lab3)
        backup, downloaded = back_up(lab3)
        assert (backup["problems"], backup["agreement"]["members"]) == ([], ["n1", "n2", "n3"])
        assert downloaded == [backup["node"]]
