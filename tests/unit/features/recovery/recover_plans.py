"""Plan a recovery in a simulated world, as `recover` does."""

from collections.abc import Mapping
from datetime import datetime
from pathlib import Path

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.restore_state import read_moved_aside
from etcdctl_remote.features.backups.surviving_logs import Survivor, furthest
from etcdctl_remote.features.recovery import resume
from etcdctl_remote.features.recovery.from_survivor import Choice, loss_note, plan
from etcdctl_remote.features.recovery.lost_quorum import refuse_quorum, refuse_startable
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.step import Plan
from tests.simulation.builders import deployed_world
from tests.simulation.cluster import World
from tests.simulation.parts.snapshots import Snapshots
from tests.unit.features.recovery.restore_plans import (
    AT,
    observe_for_restore,
    ours,
    rebuild_job,
    survivor_logs,
)


def world_after_loss(desired: DesiredState, gone: int = 2) -> World:
    """Return a cluster in which `gone` members have lost their data and their programs."""
    world = deployed_world(desired)
    world.snapshots = Snapshots(world)
    for machine in list(world.machines.values())[len(world.machines) - gone :]:
        world.stop(machine.name)
        machine.paths = {}
        machine.log = None
        machine.releases = set()
    return world


def refuse_if_alive(desired: DesiredState, state: ClusterState, node: str) -> None:
    """Raise the refusals of `recover` for a cluster that serves or can be started. `node` is its `--node`."""
    refuse_quorum(desired.cluster, state)
    if not node:
        refuse_startable(desired.cluster, state)


def plan_from_logs(
    desired: DesiredState, state: ClusterState, logs: Mapping[str, Survivor], at: datetime = AT
) -> Plan:
    best = furthest(logs)
    recovery = rebuild_job(desired, state, Path("recovered.db"), at, "recover")
    return plan(
        recovery,
        Choice(logs, best),
        loss_note(state, len(desired.cluster.nodes), Choice(logs, best)),
    )


def plan_recovery(desired: DesiredState, world: World, at: datetime = AT) -> Plan:
    state = observe_for_restore(desired, world)
    if note := resume.note_to_continue(ours(desired, world), state, {}):
        state = resume.with_old_data(state, note, read_moved_aside(desired.cluster, note, world.observe))
    refuse_if_alive(desired, state, node="")
    return plan_from_logs(desired, state, survivor_logs(world, state), at)
