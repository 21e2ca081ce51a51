"""Replace a member by a new one: on the same host (a dead disk), or on another (a dead host).

Dangers, and what is done about them:

- A member that starts without its data has forgotten its votes. So the old member is always removed, and
  the host joins under a new id, as a learner first.
- While a voter is missing, fewer may fail. With another host, and all voters healthy, the new member joins
  first. Otherwise the old one is removed first: etcd adds no member while too few voters are connected.
- The new member copies the leader's data, which may be wrong. While the members differ, only an odd one is replaced, and
  it is removed first.
- etcd may refuse the new member after the old one is removed. etcd's conditions are checked beforehand.
- A second run could replace the member that the first has added. A note on the new host names the old member
  until the result is verified. After that, replacing a healthy voter must be confirmed with the cluster's name.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Refused
from ...observed.data.location import other_data_dir
from ...observed.diagnosis.data_loss import advise_start
from ...observed.diagnosis.faults import has_data_only
from ...observed.health import MemberView
from ...observed.state import ClusterState, Data
from ...plan.permit import Permit, permit, planned, without_recent_boots
from ...plan.quorum_gate import Act, judge
from ...plan.quorum_view import quorum_view
from ...plan.step import Plan, Stage, Step
from ...plan.steps.install import InstallRelease, UnpackPackage
from ...plan.steps.node import ForgetUnit, Remove
from ...preflight.packages import with_package_warnings
from ...values.codes import coded
from ..auth import node_users
from ..carry_out import carry_out
from ..compare.refusals import refuse_different
from ..rollout import apply, membership, pending_change
from ..rollout.desired_state import DesiredState
from ..rollout.lost_certificates import require_certificates
from ..rollout.pending_change import PendingChange, Task
from ..rollout.plan_notes import with_unsigned
from ..rollout.restart_member import once_handed_over
from ..rollout.uninstall import move_aside
from ..session.consent import Consent
from ..session.session import Session
from . import initial_cluster, leave, new_hosts, replaced_member
from .join import Joiner, join, unaddable
from .leave import Leaver
from .replaced_member import Replacement


def replace_node(session: Session, consent: Consent, old: str, new: str) -> Plan:
    """Replace the member `old` by a new one on the node `new`, which may be the same."""
    new_hosts.refuse_unreachable(session, [new])
    held = require_certificates(session)
    if old != new:
        editing.refuse_uneditable(editing.drop_node, session.cluster.source, old)
    want = new_hosts.desired(session, [new])
    now = apply.observe(session, want, links=True, leaving="" if old == new else old)

    membership.refuse_no_quorum(want.cluster, now)
    leaver = Leaver(want.cluster, held, replaced_member.find_old(session, now, old, new), datetime.now(UTC))
    change = replaced_member.identify(want, now, leaver, want.cluster.node(new))
    leaving = change.name if change.going else ""
    compared = refuse_different(session, now, leaving, dry_run=consent.dry_run)
    unreadable = leaving in compared.serving and leaving in compared.skipped and not consent.dry_run
    change = replace(change, odd=unreadable or leaving in compared.odd)
    refuse(want, now, change)

    want = apply.with_archives(session, want, new_hosts.only(now, [new]), dry_run=consent.dry_run)
    todo = membership.with_risks(with_unsigned(plan(want, now, change), want))
    todo = with_package_warnings(todo, want.cluster, session.fleet, [new])
    if todo:
        todo = node_users.first(session, now, want.generation, [new], todo)

    def run(session: Session) -> None:
        nonlocal want
        want = new_hosts.issue_certificates(session, want)
        session.execute(node_users.first(session, now, want.generation, [new], plan(want, now, change)))

    if todo and not consent.dry_run:
        new_hosts.preflight(session, want, now, todo, new_hosts.Turnover([new], [old]))
    if todo and carry_out(session, consent, todo, now, run):
        now = apply.observe(session, want)
    if consent.dry_run:
        return todo

    _verify(change, now)
    if any(status.alarms for status in now.endpoints.values()):
        session.ui.tell("an alarm is still active, so the cluster accepts no writes: run `alarms.resolve`")
    if leaver.target.node and not change.same_host:
        leave.from_inventory(session, now, leaver.target.node)
    pending_change.clear(session, now, [old, new])
    return todo


def _joins_first(change: Replacement, now: ClusterState) -> bool:
    """Whether the new member can join before the old one is removed: on another host, while all voters are healthy."""
    return change.going is not None and not (change.same_host or change.odd or membership.silent_voters(now))


# -- refusals ----------------------------------------------------------------------------------


def refuse(want: DesiredState, now: ClusterState, change: Replacement) -> None:
    """Refuse a replacement that is not needed, or would end with one voter fewer."""
    _refuse_intact(change, now)
    new_hosts.refuse_unfit_nodes(want, replaced_member.once_cleared(change, now), [change.new.name])
    if change.going is None:
        return
    cluster, old, new = want.cluster, change.old.target.name, change.new.name
    if not change.old.others(now.voters):
        raise Refused(
            f"{old} is the only voter of {cluster.name}; nothing was changed",
            f"first add another node with `add-node`, then run `remove-node --name {old}`",
        )
    if not (change.same_host or change.resumed) and replaced_member.votes(cluster, now, change.new):
        raise Refused(
            f"{new} is already a voter, so {old} would be removed without a replacement; nothing was changed",
            f"name a node that is not a member yet; to remove {old} anyway, run `remove-node --name {old}`",
        )
    after = replaced_member.once_removed(change, now)
    if not _joins_first(change, now) and (reason := unaddable(cluster, change.new, after)):
        raise Refused(
            f"etcd would not add {new} once the old member {old} is removed: {reason}; nothing was changed",
            _bring_back(cluster, after),
        )


def _refuse_intact(change: Replacement, now: ClusterState) -> None:
    """Refuse a reinstalled host that has kept its member's data: it only needs etcd."""
    host = now.hosts.get(change.new.name)
    marker = host.marker if change.same_host and host and has_data_only(host) else None
    if marker and any(member.id == marker.member_id for member in now.members):
        raise Refused(
            f"{change.name} still has its member's data, and only etcd is missing; nothing was changed",
            "run `deploy` to install etcd and start the member with its data",
        )


