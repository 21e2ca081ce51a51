"""Transfer leadership to another member. That takes one election, well below a second, and loses no write."""

from __future__ import annotations

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, UsageError
from ...observed.member.matching import member_of
from ...observed.member.member_state import Member
from ...observed.state import ClusterState
from ...plan.permit import planned, without_recent_boots
from ...plan.quorum_gate import Act, Intent
from ...plan.quorum_view import JUST_BOOTED, quorum_view
from ...plan.step import Fact, Gate, Plan, Stage, Transient
from ...plan.steps.leadership import MoveLeader
from ..carry_out import carry_out
from ..rollout import membership
from ..rollout.observe_members import observe_members
from ..rollout.restart_member import HAND_OVER
from ..session.consent import Consent
from ..session.session import Session


def move_leader(session: Session, consent: Consent, to: str = "") -> Plan:
    """Move leadership to `to`, or to the follower that has applied the most."""
    cluster = session.cluster
    now = observe_members(session)
    todo = membership.with_risks(plan(cluster, now, to))
    if todo:
        carry_out(session, consent, todo, now)
    return todo


def plan(cluster: ClusterSpec, now: ClusterState, to: str) -> Plan:
    """Ask the leader itself: no other member can transfer leadership."""
    membership.refuse_no_quorum(cluster, now)
    leader = now.leader
    title = f"move the leader of {cluster.name}"
    if leader is None:
        raise Refused(
            f"{cluster.name}: the leader is unreachable or not in the inventory; nothing was changed",
            "only the leader itself can transfer leadership: see `members` and `status`",
        )
    if to == leader:
        return Plan(title, notes=(Fact(f"{to} is already the leader"),))
    successor = _successor(cluster, now, to, leader)
    config = now.hosts[leader].installed
    if config is None:
        raise Refused(
            f"{leader} is the leader, but its etcd was not installed by etcdctl-remote; nothing was changed",
            "see `status`",
        )
    name = cluster.node(to).name if to else membership.gate_name(now, successor)
    stage = Stage(
        f"Transfer leadership to {name}",
        (MoveLeader(leader, name, successor.id, config.client, stops=False),),
        gate=planned(Intent(Act.MOVE_LEADER, leader), now=now, also=_fit_to_lead(successor)),
        until=_leads(name),
        deadline=HAND_OVER,
    )
    return Plan(title, (stage,))


def _successor(cluster: ClusterSpec, now: ClusterState, to: str, leader: str) -> Member:
    """Choose the new leader: a voter that counts for the quorum, or will once the gate has waited."""
    soon = without_recent_boots(now)
    if to:
        found = member_of(cluster, now, cluster.node(to))
        if found is None or found.learner:
            raise UsageError(
                f"{to} is {'a learner' if found else 'not a member'}, so it cannot become the leader; nothing was changed",
                f"run `promote --name {to}` first" if found else f"run `add-node --name {to}` first",
            )
        if to not in now.serving:
            raise Refused(
                f"{to} is unhealthy, so it cannot become the leader; nothing was changed",
                f"see `logs --node {to}`",
            )
        if reason := _why_not_counted(found, soon):
            raise Refused(
                f"{reason}, so it should not become the leader; nothing was changed",
                "fix that, or name another member",
            )
        return found
    able = {name: -now.apart(name) for name, host in now.serving.items() if host.endpoint and name != leader}
    followers = [m for m in now.voters if now.node_of(m) in able and _why_not_counted(m, soon) is None]
    if not followers:
        why = "; ".join(
            reason for m in now.voters if now.node_of(m) != leader and (reason := _why_not_counted(m, soon))
        )
        raise Refused(
            f"{leader} is the leader, and no other voter is ready to take over{f': {why}' if why else ''}; "
            "nothing was changed",
            "see `status`",
        )
    counted = [member for member in followers if _why_not_counted(member, now) is None]
    return max(counted or followers, key=lambda member: (able[now.node_of(member) or ""], member.name))


def _fit_to_lead(member: Member) -> Gate:
    """The member counts for the quorum: it responds, is not behind, and its host is not shutting down."""

    def gate(now: ClusterState) -> str | None:
        reason = _why_not_counted(member, now)
        if reason and not _why_not_counted(member, without_recent_boots(now)):
            return Transient(reason, JUST_BOOTED)
        return reason

    return gate


def _why_not_counted(member: Member, now: ClusterState) -> str | None:
    found = dict(zip((m.id for m in now.members), quorum_view(now).members, strict=True)).get(member.id)
    if found is None:
        return f"member {member.id:x} is not in the member list"
    return None if found.counts_for_quorum else found.why or f"{found.name} is unhealthy"


def _leads(name: str) -> Gate:
    def gate(now: ClusterState) -> str | None:
        return None if now.leader == name else f"the leader is {now.leader or 'unknown'}, expected {name}"

    return gate
