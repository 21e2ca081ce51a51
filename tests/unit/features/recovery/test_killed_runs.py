"""Whole runs of restore, undo and recover that are killed or fail, on our installation and on an attached one.

The cluster has the keys `first` and `second`. The default backup has only `first`, and the backup `other` only `other`.
`kill_before` takes the beginning of a stage's title.

`killed_everywhere` yields a copy of the operator for each step, killed before that step. `operator.note()` is the hosts'
record of the last run, or None; recording that it is `done` is the run's ending. A host swaps its data by two renames: the
old data aside, then the new data into place. `world.snapshots.kept` has the data that was moved aside: by host and time
stamp, its cluster's token and its keys.
"""

import json
from dataclasses import replace

import pytest

from etcdctl_remote.engine.rollout.restore_state import unfinished
from etcdctl_remote.engine.session.consent import Consent
from etcdctl_remote.errors import Failed, Problem, Refused
from etcdctl_remote.features.recovery import revisions
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.plan.steps.restore import SwapData
from tests.simulation import attached
from tests.simulation.rebuilds import INSTALLATIONS, Operator, new_operator

RECORD = "/var/lib/etcdctl-remote/restore-2379.unfinished"  # the note of a run on an attached cluster
only_attached = pytest.mark.parametrize("operator", ["attached"], indirect=True)
attached_only_in_long_runs = pytest.mark.parametrize(
    "operator", ["ours", pytest.param("attached", marks=pytest.mark.long)], indirect=True
)


@pytest.fixture
def size():
    """The number of members. A test overrides it by a parameter of this name."""
    return 3


@pytest.fixture(params=INSTALLATIONS)
def operator(request, tmp_path, monkeypatch, size):
    return new_operator(request.param, tmp_path, monkeypatch, size)


def lose_data(world, *names):
    for name in names:
        world.stop(name)
        world.machines[name].log = None


def boot_between_the_renames(operator):
    """Leave n1 with its old data moved aside and its new data not yet in place, and let its etcd start."""
    operator.kill_before("Start", Operator.restore)
    # Turn n1's swapped data back into prepared data that waits for the second rename.
    operator.world.snapshots.restored["n1"] = operator.world.snapshots.data_at("n1", "")
    lose_data(operator.world, "n1")
    operator.world.start("n1")


def is_done(operator):
    return operator.note() and operator.note().done


@pytest.mark.slow
@attached_only_in_long_runs
@pytest.mark.parametrize("size", [1, 3])
def test_a_killed_restore_is_finished_by_the_next_and_can_then_be_undone(operator):
    for killed in operator.killed_everywhere(Operator.restore):
        has_ended = is_done(killed)
        if not has_ended:
            killed.restore()
        killed.assert_serves("first", killed_at_end=has_ended)
        killed.undo()
        killed.assert_serves("first", "second")


@pytest.mark.slow
@pytest.mark.parametrize("size", [1, 3])
def test_a_killed_restore_is_undone(operator):
    for killed in operator.killed_everywhere(Operator.restore):
        if killed.note():
            killed.undo()
            killed.assert_serves("first", "second")
        assert killed.world.has_quorum()


@pytest.mark.slow
@attached_only_in_long_runs
def test_a_killed_undo_is_finished_by_the_next(operator):
    operator.restore()
    for killed in operator.killed_everywhere(Operator.undo):
        has_ended = killed.note() is None
        if not has_ended:
            killed.undo()
        killed.assert_serves("first", "second", killed_at_end=has_ended)
        with pytest.raises(Refused, match="has a record of a restore"):
            killed.undo()


@pytest.mark.slow
def test_a_killed_recovery_is_finished_by_the_next(operator):
    lose_data(operator.world, "n2", "n3")
    for killed in operator.killed_everywhere(Operator.recover):
        has_ended = is_done(killed)
        if not has_ended:
            killed.recover()
        killed.assert_serves("first", "second", killed_at_end=has_ended)


