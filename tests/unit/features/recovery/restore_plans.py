"""Plan a restore and its undo in a simulated world, as the operations do."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import repeat
from pathlib import Path

from etcdctl_remote.engine.installation.ours import OurInstallation
from etcdctl_remote.engine.rollout.checks.safety import refuse_unrestorable
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.restore_state import is_back, read_moved_aside, read_note
from etcdctl_remote.engine.rollout.verify import paths_to_observe
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.etcd.files.wal import HardState, Tail
from etcdctl_remote.features.backups.fetch import FetchedBackup
from etcdctl_remote.features.backups.surviving_logs import Survivor, furthest
from etcdctl_remote.features.deploy.end_restore import with_restore_ended
from etcdctl_remote.features.deploy.start_stop import plan_start
from etcdctl_remote.features.recovery import restore, undo_renames
from etcdctl_remote.features.recovery.rebuild import Rebuild
from etcdctl_remote.features.recovery.resume import note_to_continue
from etcdctl_remote.features.recovery.revisions import restore_command_with_bump
from etcdctl_remote.features.recovery.undo import old_members, plan
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.data import ASIDE
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.builders import blank_world, deployed_world
from tests.simulation.cluster import World, run
from tests.simulation.deployment import SimulatedSession
from tests.simulation.fake_hosts import replay_session
from tests.simulation.parts.snapshots import Snapshots

BACKUP = FetchedBackup(Path("demo.db"), "demo.db")
AT = datetime(2026, 11, 21, 5, 0, 0, tzinfo=UTC)
LATER = AT + timedelta(hours=2)
LAST = AT + timedelta(hours=3)


def survivor(node: str, index: int, term: int = 2) -> Survivor:
    """Return the log of a member that ends at this index and term."""
    tail = Tail(term, index, HardState(term, vote=0, commit=1), end=100, crc=0, member=int(node[1:]))
    return Survivor(node, tail, last_file_name="0.wal", written=AT, database_bytes=1000)


def log_end(world: World, name: str, place: str) -> tuple[int, int]:
    """Return the last index and term of a log. A restored log starts anew, with one entry for each member."""
    token, log = world.snapshots.data_at(name, place)
    return (len(world.machines), 1) if token else (8 + len(log or ()), 2)  # only restored data has a token


def survivor_logs(world: World, state: ClusterState) -> dict[str, Survivor]:
    """Return where the log of each member with data ends."""
    return {
        name: survivor(name, *log_end(world, name, host.installed.data))
        for name, host in state.hosts.items()
        if host.data is Data.MEMBER and host.installed
    }


def observe_for_restore(desired: DesiredState, world: World) -> ClusterState:
    """Observe the paths that a restore reads, and raise its refusals."""
    paths = {
        name: (*host_paths, desired.cluster.paths.restore_note, *_moved_aside(world, name))
        for name, host_paths in paths_to_observe(desired).items()
    }
    state = world.observe(paths)
    refuse_unrestorable(desired, state)
    return state


def _moved_aside(world: World, name: str) -> list[str]:
    return [path for path in world.machines[name].paths if f"/{ASIDE}." in path]


def rebuild_job(
    desired: DesiredState, state: ClusterState, snapshot: Path, at: datetime = AT, task: str = "restore"
) -> Rebuild:
    """Set up a rebuild as the operations do when no log can be read."""
    command = restore_command_with_bump(desired.cluster, state, revision=None, at=at)
    installation = installation_observing(desired, state)
    return Rebuild(
        task, installation, state, snapshot, command, at, note_to_continue(installation, state, {})
    )


def plan_restore(
    desired: DesiredState, state: ClusterState, backup: FetchedBackup, at: datetime = AT
) -> Plan:
    return restore.plan(rebuild_job(desired, state, backup.path, at), backup, None)


def ours(desired: DesiredState, world: World) -> OurInstallation:
    return OurInstallation(
        SimulatedSession(desired.cluster, Fleet({}), None, UserInterface(), world=world), desired
    )


def installation_observing(desired: DesiredState, state: ClusterState) -> OurInstallation:
    """Return our installation, with a session that always observes `state`."""
    return OurInstallation(replace(replay_session(desired), states=repeat(state)), desired)


def plan_undo(desired: DesiredState, world: World, at: datetime) -> Plan:
    """Plan as `undo` does."""
    cluster = desired.cluster
    state = observe_for_restore(desired, world)
    note = read_note(cluster, state)
    if note and is_back(note, state):
        return with_restore_ended(ours(desired, world), state, plan_start(cluster, state, desired.generation))
    before = old_members(state, note, read_moved_aside(cluster, note, world.observe)) if note else None
    if note is None or before is None:
        return undo_renames.plan(ours(desired, world), state, at)
    again = replace(rebuild_job(desired, state, Path(f"undone {at}.db"), at, note.task), interrupted_run=note)
    return plan(again, before, furthest(survivor_logs(world, before)))


def close_run(installation: OurInstallation, world: World) -> None:
    """Do the last part of a change, for tests that run a plan without `run_with_parts`."""
    paths = dict.fromkeys(world.machines, (installation.cluster.paths.restore_note,))
    note = installation.read_note(world.observe(paths))
    assert note
    assert note.serving
    run(Plan("close", (installation.close(note),)), world)


def run_undo(desired: DesiredState, world: World, at: datetime) -> None:
    """Run the undo, and start the members whose data it has put back."""
    run(plan_undo(desired, world, at), world)
    close_run(ours(desired, world), world)
    assert read_note(desired.cluster, observe_for_restore(desired, world)) is None
    if any(world.holds()):
        run(plan_start(desired.cluster, observe_for_restore(desired, world), desired.generation), world)


def world_with_backup(desired: DesiredState, *, live: bool = True) -> World:
    """Return a cluster that wrote `second` after a backup of `first`. Without `live`, its hosts are blank."""
    world = deployed_world(desired) if live else blank_world(desired)
    world.snapshots = Snapshots(world, {BACKUP.path: ["first"]})
    if live:
        world.write("second")
    return world


def observe_and_plan(desired: DesiredState, world: World, at: datetime = AT) -> Plan:
    return plan_restore(desired, observe_for_restore(desired, world), BACKUP, at)


def restored_world(desired: DesiredState) -> World:
    """Return a cluster that was restored, and has taken a write since."""
    world = world_with_backup(desired)
    run(observe_and_plan(desired, world), world)
    world.write("third")
    return world


def without_old_data(world: World, *names: str) -> World:
    """Delete the old data on these hosts, as happens to free space or when a member is replaced."""
    for name in names:
        for path in [path for path in world.machines[name].paths if "moved-aside" in path]:
            del world.machines[name].paths[path]
    return world
