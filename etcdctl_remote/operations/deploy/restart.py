"""Restart members one by one. The leader goes last, after it has transferred leadership.

Dangers, and what is done about them:

- A member without its data, user or binaries keeps running, but would not start again: it is refused.
- A member that reaches its peers only over old connections would be isolated by a restart: new ones are tested first.
- A second unavailable member costs the quorum: the gate is asked before each restart.

Nothing is remembered: after an interrupted run, the next one restarts every member again.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from ...errors import Failed, Refused
from ...local.background import started
from ...observed.diagnosis.data_loss import describe_missing
from ...observed.diagnosis.obstacles import missing_files
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan import conditions
from ...plan.step import Gate, Plan
from ..auth import tokens
from ..carry_out import carry_out
from ..rollout import apply
from ..rollout.checks.data_stayed import data_stayed
from ..rollout.checks.safety import refuse_non_members
from ..rollout.desired_state import DesiredState
from ..rollout.lost_certificates import require_certificates
from ..rollout.restart_member import order, refuse_obstacles, restart_stages
from ..rollout.stability import settled
from ..session.consent import Consent
from ..session.session import Session, resolved


def restart(session: Session, consent: Consent, nodes: Sequence[str]) -> Plan:
    """Restart all members, or those named; return the plan that was carried out."""
    want = DesiredState(resolved(session.cluster), require_certificates(session))
    on_disk = started(session.observer.certificates)
    now = session.observer.with_unusable(apply.observe(session, want, links=True), on_disk.result())
    todo = plan(want, now, nodes).with_notes(tokens.restart_notes(session))

    def run(session: Session) -> None:
        _verify(todo, now, session.execute(todo, now) or settled(session))

    if todo:
        carry_out(session, consent, todo, now, run)
    return todo


def plan(want: DesiredState, now: ClusterState, nodes: Sequence[str]) -> Plan:
    """Plan the restart of each member that can be reached."""
    wanted = [node.name for node in want.cluster.nodes if not nodes or node.name in nodes]
    reached = [name for name in wanted if name in now.hosts]
    refuse_obstacles(now, reached)
    refuse_non_members(want, now)
    refuse_unfit(want, now, reached)
    refuse_too_few(want, now)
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
        f"restart {', '.join(todo) or 'no member'} of {want.cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        (*_notes(now), *(f"{name} is left out: {now.unreachable[name]}" for name in lost)),
        left_out=tuple(lost),
        incomplete=bool(lost),
    )


def _restarted(before: HostState) -> Gate:
    """Return the gate that waits until a new process runs, is healthy, and has caught up."""
    return conditions.restarted(before.node, lambda unit: unit.pid == before.unit.pid)


def _notes(now: ClusterState) -> Iterable[str]:
    if waiting := [name for name, host in now.hosts.items() if host.unit.running and host.unit.needs_reload]:
        yield f"{', '.join(waiting)}: systemd has not reloaded the changed unit; `plan` shows the pending changes"


def refuse_unfit(
    want: DesiredState, now: ClusterState, nodes: Collection[str], *, stopped: bool = False
) -> None:
    """Refuse members that would not come back, and those that do not run unless they may be `stopped`."""
    wrong = {name: why for name in nodes if (why := _unfit(want, now.hosts[name], stopped))}
    if wrong:
        raise Refused(
            "not every member can be restarted; nothing was changed",
            "follow the advice for each host above",
            wrong,
        )


def refuse_too_few(want: DesiredState, now: ClusterState) -> None:
    """Refuse if too many members are stopped for a quorum: a restarted member would never become healthy."""
    voters = now.size(len(want.cluster.nodes))
    stopped = [name for name, host in sorted(now.hosts.items()) if not host.unit.running]
    if not now.has_quorum and voters - len(stopped) < quorum(voters):
        raise Refused(
            f"{want.cluster.name} has no quorum while etcd is stopped on {', '.join(stopped)}; nothing was changed",
            "run `start` to start the stopped members",
        )


def _unfit(want: DesiredState, host: HostState, stopped: bool) -> str:
    if (missing := describe_missing(want.cluster, host)) or host.data is not Data.MEMBER:
        return f"{missing or 'its data cannot be read'}, so it would not start again: see `status`"
    if host.missing:
        return str(missing_files(host))
    return "" if host.unit.running or stopped else "etcd is not running: run `start`"


def _verify(todo: Plan, before: ClusterState, now: ClusterState) -> None:
    """Fail unless every member of the plan has a new process and is healthy."""
    serve = conditions.every(*(_restarted(before.hosts[name]) for name in todo.hosts))
    if reason := serve(now):
        raise Failed(f"the restarts ran, but {reason}", "check `health` and `logs`, then run the task again")