def _bring_back(cluster: ClusterSpec, now: ClusterState) -> str:
    """Say what brings back the voters without which etcd adds no member."""
    down = membership.silent_voters(now)
    if not down:
        return "fix that first"
    away = [name for name in down if name in now.unreachable]
    back = f"make {' and '.join(away)} reachable" if away else advise_start(cluster, now)
    gone = " and ".join(f"`remove-node --name {name}`" for name in down)
    return f"bring {' and '.join(down)} back first: {back}. If the loss is permanent, run {gone}, then run the task again"


# -- the plan ----------------------------------------------------------------------------------


def plan(want: DesiredState, now: ClusterState, change: Replacement) -> Plan:
    """Remove and join, in the order that keeps the most voters; then write the new list into all units."""
    cluster, old, new = want.cluster, change.old, change.new
    host = replaced_member.once_cleared(change, now).hosts[new.name]
    clear = _clear_host(change, now) if change.same_host else leave.from_host(old, now)
    if _joins_first(change, now):
        joiner = Joiner(want, new, host, now.members)
        stages = [*join(joiner, now), *leave.from_list(old, now, _permit_after_join(change, now)), *clear]
    else:
        joiner = Joiner(want, new, host, old.others(now.members))
        joining = join(joiner, once_handed_over(old.target.name, now))
        stages = [*leave.from_list(old, now, planned(old.removal, now=now)), *clear, *joining]
    members = old.others(joiner.members_after)
    stages.append(initial_cluster.updating(cluster, now, members, {new.name: joiner.host_after}))
    stages = [stage for stage in stages if stage.steps]
    if stages and not change.resumed:
        note = PendingChange(new.name, Task.REPLACE, change.name, change.going.id if change.going else 0)
        stages.insert(0, pending_change.recording(note, now))
    if not _joins_first(change, now):
        stages = _release_first(stages)
    by = "" if change.same_host else f" by {new.name}"
    dangers = tuple(coded("healthy-voter", _dangers(change, now)))
    notes = (*cluster.warnings, *_notes(change, now), *dangers)
    return Plan(f"replace {change.name}{by} in {cluster.name}", tuple(stages), notes, dangers=dangers)


