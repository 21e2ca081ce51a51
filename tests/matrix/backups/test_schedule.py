"""Scheduled backups: one node takes each, another steps in if it cannot, and no member is disturbed."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from etcdctl_remote.backups.manifest import Manifest
from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab, Shape, each
from tests.cluster import drive, saved_cluster
from tests.cluster.follow_advice import follow
from tests.lab import faults
from tests.lab.fixture_types import NEWEST, Release

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

FIRE = "systemctl start etcd-backup.service || true; systemctl show -p Result --value etcd-backup.service"
"""Starts the service as the timer does, and prints its result."""
SAID = "journalctl --sync; journalctl -q -t etcd-backup -n 1 -o cat"
LED = "until etcdctl.sh get health >/dev/null 2>&1; do sleep 0.1; done"
"""Waits for a leader, because the stopped member may have been the leader."""
# The restored etcd uses other ports, and asks for no certificate.
RESTORED = """set -e; cd /tmp
tool=/usr/local/bin/etcdutl; [ -x $tool ] || tool=/usr/local/bin/etcdctl
$tool snapshot restore "$1" --data-dir=/tmp/restored >/dev/null 2>&1
trap 'kill $!; wait; rm -rf /tmp/restored' EXIT
/usr/local/bin/etcd --data-dir=/tmp/restored --listen-client-urls=http://127.0.0.1:12379 \
  --advertise-client-urls=http://127.0.0.1:12379 --listen-peer-urls=http://127.0.0.1:12380 >/dev/null 2>&1 &
until /usr/local/bin/etcdctl --endpoints=127.0.0.1:12379 get "$2" --print-value-only 2>/dev/null; do sleep 0.1; done"""

LEFT = """find /etc /var/lib/systemd /usr/local -name '*etcd-backup*' -o -name backup.sh
systemctl list-units --all --plain --no-legend 'etcd-backup*'"""


@pytest.fixture(scope="module")
def served(lab_for_module: Callable[[Shape, str], Lab]) -> Lab:
    """Return one cluster for all tests of this module, which run in order."""
    lab = lab_for_module(Shape(3), NEWEST)
    saved_cluster.restore(lab)
    return lab


@pytest.fixture
def lab(served: Lab, release: Release) -> Iterator[Lab]:
    """Yield the cluster, and assert that it is healthy after the test."""
    release(NEWEST)
    yield served
    assert drive.document(served, "health")["healthy"] is True


def folder(lab: Lab) -> str:
    return f"/var/backups/etcd-{lab.name}"


def backups(lab: Lab) -> dict[str, list[str]]:
    """List the files of each node's folder."""
    found = each(lab.nodes, lambda node: execute(node, 'ls -A "$1" 2>/dev/null || true', folder(lab)).split())
    return {node.name: files for node, files in zip(lab.nodes, found, strict=True)}


def fire(lab: Lab) -> dict[str, tuple[str, str]]:
    """Start the backup service on all nodes at once. Return each one's result and last log line."""
    ended = each(lab.nodes, lambda node: execute(node, FIRE).strip())
    said = each(lab.nodes, lambda node: execute(node, SAID).strip())
    return {node.name: pair for node, *pair in zip(lab.nodes, ended, said, strict=True)}  # type: ignore[misc]


def saved(fired: dict[str, tuple[str, str]]) -> list[str]:
    """Name the nodes that took a backup."""
    return [
        name for name, (result, said) in fired.items() if result == "success" and said.startswith("saved ")
    ]


def test_one_node_takes_a_backup_that_restores(lab: Lab) -> None:
    drive.put(lab.nodes[0], "precious", "kept")
    pids = drive.pids(lab)
    done = drive.must(lab, "backup.schedule", "-y", "--every", "1d")
    assert re.search(
        rf"^\d+ \S+ \* \* \* {{ .* backup -i {lab.inventory} && .* backup.prune -y .*; }} >>\S+ 2>&1$",
        done.err,
        re.M,
    ), done
    found = {name: files for name, files in backups(lab).items() if files}
    assert [len(files) for files in found.values()] == [2], found
    ((actor, (name, beside)),) = found.items()
    node = lab.node(actor)
    path = f"{folder(lab)}/{name}"
    manifest = Manifest.decode(execute(node, 'cat "$1"', f"{folder(lab)}/{beside}").encode(), beside)
    assert (manifest.name, manifest.cluster, manifest.node, manifest.version) == (
        name,
        lab.name,
        actor,
        NEWEST,
    )
    member = next(row for row in drive.document(lab, "status")["members"] if row["node"] == actor)
    assert f"{manifest.member_id:x}" == member["id"]
    assert execute(node, 'sha256sum <"$1"', path).split()[0] == manifest.sha256 == manifest.stored_sha256
    assert execute(node, 'stat -c "%s %a %U" "$1"', path).split() == [str(manifest.size), "600", "etcd"]
    assert execute(node, RESTORED, path, "precious").strip() == "kept"
    assert "nothing to do" in drive.must(lab, "backup.schedule").out
    assert drive.pids(lab) == pids


