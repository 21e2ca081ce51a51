"""Remove a dead member from the list of a cluster that we do not manage. No host is touched.

Dangers, and what is done about them:

- The member may only be out of our reach. The task is refused while its process runs, or another member has a link to it.
- Its data may be the last good copy. The task is refused while the serving members' data differs, and deletes no data.
"""

from collections.abc import Iterator
from datetime import UTC, datetime

from ...desired.inventory import editing
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import membership
from ...engine.rollout.observe_members import observe_members
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Refused
from ...observed.diagnosis.remedies import OWNER, can_rejoin
from ...observed.state import ClusterState, Data
from ...plan.permit import planned_permit
from ...plan.quorum_view import quorum_view
from ...plan.step import Gate, Note, Plan
from ...values.dangers import Danger, Purpose
from ..compare.refusals import refuse_different
from . import leave
from .leave import Leaver
from .target import find


def remove_dead(session: Session, consent: Consent, name: str) -> Plan:
    """Remove a member by its name or id, and then its node from the inventory."""
    cluster = session.cluster
    state = observe_members(session)
    membership.refuse_wrong_lists(state)
    target = find(cluster, state, name)
    editing.refuse_uneditable(editing.drop_node, cluster.source, name)
    if sign_of_life := _dead_gate(target.name)(state):  # a gate returns its objection, or None
        raise Refused.unchanged(
            f"{sign_of_life}, and only a dead member of an attached cluster is removed",
            f"remove it with {OWNER}",
        )
    leaver = Leaver(cluster, generation=None, target=target, at=datetime.now(UTC))  # no store of ours
    task_plan = membership.with_risks(plan(leaver, state))
    if target.member and target.member.started and not target.member.learner:
        refuse_different(session, state, name, dry_run=consent.dry_run)
    if confirm_and_execute(session, consent, task_plan, state) and target.node:
        leave.remove_from_inventory(session, observe_members(session), target.node)
    return task_plan


def plan(leaver: Leaver, state: ClusterState) -> Plan:
    """Ask a voter to remove the dead member, and wait until a majority confirms the removal."""
    target = leaver.target
    title = f"remove {target.name} from {leaver.cluster.name}"
    node = target.node.name if target.node else ""  # empty if the inventory lacks the member
    if target.member is None:
        return Plan(title, notes=(Note.fact(f"{target.name} is not in the member list"),))
    gate = planned_permit(leaver.removal, state=state, also=_dead_gate(target.name))
    stages = tuple(leave.removal_stages(leaver, state, gate))
    note = f"the host of {target.name} stays as it is, but its data can never join again. Add a new member with {OWNER}"
    if node in state.hosts and can_rejoin(state.hosts[node]):
        note += f", or put {node} back into the inventory and run `replace-node --name {node}`"
    notes: tuple[str | Note, ...] = (Note.loss(note), *leave.alarm_notes(target, state))
    return Plan(title, stages, notes).with_dangers(
        (*_dangers(state, node), *leave.zombie_dangers(target, state))
    )


def _dangers(state: ClusterState, node: str) -> Iterator[Danger]:
    if node in state.hosts and state.hosts[node].data is Data.MEMBER:
        start = state.installed[node].runner.advise_start(node)
        yield Danger(
            Purpose.NOT_RUNNING,
            f"{node} still has its data, and may only be stopped. To keep it instead: {start}",
        )


def _dead_gate(name: str) -> Gate:
    """Require that the member shows no sign of life. If its host cannot be asked, the others must report their links."""

    def gate(state: ClusterState) -> str | None:
        member = quorum_view(state).find(name)
        if member is None:
            return None
        unit_runs = name in state.hosts and state.hosts[name].unit.running
        if member.live or member.votes or unit_runs:  # `votes`: it runs, or other members have links to it
            return f"{name} is running"
        links_are_reported = any(host.wire and host.wire.links is not None for host in state.serving.values())
        if member.started and name not in state.hosts and not links_are_reported:
            return f"{name} may be running: no member reports its links"
        return None

    return gate