def _release_first(stages: list[Stage]) -> list[Stage]:
    """Get etcd onto the host before a member is removed: a download may fail, and an upload may take long."""
    release = tuple(
        step for stage in stages for step in stage.steps if isinstance(step, InstallRelease | UnpackPackage)
    )
    rest = [
        replace(stage, steps=tuple(step for step in stage.steps if step not in release)) for stage in stages
    ]
    return [stage for stage in (Stage("Install etcd's binaries", release), *rest) if stage.steps]


def _permit_after_join(change: Replacement, now: ClusterState) -> Permit:
    """Make the gate for the removal, with the risks that it will have once the new member votes."""
    before = quorum_view(without_recent_boots(now))
    others = (each for each in before.members if each.name != change.new.name)
    after = replace(before, members=(*others, MemberView(change.new.name)))
    return permit(change.old.removal, accepted=judge(Act.REMOVE, [change.old.target.name], after).risks)


def _clear_host(change: Replacement, now: ClusterState) -> Iterator[Stage]:
    """Stop the old member on the host that stays, and move its data aside; the binaries stay."""
    if not replaced_member.has_remains(change, now):
        return
    host, cluster = now.hosts[change.new.name], change.old.cluster
    marks = (cluster.paths.marker, cluster.paths.identity, cluster.paths.restore_note)
    # The marker goes last: after an interruption the next run must still know that the host is ours.
    steps: list[Step] = [
        *(
            move_aside(cluster, host, path, change.old.stamp)
            for path in replaced_member.data_to_move(cluster, host)
        ),
        ForgetUnit(host.node),
        Remove(host.node, f"remove {', '.join(marks)}", marks),
    ]
    title = f"Move the old member's data on {host.node} aside"
    yield from leave.once_stopped(change.old, host, title, steps)


def _notes(change: Replacement, now: ClusterState) -> Iterator[str]:
    if _joins_first(change, now):
        yield "the new member joins before the old one is removed, so the number of voters never drops"
    elif change.going:
        yield "the old member is removed first: the cluster has one voter fewer until the new one is promoted"
    elif change.same_host and change.resumed and replaced_member.votes(change.old.cluster, now, change.new):
        yield (
            "an interrupted run already added the new member, and it is kept; "
            "to replace that one too, run the task again afterwards"
        )
    yield from leave.member_notes(change.old.target, now)
    if not change.same_host:
        yield from leave.node_notes(change.old)


def _dangers(change: Replacement, now: ClusterState) -> Iterator[str]:
    """Warn about replacing a healthy voter that has its data."""
    host = now.hosts[change.new.name]
    if change.odd:
        yield f"the majority does not confirm the data of {change.name}, so that data is lost to the cluster"
    elif (
        change.same_host
        and change.going
        and host.health.serves_reads
        and host.data is Data.MEMBER
        and not other_data_dir(host)
    ):
        yield (
            f"{change.new.name} is a healthy voter: its data would be moved aside and copied again from the other members. "
            "If an earlier run already replaced it, do not continue"
        )


def _verify(change: Replacement, now: ClusterState) -> None:
    """Fail unless the old member is removed from the cluster and the new node is a voter."""
    if change.old.others(now.members) != now.members or not replaced_member.votes(
        change.old.cluster, now, change.new
    ):
        raise Failed(f"{change.name} is not replaced yet", "run the task again: it continues from here")
