"""Add nodes of the inventory that are not members yet: one at a time, each as a learner first.

Dangers, and what is done about them:

- A new voter that never starts can cost the quorum. A learner does not count for it, and is promoted only
  once it has caught up.
- A new member copies the leader's data, which may be wrong. No node is added while the members' data differs.
- The data directory may hold something. It must be proven empty, or hold only this node's interrupted start.
- The run may be killed. The next one finds the learner in the member list, and continues with it. A *note* on the host
  records the addition, until the clients and the backup schedule have the new member too.
- A restart of the members would disturb clients. The new member list is written into their units, without a restart.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial, reduce

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.preflight.packages import with_package_warnings
from ...engine.rollout import apply, membership, pending_change
from ...engine.rollout.checks.member_list import missing_nodes, refuse_misplaced
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.pending_change import PendingChange, Task
from ...engine.rollout.plan_notes import with_signing_notes
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Refused
from ...observed.diagnosis.vacancies import vacancies
from ...observed.member.matching import member_of
from ...observed.state import ClusterState, HostState
from ...plan.step import Plan, Stage
from ...values.fix import Fix
from ..auth import node_users
from ..compare.refusals import refuse_different
from . import initial_cluster, new_hosts
from .join import Joiner, join, why_not_addable


def add_node(session: Session, consent: Consent, named: Sequence[str]) -> Plan:
    """Add the named nodes; without names, all nodes of the inventory that are not voters yet."""
    new_hosts.refuse_unreachable(session, named)
    desired, state = new_hosts.observe_for_join(session, named)
    names = named or missing_nodes(desired, state)
    desired, task_plan = _refuse_or_plan(session, consent, desired, state, names)
    if not named:
        task_plan = with_unreachable(task_plan, session.cluster, state)
    if task_plan:
        refuse_different(session, state, dry_run=consent.dry_run)
        task_plan = node_users.with_missing_users(session, state, desired.generation, names, task_plan)
    if not task_plan:
        if not consent.dry_run:
            _cancel_leaving(session, state, names)
        return task_plan

    new_hosts.run_preflight(
        session, desired, state, task_plan, new_hosts.Turnover(names, desired.cluster.leaving)
    )
    procedure = partial(_sign_and_join, desired=desired, state=state, names=names)
    if executed := confirm_and_execute(session, consent, task_plan, state, procedure):
        state = apply.observe(session, executed.result)
        membership.verify_done(plan(executed.result, state, names), "not every node has become a member")
        _cancel_leaving(session, state, names)
    return task_plan


def forecast(
    session: Session, consent: Consent, desired: DesiredState, expected: ClusterState, names: Sequence[str]
) -> Plan:
    """Check the hosts, and plan the joins in the cluster as other changes will leave it. Only to show it."""
    desired, task_plan = _refuse_or_plan(session, consent, desired, expected, names)
    if reason := why_not_addable(desired.cluster, desired.cluster.node(names[0]), expected):
        hint = "start the members that are down with `start`, or give a lost one `remove: true`"
        raise Refused.unchanged(f"{names[0]} cannot be added: {reason}", hint)
    if not consent.only_differences:
        new_hosts.run_preflight(
            session, desired, expected, task_plan, new_hosts.Turnover(names, desired.cluster.leaving)
        )
    return task_plan


def _refuse_or_plan(
    session: Session, consent: Consent, desired: DesiredState, state: ClusterState, names: Sequence[str]
) -> tuple[DesiredState, Plan]:
    """Return the plan, and the desired state with the archives that it needs."""
    membership.refuse_unchangeable_list(desired.cluster, state)
    refuse_misplaced(desired.cluster, state)
    _refuse_while_voter_lost(desired, state, names)
    new_hosts.refuse_unfit_nodes(desired, state, names)
    new_ones = state.among(names)
    desired = apply.with_archives(session, desired, new_ones, dry_run=consent.dry_run)
    task_plan = with_signing_notes(_plan_with_join_notes(desired, state, names), desired)
    return desired, with_package_warnings(task_plan, desired.cluster, session.fleet, names)


def _sign_and_join(
    session: ConfirmedSession, desired: DesiredState, state: ClusterState, names: Sequence[str]
) -> DesiredState:
    signed = new_hosts.issue_certificates(session, desired)
    signed_plan = _plan_with_join_notes(signed, state, names)
    session.execute(node_users.with_missing_users(session, state, signed.generation, names, signed_plan))
    return signed


def _plan_with_join_notes(desired: DesiredState, state: ClusterState, names: Sequence[str]) -> Plan:
    """Begin the plan by writing a note on each node that is not a voter, unless a note already says that it joins."""
    task_plan = plan(desired, state, names)
    already_noted = [note.joining for note in pending_change.read(state)]
    voters = [voter.name for voter in state.voters]
    notes = (PendingChange(name, Task.ADD, name) for name in names if name not in (*already_noted, *voters))
    stages = (pending_change.record_stage(note, state) for note in notes)
    return replace(task_plan, stages=(*stages, *task_plan.stages))


def _cancel_leaving(session: Session, state: ClusterState, names: Sequence[str]) -> None:
    """Cancel the pending removal or replacement of these voters, because the operator has asked to add them."""
    cancelled = [note for note in pending_change.read(state) if note.leaving in names]
    pending_change.delete(session, state, cancelled)


def _refuse_while_voter_lost(desired: DesiredState, state: ClusterState, names: Sequence[str]) -> None:
    """Refuse while a lost voter keeps etcd from adding a member. Advise the `replace-node` that fills its vacancy."""
    new_nodes = [
        name for name in names if member_of(desired.cluster, state, desired.cluster.node(name)) is None
    ]
    commands = [vacancy.command for vacancy in vacancies(desired.cluster, state) if vacancy.new in new_nodes]
    if commands and (reason := why_not_addable(desired.cluster, desired.cluster.node(new_nodes[0]), state)):
        raise Refused.unchanged(
            f"{new_nodes[0]} cannot be added: {reason}",
            f"if that host is lost for good, {reduce(Fix.then, commands)}; otherwise bring it back first",
        )


def plan(desired: DesiredState, state: ClusterState, names: Sequence[str]) -> Plan:
    """Plan that the nodes join one at a time; then write the new member list into all units."""
    cluster = desired.cluster
    members = state.members
    stages: list[Stage] = []
    joined: dict[str, HostState] = {}
    for name in names:
        joiner = Joiner(desired, cluster.node(name), state.hosts[name], members)
        stages += join(joiner, state)
        members = joiner.members_after
        joined[name] = joiner.host_after
    stages.append(initial_cluster.update_stage(cluster, state, members, joined))
    voters = sum(not member.learner and member.name not in cluster.leaving for member in members)
    return Plan(
        f"add {', '.join(names) or 'nodes'} to {cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        (*cluster.warnings, *(_notes(voters) if names else ())),
    )


def _notes(voters: int) -> Iterator[str]:
    yield "a learner does not vote until it is promoted: if it never starts, the quorum is not affected"
    if voters % 2 == 0:
        yield f"{voters} voters tolerate no more failures than {voters - 1}: an odd number is better"


def with_unreachable(task_plan: Plan, cluster: ClusterSpec, state: ClusterState) -> Plan:
    """Report the nodes that should be added and cannot be reached; the task then ends with exit 1."""
    left_out = [
        node.name
        for node in cluster.nodes
        if node.name in state.unreachable and member_of(cluster, state, node) is None
    ]
    notes = (f"{name} is left out: {state.unreachable[name]}" for name in left_out)
    return replace(task_plan.with_notes(notes), left_out=tuple(left_out), incomplete=bool(left_out))
