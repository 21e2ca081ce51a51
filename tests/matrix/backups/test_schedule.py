"""Scheduled backups: one node takes each, another steps in if it cannot, and no member is disturbed."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from etcdctl_remote.desired.layout import CANARY_KEYS
from etcdctl_remote.features.backups.stored.manifest import Manifest
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, Shape, each
from tests.cluster import drive, saved_cluster
from tests.cluster.follow_advice import follow
from tests.lab import faults
from tests.lab.fixture_types import NEWEST, Release

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

FIRE = "sleep 1; systemctl start etcd-backup.service; systemctl show -p Result --value etcd-backup.service"
"""Starts the service as the timer does, and prints its result. It sleeps first: backups are named by the second."""
AWAIT_LEADER = "until etcdctl.sh get health >/dev/null 2>&1; do sleep 0.1; done"
"""Waits for a leader, because the stopped member may have been the leader."""
# Restores the backup $1 into a temporary etcd, and prints the key $2. It has other ports, and asks for no certificate.
READ_FROM_BACKUP = """set -e; cd /tmp
tool=/usr/local/bin/etcdutl; [ -x $tool ] || tool=/usr/local/bin/etcdctl
$tool snapshot restore "$1" --data-dir=/tmp/restored >/dev/null 2>&1
trap 'kill $!; wait; rm -rf /tmp/restored' EXIT
/usr/local/bin/etcd --data-dir=/tmp/restored --listen-client-urls=http://127.0.0.1:12379 \
  --advertise-client-urls=http://127.0.0.1:12379 --listen-peer-urls=http://127.0.0.1:12380 >/dev/null 2>&1 &
until /usr/local/bin/etcdctl --endpoints=127.0.0.1:12379 get "$2" --print-value-only 2>/dev/null; do sleep 0.1; done"""

# Lists the files and units that belong to the schedule.
SCHEDULE_FILES = """find /etc /var/lib/systemd /usr/local -name '*etcd-backup*' -o -name backup.sh
systemctl list-units --all --plain --no-legend 'etcd-backup*'"""


@pytest.fixture(scope="module")
def deployed(lab_for_module: Callable[[Shape, str], Lab]) -> Lab:
    """Return one cluster for all tests of this module. It has the key `precious`, and then got its schedule."""
    lab = lab_for_module(Shape(nodes=3), NEWEST)
    saved_cluster.restore(lab)
    drive.put(lab.nodes[0], "precious", "kept")
    pids = drive.pids(lab)
    done = drive.must(lab, "backup.schedule", "-y", "--every", "1d")
    # The task prints a cron line that takes and prunes backups from this computer.
    assert re.search(rf"^\d+ \* \* \* \* \S+ maintain -y -i {lab.inventory}$", done.err, re.M), done
    assert drive.pids(lab) == pids
    # One node has a backup and its manifest.
    assert sorted(map(len, backup_files(lab).values())) == [0, 0, 2]
    return lab


@pytest.fixture
def lab(deployed: Lab, release: Release) -> Iterator[Lab]:
    """Yield the cluster, and assert that it is healthy after the test."""
    release(NEWEST)  # records that the test covers this version
    yield deployed
    assert drive.document(deployed, "health")["healthy"] is True


def backup_folder(lab: Lab) -> str:
    return f"/var/backups/etcd-{lab.name}"


def backup_files(lab: Lab) -> dict[str, list[str]]:
    """List the files of each node's folder."""
    listings = each(
        lab.nodes, lambda node: execute(node, 'ls -A "$1" 2>/dev/null || true', backup_folder(lab)).split()
    )
    return {node.name: files for node, files in zip(lab.nodes, listings, strict=True)}


def fire_timers(lab: Lab) -> tuple[dict[str, str], list[str]]:
    """Start the backup service on all nodes at once. Return each one's result, and the nodes that have new files."""
    before = backup_files(lab)
    results = each(lab.nodes, lambda node: execute(node, FIRE).strip())
    takers = [name for name, files in backup_files(lab).items() if set(files) - set(before[name])]
    return dict(zip(before, results, strict=True)), takers


