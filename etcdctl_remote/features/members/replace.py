"""Replace a member by a new one: on the same host (a dead disk), or on another (a dead host).

Dangers, and what is done about them:

- A member that starts without its data has forgotten its votes. So the old member is always removed, and
  the host joins under a new id, as a learner first.
- While a voter is missing, fewer may fail. With another host, and all voters healthy, the new member joins
  first. Otherwise the old one is removed first: etcd adds no member while too few voters are connected.
- The new member copies the leader's data, which may be wrong. While the members' data differs, only a member that
  differs from the majority is replaced, and it is removed first.
- etcd may refuse the new member after the old one is removed. etcd's conditions are checked beforehand.
- A second run could replace the member that the first has added. A note on the new host names the old member
  until the change has ended. After that, replacing a healthy voter must be confirmed with the cluster's name.
"""

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.installation.choice import installation_of
from ...engine.rollout import membership, pending_change
from ...engine.rollout.pending_change import PendingChange, Task
from ...engine.rollout.restart_member import once_handed_over
from ...engine.rollout.stability import observe_stable
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed, Refused
from ...observed.data.location import other_data_dir
from ...observed.diagnosis.data_loss import advise_start, rescue_commands, runs_without_data
from ...observed.health import MemberView
from ...observed.member.matching import member_of
from ...observed.state import ClusterState, Data
from ...plan.permit import Permit, permit, planned_permit, without_recent_boots
from ...plan.quorum_gate import Act, judge
from ...plan.quorum_view import quorum_view
from ...plan.step import Plan, Stage
from ...plan.steps.install import InstallRelease, UnpackPackage
from ...values.dangers import Circumstance, Danger, Purpose
from ..attach.installation.installation import AttachedInstallation
from ..compare.refusals import refuse_different
from . import leave, new_hosts, replaced_member
from .hosts import attached, ours
from .hosts.interface import MemberHosts
from .join import why_not_addable
from .leave import Leaver
from .replaced_member import Replacement, is_started_voter


def replace_node(session: Session, consent: Consent, old: str, new: str) -> Plan:
    """Replace the member `old` by a new one on the node `new`, which may be the old member's own node."""
    hosts, state = observe_hosts(session, old, new)
    membership.refuse_unchangeable_list(hosts.cluster, state)
    target = replaced_member.find_old(session, state, old, new)
    leaver = Leaver(hosts.cluster, hosts.generation, target, datetime.now(UTC))
    change = replaced_member.identify(hosts.is_joining, state, leaver, hosts.cluster.node(new))
    leaving = change.name if change.member_to_remove else ""
    comparison = refuse_different(session, state, leaving, dry_run=consent.dry_run)
    # `unreadable`: the old member serves, but its data could not be compared. A dry run compares too little to tell.
    unreadable = leaving in comparison.serving and leaving in comparison.skipped and not consent.dry_run
    change = replace(change, data_unconfirmed=unreadable or leaving in comparison.minority)
    refuse(hosts, state, change)

    hosts = hosts.with_release(session, state.among([new]), dry_run=consent.dry_run)
    task_plan = hosts.complete_plan(session, state, change, membership.with_risks(plan(hosts, state, change)))

    def replace_member(session: ConfirmedSession) -> None:
        hosts.plan_and_apply(session, state, change, lambda signed_hosts: plan(signed_hosts, state, change))

    if task_plan:
        hosts.preflight(session, state, task_plan, new_hosts.Turnover(joining=[new], leaving=[old]))
    leaving_node = None if change.same_host else leaver.target.node
    if task_plan and confirm_and_execute(session, consent, task_plan, state, replace_member):
        state = observe_stable(session)
    elif leaving_node:
        consent.obtain(task_plan)  # the plan may be empty, but the inventory is edited below: ask before that
    if consent.dry_run:
        return task_plan

    _verify(change, state)
    if any(status.alarms for status in state.endpoints.values()):
        session.ui.tell("an alarm is still active, so the cluster accepts no writes: run `alarms.resolve`")
    if leaving_node:
        leave.remove_from_inventory(session, state, leaving_node)
    return task_plan


def _joins_first(change: Replacement, state: ClusterState) -> bool:
    """Whether the new member joins before the old one is removed: on another host, while all voters are healthy.

    Once etcd has added the new member, only the old one must be healthy. The repair of any other member has to wait for
    the promotion, because etcd allows only one learner at a time.
    """
    old = change.member_to_remove
    if old is None or change.same_host or change.data_unconfirmed:
        return False
    silent_voters = membership.silent_voters(state)  # those that do not serve
    new_is_added = member_of(change.old.cluster, state, change.new) is not None
    return (old.name not in silent_voters) if new_is_added else not silent_voters


# -- refusals ----------------------------------------------------------------------------------


def refuse(hosts: MemberHosts, state: ClusterState, change: Replacement) -> None:
    """Refuse a replacement that is not needed, or would end with one voter fewer."""
    hosts.refuse_unfit(state, change)
    if change.member_to_remove is None:
        return
    cluster = hosts.cluster
    old = change.old.target.name
    new = change.new.name
    if not change.old.remaining_members(state.voters):
        fix = f"first add another node with `add-node`, then run `remove-node --name {old}`"
        if old in state.hosts and runs_without_data(cluster, state.hosts[old]):
            fix = str(rescue_commands(cluster, state, old))
        raise Refused.unchanged(f"{old} is the only voter of {cluster.name}", fix)
    if not (change.same_host or change.resumed) and is_started_voter(cluster, state, change.new):
        raise Refused.unchanged(
            f"{new} is already a voter, so {old} would be removed without a replacement",
            f"name a node that is not a member yet; to remove {old} anyway, run `remove-node --name {old}`",
        )
    after_removal = replaced_member.once_removed(change, state)
    if not _joins_first(change, state) and (reason := why_not_addable(cluster, change.new, after_removal)):
        raise Refused.unchanged(
            f"etcd would not add {new} once the old member {old} is removed: {reason}",
            _advise_return(cluster, after_removal),
        )


