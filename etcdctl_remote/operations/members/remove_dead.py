"""Remove a dead member from the list of a cluster that we do not manage. No host is touched.

Dangers, and what is done about them:

- The member may only be out of our reach. It is refused while its process runs, or another member has a link to it.
- Its data may be the last good copy. It is refused while the members that serve differ, and its data stays.
"""

from __future__ import annotations

from collections.abc import Iterator

from ...desired.inventory import editing
from ...errors import Refused, unchanged
from ...observed.diagnosis.remedies import OWNER
from ...observed.state import ClusterState, Data
from ...plan import conditions
from ...plan.permit import planned
from ...plan.quorum_gate import Act, Intent
from ...plan.quorum_view import quorum_view
from ...plan.step import Fact, Gate, Plan, Stage
from ...plan.steps.membership import RemoveMember
from ...values.codes import Coded
from ..carry_out import carry_out
from ..compare.refusals import refuse_different
from ..rollout import membership
from ..rollout.observe_members import observe_members
from ..session.consent import Consent
from ..session.session import Session
from . import leave
from .target import Target, find


def remove_dead(session: Session, consent: Consent, name: str) -> Plan:
    """Remove a member by its name or id, and then its node from the inventory."""
    cluster, now = session.cluster, observe_members(session)
    target = find(cluster, now, name)
    editing.refuse_uneditable(editing.drop_node, cluster.source, name)
    if alive := _dead(target.name)(now):
        raise unchanged(
            Refused(
                f"{alive}, and only a dead member of an attached cluster is removed",
                f"remove it with {OWNER}",
            )
        )
    todo = membership.with_risks(plan(cluster.name, now, target))
    if target.member and target.member.started and not target.member.learner:
        refuse_different(session, now, name, dry_run=consent.dry_run)
    if carry_out(session, consent, todo, now) and target.node:
        leave.from_inventory(session, observe_members(session), target.node)
    return todo


def plan(cluster: str, now: ClusterState, target: Target) -> Plan:
    """Ask a voter to remove it; a majority confirms that."""
    title, member, node = (
        f"remove {target.name} from {cluster}",
        target.member,
        target.node.name if target.node else "",
    )
    if member is None:
        return Plan(title, notes=(Fact(f"{target.name} is not in the member list"),))
    voter, _ = membership.voter_to_ask(now, but=[node])
    also = conditions.every(_dead(target.name), conditions.up_long_enough)
    stage = Stage(
        f"Remove {target.name} from the member list",
        (RemoveMember(voter, target.name, member.id, now.installed[voter].client),),
        gate=planned(Intent(Act.REMOVE, target.name), now=now, also=also),
        until=membership.absent(member, node),
        deadline=membership.CONFIRMED,
    )
    note = f"the host of {target.name} stays as it is, but its data can never join again. Add a new member with {OWNER}"
    return Plan(title, (stage,), (note, *leave.alarm_notes(target, now))).with_dangers(_dangers(now, node))


def _dangers(now: ClusterState, node: str) -> Iterator[Coded]:
    if node in now.hosts and now.hosts[node].data is Data.MEMBER:
        start = now.installed[node].runner.advise_start(node)
        yield Coded(
            "not-running", f"{node} still has its data, and may only be stopped. To keep it instead: {start}"
        )


def _dead(name: str) -> Gate:
    def gate(now: ClusterState) -> str | None:
        member = quorum_view(now).find(name)
        if member is None:
            return None
        if member.live or member.votes or (name in now.hosts and now.hosts[name].unit.running):
            return f"{name} is running"
        links_seen = any(host.wire and host.wire.links is not None for host in now.serving.values())
        if member.started and name not in now.hosts and not links_seen:
            return f"{name} may be running: no member reports its links"
        return None

    return gate
