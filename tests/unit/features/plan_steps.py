"""Read from a plan which members it restarts or moves, and in which order."""

from types import SimpleNamespace

from etcdctl_remote.engine.installation.ours import OurInstallation
from etcdctl_remote.features.deploy import restart
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.membership import MoveMember
from etcdctl_remote.plan.steps.node import RestartEtcd


def restart_order(plan: Plan) -> list[str]:
    return [step.host for step in plan.steps if isinstance(step, RestartEtcd)]


def moves_and_restarts(plan: Plan) -> list[tuple[str, str]]:
    """List each step that moves or restarts a member, with its node, in the plan's order."""
    return [
        (type(step).__name__, step.target if isinstance(step, MoveMember) else step.host)
        for step in plan.steps
        if isinstance(step, MoveMember | RestartEtcd)
    ]


def plan_restart(desired, state, nodes):
    return restart.plan(OurInstallation(SimpleNamespace(cluster=desired.cluster), desired), state, nodes)
