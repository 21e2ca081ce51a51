"""An undo in a world: planned as the operation plans it, and carried out."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.observed.wal import State, Tail
from etcdctl_remote.operations.deploy.start_stop import plan_start
from etcdctl_remote.operations.ownership import kept_path
from etcdctl_remote.operations.recovery.before import plan_undo
from etcdctl_remote.operations.recovery.recover import chosen, taking
from etcdctl_remote.operations.recovery.restore import Fresh
from etcdctl_remote.operations.recovery.surviving_logs import Survivor
from etcdctl_remote.operations.recovery.undo import aside, ending, plan
from etcdctl_remote.operations.rollout.desired_state import Wish
from etcdctl_remote.operations.rollout.restore_state import is_back, moved, noted
from etcdctl_remote.operations.rollout.safety_checks import refuse_unrestorable
from etcdctl_remote.operations.rollout.verify import paths
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.node import Remove
from tests.unit.operations.restoring import Archive
from tests.unit.operations.world import run

AT = datetime(2026, 11, 21, 5, 0, 0, tzinfo=UTC)


def left(node: str, index: int, term: int = 2) -> Survivor:
    return Survivor(node, Tail(term, index, State(term, 0, 1), 100, 0, 7), "0.wal", AT, 1000)


def reach(world: Archive, name: str, place: str) -> tuple[int, int]:
    """How far a log goes: one that was just restored begins anew, with an entry for each member."""
    token, log = world.lying(name, place)
    return (len(world.machines), 1) if token else (8 + len(log or ()), 2)


def logs(world: Archive, now: ClusterState) -> dict[str, Survivor]:
    """Read where the logs end that these members have."""
    return {
        name: left(name, *reach(world, name, host.told.data))
        for name, host in now.hosts.items()
        if host.data is Data.MEMBER and host.told
    }


def seen(want: Wish, world: Archive) -> ClusterState:
    """What the operation asks for, and what it refuses."""
    now = world.observe({name: (*known, kept_path(want.cluster)) for name, known in paths(want).items()})
    refuse_unrestorable(want, now)
    return now


def undoing(want: Wish, world: Archive, at: datetime) -> Plan:
    """Plan as `undo` does."""
    cluster, now = want.cluster, seen(want, world)
    past = noted(cluster, now)
    if past and is_back(past, now):
        return ending(want, now, past)
    before = aside(cluster, now, past, moved(cluster, past, world.observe)) if past else None
    if past is None or before is None:
        return plan_undo(cluster, now, world.observe, at)
    take = taking(cluster, before, chosen(logs(world, before), ""), Path(f"undone {at}.db"))
    return plan(want, now, past, take, Fresh(cluster, f"undone {at}"), at)


def forgets(todo: Plan) -> bool:
    """Whether the last stage forgets what is undone, and something goes before."""
    return all(isinstance(step, Remove) for step in todo.stages[-1].steps)


def undo(want: Wish, world: Archive, at: datetime) -> None:
    """Carry it out; where it put back by renames, start who has data before it forgets."""
    todo = undoing(want, world, at)
    assert forgets(todo)
    run(replace(todo, stages=todo.stages[:-1]), world)
    if any(world.holds()):
        run(plan_start(want.cluster, seen(want, world), want.generation), world)
    run(replace(todo, stages=todo.stages[-1:]), world)
