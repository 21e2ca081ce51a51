"""Transfer leadership to another member. That takes one election, well below a second, and loses no write.

The successor must *count for the quorum*: it responds, is not behind, and its host is not shutting down. A host that has
just booted does not count yet, but the gate (the safety check) waits for it. `without_recent_boots` predicts that state.
"""

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import membership
from ...engine.rollout.observe_members import observe_members
from ...engine.rollout.restart_member import HAND_OVER_DEADLINE
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Refused, UsageError
from ...observed.member.matching import member_of
from ...observed.member.member_state import Member
from ...observed.state import ClusterState
from ...plan.permit import planned_permit, without_recent_boots
from ...plan.quorum_gate import Act, Intent
from ...plan.quorum_view import JUST_BOOTED
from ...plan.step import Gate, Note, Plan, Stage, Transient
from ...plan.steps.leadership import MoveLeader


def move_leader(session: Session, consent: Consent, to: str = "") -> Plan:
    """Move leadership to `to`, or to the follower that has applied the most."""
    state = observe_members(session)
    task_plan = membership.with_risks(plan(session.cluster, state, to))
    if task_plan:
        confirm_and_execute(session, consent, task_plan, state)
    return task_plan


def plan(cluster: ClusterSpec, state: ClusterState, to: str) -> Plan:
    """Plan the transfer. It runs on the leader's host, because no other member can transfer leadership."""
    membership.refuse_no_quorum(cluster, state)
    leader = state.leader
    title = f"move the leader of {cluster.name}"
    if leader is None:
        raise Refused.unchanged(
            f"{cluster.name}: the leader is unreachable or not in the inventory",
            "only the leader itself can transfer leadership: see `members` and `status`",
        )
    if to == leader:
        return Plan(title, notes=(Note.fact(f"{to} is already the leader"),))
    successor = _require_successor(cluster, state, to) if to else _choose_successor(state, leader)
    config = state.hosts[leader].installed
    if config is None:
        raise Refused.unchanged(
            f"{leader} is the leader, but its etcd was not installed by etcdctl-remote", "see `status`"
        )
    name = cluster.node(to).name if to else membership.member_label(state, successor)
    stage = Stage(
        f"Transfer leadership to {name}",
        (MoveLeader(leader, name, successor.id, config.client, stops=False),),
        gate=planned_permit(Intent(Act.MOVE_LEADER, leader), state=state, also=_fit_to_lead(successor)),
        until=_leads(name),
        deadline=HAND_OVER_DEADLINE,
    )
    return Plan(title, (stage,))


def _require_successor(cluster: ClusterSpec, state: ClusterState, to: str) -> Member:
    """Return the member of the node `to`. Refuse unless it counts for the quorum, or will once the gate has waited."""
    member = member_of(cluster, state, cluster.node(to))
    if member is None or member.learner:
        raise UsageError.unchanged(
            f"{to} is {'a learner' if member else 'not a member'}, so it cannot become the leader",
            f"run `promote --name {to}` first" if member else f"run `add-node --name {to}` first",
        )
    if to not in state.serving:
        raise Refused.unchanged(
            f"{to} is unhealthy, so it cannot become the leader", f"see `logs --node {to}`"
        )
    if reason := _why_not_counted(member, without_recent_boots(state)):
        raise Refused.unchanged(
            f"{reason}, so it should not become the leader", "fix that, or name another member"
        )
    return member


def _choose_successor(state: ClusterState, leader: str) -> Member:
    """Choose the follower with the least lag that counts for the quorum, or will once the gate has waited."""
    after_wait = without_recent_boots(state)
    lags = {
        name: state.entries_apart(name)
        for name, host in state.serving.items()
        if host.endpoint and name != leader
    }
    followers = [voter for voter in state.voters if state.node_of(voter) != leader]
    candidates = [
        voter
        for voter in followers
        if state.node_of(voter) in lags and _why_not_counted(voter, after_wait) is None
    ]
    if not candidates:
        reasons = (_why_not_counted(voter, after_wait) for voter in followers)
        why = "; ".join(filter(None, reasons))
        raise Refused.unchanged(
            f"{leader} is the leader, and no other voter is ready to take over{f': {why}' if why else ''}",
            "see `status`",
        )
    ready_now = [voter for voter in candidates if _why_not_counted(voter, state) is None]

    def preference(voter: Member) -> tuple[int, str]:
        lag = lags[state.node_of(voter) or ""]
        return -lag, voter.name

    return max(ready_now or candidates, key=preference)


def _fit_to_lead(member: Member) -> Gate:
    """Require that the member counts for the quorum. A recent boot is only a `Transient` reason, which is waited out."""

    def gate(state: ClusterState) -> str | Transient | None:
        reason = _why_not_counted(member, state)
        if reason and not _why_not_counted(member, without_recent_boots(state)):
            return Transient(reason, JUST_BOOTED)
        return reason

    return gate


def _why_not_counted(member: Member, state: ClusterState) -> str | None:
    view = membership.views_by_id(state).get(member.id)
    if view is None:
        return f"member {member.id:x} is not in the member list"
    if view.counts_for_quorum:
        return None
    return view.why or f"{view.name} is unhealthy"


def _leads(name: str) -> Gate:
    def gate(state: ClusterState) -> str | None:
        return None if state.leader == name else f"the leader is {state.leader or 'unknown'}, expected {name}"

    return gate
