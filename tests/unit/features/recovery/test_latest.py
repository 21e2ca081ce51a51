"""`restore --from latest` in a script brings back the latest data or exits 4, and names the choices.

The backups are real files in real locations. Each lists its keys, which the simulated members get from it.
"""

import hashlib
import json
import re
import shutil
from dataclasses import dataclass, replace

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import Failed
from etcdctl_remote.features.backups import save, timer_backups
from etcdctl_remote.features.backups.source import DownloadedSnapshot
from etcdctl_remote.features.backups.stored.manifest import Content, Drill, KeyCount
from etcdctl_remote.plan.steps.snapshot import Sums
from tests import exit_codes
from tests.simulation.accounts import keys_in
from tests.simulation.cluster import World
from tests.simulation.machine import Machine
from tests.simulation.parts.snapshots import Snapshots
from tests.simulation.passing_time import Calendar, deployed_calendar
from tests.simulation.rebuilds import read_simulated_data
from tests.simulation.terminal import site_world
from tests.unit.features.backups.stored.manifests import manifest
from tests.unit.features.converge.commits import check_out

pytestmark = pytest.mark.slow

LATEST = "restore --from latest --confirm demo"


class SnapshotFiles(dict):
    def __missing__(self, path):
        return json.loads(path.read_bytes()[:-32])


@dataclass
class Story:
    site: Calendar
    revision: int = 1

    @property
    def world(self):
        return self.site.terminal.world

    @property
    def keys(self):
        return keys_in(self.world.acknowledged)

    def write(self, count):
        for _ in range(count):
            self.revision += 1
            self.world.write(f"key {self.revision}")

    def delete(self, count=None):
        """Delete the first keys, or all, in one revision."""
        self.revision += 1
        doomed = self.keys[:count]
        for log in (self.world.acknowledged, *self.world.holds()):
            log[:] = [entry for entry in log if entry not in doomed]

    def run(self, line):
        self.site.wait(minutes=10)
        return self.site.terminal.run_as_script(f"{line} -o json")

    def must(self, line):
        answer = self.run(line)
        assert answer.code == 0, answer
        return answer.json()

    def back_up(self, flags=""):
        return self.must(f"backup {flags}")["name"]

    def run_timer(self, node):
        self.site.wait(minutes=10)
        backup = replace(
            manifest(self.site.now.replace(microsecond=0), drilled=None),
            cluster_id=self.world.observe().endpoints[node].cluster_id,
            content=None,
            counted=KeyCount(self.revision, len(self.keys)),
        )
        self.world.site.manifests[node] = backup.encode().decode().replace("\n", "")
        return f"{node}:{backup.name}"

    def refusal(self):
        """Return the code with which `latest` is refused, and the backups that it offers."""
        before = self.keys
        answer = self.run(LATEST)
        assert (answer.code, self.keys) == (exit_codes.REFUSED, before), answer
        return answer.json()["error_code"], re.findall(r"`restore --from ([^ `]+)", answer.json()["hint"])


@pytest.fixture
def story(tmp_path, monkeypatch):
    (tmp_path / "nas").mkdir()
    site = deployed_calendar(tmp_path, monkeypatch, "backup: {to: [backups, ../nas/etcd]}\n")
    world = site.terminal.world
    world.snapshots = Snapshots(world, SnapshotFiles())
    story = Story(site)

    def download(reporter, state, path, node):
        body = json.dumps(story.keys).encode().ljust(1 << 14)
        path.write_bytes(data := body + hashlib.sha256(body).digest())
        sums = Sums(len(data), hashlib.sha256(data).hexdigest())
        return DownloadedSnapshot("n1", state.endpoints["n1"].cluster_id, 1, Version(3, 6, 14), sums)

    def drill(reporter, state, backup, path):
        content = Content(story.revision, compacted=0, keys=len(story.keys), hash=1)
        return replace(backup, content=content).after(Drill(backup.taken_at, "laptop", True, 1.0)), ()

    def observe_host(*arguments):
        host = World.observe_host(world, *arguments)
        return replace(host, endpoint=host.endpoint and replace(host.endpoint, revision=story.revision))

    read_simulated_data(monkeypatch, lambda session: world)
    monkeypatch.setattr(world, "observe_host", observe_host)
    monkeypatch.setattr(save, "save_from_majority", download)
    monkeypatch.setattr(save, "_drill", drill)
    monkeypatch.setattr(save, "_count_keys", lambda *_: KeyCount(story.revision, len(story.keys)))
    story.write(19)
    return story


def reinstall(story):
    """Give all hosts blank disks."""
    old = story.world
    machines = {name: Machine(name, machine.peer) for name, machine in old.machines.items()}
    world = story.site.terminal.world = site_world(machines, old.site.clients)
    world.snapshots = Snapshots(world, old.snapshots.files)
    story.site.wait()


