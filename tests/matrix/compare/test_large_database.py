"""A wrong value in a large database is found by hashes, and by snapshots where a hash would stall the member.

`damage` changes the value of KEY in one member's database file. etcd reads its whole database for a hash, so a member with
too little memory for that is compared by a downloaded snapshot.
"""

import re
from contextlib import closing, contextmanager
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests.cluster import adopting, attached, damaged_value, drive, saved_cluster
from tests.cluster.damaged_value import KEY, damage
from tests.cluster.database_load import GatewayClient, fill, sizes, tls_context
from tests.cluster.installers import INSTALLERS, etcdctl_flags, installed_cluster

pytestmark = pytest.mark.cluster

_LITTLE_MEMORY = """sed 's/^MemAvailable:.*/MemAvailable: 100000 kB/' /proc/meminfo >/run/meminfo
mount --bind /run/meminfo /proc/meminfo"""


@contextmanager
def little_memory(lab):
    """Let the nodes report 100 MB as available. A real limit could kill their members."""
    each(lab.nodes, lambda node: execute(node, _LITTLE_MEMORY))
    try:
        yield
    finally:
        each(lab.nodes, lambda node: execute(node, "umount /proc/meminfo && rm /run/meminfo"))


def downloads(done):
    """Return the members whose database this run has downloaded."""
    return re.findall(r"downloading the database of (\w+)", done.out + done.err)


def backup_from(lab, node, *flags):
    """Ask for a backup of this node, and assert that n1 and n2 agree.

    Return the members whose data differs, and those whose database was downloaded for the comparison.
    """
    done = drive.run(lab, "backup", "--node", node, *flags, "-o", "json")
    agreement = done.json()["agreement"]
    assert (agreement["verdict"], agreement["members"]) == ("confirmed", ["n1", "n2"]), done
    return agreement["others"], downloads(done)


@pytest.mark.preinstalled
def test_wrong_value_in_a_large_database(lab3, tmp_path):
    lab = lab3
    saved_cluster.restore(lab)
    with closing(GatewayClient(lab.nodes[0], tls_context(lab.nodes[0], tmp_path))) as client:
        fill(client, megabytes=135)
    assert min(in_use for _, in_use in sizes(lab).values()) > 128 << 20  # 128 MiB
    damaged_value.put(lab)
    damage(lab.node("n3"))

    differing, downloaded = backup_from(lab, "n2")
    assert differing == ["n3"]
    assert downloaded == []

    with little_memory(lab):
        differing, _ = backup_from(lab, "n3", "--no-drill")
        assert differing == ["n3"]
        done = drive.run(lab, "compare", "-o", "json")
    drive.assert_line(done, "n3 is compared by a snapshot", "of memory")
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
        done = attached.run(lab3, "backup -o json")
        assert done.json()["agreement"]["members"] == ["n1", "n2", "n3"]
        assert downloads(done) == []