def test_recover_without_any_data_names_the_restore(operator):
    lose_data(operator.world, "n1", "n2", "n3")
    with pytest.raises(Refused, match=r"no host has any usable data.*\n.*`restore --from latest`"):
        operator.recover()


def test_an_undo_reaches_back_before_a_restore_that_failed_on_one_host(operator):
    operator.world.machines["n3"].stuck = True  # its etcd exits at every start
    with pytest.raises(Problem, match="n3"):
        operator.restore()
    operator.world.write("meanwhile")
    operator.world.machines["n3"].stuck = False
    operator.restore()
    operator.assert_serves("first", "meanwhile")
    operator.undo()
    operator.assert_serves("first", "second")


@pytest.mark.parametrize("title", ["Record that the data is in place", "Record that the task has finished"])
def test_a_rerun_keeps_the_writes_to_the_restored_data_however_late_it_comes(operator, title):
    operator.kill_before(title, Operator.restore)
    assert not is_done(operator)
    operator.world.write("meanwhile")
    operator.world.stop_all()
    operator.wait(days=30)
    operator.restore()
    operator.assert_serves("first", "meanwhile")
    operator.undo()
    operator.assert_serves("first", "second")


@pytest.mark.parametrize("title", ["Record that the data is in place", "Record that the task has finished"])
def test_an_undo_of_another_backup_brings_back_the_writes_to_an_unfinished_restore(operator, title):
    operator.kill_before(title, Operator.restore)
    operator.world.write("meanwhile")
    notes = " ".join(operator.restore("other").note_texts)
    operator.assert_serves("other")
    # The folder with the data from before the first restore, which alone has `second`.
    (stamp,) = {stamp for (_, stamp), (_, log) in operator.world.snapshots.kept.items() if "second" in log}
    assert f"stays in moved-aside.{stamp}, but no undo reaches it" in notes
    operator.undo()
    operator.assert_serves("first", "meanwhile")


def test_a_rerun_restores_again_if_the_restored_data_was_lost_before_the_ending(operator):
    operator.kill_before("Record that the task has finished", Operator.restore)
    lose_data(operator.world, "n1", "n2", "n3")
    operator.restore()
    operator.assert_serves("first")


def test_repairs_may_run_while_only_the_ending_of_a_restore_is_missing(operator):
    operator.kill_before("Record that the task has finished", Operator.restore)
    operator.restart()
    assert "its data is in place; run `start`" in unfinished(operator.note()).sentence
    operator.start()
    operator.assert_serves("first")


def test_the_data_of_one_backup_never_finishes_the_restore_of_another(operator):
    operator.kill_before("Record that the task has finished", Operator.restore)
    operator.kill_before("Stop", lambda each: each.restore("other"))
    operator.restore("other")
    operator.assert_serves("other")


@pytest.mark.parametrize("title", ["Prepare the new data", "Record where"])
def test_an_undo_of_a_restore_that_was_still_preparing_does_not_undo_the_one_before(operator, title):
    operator.restore()
    operator.world.write("since")
    operator.kill_before(title, lambda each: each.restore("other"))
    operator.wait(days=3)
    empty_undo = operator.undo()
    operator.assert_serves("first", "since")
    assert not empty_undo.dangers
    assert (
        "a further `restore --undo` would reach the restore of old, which started 3 d ago"
        in empty_undo.note_texts
    )
    assert "this undoes the restore of old, which started 3 d ago" in operator.undo().note_texts
    operator.assert_serves("first", "second")


@only_attached
def test_the_undo_of_a_restore_that_changed_nothing_leaves_the_one_before_to_the_next_undo(operator):
    operator.restore()
    operator.kill_before("Stop", lambda each: each.restore("other"))
    operator.undo()
    operator.assert_serves("first")
    operator.undo()
    operator.assert_serves("first", "second")


@pytest.mark.parametrize(("title", "keys"), [("Switch", ("first", "second")), ("Start", ("first",))])
def test_start_ends_a_killed_restore_with_the_data_in_place(operator, title, keys):
    """Before the stage Switch the old data is in place, and before the stage Start the restored data."""
    operator.kill_before(title, Operator.restore)
    operator.start()
    operator.assert_serves(*keys)