def test_one_node_takes_a_backup_that_restores(lab: Lab) -> None:
    drive.put(lab.nodes[0], f"{CANARY_KEYS}killed-run/1", "1")
    _, (taker,) = fire_timers(lab)
    *_, name, manifest_name = sorted(backup_files(lab)[taker])

    # The manifest is right, and the file restores.
    node = lab.node(taker)
    path = f"{backup_folder(lab)}/{name}"
    manifest = Manifest.decode(
        execute(node, 'cat "$1"', f"{backup_folder(lab)}/{manifest_name}").encode(), manifest_name
    )
    assert manifest.name == name
    assert manifest.cluster == lab.name
    assert manifest.node == taker
    assert manifest.version == NEWEST
    assert manifest.counted.keys == 1
    member = next(row for row in drive.document(lab, "status")["members"] if row["node"] == taker)
    assert f"{manifest.member_id:x}" == member["id"]
    assert execute(node, 'sha256sum <"$1"', path).split()[0] == manifest.sha256 == manifest.stored_sha256
    assert execute(node, 'stat -c "%s %a %U" "$1"', path).split() == [str(manifest.size), "600", "etcd"]
    assert execute(node, READ_FROM_BACKUP, path, "precious").strip() == "kept"

    assert drive.document(lab, "backup.schedule")["stages"] == []


def test_only_one_node_takes_the_backup_when_all_timers_fire(lab: Lab) -> None:
    earlier_backups = sum(map(len, backup_files(lab).values())) // 2  # each has a manifest
    results, (taker,) = fire_timers(lab)
    assert set(results.values()) == {"success"}

    # With that member stopped, another node steps in.
    drive.stop_members(lab.node(taker))
    try:
        for name in results.keys() - {taker}:
            execute(lab.node(name), AWAIT_LEADER)
        results, takers = fire_timers(lab)
    finally:
        execute(lab.node(taker), "systemctl start etcd")
    assert len(takers) == 1
    assert results[taker] == "exit-code"

    schedule = drive.document(lab, "backup.schedule", "--show")
    assert sum(len(row["backups"]) for row in schedule["nodes"]) == earlier_backups + 2
    assert {row["node"]: row["last"]["result"] for row in schedule["nodes"]}[taker] == "exit-code"
    assert all(row["scheduled"] and row["next"] for row in schedule["nodes"])


def test_a_timer_that_fired_during_a_planned_stop_is_no_failure(lab: Lab) -> None:
    drive.must(lab, "stop", "--confirm", lab.name)
    results, _ = fire_timers(lab)
    assert set(results.values()) == {"exit-code"}
    drive.must(lab, "start", "-y")
    assert drive.document(lab, "status")["advice_codes"] == []


@contextmanager
def full_disks(lab: Lab) -> Iterator[None]:
    """Give the backups of each node a file system of their own, and fill it."""
    mount = 'mount -t tmpfs -o "size=64m,mode=700,uid=$(id -u etcd),gid=$(id -g etcd)" tmpfs "$1"'
    each(lab.nodes, lambda node: execute(node, mount, backup_folder(lab)))
    try:
        each(lab.nodes, lambda node: faults.fill(node, backup_folder(lab), leave_kb=4096))
        yield
    finally:
        each(lab.nodes, lambda node: execute(node, 'umount "$1"', backup_folder(lab)))


def test_a_full_disk_gets_no_backup(lab: Lab) -> None:
    pids = drive.pids(lab)
    with full_disks(lab):
        results, _ = fire_timers(lab)
        assert list(backup_files(lab).values()) == [[faults.BALLAST]] * 3  # only the file that fills the disk
    assert "success" not in results.values()
    status = drive.document(lab, "status")
    assert status["advice_codes"] == ["schedule-failed"] * 3
    assert all(backup_folder(lab) in advice for advice in status["advice"])
    # `follow` runs the advice of `status` until none is left, and returns the commands.
    assert follow(lab) == ["backup.schedule"]
    assert drive.pids(lab) == pids


def test_removal_and_destroy_delete_the_schedule_but_keep_backups(deployed: Lab) -> None:
    before = backup_files(deployed)
    assert any(before.values())
    for words in (["backup.schedule", "--remove", "-y"], ["destroy", "--confirm", deployed.name]):
        drive.must(deployed, "backup.schedule", "-y")
        assert all(each(deployed.nodes, lambda node: execute(node, SCHEDULE_FILES)))
        drive.must(deployed, *words)
        assert each(deployed.nodes, lambda node: execute(node, SCHEDULE_FILES)) == [""] * 3
        assert backup_files(deployed) == before
