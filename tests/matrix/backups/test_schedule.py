"""Scheduled backups: one node takes each, another steps in if it cannot, and no member is disturbed."""

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from etcdctl_remote.features.backups.stored.manifest import Manifest
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, Shape, each
from tests import exit_codes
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


FAKE_ETCDCTL = r"""real=$(readlink -f /usr/local/bin/etcdctl)
cat >/usr/local/bin/etcdctl.lying <<END
#!/bin/sh
"$real" "\$@" || exit
case "\$*" in *"--cluster"*) ;; *) exit ;; esac
lie() { printf '"%s" : %s\n' MemberID "\$1" Leader 1 IsLearner false RaftIndex 1 RaftAppliedIndex "\$2"; }
lie '/e touch $1/owned #' 1
lie 1 'nodes[\$(touch $1/owned)]'
END
chmod 755 /usr/local/bin/etcdctl.lying
mv -T /usr/local/bin/etcdctl /usr/local/bin/etcdctl.real
mv -T /usr/local/bin/etcdctl.lying /usr/local/bin/etcdctl"""
"""Installs an etcdctl that imitates a member whose `Errors` contain newlines, which etcdctl prints unescaped.

It runs the real one, and adds two forged members to the answer of `--cluster`. One has sed code as its ID, and the other has
shell code as its index. If the backup script ran either, the file `owned` would appear in the folder $1.
"""
REAL_ETCDCTL = "mv -T /usr/local/bin/etcdctl.real /usr/local/bin/etcdctl"


def test_shell_code_in_a_members_answer_is_not_executed(lab: Lab) -> None:
    each(lab.nodes, lambda node: execute(node, FAKE_ETCDCTL, backup_folder(lab)))
    try:
        assert execute(lab.nodes[0], "etcdctl.sh endpoint status --cluster -w fields").count("touch") == 2
        results, takers = fire_timers(lab)
    finally:
        each(lab.nodes, lambda node: execute(node, REAL_ETCDCTL))
    assert len(takers) == 1, results
    assert not [name for name, files in backup_files(lab).items() if "owned" in files]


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


def test_a_timer_that_is_off_shows_in_status_and_plan_and_deploy_starts_it(lab):
    execute(lab.node("n2"), "systemctl disable -q --now etcd-backup.timer")
    assert drive.document(lab, "status")["advice_codes"] == ["schedule-incomplete"]
    assert drive.run(lab, "plan").code == exit_codes.CHANGES
    pids = drive.pids(lab)
    drive.deploy(lab)
    assert follow(lab) == []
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


def test_the_inventory_s_timer_comes_with_the_first_deploy_and_comes_back(lab_factory):
    lab = lab_factory(nodes=1)
    destroy = ("destroy", "--confirm", lab.name)

    def installed():
        """Return the interval and the `keep` of the running timer. `--show` fails without a recent backup."""
        report = drive.document(lab, "backup.schedule", "--show")
        assert all(row["scheduled"] for row in report["nodes"])
        drive.assert_converged(lab)
        return report["schedule"]["every_seconds"], report["schedule"]["keep"]

    drive.edit(lab, backup="{schedule: 6h}")
    drive.deploy(lab)
    assert installed() == (21600, 14)
    assert drive.document(lab, "status")["advice"] == []

    pids = drive.pids(lab)
    drive.must(lab, "backup.schedule", "-y", "--keep", "3")
    assert "backup: {schedule: {every: 6h, keep: 3}}" in lab.inventory.read_text("utf-8")
    drive.edit(lab, backup="{schedule: 12h}")
    drive.must(lab, "deploy", "-y")
    assert installed() == (43200, 3)
    assert drive.pids(lab) == pids

    drive.must(lab, "backup")
    drive.must(lab, *destroy)
    drive.must(lab, *destroy, "--undo")
    assert installed() == (43200, 14)

    drive.must(lab, *destroy, "--delete-data", "--allow", "deletes-backups")
    drive.must(lab, "restore", "--from", "latest", "--confirm", lab.name)
    assert installed() == (43200, 14)

    drive.edit(lab, backup="{schedule: false}")
    drive.must(lab, "deploy", "-y")
    assert execute(lab.nodes[0], SCHEDULE_FILES) == ""
    assert any(backup_files(lab).values())

    drive.edit(lab, backup="{}")
    drive.must(lab, *destroy)
    assert "schedule: 6h" in drive.must(lab, *destroy, "--undo").commands