@pytest.mark.parametrize("size", [1, 3])
@pytest.mark.parametrize(
    ("task", "keys"), [(Operator.restore, ("first",)), (Operator.undo, ("first", "second"))]
)
def test_a_host_boots_between_the_two_renames(operator, task, keys):
    boot_between_the_renames(operator)
    task(operator)
    operator.assert_serves(*keys)


@only_attached
@pytest.mark.parametrize("size", [1])
def test_start_does_not_take_an_empty_member_for_the_restored_one(operator):
    boot_between_the_renames(operator)
    with pytest.raises(Refused, match="started there without data"):
        operator.start()


@pytest.mark.parametrize("size", [5])
def test_recover_uses_no_other_survivor_than_the_plan_names(operator, monkeypatch):
    lose_data(operator.world, "n3", "n4", "n5")
    with monkeypatch.context() as during_question:
        # While the operator is asked, n1's log grows beyond that of the chosen survivor.
        during_question.setattr(
            Consent, "obtain", lambda *args: operator.world.machines["n1"].log.append("late")
        )
        with pytest.raises(Failed, match="run `recover --node n1`"):
            operator.recover()
    assert operator.recover("n1").title == "recover demo from n1"
    assert operator.note().source == "n1"
    operator.assert_serves("first", "second", "late")


@only_attached
def test_a_record_that_was_written_before_any_change_hides_no_earlier_restore(operator):
    """Version 0.4.0 wrote its record before any other step."""
    operator.restore()
    for machine in operator.world.machines.values():
        # Write the record of a later run that has only begun, made from that of the finished restore.
        last = json.loads(machine.paths[RECORD.replace("unfinished", "last")].text)
        begun = last | {"stamp": "20990101T000000", "ids": [*last["ids"], "abc"]}
        machine.paths[RECORD] = PathState("file", text=json.dumps(begun))
    undone = operator.undo()
    assert "that run had not changed any data yet" in undone.note_texts
    assert not undone.dangers
    operator.undo()
    operator.assert_serves("first", "second")


def test_start_says_that_the_old_data_serves_if_only_a_minority_was_swapped(operator):
    steps = operator.copy().restore().steps
    # Kill the restore right after the first host has swapped its data.
    first_swap = [type(step) for step in steps].index(SwapData)
    operator.kill(Operator.restore, steps=first_swap + 1)
    for name in ("n2", "n3"):
        operator.world.start(name)
    assert any(note.startswith("the data is from before") for note in operator.start().note_texts)
    assert operator.note() is None


@only_attached
def test_a_rerun_takes_the_peer_urls_that_the_member_list_had(operator, monkeypatch):
    """`member update` does not change a member's settings."""
    # Let each member's settings have another peer URL than the member list.
    found_member = attached.found_member
    monkeypatch.setattr(
        attached,
        "found_member",
        lambda machine: found_member(replace(machine, peer=f"http://{machine.name}:1")),
    )
    operator.kill_before("Start", Operator.restore)
    operator.restore()
    operator.assert_serves("first")


@pytest.mark.parametrize("title", ["Move the previous data back", "Record that the data is in place"])
@pytest.mark.parametrize("restore_finished", [True, False])
def test_a_killed_undo_by_renames_is_reported_as_an_undo(operator, monkeypatch, title, restore_finished):
    # If the release cannot raise revisions, an undo only renames the old data back.
    monkeypatch.setattr(revisions, "can_raise", lambda version: False)
    if restore_finished:
        operator.restore()
    else:
        operator.kill_before("Start", Operator.restore)
    operator.kill_before(title, Operator.undo)
    note = operator.note()
    assert str(note).startswith("the undo of the restore")
    assert "`restore --undo` to finish it" in unfinished(note).advice

    # Both `start` and another undo end it.
    started = operator.copy()
    started.start()
    assert "undo" not in str(started.note())
    operator.undo()
    operator.assert_serves("first", "second")
