"""This checkout reads what each release has left on hosts and in its journal, in the runs that `record.py` shows."""

import json
import os
import re

import pytest
import yaml

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.rollout import restore_state
from etcdctl_remote.engine.rollout.traces import trace_paths
from etcdctl_remote.engine.session.consent import Consent
from etcdctl_remote.features.adoption.undo import undo
from etcdctl_remote.features.attach.installation.record import read_restores
from etcdctl_remote.features.backups.baselines import find_fall, local_baselines
from etcdctl_remote.features.backups.newer_records import newer_records
from etcdctl_remote.features.backups.timer_backups import read_timer_backups
from etcdctl_remote.features.team.inventory_check import unseen_changes
from etcdctl_remote.features.unfinished.changes import last_lines
from etcdctl_remote.observed.member import etcdctl
from etcdctl_remote.plan.journal_entries import DataDecision
from etcdctl_remote.plan.step import ignore_progress
from tests import released
from tests.stored.recordings import load, since
from tests.stored.scenes import THREE_NODES, lay_out, member_host, session_in

ENDINGS = {
    "killed": ["start", "start -n", "restore --undo"],
    "serving": ["start"],
    "undoing": ["start", "start -n", "restore --undo"],
}
"""The commands that are advised in each unfinished scene of a restore."""


@pytest.fixture
def fake_systemctl(tmp_path, monkeypatch):
    """Keep the scripts from this machine's systemd. Return the file that lists their calls."""
    program = tmp_path / "bin/systemctl"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\necho "$*" >>{tmp_path}/calls\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(program.parent), prepend=os.pathsep)
    return tmp_path / "calls"


def observe(session):
    return session.observe(dict.fromkeys(session.fleet.hosts, trace_paths(session.cluster)))


def unfinished(session):
    """Return the code of each unfinished change that a task ends with, and the commands that it names."""
    return {line.code: re.findall("`(.+?)`", line) for line in last_lines(session, observe(session))}


def managed(version, scene, folder, **keys):
    """Return a session on a scene of the release's one-node cluster, from a folder without a journal."""
    inventory = yaml.safe_load(load(version, "backups")["taken"]["inventory.yaml"]) | keys
    if name := re.search(r'"cluster": "(.+?)"', " ".join(scene.values())):  # it may be from another lab
        inventory["cluster"] = name[1]
    lay_out({"inventory.yaml": yaml.dump(inventory)} | scene, folder)
    return session_in(folder)


def three_nodes(scene, folder):
    """Return a session on n1 to n3. They have the scene's member list, if it has one."""
    lay_out({"inventory.yaml": yaml.dump(THREE_NODES)} | scene, folder)
    if "etcd members" not in scene:
        return session_in(folder)
    members = etcdctl.members(scene["etcd members"])
    cluster_id, leader = etcdctl.listed_by(scene["etcd members"])
    states = [
        member_host(member.name, members, cluster_id=cluster_id, member_id=member.id, leader=leader)
        for member in members
    ]
    return session_in(folder, states)


@since("0.4.0")
def test_record_names_the_last_deploy_and_agrees_with_its_inventory(version, tmp_path):
    scene = load(version, "backups")["taken"]
    runs = [json.loads(line) for line in scene["inventory.journal.jsonl"].splitlines()]
    session = managed(version, {name: text for name, text in scene.items() if ":" in name}, tmp_path)

    record = session.records.last
    assert (record.by.run, record.by.task) in {(run["run"], run.get("task")) for run in runs}
    assert record.inventory["version"].value == str(session.cluster.version)
    assert record.store.number == 1
    assert unseen_changes(session) == []
    assert unfinished(session) == {}


@since("0.8.0")
@pytest.mark.parametrize(("count", "reverted"), [(5000, ["settings.snapshot-count"]), (6000, []), (7000, [])])
def test_only_an_earlier_value_shows_that_an_inventory_is_old(version, count, reverted, tmp_path):
    scene = load(version, "changes")["deployed twice"]
    session = managed(version, scene, tmp_path, settings={"snapshot-count": count})
    assert [revert.key for revert in unseen_changes(session)] == reverted


@since("0.8.0")
def test_killed_restart_is_unfinished_until_its_end_is_recorded(version, tmp_path):
    story = load(version, "changes")
    killed = managed(version, story["restart killed"], tmp_path / "killed")
    (restart,) = killed.records.unfinished
    assert unfinished(killed) == {"change-unfinished": ["restart"]}

    later = managed(version, story["deployed twice"], tmp_path / "later")
    assert later.records.hosts["n1"].work.has_end_of(restart)
    assert unfinished(later) == {}


@since("0.1.0")
def test_finished_restore_can_be_undone(version, tmp_path):
    scene = load(version, "restore")["done"]
    session = managed(version, scene, tmp_path)
    note = restore_state.read_note(session.cluster, observe(session))
    (text,) = scene.values()
    assert (note.stamp, note.task, note.done, note.is_undo) == (text.split()[0], "restore", True, False)
    assert unfinished(session) == {}


@since("0.5.0")
def test_each_phase_of_a_killed_restore_has_its_ending(version, tmp_path):
    story = load(version, "restore")
    for phase in ENDINGS.keys() & story.keys():
        session = managed(version, story[phase], tmp_path / phase)
        assert unfinished(session) == {"restore-unfinished": ENDINGS[phase]}
        assert restore_state.read_note(session.cluster, observe(session)).is_undo == (phase == "undoing")