def _advise_return(cluster: ClusterSpec, state: ClusterState) -> str:
    """Say what brings back the voters without which etcd adds no member."""
    down = membership.silent_voters(state)
    if not down:
        return "fix that first"
    unreachable = [name for name in down if name in state.unreachable]
    advice = f"make {' and '.join(unreachable)} reachable" if unreachable else advise_start(cluster, state)
    removals = " and ".join(f"`remove-node --name {name}`" for name in down)
    return (
        f"bring {' and '.join(down)} back first: {advice}. "
        f"If the loss is permanent, run {removals}, then run the task again"
    )


# -- the plan ----------------------------------------------------------------------------------


def plan(hosts: MemberHosts, state: ClusterState, change: Replacement) -> Plan:
    """Remove and join, in the order that keeps the most voters."""
    cluster = hosts.cluster
    old = change.old
    new = change.new
    clearing = hosts.clearing_stages(state, change)  # cleans up the old member's host
    if _joins_first(change, state):
        members_at_join = state.members
        removal = leave.removal_stages(old, state, _permit_after_join(change, state))
        stages = [*hosts.join_stages(state, change, members_at_join), *removal, *clearing]
    else:
        members_at_join = old.remaining_members(state.members)
        removal = leave.removal_stages(old, state, planned_permit(old.removal, state=state))
        stages = [
            *removal,
            *clearing,
            *hosts.join_stages(once_handed_over(old.target.name, state), change, members_at_join),
        ]
    stages += hosts.final_stages(state, change, members_at_join)
    stages = [stage for stage in stages if stage.steps]
    if stages and not change.resumed:
        removed_id = change.member_to_remove.id if change.member_to_remove else 0
        note = PendingChange(new.name, Task.REPLACE, change.name, removed_id)
        stages.insert(0, pending_change.record_stage(note, state))
    if not _joins_first(change, state):
        stages = [*hosts.trial_stages(state, change), *_release_first(stages)]
    by_whom = "" if change.same_host else f" by {new.name}"
    dangers = (*_dangers(change, state), *hosts.dangers(state, change))
    notes = (*cluster.warnings, *_notes(change, state), *dangers)
    return Plan(f"replace {change.name}{by_whom} in {cluster.name}", tuple(stages), notes, dangers=dangers)


def _release_first(stages: list[Stage]) -> list[Stage]:
    """Move the steps that install etcd to the front: a download may fail, and an upload may take long."""
    install_steps = tuple(
        step for stage in stages for step in stage.steps if isinstance(step, InstallRelease | UnpackPackage)
    )
    remaining_stages = [
        replace(stage, steps=tuple(step for step in stage.steps if step not in install_steps))
        for stage in stages
    ]
    return [
        stage for stage in (Stage("Install etcd's binaries", install_steps), *remaining_stages) if stage.steps
    ]


def _permit_after_join(change: Replacement, state: ClusterState) -> Permit:
    """Return the gate for the removal. It accepts the risks that the removal will have once the new member votes."""
    before = quorum_view(without_recent_boots(state))
    other_members = (member for member in before.members if member.name != change.new.name)
    after = replace(before, members=(*other_members, MemberView(change.new.name)))
    return permit(change.old.removal, accepted=judge(Act.REMOVE, [change.old.target.name], after).risks)


def _notes(change: Replacement, state: ClusterState) -> Iterator[str]:
    if _joins_first(change, state):
        yield "the new member joins before the old one is removed, so the number of voters never drops"
    elif change.member_to_remove:
        yield "the old member is removed first: the cluster has one voter fewer until the new one is promoted"
    elif change.same_host and change.resumed and is_started_voter(change.old.cluster, state, change.new):
        yield (
            "an interrupted run already added the new member, and it is kept; "
            "to replace that one too, run the task again afterwards"
        )
    yield from leave.member_notes(change.old.target, state)
    if not change.same_host:
        yield from leave.node_notes(change.old)


def _dangers(change: Replacement, state: ClusterState) -> Iterator[Danger]:
    host = state.hosts[change.new.name]
    serves_its_data = host.health.serves_reads and host.data is Data.MEMBER
    if change.data_unconfirmed:
        yield Danger(
            Circumstance.GIVES_UP_WRITES,
            f"the majority does not confirm the data of {change.name}, so that data is lost to the cluster",
        )
    elif change.same_host and change.member_to_remove and serves_its_data and not other_data_dir(host):
        yield Danger(
            Purpose.HEALTHY_VOTER,
            f"{change.new.name} is a healthy voter: its data would be moved aside and copied again from the other members. "
            "If an earlier run already replaced it, do not continue",
        )


def _verify(change: Replacement, state: ClusterState) -> None:
    still_listed = change.old.remaining_members(state.members) != state.members
    if still_listed or not is_started_voter(change.old.cluster, state, change.new):
        raise Failed(f"{change.name} is not replaced yet", "run the task again: it continues from here")


def observe_hosts(session: Session, old: str, new: str) -> tuple[MemberHosts, ClusterState]:
    """Observe the hosts for a replacement of the member `old` by a new member on the node `new`."""
    installation = installation_of(session)
    if isinstance(installation, AttachedInstallation):
        return attached.observe(installation, old, new)
    return ours.observe(session, old, new)
