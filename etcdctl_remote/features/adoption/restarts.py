"""Plan the restart of one member from our unit, or from its old one. `repaired` are nodes that earlier stages heal. Pure."""

from collections.abc import Collection
from dataclasses import replace
from functools import partial

from ...desired.host.spec import HostSpec
from ...engine.rollout.desired_state import runs_outdated
from ...engine.rollout.restart_member import RESTART_DEADLINE, move_leader_steps
from ...observed.state import ClusterState
from ...plan import conditions
from ...plan.permit import planned_permit
from ...plan.quorum_gate import Act, Intent
from ...plan.step import Gate, Stage, Step
from .steps import GiveBack, TakeOver


def take_over_stage(spec: HostSpec, unit: str, state: ClusterState, repaired: Collection[str] = ()) -> Stage:
    """Restart a member from our unit. It is done once it runs as `spec` says, and has caught up."""
    restarted = conditions.has_restarted(spec.node, partial(runs_outdated, spec))
    return _stage(f"Take over {spec.node}", TakeOver(spec.node, unit), restarted, state, repaired)


def give_back_stage(name: str, unit: str, state: ClusterState, repaired: Collection[str] = ()) -> Stage:
    """Restart a member from its old unit. It is done once a process that our unit did not start has caught up."""
    restarted = conditions.has_restarted(name, outdated=lambda process: process.digest is not None)
    return _stage(f"Give {name} back", GiveBack(name, unit), restarted, state, repaired)


def _stage(title: str, step: Step, restarted: Gate, state: ClusterState, repaired: Collection[str]) -> Stage:
    name = step.host
    move_steps = move_leader_steps(name, state) if name in state.serving else ()  # a leader hands over first
    gate = planned_permit(Intent(Act.RESTART, name), state=state, repaired=repaired)
    move_intents = [Intent(Act.MOVE_LEADER, name) for _ in move_steps]
    return Stage(
        title,
        (*move_steps, step),
        gate=replace(gate, intents=(*gate.intents, *move_intents)),
        until=conditions.all_gates(restarted, conditions.has_all_links(name)),
        deadline=RESTART_DEADLINE,
        probed_nodes=(name,),
    )