def test_only_one_node_takes_the_backup_when_all_timers_fire(lab: Lab) -> None:
    first = fire(lab)
    (actor,) = saved(first)
    others = {said for name, (_, said) in first.items() if name != actor}
    assert others == {f"it is the turn of {actor}"}
    execute(lab.node(actor), "systemctl stop etcd")
    try:
        for name in first.keys() - {actor}:
            execute(lab.node(name), LED)
        second = fire(lab)
    finally:
        execute(lab.node(actor), "systemctl start etcd")
    assert len(saved(second)) == 1
    assert second[actor][0] == "exit-code"
    assert second[actor][1].startswith("this member does not respond: ")
    shown = drive.document(lab, "backup.schedule", "--show")
    assert sum(len(row["backups"]) for row in shown["nodes"]) == 3
    assert {row["node"]: row["last"]["result"] for row in shown["nodes"]}[actor] == "exit-code"
    assert all(row["scheduled"] and row["next"] for row in shown["nodes"])


LYING = r"""real=$(readlink -f /usr/local/bin/etcdctl)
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
"""This fake etcdctl imitates a member whose `Errors` contain newlines, which etcdctl prints unescaped."""
HONEST = "mv -T /usr/local/bin/etcdctl.real /usr/local/bin/etcdctl"


def test_shell_code_in_a_members_answer_is_not_executed(lab: Lab) -> None:
    each(lab.nodes, lambda node: execute(node, LYING, folder(lab)))
    try:
        assert execute(lab.nodes[0], "etcdctl.sh endpoint status --cluster -w fields").count("touch") == 2
        fired = fire(lab)
    finally:
        each(lab.nodes, lambda node: execute(node, HONEST))
    assert len(saved(fired)) == 1, fired
    assert not [name for name, files in backups(lab).items() if "owned" in files]


@contextmanager
def small_disks(lab: Lab) -> Iterator[None]:
    """Give the backups of each node a file system of their own, and fill it."""
    mount = 'mount -t tmpfs -o "size=64m,mode=700,uid=$(id -u etcd),gid=$(id -g etcd)" tmpfs "$1"'
    each(lab.nodes, lambda node: execute(node, mount, folder(lab)))
    try:
        each(lab.nodes, lambda node: faults.fill(node, folder(lab), leave_kb=4096))
        yield
    finally:
        each(lab.nodes, lambda node: execute(node, 'umount "$1"', folder(lab)))


def test_a_full_disk_gets_no_backup(lab: Lab) -> None:
    pids = drive.pids(lab)
    with small_disks(lab):
        fired = fire(lab)
        assert list(backups(lab).values()) == [[faults.BALLAST]] * 3
    failed = [said for result, said in fired.values() if result != "success"]
    status = drive.document(lab, "status")
    assert status["advice_codes"] == ["schedule-failed"] * 3
    for said, advice in zip(failed, status["advice"], strict=True):
        assert re.search(rf"^{folder(lab)} has -\d+ bytes free for backups, but \d+ are needed: ", said)
        assert said in advice
    assert follow(lab) == ["backup.schedule"]
    assert drive.pids(lab) == pids


def test_a_timer_that_is_off_shows_in_status_and_plan_and_deploy_starts_it(lab):
    execute(lab.node("n2"), "systemctl disable -q --now etcd-backup.timer")
    assert drive.document(lab, "status")["advice_codes"] == ["schedule-incomplete"]
    assert drive.run(lab, "plan").code == 5
    pids = drive.pids(lab)
    drive.deploy(lab)
    assert (follow(lab), drive.pids(lab)) == ([], pids)


def test_removal_and_destroy_delete_the_schedule_but_keep_backups(served: Lab) -> None:
    before = backups(served)
    assert any(before.values())
    for words in (["backup.schedule", "--remove", "-y"], ["destroy", "--confirm", served.name]):
        drive.must(served, "backup.schedule", "-y")
        assert all(each(served.nodes, lambda node: execute(node, LEFT)))
        drive.must(served, *words)
        assert each(served.nodes, lambda node: execute(node, LEFT)) == [""] * 3
        assert backups(served) == before
