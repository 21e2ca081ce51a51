"""Make a learner a voter, once it has caught up. etcd itself decides that; no flag overrides it."""

from collections.abc import Iterator

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import membership, pending_change
from ...engine.rollout.lost_certificates import require_certificates
from ...engine.rollout.observe_members import observe_members
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Refused, UsageError
from ...observed.member.matching import member_of
from ...observed.member.member_state import Member
from ...observed.state import ClusterState
from ...plan import conditions
from ...plan.permit import planned_permit
from ...plan.quorum_gate import Act, Intent
from ...plan.step import Gate, Note, Plan, Stage
from ...plan.steps.membership import PromoteMember
from ..compare.refusals import refuse_different
from . import initial_cluster

DEADLINE = 120.0
"""Seconds for a promoted member to become healthy; etcd does not promote one that is far behind."""


def promote(session: Session, consent: Consent, name: str = "") -> Plan:
    """Promote the named learner, or all learners."""
    state = observe_members(session, require_certificates(session))
    task_plan = membership.with_risks(plan(session.cluster, state, name))
    if task_plan:
        refuse_different(session, state, dry_run=consent.dry_run)
        confirm_and_execute(session, consent, task_plan, state)
    return task_plan


def plan(cluster: ClusterSpec, state: ClusterState, name: str) -> Plan:
    """Plan to promote the learner `name`, or all learners, and then to update `initial-cluster` in the members' units."""
    membership.refuse_unchangeable_list(cluster, state)
    nodes = [cluster.node(name)] if name else list(cluster.nodes)
    title = f"promote in {cluster.name}"
    notes: list[str | Note] = []
    stages: list[Stage] = []
    for node in nodes:
        member = member_of(cluster, state, node)
        if member and member.learner:
            _refuse_unstarted(state, node.name, member)
            stages += promote_stages(state, node.name, member.peer_urls[0])
        elif name and member is None:
            raise UsageError.unchanged(f"{name} is not a member", f"add it with `add-node --name {name}`")
        elif name:
            notes.append(Note.fact(f"{name} is already a voter"))
    if not stages and not name:
        notes.append(Note.fact("there is no learner"))
    stages.append(initial_cluster.update_stage(cluster, state, state.members, joined={}))
    with_steps = tuple(stage for stage in stages if stage.steps)
    unreachable = [node.name for node in cluster.nodes if node.name in state.unreachable]
    notes += [
        f"{left_out} is left out, so its unit keeps the old member list: {state.unreachable[left_out]}"
        for left_out in unreachable
    ]
    return Plan(title, with_steps, tuple(notes), left_out=tuple(unreachable), incomplete=bool(unreachable))


def _reports_voter(name: str) -> Gate:

    def gate(state: ClusterState) -> str | None:
        host = state.hosts.get(name)
        return f"{name} still reports that it is a learner" if host and host.health.learning else None

    return gate


def _refuse_unstarted(state: ClusterState, name: str, member: Member) -> None:
    """Refuse a learner that never started. etcd would only say that it is not in sync."""
    host = state.hosts.get(name)
    if not member.started and not (host and host.unit.running):
        raise Refused.unchanged(
            f"{name} was added and never started",
            f"run `{pending_change.command_to_join(state, name)}` to start and promote it",
        )


def promote_stages(state: ClusterState, name: str, url: str) -> Iterator[Stage]:
    """Ask a voter to promote a learner. Done once a majority lists it as a voter, and it is healthy."""
    voter, _ = membership.choose_voter(state, but=[name])
    yield Stage(
        f"Promote {name} to a voter",
        (PromoteMember(voter, name, url, state.installed[voter].client),),
        gate=planned_permit(Intent(Act.PROMOTE, name), state=state),
        until=conditions.all_gates(
            membership.voter_at(url, name),
            _reports_voter(name),
            conditions.caught_up([name]),
            conditions.has_all_links(name),
        ),
        deadline=DEADLINE,
        probed_nodes=(name,),
    )