@since("0.5.0")
def test_restore_that_was_given_up_does_not_return_with_an_absent_host(version, tmp_path):
    story = load(version, "restore")
    scenes = {"n1": story["given up"], "n2": story["given up"], "n3": story["killed"]}
    notes = {path.replace("n1", node): text for node, scene in scenes.items() for path, text in scene.items()}
    assert unfinished(three_nodes(notes, tmp_path)) == {}


@since("0.5.0")
def test_killed_recovery_is_finished_from_the_same_member(version, tmp_path):
    session = three_nodes(load(version, "recover")["killed"], tmp_path)
    assert unfinished(session) == {"restore-unfinished": ["recover --node n1", "start"]}


@since("0.5.0")
@pytest.mark.parametrize("task", ["replace-node", "add-node", "remove-node"])
def test_killed_change_of_members_is_finished_by_its_task(version, task, tmp_path):
    code = (
        "learner" if (version, task) == ("0.5.0", "add-node") else "member-change-unfinished"
    )  # it left no note
    session = three_nodes(load(version, "members")[task], tmp_path)
    assert unfinished(session) == {code: [f"{task} --name n3"]}


@since("0.7.0")
def test_member_with_newer_data_is_remembered_with_the_decision(version, tmp_path):
    story = load(version, "newer data")
    for scene, decision in (("seen", DataDecision.OPEN), ("given up", DataDecision.GIVEN_UP)):
        session = three_nodes(story["seen"] | story[scene], tmp_path / scene)
        (record,) = newer_records(session.cluster, observe(session)).values()
        assert (record.host, record.decision) == ("n3", decision)
        assert record.revision > 20  # it alone has that many keys


@since("0.5.0")
def test_fallen_revision_is_reported_until_it_is_accepted(version, tmp_path):
    story = load(version, "fall")
    before = etcdctl.endpoint(story["before"]["etcd status"])

    def fall_in(scene):
        lay_out(story["before"] | story[scene], tmp_path / scene)
        baselines = local_baselines(reader.load(tmp_path / scene / "inventory.yaml"))
        return find_fall(baselines, before.cluster_id, before.revision + 100)  # new writes hide the fall

    assert fall_in("backed up").from_revision == before.revision  # from the manifests alone
    if version != "0.5.0":  # its journal has no revisions
        assert fall_in("seen").from_revision == before.revision
        assert fall_in("accepted") is None


@since("0.4.0")
def test_attached_inventory_names_the_cluster_and_its_member(version, tmp_path):
    scene = load(version, "attached")["attached"]
    lay_out(scene, tmp_path)
    cluster = reader.load(tmp_path / "inventory.yaml")
    assert not cluster.managed
    assert (str(cluster.version), cluster.cluster_id) == (
        "3.5.37",
        etcdctl.endpoint(scene["etcd status"]).cluster_id,
    )
    places = {name: (place.run_by, place.data_dir) for name, place in cluster.attach.members.items()}
    assert places == ({} if version == "0.4.0" else {"n1": ("etcd.service", "/var/lib/etcd")})


@since("0.4.0")
def test_restore_of_an_attached_cluster_leads_to_its_new_id_or_to_its_ending(version, tmp_path):
    story = load(version, "attached")

    def session_on(scene):
        lay_out(story["attached"] | story[scene], tmp_path / scene)
        return session_in(tmp_path / scene)

    done = session_on("done")
    new_id = etcdctl.endpoint(story["done"]["etcd status"]).cluster_id
    first, *_, last = read_restores(done).ids
    assert (first, last) == (done.cluster.cluster_id, new_id)
    assert read_restores(done).note(["n1"]).done
    assert unfinished(done) == {}
    for phase in ENDINGS.keys() & story.keys():
        session = session_on(phase)
        assert unfinished(session) == {"restore-unfinished": ENDINGS[phase]}
        assert read_restores(session).note(["n1"]).is_undo == (phase == "undoing")


@since("0.3.0")
def test_undo_of_an_adoption_puts_every_file_back(version, tmp_path, fake_systemctl):
    story = load(version, "adoption")
    settings = {"n1:/etc/etcd.env": ""}  # the old unit needs this file, which was not recorded
    lay_out(story["adopted"] | settings, tmp_path)
    session = session_in(tmp_path)
    host = session.fleet.hosts["n1"]

    for step in undo(session, Consent(show=print, asker=None, dry_run=True)).steps:
        step.run(host, ignore_progress)
    files = (path for path in host.folder.rglob("*") if path.is_file() or path.is_symlink())
    after = {f"n1:/{path.relative_to(host.folder)}": path.read_text() for path in files}
    assert after == story["before"] | settings
    assert "restart --no-block -- etcd.service" in fake_systemctl.read_text()


@since("0.1.0")
def test_backups_of_the_timer_are_listed(version, tmp_path, fake_systemctl):
    scene = load(version, "timer")["taken"]
    listed = [backup for _, backup in read_timer_backups(managed(version, scene, tmp_path)).by_date]
    assert {f"{backup.name}.json" for backup in listed} == {path.rpartition("/")[2] for path in scene}
    keys = 3 if version in released.since("0.5.0") else None  # earlier timers did not count
    assert {backup.key_count and backup.key_count.keys for backup in listed} == {keys}
