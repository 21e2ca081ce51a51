"""Restart members one by one. The leader goes last, after it has transferred leadership.

Dangers, and what is done about them:

- A member without its data, user or binaries keeps running, but would not start again: it is refused.
- A member that reaches its peers only over old connections would be isolated by a restart: new ones are tested first.
- Settings that etcd rejects may wait in another tool's unit: they are tried before any member stops.
- A second unavailable member costs the quorum: the gate is asked before each restart.

Nothing is remembered: after an interrupted run, the next one restarts every member again.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from ...desired.inventory.model import ClusterSpec
from ...engine.carry_out import carry_out
from ...engine.installation.choice import installation_of
from ...engine.installation.interface import Installation
from ...engine.rollout.checks.data_unchanged import data_unchanged
from ...engine.rollout.restart_member import order, refuse_obstacles, restart_stages
from ...engine.rollout.stability import observe_stable
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Failed, Refused
from ...local.background import start_in_background
from ...observed.diagnosis.data_loss import describe_missing
from ...observed.diagnosis.start_obstacles import missing_files
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan import conditions
from ...plan.step import Gate, Plan


def restart(session: Session, consent: Consent, nodes: Sequence[str]) -> Plan:
    """Restart all members, or those named; return the plan that was carried out."""
    on_disk = start_in_background(session.observer.certificates)
    installation, state = installation_of(session).for_restart()
    state = session.observer.with_unusable(state, on_disk.result())
    restart_plan = plan(installation, state, nodes).with_notes(installation.restart_notes())

    def run(session: Session) -> None:
        _verify(restart_plan, state, session.execute(restart_plan, state) or observe_stable(session))

    if restart_plan:
        carry_out(session, consent, restart_plan, state, run)
    return restart_plan


def plan(installation: Installation, state: ClusterState, nodes: Sequence[str]) -> Plan:
    """Plan the restart of each member that can be reached."""
    cluster = installation.cluster
    wanted = [node.name for node in cluster.nodes if not nodes or node.name in nodes]
    reached = [name for name in wanted if name in state.hosts]
    refuse_obstacles(state, reached)
    installation.refuse_unrestartable(state, reached)
    refuse_unfit(cluster, state, reached)
    refuse_too_few(cluster, state)
    due = order(reached, state)
    stages = list(installation.trial_stages(due))
    for name in due:
        stayed = data_unchanged(None, state, [name])
        step = installation.restart_step(state, name)
        stages += restart_stages(
            name,
            state,
            prepare=(),
            stayed=stayed,
            back=_restarted(state.hosts[name]),
            repaired=due,
            step=step,
        )
    unreachable = [name for name in wanted if name not in state.hosts]
    return Plan(
        f"restart {', '.join(due) or 'no member'} of {cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        (*_notes(state), *(f"{name} is left out: {state.unreachable[name]}" for name in unreachable)),
        left_out=tuple(unreachable),
        incomplete=bool(unreachable),
    )


def _restarted(before: HostState) -> Gate:
    """Return the gate that waits until a new process runs, is healthy, and has caught up."""
    return conditions.restarted(before.node, lambda unit: unit.pid == before.unit.pid)


def _notes(state: ClusterState) -> Iterable[str]:
    if not_reloaded := [
        name for name, host in state.hosts.items() if host.unit.running and host.unit.needs_reload
    ]:
        yield f"{', '.join(not_reloaded)}: systemd has not reloaded the changed unit; `plan` shows the pending changes"


def refuse_unfit(
    cluster: ClusterSpec, state: ClusterState, nodes: Collection[str], *, stopped: bool = False
) -> None:
    """Refuse members that would not start again. A member that is not running is refused too, unless `stopped` is true."""
    reasons = {name: why for name in nodes if (why := _why_unfit(cluster, state.hosts[name], stopped))}
    if reasons:
        raise Refused(
            "not every member can be restarted; nothing was changed",
            "follow the advice for each host above",
            reasons,
        )


def refuse_too_few(cluster: ClusterSpec, state: ClusterState) -> None:
    """Refuse if too many members are stopped for a quorum: a restarted member would never become healthy."""
    voters = state.size(len(cluster.nodes))
    stopped = [name for name, host in sorted(state.hosts.items()) if not host.unit.running]
    if not state.has_quorum and voters - len(stopped) < quorum(voters):
        raise Refused(
            f"{cluster.name} has no quorum while etcd is stopped on {', '.join(stopped)}; nothing was changed",
            "run `start` to start the stopped members",
        )


def _why_unfit(cluster: ClusterSpec, host: HostState, may_be_stopped: bool) -> str:
    if (missing := describe_missing(cluster, host)) or host.data is not Data.MEMBER:
        return f"{missing or 'its data cannot be read'}, so it would not start again: see `status`"
    if host.missing:
        return str(missing_files(host))
    return "" if host.unit.running or may_be_stopped else "etcd is not running: run `start`"


def _verify(plan: Plan, before: ClusterState, state: ClusterState) -> None:
    """Fail unless every member of the plan has a new process and is healthy."""
    all_restarted = conditions.all_gates(*(_restarted(before.hosts[name]) for name in plan.hosts))
    if reason := all_restarted(state):
        raise Failed(f"the restarts ran, but {reason}", "check `health` and `logs`, then run the task again")
