"""Restart members one by one. The leader goes last, after it has transferred leadership.

Dangers, and what is done about them:

- A member without its data, user or binaries keeps running, but would not start again: it is refused.
- A member that reaches its peers only over old connections would be isolated by a restart: new ones are tested first.
- A program that was replaced makes the restart an upgrade: a backup comes first (`restart_upgrade`).
- Settings that etcd rejects may wait in an edited unit: they are tried before any member stops.
- A second unavailable member costs the quorum: the gate is asked before each restart.
- Without a quorum, one member alone cannot become healthy: the members restart together. Unless they report that they
  have no quorum, the operator must confirm an outage. If a member could not be asked, it may serve: the task is refused.

Nothing is remembered: after an interrupted run, the next one restarts every member again.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.installation.choice import installation_of
from ...engine.installation.interface import Installation
from ...engine.rollout import pending_change
from ...engine.rollout.checks.data_unchanged import data_unchanged
from ...engine.rollout.restart_member import RESTART_DEADLINE, order, refuse_obstacles, restart_stages
from ...engine.rollout.stability import observe_stable
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed, Refused
from ...local.background import start_in_background
from ...observed.diagnosis.data_loss import describe_missing
from ...observed.diagnosis.split import describe_split
from ...observed.diagnosis.start_obstacles import missing_files
from ...observed.member.matching import member_of
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan import conditions
from ...plan.permit import permit
from ...plan.quorum_gate import Act, Intent, may
from ...plan.step import Gate, Plan, Stage
from ...values.codes import Coded
from .restart_upgrade import review_upgrade
from .start_refusals import refuse_diverging_start


def restart(session: Session, consent: Consent, nodes: Sequence[str]) -> Plan:
    """Restart all members, or those named; return the plan that was carried out."""
    on_disk = start_in_background(session.observer.certificates)
    installation, state = installation_of(session).for_restart()
    state = session.observer.with_unusable(state, on_disk.result())
    restart_plan = plan(installation, state, nodes).with_notes(installation.restart_notes())
    refuse_diverging_start(session, state, restart_plan)
    upgrade, backup = review_upgrade(session, state, restart_plan.hosts)
    restart_plan = restart_plan.then(upgrade)

    def restart_and_verify(session: ConfirmedSession) -> None:
        if backup:
            backup.take(session, consent)
        after = session.execute(restart_plan, state) or observe_stable(session)
        _verify(restart_plan, state, after)

    if restart_plan:
        confirm_and_execute(session, consent, restart_plan, state, restart_and_verify)
    return restart_plan


def plan(installation: Installation, state: ClusterState, nodes: Sequence[str]) -> Plan:
    """Plan the restart of each member that can be reached."""
    cluster = installation.cluster
    selected = [node.name for node in cluster.nodes if not nodes or node.name in nodes]
    reachable = [name for name in selected if name in state.hosts]
    refuse_obstacles(state, reachable)
    installation.refuse_unrestartable(state, reachable)
    retrying = [name for name in reachable if state.hosts[name].unit.retrying]
    refuse_unfit(cluster, state, reachable, may_be_stopped=retrying)
    refuse_too_few(cluster, state, starting=retrying)
    due = order(reachable, state)
    together = len(due) > 1 and not state.may_have_quorum
    plan_restarts = _together if together else _one_by_one
    stages = (*installation.restart_trials(state, due), *plan_restarts(installation, state, due))
    unreachable = [name for name in selected if name not in state.hosts]
    return Plan(
        f"restart {', '.join(due) or 'no member'} of {cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        (*_notes(state), *(f"{name} is left out: {state.unreachable[name]}" for name in unreachable)),
        left_out=tuple(unreachable),
        incomplete=bool(unreachable),
    )


def _one_by_one(installation: Installation, state: ClusterState, due: Sequence[str]) -> Iterator[Stage]:
    for name in due:
        yield from restart_stages(
            name,
            state,
            prepare=(),
            stayed=data_unchanged(None, state, [name]),  # checked before the restart
            back=_restart_gate(state.hosts[name]),  # awaited after it
            repaired=due,
            step=installation.restart_step(state, name),
        )


def _together(installation: Installation, state: ClusterState, due: Sequence[str]) -> Iterator[Stage]:
    _refuse_unasked(state)
    intents = [Intent(Act.RESTART, name) for name in due]
    verdict = may(intents, state)
    if verdict.refusals:
        hint = "to restart all members together, and accept an outage, run `restart`"
        raise Refused.unchanged(verdict.refusals[0], hint)
    ready = conditions.all_gates(_none_serves, *map(conditions.would_start, due))
    yield Stage(
        f"Restart {', '.join(due)} together, because no member serves",
        tuple(installation.restart_step(state, name) for name in due),
        gate=permit(*intents, accepted=verdict.risks, also=data_unchanged(None, state, due, ready)),
        until=conditions.all_gates(*(_restart_gate(state.hosts[name]) for name in due)),
        deadline=RESTART_DEADLINE,
    )


def _refuse_unasked(state: ClusterState) -> None:
    if split := describe_split(state):
        raise Refused.unchanged(split.sentence, "`status` shows each side")
    if unasked := _unasked_members(state):
        message = Coded("quorum-unknown", "some members run, and could not be asked whether they serve")
        hint = "fix the problem shown for each host, or restart one member after the other by hand"
        raise Refused.unchanged(message, hint, unasked)


def _unasked_members(state: ClusterState) -> dict[str, str]:
    """Say why each member that may serve could not be asked. One that rejects our certificate may serve old connections."""
    rejecting = {name for name, host in state.hosts.items() if host.wire and host.wire.client.refused}
    return {
        name: host.endpoint_error or "it rejects our certificate"
        for name, host in state.hosts.items()
        if host.may_be_serving or (host.health.uncertain and name in rejecting)
    }


def _none_serves(state: ClusterState) -> str | None:  # a gate: None lets the stage run, a text says why not
    if unasked := _unasked_members(state):
        return f"{', '.join(unasked)} may serve, and could not be asked"
    return conditions.no_quorum(state) if state.has_quorum else None


def _restart_gate(before: HostState) -> Gate:
    """Return the gate that waits until a new process runs, is healthy, and has caught up."""
    return conditions.has_restarted(before.node, lambda unit: unit.pid == before.unit.pid)


def _notes(state: ClusterState) -> Iterable[str]:
    if not_reloaded := [
        name for name, host in state.hosts.items() if host.unit.running and host.unit.needs_reload
    ]:
        yield f"{', '.join(not_reloaded)}: systemd has not reloaded the changed unit; `plan` shows the pending changes"


def refuse_unfit(
    cluster: ClusterSpec, state: ClusterState, nodes: Collection[str], *, may_be_stopped: Collection[str] = ()
) -> None:
    """Refuse members that would not start again. A member that is not running is refused too, unless it `may_be_stopped`."""
    unfinished = pending_change.advice(cluster, state)
    reasons: dict[str, str] = {}
    for name in nodes:
        if name in unfinished and member_of(cluster, state, cluster.node(name)) is None:
            reasons[name] = unfinished[name].sentence
        elif why := _why_unfit(cluster, state.hosts[name], may_be_stopped=name in may_be_stopped):
            reasons[name] = why
    if reasons:
        raise Refused.unchanged(
            "not every member can be restarted", "follow the advice for each host above", reasons
        )


def refuse_too_few(cluster: ClusterSpec, state: ClusterState, starting: Collection[str] = ()) -> None:
    """Refuse if too many members are stopped for a quorum: a restarted member would never become healthy."""
    voters = state.voter_count(len(cluster.nodes))
    stopped = [
        name for name, host in sorted(state.hosts.items()) if not (host.unit.running or name in starting)
    ]
    if not state.has_quorum and voters - len(stopped) < quorum(voters):
        raise Refused.unchanged(
            f"{cluster.name} has no quorum while etcd is stopped on {', '.join(stopped)}",
            "run `start` to start the stopped members",
        )


def _why_unfit(cluster: ClusterSpec, host: HostState, *, may_be_stopped: bool) -> str:
    if (missing := describe_missing(cluster, host)) or host.data is not Data.MEMBER:
        return f"{missing or 'its data cannot be read'}, so it would not start again: see `status`"
    if host.missing_files:
        return str(missing_files(host))
    return "" if host.unit.running or may_be_stopped else "etcd is not running: run `start`"


def _verify(plan: Plan, before: ClusterState, after: ClusterState) -> None:
    all_restarted = conditions.all_gates(*(_restart_gate(before.hosts[name]) for name in plan.hosts))
    if reason := all_restarted(after):
        raise Failed(f"the restarts ran, but {reason}", "check `health` and `logs`, then run the task again")
