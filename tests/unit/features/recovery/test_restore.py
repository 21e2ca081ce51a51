"""The planners of restore and its undo, against a simulated cluster.

The backup has the key `first`. The cluster wrote `second` after the backup, and writes `third` after the restore.

The `world` is a simulated cluster, and `run` executes a plan in it. `world.holds()` lists the keys in each host's data;
None stands for no data. `world.snapshots.kept` has the data that was moved aside: by host and time stamp, its cluster's
token and its keys. `restored_world` is after the restore, and has `first` and `third`. `killed_runs` yields a copy of a
world for each step of a plan, killed before that step. `AT`, `LATER` and `LAST` are successive times. The restore's note
is the file on each host that records the run and how far it has come.
"""

from collections.abc import Iterator
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout import pending_change
from etcdctl_remote.engine.rollout.restore_state import (
    unfinished,
    unfinished_note,
)
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.deploy.end_restore import refuse_half_swapped, with_restore_ended
from etcdctl_remote.features.deploy.start_stop import plan_start
from etcdctl_remote.features.recovery import undo_renames
from etcdctl_remote.features.recovery.rebuild import cleanup_on_failure
from etcdctl_remote.features.recovery.resume import note_to_continue
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.node import Remove
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import Crash, World, run
from tests.simulation.fake_hosts import PermissiveSession, fake_session
from tests.simulation.kills import killed_runs
from tests.unit.features.recovery.restore_plans import (
    AT,
    BACKUP,
    LAST,
    LATER,
    observe_and_plan,
    observe_for_restore,
    ours,
    plan_undo,
    rebuild_job,
    restored_world,
    run_undo,
    without_old_data,
    world_with_backup,
)

on_live_and_blank_hosts = pytest.mark.parametrize(
    "live", [pytest.param(True, id="the same hosts"), pytest.param(False, id="blank ones")]
)


@on_live_and_blank_hosts
def test_restore_serves_the_backup_and_undo_brings_the_old_data_back(tmp_path: Path, live: bool) -> None:
    desired = desired_cluster(tmp_path)
    world = world_with_backup(desired, live=live)
    old_cluster_ids = set(world.observe().cluster_ids)
    run(observe_and_plan(desired, world), world)
    assert world.holds() == [["first"]] * 3  # the keys in each host's data
    assert world.has_quorum()
    assert not old_cluster_ids & set(world.observe().cluster_ids)
    world.write("third")
    if not live:
        with pytest.raises(
            Refused, match="no host had data of demo: an undo would leave the cluster without a quorum"
        ):
            plan_undo(desired, world, AT + timedelta(hours=1))
        return
    run_undo(desired, world, AT + timedelta(hours=1))
    assert world.holds() == [["first", "second"]] * 3
    assert world.has_quorum()
    assert ["first", "third"] in [log for _, log in world.snapshots.kept.values()]


@pytest.mark.slow
@on_live_and_blank_hosts
def test_restore_killed_after_any_step_is_finished_by_a_rerun(tmp_path: Path, live: bool) -> None:
    desired = desired_cluster(tmp_path)
    start = world_with_backup(desired, live=live)
    for kill_step, world in enumerate(killed_runs(start, lambda world: observe_and_plan(desired, world))):
        if world.has_quorum() and world.holds() == [["first"]] * 3:  # the task then only finishes the run
            state = observe_for_restore(desired, world)
            run(
                with_restore_ended(
                    ours(desired, world), state, plan_start(desired.cluster, state, desired.generation)
                ),
                world,
            )
        else:
            run(observe_and_plan(desired, world, AT + timedelta(minutes=1)), world)
        assert world.holds() == [["first"]] * 3, f"killed at step {kill_step}"
        if live:
            run_undo(desired, world, AT + timedelta(minutes=2))
            assert world.holds() == [["first", "second"]] * 3, f"killed at step {kill_step}"


@pytest.mark.long
def test_undo_killed_after_any_step_is_finished_by_a_rerun(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)

    def killed_undos() -> Iterator[World]:
        return killed_runs(restored_world(desired), lambda world: plan_undo(desired, world, LATER))

    for world in killed_undos():
        run_undo(desired, world, LAST)
        assert world.holds() == [["first", "second"]] * 3
        assert world.has_quorum()

    # A restore after the killed undo can be undone too.
    for world in killed_undos():
        if ["first", "second"] not in world.holds():
            continue  # the undo has brought the old data back on no host
        run(observe_and_plan(desired, world, LATER + timedelta(minutes=1)), world)
        assert world.holds() == [["first"]] * 3
        run_undo(desired, world, LAST)
        assert world.holds() == [["first", "second"]] * 3


