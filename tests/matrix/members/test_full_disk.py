"""A learner whose disk fills up keeps running, and the leader sends it the database for ever.

In each lab n1 to n3 are the members (`list_only_base`), and n4 is to be added. `disks` gives each node a small disk, in
MiB.
"""

from contextlib import closing

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes
from tests.cluster import drive
from tests.cluster.database_load import GatewayClient, fill, tls_context
from tests.cluster.matrix_tasks import add_to_inventory, list_only_base
from tests.cluster.slow_learner import LOG_MADE, deploy_with_short_log, without_snapshot
from tests.cluster.status_queries import DATA
from tests.lab import faults
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

TAKE_ROOM_OF_BLOCKED_SNAPSHOTS = (
    f"truncate -c -s 0 {DATA}/member/snap/tmp*; cat /dev/zero >>{DATA}/{faults.BALLAST} 2>/dev/null || true"
)
"""Each blocked attempt holds a part of the snapshot until it times out. Together they would free room for a whole one."""


def test_a_learner_with_a_full_disk_ends_the_wait_and_joins_once_there_is_room(lab_factory):
    lab = lab_factory(nodes=4, disks={DATA: 600})
    fourth = lab.node("n4")
    list_only_base(lab)
    deploy_with_short_log(lab)  # so a new member needs the leader's snapshot
    add_to_inventory(lab, "n4")

    adding = drive.start(lab, "add-node", "-y")
    # Wait until the journal names this stage. Then hold the snapshot back until the learner's disk is full.
    until(lambda: '"title": "Install on n4"' in journal_path(lab.inventory).read_text("utf-8"))
    with without_snapshot(fourth):
        until(lambda: execute(fourth, LOG_MADE))  # the learner has allocated its log
        faults.fill(fourth, DATA)
        execute(fourth, TAKE_ROOM_OF_BLOCKED_SNAPSHOTS)
    done = drive.finish(adding)
    assert done.code == exit_codes.FAILED, done
    assert f"`sudo du -axh -d 2 {DATA} " in done.err, done  # the advice for a full disk

    faults.free(fourth, DATA)
    drive.must(lab, "start", "-y")
    drive.must(lab, "add-node", "-y")
    drive.assert_converged(lab)


def test_a_host_without_room_for_the_database_is_not_added(lab_factory, tmp_path):
    disk = "/mnt/disk"
    lab = lab_factory(nodes=4, disks={disk: 600})
    first = lab.node("n1")
    fourth = lab.node("n4")
    list_only_base(lab)
    drive.edit(lab, paths=f"{{data: {disk}/etcd}}")
    drive.deploy(lab)
    with closing(GatewayClient(first, tls_context(first, tmp_path))) as client:
        fill(client, megabytes=60)
    add_to_inventory(lab, "n4")
    faults.fill(fourth, disk, leave_kb=280 << 10)  # leaves 280 MiB

    for words in ("add-node", "replace-node --name n3 --with n4"):
        assert disk in drive.ends(lab, exit_codes.REFUSED, *words.split(), "-y").hosts["n4"]
    assert execute(first, "etcdctl.sh member list").count("started") == 3

    faults.free(fourth, disk)
    drive.must(lab, "add-node", "-y")
    drive.assert_converged(lab)
