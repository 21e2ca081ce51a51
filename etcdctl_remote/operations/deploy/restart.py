"""Restart members one by one: the leader last, after handing leadership over.

Dangers, and what is done about them:

- A member without its data, programs or certificates runs on, but would not start again: it is refused.
- A member that reaches its peers over old connections only would be cut off by a restart: new ones are tried first.
- A second member that is away costs the quorum: the gate is asked before each restart.

Nothing is remembered: after an interrupted run, the next one restarts every member again.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from ...errors import Failed, Refused
from ...observed.data_loss import gone
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan import gates
from ...plan.permit import refuse_hopeless
from ...plan.step import Gate, Plan
from ..consent import Consent
from ..rollout import apply
from ..rollout.canary import with_canary
from ..rollout.check_links import refuse_unreachable_peers
from ..rollout.desired_state import DesiredState
from ..rollout.host_checks import MASKED
from ..rollout.lost_certificates import require_certificates
from ..rollout.planner import data_stayed
from ..rollout.restart_member import order, restart_stages
from ..rollout.safety_checks import refuse_non_members
from ..session import Session, resolved


def restart(session: Session, consent: Consent, nodes: Sequence[str]) -> Plan:
    """Restart all members, or those named; return the plan that was carried out."""
    want = DesiredState(resolved(session.cluster), require_certificates(session))
    now = apply.observe(session, want, links=True)
    todo = plan(want, now, nodes)
    refuse_hopeless(todo)
    if todo and not consent.dry_run:
        refuse_unreachable_peers(session, want.generation, now, todo.hosts)
    if not todo or not consent.given(todo):
        return todo
    with with_canary(session, todo, on=now.has_quorum):
        last = session.execute(todo, now)
    _verify(todo, now, last or session.observe())
    return todo


def plan(want: DesiredState, now: ClusterState, nodes: Sequence[str]) -> Plan:
    """Plan the restart of each member that can be reached."""
    refuse_non_members(want, now)
    wanted = [node.name for node in want.cluster.nodes if not nodes or node.name in nodes]
    reached = [name for name in wanted if name in now.hosts]
    _refuse_unfit(want, now, reached)
    _refuse_too_few(want, now)
    todo = order(reached, now)
    stages = [
        stage
        for name in todo
        for stage in restart_stages(
            name, now, (), data_stayed(want, now, [name]), _restarted(now.hosts[name]), todo
        )
    ]
    lost = [name for name in wanted if name not in now.hosts]
    return Plan(
        f"restart {', '.join(todo) or 'nobody'} of {want.cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        (*_notes(now), *(f"{name} is left out: {now.unreachable[name]}" for name in lost)),
        left_out=tuple(lost),
        incomplete=bool(lost),
    )


def _restarted(before: HostState) -> Gate:
    """Another process runs than before, serves, and has caught up."""
    return gates.restarted(before.node, lambda unit: unit.pid == before.unit.pid)


def _notes(now: ClusterState) -> Iterable[str]:
    waiting = [name for name, host in now.hosts.items() if host.unit.running and host.unit.needs_reload]
    if waiting:
        yield f"{', '.join(waiting)}: systemd has not read its unit since it was changed; `plan` shows what is to come"


def _refuse_unfit(want: DesiredState, now: ClusterState, nodes: Collection[str]) -> None:
    """Refuse members that do not run, or would not come back."""
    wrong = {name: why for name in nodes if (why := _unfit(want, now.hosts[name]))}
    if wrong:
        raise Refused(
            "not every member can be restarted; nothing was changed", "each line names what to do", wrong
        )


def _refuse_too_few(want: DesiredState, now: ClusterState) -> None:
    """Refuse where so many are stopped that nobody can serve: who restarts would be waited for in vain."""
    voters = now.size(len(want.cluster.nodes))
    stopped = [name for name, host in sorted(now.hosts.items()) if not host.unit.running]
    if not now.has_quorum and voters - len(stopped) < quorum(voters):
        raise Refused(
            f"{want.cluster.name} has no quorum, and {', '.join(stopped)} must run for one; nothing was changed",
            "`start` brings back who is stopped",
        )


def _unfit(want: DesiredState, host: HostState) -> str:
    if host.unit.enabled == "masked":
        return MASKED
    if host.data is not Data.MEMBER or gone(want.cluster, host):
        return (
            f"{gone(want.cluster, host) or 'its data cannot be seen'}: it would not come back: see `status`"
        )
    if host.missing:
        return f"{', '.join(host.missing)} is missing there: it would not come back; `deploy` puts it back"
    return "" if host.unit.running else "etcd does not run there: `start`"


def _verify(todo: Plan, before: ClusterState, now: ClusterState) -> None:
    """Fail unless every member of the plan has another process than before, and serves."""
    serve = gates.every(*(_restarted(before.hosts[name]) for name in todo.hosts))
    if reason := serve(now):
        raise Failed(f"the restarts ran, but {reason}", "`health` and `logs` say more; then run it again")
