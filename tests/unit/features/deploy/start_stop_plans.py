"""Plan a start or a stop of a simulated cluster."""

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.features.deploy.start_stop import plan_start, plan_stop
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.step import Plan
from tests.simulation.cluster import World


def observe(desired: DesiredState, world: World) -> ClusterState:
    """Observe the paths that the operations ask for."""
    return world.observe(dict.fromkeys(world.machines, (desired.cluster.paths.identity,)))


def start_plan(desired: DesiredState, world: World) -> Plan:
    return plan_start(desired.cluster, observe(desired, world))


def stop_plan(desired: DesiredState, world: World) -> Plan:
    return plan_stop(desired.cluster, observe(desired, world))


def step_hosts(plan: Plan) -> list[str]:
    return [step.host for step in plan.steps]
