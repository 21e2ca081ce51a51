"""A plain `etcdutl snapshot restore` on each host makes several clusters with equal IDs.

Each test splits a cluster in this way. `status` must show the split, `recover` must keep one member's data, and the
commands that it prints must bring back the keys of the other two.
"""

import re
import shlex

import pytest

from etcdctl_remote.features.backups.stored.agreement import NO_QUORUM
from etcdctl_remote.features.lab.hosts import execute, write
from tests import exit_codes, released
from tests.cluster import adopting, compatibility, drive, installers, saved_cluster
from tests.cluster.follow_advice import advice_with
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster

RESTORE_PLAINLY = """set -e; systemctl stop etcd; cd /var/lib/etcd; rm -r member
etcdutl snapshot restore /var/tmp/plain.db --data-dir new 2>&1; mv new/member .; rmdir new; chown -R etcd: member
rm /var/tmp/plain.db; systemctl start etcd"""


def split_by_hand(lab, etcdctl):
    drive.must(lab, "backup", "--no-drill")
    (snapshot,) = lab.inventory.parent.rglob("*Z.db")
    for node in lab.nodes:
        write(node, "/var/tmp/plain.db", snapshot.read_bytes(), mode=0o600)
        execute(node, RESTORE_PLAINLY)
    # Write one key on n1, two on n2 and three on n3. Each host is now a cluster of its own.
    for count, node in enumerate(lab.nodes, 1):
        for number in range(count):
            etcdctl(node, "put", f"/app/{node.name}/{number}", "kept")


def recover_every_key(lab, etcdctl):
    status = drive.run(lab, "status", "-o", "json").json()
    assert status["advice"] == [advice_with(status, "several-clusters", "n1", "n2", "n3")]
    assert drive.run(lab, "health").code == exit_codes.FAILED
    assert (
        "recover --node NODE"
        in drive.ends(lab, exit_codes.REFUSED, "recover", "--confirm", lab.name).commands
    )
    drive.ends(lab, exit_codes.REFUSED, "restart", "--confirm", lab.name, codes="several-clusters")

    recovery = drive.must(lab, "recover", "--node", "n1", "--confirm", lab.name)
    assert {"recover --node n2", "recover --node n3"}.isdisjoint(recovery.commands), recovery
    prune_and_fetch_sides(lab, etcdctl, recovery.err)


def prune_and_fetch_sides(lab, etcdctl, output):
    """Let cron prune all that it may. Then run the commands in the `output` of `recover`, for the keys of n2 and n3."""
    adopting.edit(lab, backup={"keep": {"last": 1, "hourly": 0, "daily": 0, "weekly": 0, "monthly": 0}})
    for _ in range(2):
        drive.must(lab, "backup")
        drive.must(lab, "backup.prune", "-y")
    (store,) = drive.document(lab, "backup.list")["stores"]
    assert len([backup for backup in store["backups"] if backup["given_up"]]) == 2, store
    assert NO_QUORUM not in str(store)  # each side had one
    for command in set(re.findall(r"`(restore --from \S+ --prefix [^`]+?)(?: -i \S+)?`", output)):
        drive.must(lab, *shlex.split(command), "-y")
    # The keys of all three hosts: 1 + 2 + 3.
    assert len(etcdctl(lab.nodes[2], "get", "/app/", "--prefix", "--keys-only").split()) == 6


def test_every_side_of_an_attached_cluster_is_shown_and_saved(lab3, tmp_path):
    installer = INSTALLERS["percona"]

    def etcdctl(node, *words):
        return installers.etcdctl(node, installer, *words)

    with installed_cluster(lab3, installer, tmp_path):
        adopting.attach(lab3)
        split_by_hand(lab3, etcdctl)
        lab3.inventory.unlink()  # `attach` must also work on a cluster that is already split
        adopting.attach(lab3)
        recover_every_key(lab3, etcdctl)


@pytest.mark.preinstalled
def test_every_side_of_our_own_cluster_is_shown_and_saved(lab3):
    def etcdctl(node, *words):
        return drive.must(lab3, "etcdctl", "--node", node.name, "-c", shlex.join(words)).out

    saved_cluster.restore(lab3)
    split_by_hand(lab3, etcdctl)
    recover_every_key(lab3, etcdctl)


@pytest.mark.parametrize("former", [released.LAST], indirect=True)
def test_the_sides_that_a_released_version_saved_are_never_pruned(lab3, former):
    program = compatibility.program(former)

    def etcdctl(node, *words):
        return execute(node, 'etcdctl.sh "$@"', *words)

    drive.must(lab3, "deploy", "-y", program=program)
    split_by_hand(lab3, etcdctl)
    recovery = drive.must(lab3, "recover", "--node", "n1", "--confirm", lab3.name, program=program)
    prune_and_fetch_sides(lab3, etcdctl, recovery.err)
