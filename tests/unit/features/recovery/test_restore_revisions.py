"""A restore and its undo raise the revision, or warn if the release cannot.

Clients that watch keys miss changes if the revision falls. So a restored cluster begins at least `MIN_REVISION_GAP` above
every known revision, and at least at a million times the Unix time. `world.snapshots.raised` says, for each cluster by its
token, how far the revision was raised. `LATER` is two hours after `AT`.
"""

from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.restore_state import (
    MovedAside,
    read_note,
)
from etcdctl_remote.features.recovery import undo_renames
from etcdctl_remote.features.recovery.revisions import MIN_REVISION_GAP, restore_command_with_bump
from etcdctl_remote.features.recovery.undo import old_members
from etcdctl_remote.observed.state import ClusterState
from tests.simulation.builders import desired_cluster
from tests.simulation.parts.snapshots import restored_revision
from tests.unit.features.recovery.restore_plans import (
    AT,
    BACKUP,
    LATER,
    observe_for_restore,
    ours,
    plan_restore,
    plan_undo,
    restored_world,
    run_undo,
    world_with_backup,
)


def test_an_undo_raises_revisions(tmp_path: Path) -> None:
    """Revisions must exceed the restored cluster's by `MIN_REVISION_GAP`, or API servers keep serving from their caches."""
    desired = desired_cluster(tmp_path)
    world = restored_world(desired)
    before = world.snapshots.raised[world.machines["n1"].token]
    notes = plan_undo(desired, world, LATER).note_texts
    assert any(note.startswith("all data written to demo since the restore that started") for note in notes)
    run_undo(desired, world, LATER)
    assert world.snapshots.raised[world.machines["n1"].token] >= before + MIN_REVISION_GAP


def test_undo_warns_watchers_if_the_release_cannot_raise_revisions(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    old = replace(desired, cluster=replace(desired.cluster, version=Version.parse("3.4.26")))
    state = observe_for_restore(desired, restored_world(desired))
    last_restore = read_note(desired.cluster, state)
    assert last_restore
    moved_aside = {name: MovedAside(had_data=True, cluster_id=1) for name in state.hosts}
    # A majority has its old data, so only the release is the reason for an undo by renames.
    assert old_members(state, last_restore, moved_aside)
    notes = undo_renames.plan(ours(old, restored_world(desired)), state, LATER).note_texts
    assert any("cannot raise revisions: restart every client that watches keys" in note for note in notes)


def first_revision(desired: DesiredState, state: ClusterState, revision: int | None, at: datetime) -> int:
    """Return the revision at which a restored cluster begins. `revision` is the snapshot's; None if it is unknown."""
    command = restore_command_with_bump(desired.cluster, state, revision, at)
    assert command[-1] == "--mark-compacted"
    return restored_revision(command, revision or 0)


def test_revisions_only_go_up(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = world_with_backup(desired).observe()
    none_answers = replace(
        state, hosts={name: replace(host, endpoint=None) for name, host in state.hosts.items()}
    )
    first = first_revision(desired, state, revision=1000, at=AT)
    written = first + 2 * 3600 * 1500  # 1500 writes a second, for the two hours until LATER
    assert first_revision(desired, none_answers, revision=1000, at=LATER) > written
    assert first_revision(desired, none_answers, revision=written, at=LATER) >= written + MIN_REVISION_GAP

    # A member's revision counts if it is ahead of the clock.
    host = state.hosts["n1"]
    assert host.endpoint
    far = replace(host, endpoint=replace(host.endpoint, revision=1 << 51))
    assert (
        first_revision(desired, replace(state, hosts={**state.hosts, "n1": far}), revision=1000, at=AT)
        == (1 << 51) + MIN_REVISION_GAP
    )

    # A restore only 10 s later still begins a whole gap higher, even if the first was undone and left no trace.
    assert (
        first_revision(desired, state, revision=1000, at=AT + timedelta(seconds=10))
        >= first + MIN_REVISION_GAP
    ), "the first was undone"
    assert (
        first_revision(desired, state, revision=None, at=AT + timedelta(seconds=10))
        >= first_revision(desired, state, revision=None, at=AT) + MIN_REVISION_GAP
    )


def test_implausible_revision_reported_by_one_member_is_ignored(tmp_path: Path) -> None:
    """etcd panics at the highest revision. So a reported revision near it is ignored, and the plan says so."""
    desired = desired_cluster(tmp_path)
    state = world_with_backup(desired).observe()
    host = state.hosts["n1"]
    assert host.endpoint
    implausible = replace(host, endpoint=replace(host.endpoint, revision=(1 << 63) - 8))
    claimed = replace(state, hosts={**state.hosts, "n1": implausible})
    assert first_revision(desired, claimed, revision=1000, at=AT) == first_revision(
        desired, state, revision=1000, at=AT
    )
    assert first_revision(desired, claimed, revision=None, at=AT) == first_revision(
        desired, state, revision=None, at=AT
    )
    plan = plan_restore(desired, claimed, BACKUP)
    assert any(
        note.startswith("n1 reports revision 9223372036854775800, which is impossibly")
        for note in plan.note_texts
    )


@pytest.mark.parametrize(
    ("version", "tool", "can_raise"),
    [
        ("3.4.26", "etcdctl", False),
        ("3.4.27", "etcdctl", True),
        ("3.5.9", "etcdutl", False),
        ("3.6.0", "etcdutl", True),
    ],
)
def test_plan_warns_when_the_release_cannot_raise_revisions(
    tmp_path: Path, version: str, tool: str, can_raise: bool
) -> None:
    desired = desired_cluster(tmp_path)
    old = replace(desired, cluster=replace(desired.cluster, version=Version.parse(version)))
    command = restore_command_with_bump(old.cluster, ClusterState({}), revision=1, at=AT)
    assert command[0] == f"/opt/etcd/v{version}/{tool}"
    assert ("--mark-compacted" in command) == can_raise
    plan = plan_restore(old, world_with_backup(desired).observe(), BACKUP)
    warns = any(
        "cannot raise revisions: restart every client that watches keys" in note for note in plan.note_texts
    )
    assert warns != can_raise