def test_undo_of_a_killed_second_restore_returns_the_data_last_in_use(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    for world in killed_runs(restored_world(desired), lambda world: observe_and_plan(desired, world, LATER)):
        all_run = all(machine.running for machine in world.machines.values())
        if all_run and ["first"] not in world.holds():
            continue  # the restore has neither stopped nor switched a member
        run_undo(desired, world, LAST)
        assert world.holds() == [["first", "third"]] * 3
        assert world.has_quorum()


def test_writes_after_an_interrupted_restore_survive_restore_and_undo(tmp_path: Path) -> None:
    """Applications use the cluster, although the restore was never recorded as done. The next run must keep their writes."""
    desired = desired_cluster(tmp_path)
    world = world_with_backup(desired)
    # Kill the restore before its last step.
    world.steps_until_kill = observe_and_plan(desired, world_with_backup(desired)).changes - 1
    with pytest.raises(Crash):
        run(observe_and_plan(desired, world), world)
    world.steps_until_kill = None
    world.write("third")
    run(observe_and_plan(desired, world, LATER), world)
    run_undo(desired, world, LAST)
    assert world.holds() == [["first", "third"]] * 3


def test_rerun_of_an_almost_finished_undo_keeps_new_writes(tmp_path: Path) -> None:
    """The undo was killed before it deleted the restore's note, and applications have written since."""
    desired = desired_cluster(tmp_path)
    world = restored_world(desired)
    plan = plan_undo(desired, world, LATER)
    run(replace(plan, stages=plan.stages[:-1]), world)
    world.write("fourth")
    assert note_to_continue(ours(desired, world), observe_for_restore(desired, world), {}) is None, (
        "another restore must start afresh, so that it keeps the present data"
    )
    run_undo(desired, world, LAST)
    assert world.holds() == [["first", "second", "fourth"]] * 3
    with pytest.raises(Refused, match="no host of demo has a record of a restore to undo"):
        plan_undo(desired, world, LAST)


def test_interrupted_undo_is_reported_with_advice_to_rerun_undo(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    unfinished_undos = 0
    for world in killed_runs(restored_world(desired), lambda world: plan_undo(desired, world, LATER)):
        state = observe_for_restore(desired, world)
        last_restore = unfinished_note(desired.cluster, state)
        undo_has_begun = last_restore and last_restore.undo_cluster_id
        if undo_has_begun and not state.has_quorum:
            assert str(last_restore).startswith("the undo of the restore that started on")
            assert "run `restore --undo` to finish it" in unfinished(last_restore).advice
            assert "`restore` again" not in unfinished(last_restore).advice
            unfinished_undos += 1
    assert unfinished_undos


def test_undo_gives_the_old_data_to_a_host_added_after_the_restore(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    replaced = without_old_data(restored_world(desired), "n3")
    for world in killed_runs(replaced, lambda world: plan_undo(desired, world, LATER)):
        run_undo(desired, world, LAST)
        assert world.holds() == [["first", "second"]] * 3


def test_half_finished_restore_is_refused_until_every_host_is_switched(tmp_path: Path) -> None:
    """Some hosts have the backup, and others the newer data. The majority would win, although nobody chose that."""
    desired = desired_cluster(tmp_path)
    refusals = 0
    for world in killed_runs(world_with_backup(desired), lambda world: observe_and_plan(desired, world)):
        state = observe_for_restore(desired, world)
        all_have_same_data = all(held == world.holds()[0] for held in world.holds())
        if state.has_quorum or all_have_same_data:
            refuse_half_swapped(ours(desired, world), state)
            continue
        with pytest.raises(Refused, match="has not reached every host") as caught:
            refuse_half_swapped(ours(desired, world), state)
        assert "`restore --undo`" in caught.value.hint
        refusals += 1
    assert refusals
    world = restored_world(desired)
    refuse_half_swapped(ours(desired, world), observe_for_restore(desired, world))


@pytest.mark.parametrize(
    "noted",
    [
        pytest.param(True, id="done"),
        pytest.param(False, id="cut off before that was noted"),
    ],
)
def test_undo_by_renames_is_refused_if_a_host_has_no_earlier_data(tmp_path: Path, noted: bool) -> None:
    """Renaming the old data back would leave such a host alone in the restored cluster. The refusal names an alternative.

    Without `noted`, the restore was killed before its note said that the data is in place.
    """
    desired = desired_cluster(tmp_path)

    def world_in_use() -> World:
        world = restored_world(desired)
        for machine in world.machines.values():
            if not noted:
                machine.paths[desired.cluster.paths.restore_note] = PathState(
                    "file", text=f"{AT:%Y%m%dT%H%M%S}\n"
                )
        return world

    # n3 has no earlier data, once without the note and once with it.
    world = without_old_data(world_in_use(), "n3")
    del world.machines["n3"].paths[desired.cluster.paths.restore_note]
    for each in (world, without_old_data(world_in_use(), "n3")):
        with pytest.raises(Refused, match="no data from before the last restore of demo on n3") as caught:
            undo_renames.plan(ours(desired, each), observe_for_restore(desired, each), LATER)
        assert caught.value.hint.startswith(f"run `restore --from n1:moved-aside.{AT:%Y%m%dT%H%M%S}` or")

    # A majority has no earlier data.
    with pytest.raises(Refused, match="last restore of demo on n2, n3") as caught:
        plan_undo(desired, without_old_data(world_in_use(), "n2", "n3"), LATER)
    assert "backup.list" in caught.value.hint

    # There was no restore.
    with pytest.raises(Refused, match="no host of demo has a record of a restore"):
        plan_undo(desired, world_with_backup(desired), LATER)


def test_new_data_is_prepared_before_any_member_stops(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    stages = [stage.title for stage in observe_and_plan(desired, world_with_backup(desired)).stages]
    assert stages == [
        "Prepare the hosts",
        "Prepare the new data on all hosts, next to the current data",
        "Record where the current data will be kept",
        "Stop all members",
        "Switch to the new data",
        "Start all members together",
        "Record that the data is in place",
    ]


def test_prepared_data_is_removed_everywhere_if_one_host_has_no_room(
    tmp_path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise the data that the other hosts prepared would fill the disks of serving members."""
    desired = desired_cluster(tmp_path)
    job = rebuild_job(desired, world_with_backup(desired).observe(), BACKUP.path)
    executed: list[Plan] = []
    monkeypatch.setattr(PermissiveSession, "execute", lambda self, plan: executed.append(plan))
    with (
        pytest.raises(Refused, match="no room"),
        cleanup_on_failure(PermissiveSession(**vars(fake_session())), job),
    ):
        raise Refused("n2: no room")
    (cleanup,) = executed
    (stage,) = cleanup.stages
    assert stage.hosts == ("n1", "n2", "n3")
    assert {path for step in stage.steps if isinstance(step, Remove) for path in step.paths} == {
        "/var/lib/etcd/etcdctl-remote.restored"
    }

    # Without a failure, nothing is removed.
    with cleanup_on_failure(PermissiveSession(**vars(fake_session())), job):
        pass
    assert len(executed) == 1


def test_writes_survive_restore_and_undo_if_a_new_node_lacks_the_note(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = world_with_backup(desired)
    # Kill the restore before any of the three hosts has recorded that the data is in place.
    world.steps_until_kill = observe_and_plan(desired, world_with_backup(desired)).changes - 3
    with pytest.raises(Crash):
        run(observe_and_plan(desired, world), world)
    world.steps_until_kill = None
    world.write("third")
    del world.machines["n3"].paths[desired.cluster.paths.restore_note]
    run(observe_and_plan(desired, world, LATER), world)
    run_undo(desired, world, LAST)
    assert world.holds() == [["first", "third"]] * 3


def test_a_new_cluster_inherits_no_unfinished_member_change(tmp_path: Path) -> None:
    """All members have new IDs. With the old note, `replace-node` would take n2 for its own result, and do nothing."""
    desired = desired_cluster(tmp_path)
    world = world_with_backup(desired)
    world.machines["n2"].paths[Layout.PENDING_CHANGE] = PathState("file", text="replace-node n2 77\n")
    run(observe_and_plan(desired, world), world)
    assert list(pending_change.read(world.observe())) == []
