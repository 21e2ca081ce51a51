"""The planners of restore and its undo, against a simulated cluster."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout import apply, pending_change
from etcdctl_remote.engine.rollout.checks.safety import refuse_unrestorable
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.restore_state import (
    MovedAside,
    advice,
    read_note,
    unfinished,
)
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.operations.backups.fetch import FetchedBackup
from etcdctl_remote.operations.deploy.end_restore import refuse_half_swapped, with_restore_ended
from etcdctl_remote.operations.deploy.start_stop import plan_start
from etcdctl_remote.operations.recovery import backup_checks, undo_renames
from etcdctl_remote.operations.recovery.backup_checks import refuse_newer, refuse_other_cluster
from etcdctl_remote.operations.recovery.rebuild import cleanup_on_failure
from etcdctl_remote.operations.recovery.restore import restore
from etcdctl_remote.operations.recovery.resume import note_to_continue
from etcdctl_remote.operations.recovery.revisions import JUMP, restore_command_with_bump
from etcdctl_remote.operations.recovery.undo import old_members
from etcdctl_remote.operations.recovery.verify_members import verify_members
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.node import Remove
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import Crash, run
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import new_deployment
from tests.simulation.fake_hosts import CannedHost, PermissiveSession, command_result, fake_session
from tests.simulation.kills import killed_runs
from tests.simulation.snapshots import SnapshotWorld, restored_revision
from tests.unit.backups.manifests import manifest
from tests.unit.operations.recovery.restore_plans import (
    AT,
    BACKUP,
    observe_for_restore,
    ours,
    plan_restore,
    plan_undo,
    rebuild_job,
    run_undo,
    world_with_backup,
)


def restoring(want: DesiredState, world: SnapshotWorld, at: datetime = AT) -> Plan:
    return plan_restore(want, observe_for_restore(want, world), BACKUP, at)


either = pytest.mark.parametrize("live", [True, False], ids=["the same hosts", "blank ones"])


@either
def test_restore_serves_the_backup_and_undo_brings_the_old_data_back(tmp_path: Path, live: bool) -> None:
    want = desired_cluster(tmp_path)
    world = world_with_backup(want, live=live)
    before = set(world.observe().cluster_ids)
    run(restoring(want, world), world)
    assert world.holds() == [["first"]] * 3
    assert world.has_quorum()
    assert not before & set(world.observe().cluster_ids)
    world.write("third")
    if not live:
        with pytest.raises(
            Refused, match="no host had data of demo: an undo would leave the cluster without a quorum"
        ):
            plan_undo(want, world, AT + timedelta(hours=1))
        return
    run_undo(want, world, AT + timedelta(hours=1))
    assert world.holds() == [["first", "second"]] * 3
    assert world.has_quorum()
    assert ["first", "third"] in [log for _, log in world.kept.values()]


@pytest.mark.slow
@either
def test_restore_killed_after_any_step_is_finished_by_a_rerun(tmp_path: Path, live: bool) -> None:
    want = desired_cluster(tmp_path)
    start = world_with_backup(want, live=live)
    for cut, world in enumerate(killed_runs(start, lambda world: restoring(want, world))):
        if world.has_quorum() and world.holds() == [["first"]] * 3:  # the task then only finishes the run
            now = observe_for_restore(want, world)
            run(
                with_restore_ended(ours(want, world), now, plan_start(want.cluster, now, want.generation)),
                world,
            )
        else:
            run(restoring(want, world, AT + timedelta(minutes=1)), world)
        assert world.holds() == [["first"]] * 3, f"killed at step {cut}"
        if live:
            run_undo(want, world, AT + timedelta(minutes=2))
            assert world.holds() == [["first", "second"]] * 3, f"killed at step {cut}"


def restored(want: DesiredState) -> SnapshotWorld:
    """A cluster after a restore, in use since."""
    world = world_with_backup(want)
    run(restoring(want, world), world)
    world.write("third")
    return world


LATER, LAST = (AT + timedelta(hours=hours) for hours in (2, 3))


@pytest.mark.long
def test_undo_killed_after_any_step_is_finished_by_a_rerun(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)

    def killed() -> Iterator[SnapshotWorld]:
        return killed_runs(restored(want), lambda world: plan_undo(want, world, LATER))

    for world in killed():
        run_undo(want, world, LAST)
        assert world.holds() == [["first", "second"]] * 3
        assert world.has_quorum()
    for world in killed():
        if ["first", "second"] not in world.holds():
            continue
        run(restoring(want, world, LATER + timedelta(minutes=1)), world)
        assert world.holds() == [["first"]] * 3
        run_undo(want, world, LAST)
        assert world.holds() == [["first", "second"]] * 3


def test_undo_of_a_killed_second_restore_returns_the_data_last_in_use(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    for world in killed_runs(restored(want), lambda world: restoring(want, world, LATER)):
        if all(machine.running for machine in world.machines.values()) and ["first"] not in world.holds():
            continue
        run_undo(want, world, LAST)
        assert world.holds() == [["first", "third"]] * 3
        assert world.has_quorum()


def test_writes_after_an_interrupted_restore_survive_restore_and_undo(tmp_path: Path) -> None:
    """Applications use the cluster, although the restore was never recorded as done. The next one must keep their writes."""
    want = desired_cluster(tmp_path)
    world = world_with_backup(want)
    world.budget = restoring(want, world_with_backup(want)).changes - 1
    with pytest.raises(Crash):
        run(restoring(want, world), world)
    world.budget = None
    world.write("third")
    run(restoring(want, world, LATER), world)
    run_undo(want, world, LAST)
    assert world.holds() == [["first", "third"]] * 3


def test_an_undo_raises_revisions(tmp_path: Path) -> None:
    """They must exceed the restored cluster's, or API servers keep serving from their caches. The plan says what is lost."""
    want = desired_cluster(tmp_path)
    world = restored(want)
    before = world.raised[world.machines["n1"].token]
    notes = plan_undo(want, world, LATER).notes
    assert any(note.startswith("all data written to demo since the restore that started") for note in notes)
    run_undo(want, world, LATER)
    assert world.raised[world.machines["n1"].token] >= before + JUMP


