"""Remove a member, alive or dead: from the member list, then from its host, then from the inventory.

Dangers, and what is done about them:

- Fewer members tolerate fewer failures. The gate counts the remaining voters, and a risk must be confirmed
  with the cluster's name.
- The member may have the last good data. While the members' data differs, only a learner or a member that differs from
  the majority is removed.
- Removing the leader causes an election, in which the removal can get lost. Leadership is moved first.
- A member in the member list counts for the quorum, even if its host is cleared. The host is not touched
  until a majority of the others has confirmed the removal.
- A removed member that starts again finds no cluster. Its unit is removed; its data is moved aside, never
  deleted.
- After a killed run, the node is in the inventory but no member, as if it were new. A note on a voter records the removal.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import membership, pending_change
from ...engine.rollout.desired_state import DesiredState
from ...engine.rollout.lost_certificates import require_certificates
from ...engine.rollout.observe_members import observe_members
from ...engine.rollout.pending_change import PendingChange, Task
from ...engine.rollout.uninstall import kept_log_files
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import UsageError
from ...observed.member.matching import member_of
from ...observed.member.member_state import Member
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...pki.reading import was_node
from ...plan.permit import planned_permit
from ...plan.step import Note, Plan, Stage
from ..compare.refusals import refuse_different
from . import initial_cluster, leave
from .leave import Leaver
from .remove_dead import remove_dead
from .target import Target, find, is_unknown


def remove_node(session: Session, consent: Consent, name: str, at: datetime | None = None) -> Plan:
    """Remove a node, or a member that has no node, by its name or id. `at` names the moved-aside data."""
    if not session.cluster.managed:
        return remove_dead(session, consent, name)
    cluster = session.cluster
    generation = require_certificates(session)
    state = observe_members(session, generation)
    membership.refuse_wrong_lists(state)
    is_noted = any(note.leaving == name for note in pending_change.read(state))
    if is_unknown(cluster, state, name) and (is_noted or was_node(session.certs.store().root, name)):
        return _report_removed(cluster, generation, name)

    leaver = Leaver(cluster, generation, find(cluster, state, name), at or datetime.now(UTC))
    if not leaver.is_retired:
        editing.refuse_uneditable(editing.drop_node, cluster.source, name)

    task_plan = membership.with_risks(plan(leaver, state))
    if (member := leaver.target.member) and member.started and not member.learner:
        refuse_different(session, state, name, dry_run=consent.dry_run)
    agreed = bool(  # without steps, the operator is still asked about the edit of the inventory
        confirm_and_execute(session, consent, task_plan, state) if task_plan else consent.obtain(task_plan)
    )
    if not agreed:
        return task_plan

    if node := leaver.target.node:  # plan again from a new observation: no step may be left
        state = observe_members(session, generation)
        remains = replace(leaver, target=Target(name, node, member_of(cluster, state, node)))
        membership.verify_done(plan(remains, state), "the member is not completely removed")
        leave.remove_from_inventory(session, state, node)
    return task_plan


def forecast(desired: DesiredState, expected: ClusterState, target: Target, at: datetime) -> Plan:
    """Plan a removal from the cluster as other changes will leave it. Only to show it."""
    leaver = Leaver(desired.cluster, desired.generation, target, at)
    return membership.with_risks(plan(leaver, expected))


def _report_removed(cluster: ClusterSpec, generation: Generation, name: str) -> Plan:
    """Report that a former node is gone. UsageError if its certificates remain, because a finished removal drops them."""
    source = cluster.source.name
    if any(node == name for node, _ in generation.leaves):
        raise UsageError.unchanged(
            f"{name} is not a member and not in {source}, but its removal has not finished: its etcd may still be running",
            f"put {name} back into {source} and run the task again, or run `sudo systemctl disable --now etcd` on its host",
        )
    note = Note.fact(f"{name} was already removed: it is not a member, and not in {source}")
    return Plan(f"remove {name} from {cluster.name}", notes=(note,))


def plan(leaver: Leaver, state: ClusterState) -> Plan:
    """Remove the member from the list, clear its host, and write the new list into the other units."""
    cluster = leaver.cluster
    target = leaver.target
    membership.refuse_no_quorum(cluster, state)
    _refuse_only_voter(leaver, state)
    remaining = leaver.remaining_members(state.members)
    stages = (
        *_note_stages(target, state),
        *leave.removal_stages(leaver, state, planned_permit(leaver.removal, state=state)),
        *leave.uninstall_stages(leaver, state),
        initial_cluster.update_stage(cluster, state, remaining, joined={}),
    )
    parity = () if leaver.is_retired else _notes(remaining)  # the inventory warns of its own number
    notes = (*parity, *leave.member_notes(target, state), *kept_log_files(cluster, [target.name]))
    return Plan(
        f"remove {target.name} from {cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        (*notes, *leave.node_notes(leaver)),
    ).with_dangers(leave.zombie_dangers(target, state))


def _refuse_only_voter(leaver: Leaver, state: ClusterState) -> None:
    if not leaver.remaining_members(state.voters):
        raise UsageError.unchanged(
            f"{leaver.target.name} is the only voter of {leaver.cluster.name}",
            "to remove the whole cluster, use `destroy`; to move it, first add another node with `add-node`",
        )


def _note_stages(target: Target, state: ClusterState) -> Iterator[Stage]:
    """Record the removal on a voter that stays: the node's own host may be dead, or its disk full."""
    if target.node and target.member:
        voter, _ = membership.choose_voter(state, but=[target.node.name])
        note = PendingChange(voter, Task.REMOVE, target.node.name, target.member.id)
        yield pending_change.record_stage(note, state)


def _notes(remaining: Sequence[Member]) -> Iterator[str]:
    voters = sum(not member.learner for member in remaining)
    if voters % 2 == 0:
        yield f"{voters} voters will be left, and they tolerate no more failures than {voters - 1}: an odd number is better"