def test_a_timers_newer_backup_is_a_rival_also_behind_an_empty_one(story):
    older = story.back_up()
    story.write(25)
    newer = story.run_timer("n2")
    story.delete()
    story.run_timer("n3")
    assert story.refusal() == ("gives-up-writes", [newer, older])
    story.site.terminal.must("restore --from latest")  # a person types the cluster's name
    assert len(story.keys) == 19


def test_a_refusal_after_a_loss_offers_the_timers_later_backup_first(story):
    older = story.back_up()
    story.write(3)
    newer = story.run_timer("n2")
    story.delete()
    story.run_timer("n3")
    empty = story.back_up()
    assert story.refusal() == ("fewer-keys", [newer, older, empty])


def test_a_newer_backup_without_a_drill_is_a_rival(story):
    older = story.back_up()
    story.write(1)
    newer = story.back_up("--no-drill")
    assert story.refusal() == ("gives-up-writes", [newer, older])


@pytest.mark.parametrize("deleted", [3, None])
def test_one_plain_deletion_is_restored_whenever_the_timer_has_run(story, deleted):
    story.run_timer("n1")
    story.back_up()
    story.run_timer("n2")
    story.delete(deleted)
    story.run_timer("n3")
    story.must(LATEST)
    assert len(story.keys) == 19


@pytest.mark.parametrize("mount_point", ["nas", "nas/etcd"])
def test_a_location_that_is_not_mounted_may_have_a_rival(story, tmp_path, mount_point):
    older = story.back_up()
    story.write(60)
    newer = story.back_up()
    for file in story.site.terminal.folder.glob(f"backups/{newer}*"):
        file.unlink()
    story.delete()
    (tmp_path / mount_point).rename(tmp_path / "disk")
    assert story.refusal() == ("unread-backups", [older])

    (tmp_path / "disk").rename(tmp_path / mount_point)
    shutil.rmtree(story.site.terminal.folder / "backups")  # as in a new checkout
    story.must(LATEST)
    assert len(story.keys) == 79


def test_a_backup_or_a_host_that_cannot_be_read_may_be_a_rival(story, tmp_path, monkeypatch):
    older = story.back_up()

    def fail(cluster, host):
        raise Failed(f"{host.name}: the response was incomplete")

    with monkeypatch.context() as patch:
        patch.setattr(timer_backups, "read_node_schedule", fail)
        assert story.refusal() == ("unread-backups", [older])

    for file in tmp_path.rglob(f"{story.back_up()}.json"):
        file.write_text("damaged")
    assert story.refusal() == ("unread-backups", [older])
    story.must(f"{LATEST} --allow unread-backups")


def test_an_empty_backup_is_not_the_latest_however_few_keys_there_were(story):
    full = story.back_up()
    story.delete()
    empty = story.back_up()
    assert story.refusal() == ("fewer-keys", [full, empty])


def test_a_backup_is_in_doubt_until_each_restore_that_passed_it_over_is_undone(story):
    good = story.back_up()
    story.write(100)
    garbage = story.back_up()
    story.must(f"restore --from {good} --confirm demo")
    assert story.refusal() == ("backup-passed-over", [good, garbage])

    story.must("restore --undo --confirm demo")
    story.must(LATEST)
    assert len(story.keys) == 119

    for line in (f"restore --from {good}", f"restore --from {good}", "restore --undo"):
        story.must(f"{line} --confirm demo")
    assert story.refusal() == ("backup-passed-over", [good, garbage])

    story.must(f"restore --from {garbage} --confirm demo")
    story.must(LATEST)
    assert len(story.keys) == 119


@pytest.mark.parametrize("garbage", [0, 100])
def test_cron_saves_the_restored_cluster_at_once_and_the_lost_garbage_is_no_loss(story, garbage):
    good = story.back_up()
    if garbage:
        story.write(garbage)
        story.back_up()
    story.must(f"restore --from {good} --confirm demo")
    story.write(5)
    assert [bool(story.must("maintain -y")["backup"]) for _ in range(2)] == [True, False]
    assert "fewer-keys" not in story.must("status")["warning_codes"]
    story.delete()
    story.must(LATEST)
    assert len(story.keys) == 24


def test_a_restore_in_a_ci_job_makes_no_keys_that_nobody_keeps(story, monkeypatch):
    restore = f"restore --from {story.back_up()} --confirm demo --allow unverified-backup"
    monkeypatch.setenv("CI", "true")
    check_out(story.site.terminal, keep_store=True)
    assert "loses-store" not in story.must(f"{restore} -n")["allow"]
    reinstall(story)
    check_out(story.site.terminal)
    answer = story.run(restore)
    assert (answer.code, answer.json()["error_code"]) == (exit_codes.REFUSED, "loses-store")


def test_a_restore_onto_running_members_ends_the_mark_of_an_earlier_destroy(story):
    old = story.back_up()
    story.site.terminal.must("destroy")
    reinstall(story)
    story.site.terminal.must("deploy")
    story.site.terminal.must(f"restore --from {old}")
    reinstall(story)
    check_out(story.site.terminal)
    answer = story.run("deploy -y")
    assert (answer.code, answer.json().get("error_code")) == (exit_codes.REFUSED, "starts-empty")