def test_undo_warns_watchers_if_the_release_cannot_raise_revisions(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    old = replace(want, cluster=replace(want.cluster, version=Version.parse("3.4.26")))
    now = observe_for_restore(want, restored(want))
    past = read_note(want.cluster, now)
    assert past
    kept = {name: MovedAside(member=True, cluster_id=1) for name in now.hosts}
    assert old_members(now, past, kept)
    notes = undo_renames.plan(ours(old, restored(want)), now, LATER).notes
    assert any("cannot raise revisions: restart every client that watches keys" in note for note in notes)


def test_rerun_of_an_almost_finished_undo_keeps_new_writes(tmp_path: Path) -> None:
    """The undo was killed before it deleted the restore's note, and applications have written since."""
    want = desired_cluster(tmp_path)
    world = restored(want)
    todo = plan_undo(want, world, LATER)
    run(replace(todo, stages=todo.stages[:-1]), world)
    world.write("fourth")
    assert note_to_continue(ours(want, world), observe_for_restore(want, world), {}) is None, (
        "another restore keeps what there is now"
    )
    run_undo(want, world, LAST)
    assert world.holds() == [["first", "second", "fourth"]] * 3
    with pytest.raises(Refused, match="no host of demo has a record of a restore to undo"):
        plan_undo(want, world, LAST)


def test_interrupted_undo_is_reported_with_advice_to_rerun_undo(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    count = 0
    for world in killed_runs(restored(want), lambda world: plan_undo(want, world, LATER)):
        now = observe_for_restore(want, world)
        past = unfinished(want.cluster, now)
        if past and past.undone and not now.has_quorum:
            assert str(past).startswith("the undo of the restore that started on")
            assert "run `restore --undo` to finish it" in advice(past)
            assert "`restore` again" not in advice(past)
            count += 1
    assert count


def test_undo_gives_the_old_data_to_a_host_added_after_the_restore(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    replaced = without(restored(want), "n3")
    for world in killed_runs(replaced, lambda world: plan_undo(want, world, LATER)):
        run_undo(want, world, LAST)
        assert world.holds() == [["first", "second"]] * 3


def test_half_finished_restore_is_refused_until_every_host_is_switched(tmp_path: Path) -> None:
    """Some hosts have the backup, and others the newer data. The majority would win, although nobody chose that."""
    want = desired_cluster(tmp_path)
    refused = 0
    for world in killed_runs(world_with_backup(want), lambda world: restoring(want, world)):
        now = observe_for_restore(want, world)
        if now.has_quorum or all(held == world.holds()[0] for held in world.holds()):
            refuse_half_swapped(ours(want, world), now)
            continue
        with pytest.raises(Refused, match="has not reached every host") as caught:
            refuse_half_swapped(ours(want, world), now)
        assert "`restore --undo`" in caught.value.hint
        refused += 1
    assert refused
    world = restored(want)
    refuse_half_swapped(ours(want, world), observe_for_restore(want, world))


def without(world: SnapshotWorld, *names: str) -> SnapshotWorld:
    """Delete the old data on these hosts, as happens to free space or when a member is replaced."""
    for name in names:
        for path in [path for path in world.machines[name].paths if "moved-aside" in path]:
            del world.machines[name].paths[path]
    return world


@pytest.mark.parametrize("noted", [True, False], ids=["done", "cut off before that was noted"])
def test_undo_by_renames_is_refused_if_a_host_has_no_earlier_data(tmp_path: Path, noted: bool) -> None:
    """After the renames, that host would be left alone in the restored cluster. The refusal names an alternative."""
    want = desired_cluster(tmp_path)

    def used() -> SnapshotWorld:
        world = restored(want)
        for machine in world.machines.values():
            if not noted:
                machine.paths[want.cluster.paths.restore_note] = PathState(
                    "file", text=f"{AT:%Y%m%dT%H%M%S}\n"
                )
        return world

    world = without(used(), "n3")
    del world.machines["n3"].paths[want.cluster.paths.restore_note]
    for each in (world, without(used(), "n3")):
        with pytest.raises(Refused, match="no data from before the last restore of demo on n3") as caught:
            undo_renames.plan(ours(want, each), observe_for_restore(want, each), LATER)
        assert "take n3 out of the inventory" in caught.value.hint
    with pytest.raises(Refused, match="last restore of demo on n2, n3") as caught:
        plan_undo(want, without(used(), "n2", "n3"), LATER)
    assert "backup.list" in caught.value.hint
    with pytest.raises(Refused, match="no host of demo has a record of a restore"):
        plan_undo(want, world_with_backup(want), LATER)


def test_new_data_is_prepared_before_any_member_stops(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    stages = [stage.title for stage in restoring(want, world_with_backup(want)).stages]
    assert stages == [
        "Prepare the hosts",
        "Prepare the new data on all hosts, next to the current data",
        "Record where the current data will be kept",
        "Stop all members",
        "Switch to the new data",
        "Start all members together",
        "Record that the data is in place",
    ]


def test_restore_refuses_hosts_of_another_cluster_or_with_unknown_data(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = observe_for_restore(want, world_with_backup(want))
    host = now.hosts["n2"]
    assert host.marker
    for strange, said in (
        (replace(host, marker=replace(host.marker, cluster="theirs")), "is a member of the cluster theirs"),
        (replace(host, marker=None, installed=None), "belongs to another or an older member. Move it aside"),
        (replace(host, marker=None, installed=None, data=Data.UNKNOWN), "did not report"),
    ):
        with pytest.raises(Refused) as caught:
            refuse_unrestorable(want, replace(now, hosts={**now.hosts, "n2": strange}))
        assert list(caught.value.hosts) == ["n2"]
        assert said in caught.value.hosts["n2"]
    for lost in (Data.NO_LOG, Data.ABSENT, Data.EMPTY):
        refuse_unrestorable(want, replace(now, hosts={**now.hosts, "n2": replace(host, data=lost)}))


def raised(want: DesiredState, now: ClusterState, revision: int | None, at: datetime) -> int:
    """Return the revision at which a restored cluster begins."""
    words = restore_command_with_bump(want.cluster, now, revision, at)
    assert words[-1] == "--mark-compacted"
    return restored_revision(words, revision or 0)


def test_revisions_only_go_up(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = world_with_backup(want).observe()
    down = replace(now, hosts={name: replace(host, endpoint=None) for name, host in now.hosts.items()})
    first = raised(want, now, 1000, AT)
    written = first + 2 * 3600 * 1500
    assert raised(want, down, 1000, LATER) > written
    assert raised(want, down, written, LATER) >= written + JUMP

    host = now.hosts["n1"]
    assert host.endpoint
    far = replace(host, endpoint=replace(host.endpoint, revision=1 << 51))
    assert raised(want, replace(now, hosts={**now.hosts, "n1": far}), 1000, AT) == (1 << 51) + JUMP
    assert raised(want, now, 1000, AT + timedelta(seconds=10)) >= first + JUMP, "the first was undone"
    assert raised(want, now, None, AT + timedelta(seconds=10)) >= raised(want, now, None, AT) + JUMP


def test_implausible_revision_reported_by_one_member_is_ignored(tmp_path: Path) -> None:
    """etcd panics at the highest revision. So a reported revision near it is ignored, and the plan says so."""
    want = desired_cluster(tmp_path)
    now = world_with_backup(want).observe()
    host = now.hosts["n1"]
    assert host.endpoint
    odd = replace(host, endpoint=replace(host.endpoint, revision=(1 << 63) - 8))
    claimed = replace(now, hosts={**now.hosts, "n1": odd})
    assert raised(want, claimed, 1000, AT) == raised(want, now, 1000, AT)
    assert raised(want, claimed, None, AT) == raised(want, now, None, AT)
    todo = plan_restore(want, claimed, BACKUP)
    assert any(
        note.startswith("n1 reports revision 9223372036854775800, which is impossibly") for note in todo.notes
    )


@pytest.mark.parametrize(
    ("version", "tool", "can"),
    [
        ("3.4.26", "etcdctl", False),
        ("3.4.27", "etcdctl", True),
        ("3.5.9", "etcdutl", False),
        ("3.6.0", "etcdutl", True),
    ],
)
def test_plan_warns_when_the_release_cannot_raise_revisions(
    tmp_path: Path, version: str, tool: str, can: bool
) -> None:
    want = desired_cluster(tmp_path)
    old = replace(want, cluster=replace(want.cluster, version=Version.parse(version)))
    words = restore_command_with_bump(old.cluster, ClusterState({}), 1, AT)
    assert words[0] == f"/opt/etcd/v{version}/{tool}"
    assert ("--mark-compacted" in words) == can
    todo = plan_restore(old, world_with_backup(want).observe(), BACKUP)
    assert (
        any("cannot raise revisions: restart every client that watches keys" in note for note in todo.notes)
        != can
    )


def test_data_comparison_is_skipped_with_a_note_when_auth_denies_it(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = restored(want).observe()
    denied = {
        name: replace(host, endpoint=None, endpoint_error="etcdserver: permission denied")
        for name, host in now.hosts.items()
    }
    said: list[str] = []
    verify_members(
        replace(fake_session(), ui=UserInterface(tell=said.append)), replace(now, hosts=denied), None, ()
    )
    assert said == ["the members' data was not compared: etcd auth denies access to it"]


def test_backup_from_a_newer_minor_version_is_refused(tmp_path: Path) -> None:
    """An older minor version may accept such a backup silently, as 3.5 does."""
    cluster = desired_cluster(tmp_path).cluster
    for version in ("3.5.33", "3.6.0", "3.6.15"):
        refuse_newer(cluster, replace(BACKUP, manifest=replace(manifest(), version=version)))
    refuse_newer(cluster, BACKUP)
    during_upgrade = replace(BACKUP, manifest=replace(manifest(), version="3.7.0"), minor=6)
    refuse_newer(cluster, during_upgrade)
    with pytest.raises(UsageError, match=r"saved by etcd 3\.7\.0, but the inventory asks for 3\.6\.14"):
        refuse_newer(cluster, replace(BACKUP, manifest=replace(manifest(), version="3.7.0")))


def test_snapshot_that_lists_only_unknown_members_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    town_ = new_deployment(tmp_path)
    strangers = {"a": "https://10.9.0.1:2380", "b": "https://10.9.0.2:2380"}
    monkeypatch.setattr(apply, "observe", lambda *given: pytest.fail("it goes on to the hosts"))
    with pytest.raises(Refused, match="is a backup of another cluster") as caught:
        restore(town_.session(), unattended_consent([]), replace(BACKUP, members=strangers), tmp_path)
    assert caught.value.hosts == strangers
    assert "Add `--foreign`" in caught.value.hint
    with pytest.raises(pytest.fail.Exception, match="it goes on"):
        restore(
            town_.session(),
            unattended_consent([]),
            replace(BACKUP, members=strangers, foreign=True),
            tmp_path,
        )
    for known in (
        {**strangers, "n2": "https://10.9.0.3:2380"},
        {**strangers, "c": "http://10.9.0.3:2380,http://10.0.0.2:12380"},
        {},
    ):
        refuse_other_cluster(desired_cluster(tmp_path).cluster, replace(BACKUP, members=known))


def test_plan_says_when_the_backup_is_of_another_cluster(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = observe_for_restore(want, world_with_backup(want))

    def notes(source: FetchedBackup) -> str:
        return "\n".join(plan_restore(want, now, source).notes)

    lines = notes(replace(BACKUP, manifest=manifest(cluster="other")))
    assert "demo.db is a backup of another cluster, other: demo gets its data" in lines
    assert "was saved before a restore" not in lines
    assert "another cluster" not in notes(replace(BACKUP, manifest=manifest()))
    strangers = {"a": "https://10.9.0.1:2380"}
    assert "this is a backup of another cluster, and demo gets its data" in notes(
        replace(BACKUP, members=strangers)
    )
    assert "another cluster" not in notes(
        replace(BACKUP, members={**strangers, "n1": "https://10.9.0.2:2380"})
    )


def test_prepared_data_is_removed_everywhere_if_one_host_has_no_room(
    tmp_path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise the data that the other hosts prepared would fill the disks of serving members."""
    want = desired_cluster(tmp_path)
    job = rebuild_job(want, world_with_backup(want).observe(), BACKUP.path)
    done: list[Plan] = []
    monkeypatch.setattr(PermissiveSession, "execute", lambda self, todo: done.append(todo))
    with (
        pytest.raises(Refused, match="no room"),
        cleanup_on_failure(PermissiveSession(**vars(fake_session())), job),
    ):
        raise Refused("n2: no room")
    ((stage,),) = (todo.stages for todo in done)
    assert stage.hosts == ("n1", "n2", "n3")
    assert {path for step in stage.steps if isinstance(step, Remove) for path in step.paths} == {
        "/var/lib/etcd/etcdctl-remote.restored"
    }
    with cleanup_on_failure(PermissiveSession(**vars(fake_session())), job):
        pass
    assert len(done) == 1


def test_data_comparison_is_skipped_if_the_revision_was_compacted(tmp_path: Path) -> None:
    now = restored(desired_cluster(tmp_path)).observe()
    gone = command_result(stderr="Error: etcdserver: mvcc: required revision has been compacted", exit=1)
    hosts = [CannedHost(name, {"count the keys": gone}) for name in now.hosts]
    said: list[str] = []
    verify_members(replace(fake_session(*hosts), ui=UserInterface(tell=said.append)), now, None, ())
    assert said == ["the members' data was not compared: revision 1 is already compacted"]
    for host in hosts:
        host.answers = {"count the keys": command_result(stderr="context deadline exceeded", exit=1)}
    with pytest.raises(Failed, match="count the keys"):
        verify_members(fake_session(*hosts), now, None, ())


def test_writes_survive_restore_and_undo_if_a_new_node_lacks_the_note(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = world_with_backup(want)
    world.budget = restoring(want, world_with_backup(want)).changes - 3
    with pytest.raises(Crash):
        run(restoring(want, world), world)
    world.budget = None
    world.write("third")
    del world.machines["n3"].paths[want.cluster.paths.restore_note]
    run(restoring(want, world, LATER), world)
    run_undo(want, world, LAST)
    assert world.holds() == [["first", "third"]] * 3


def test_plan_warns_when_the_backups_origin_is_not_verified(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = world_with_backup(want).observe()
    said = "the origin of demo.db is not verified (it is not signed)"
    for doubt, times in (("it is not signed", 1), ("", 0)):
        source = replace(BACKUP, manifest=manifest(), doubt=doubt)
        notes = plan_restore(want, now, source).notes
        assert sum(said in note for note in notes) == times
        assert backup_checks.describe_danger(want.cluster, source).count(said) == times
    with pytest.raises(Refused, match="is a backup of another cluster"):
        refuse_other_cluster(want.cluster, replace(BACKUP, members={"x": "https://[:::]:2380"}))


@pytest.mark.parametrize("newer", [0, 1])
def test_plan_warns_of_a_newer_snapshot_without_a_manifest(tmp_path, newer):
    want = desired_cluster(tmp_path)
    source = replace(BACKUP, manifest=None, minor=want.cluster.version.minor + newer)
    notes = plan_restore(want, world_with_backup(want).observe(), source).notes
    assert sum("was written by etcd" in note for note in notes) == newer


def test_a_new_cluster_inherits_no_unfinished_member_change(tmp_path: Path) -> None:
    """Its members have new IDs. `replace-node` would mistake that host's member for its own result, and do nothing."""
    want = desired_cluster(tmp_path)
    world = world_with_backup(want)
    world.machines["n2"].paths[Layout.PENDING_CHANGE] = PathState("file", text="replace-node n2 77\n")
    run(restoring(want, world), world)
    assert list(pending_change.read(world.observe())) == []
