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

from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...errors import Failed, Refused
from ...observed.data.location import other_data_dir
from ...observed.diagnosis.data_loss import advise_start, rescue_commands, runs_without_data
from ...observed.health import MemberView
from ...observed.state import ClusterState, Data
from ...plan.permit import Permit, permit, planned, without_recent_boots
from ...plan.quorum_gate import Act, judge
from ...plan.quorum_view import quorum_view
from ...plan.step import Plan, Stage
from ...plan.steps.install import InstallRelease, UnpackPackage
from ...values.codes import coded
from ..carry_out import carry_out
from ..compare.refusals import refuse_different
from ..rollout import membership, pending_change
from ..rollout.pending_change import PendingChange, Task
from ..rollout.restart_member import once_handed_over
from ..rollout.stability import settled
from ..session.consent import Consent
from ..session.session import Session
from . import leave, new_hosts, replaced_member
from .hosts.choice import observe_hosts
from .hosts.interface import MemberHosts
from .join import unaddable
from .leave import Leaver
from .replaced_member import Replacement


def replace_node(session: Session, consent: Consent, old: str, new: str) -> Plan:
    """Replace the member `old` by a new one on the node `new`, which may be the same."""
    hosts, now = observe_hosts(session, old, new)
    membership.refuse_no_quorum(hosts.cluster, now)
    leaver = Leaver(
        hosts.cluster, hosts.held, replaced_member.find_old(session, now, old, new), datetime.now(UTC)
    )
    change = replaced_member.identify(hosts.is_joining, now, leaver, hosts.cluster.node(new))
    leaving = change.name if change.going else ""
    compared = refuse_different(session, now, leaving, dry_run=consent.dry_run)
    unreadable = leaving in compared.serving and leaving in compared.skipped and not consent.dry_run
    change = replace(change, odd=unreadable or leaving in compared.odd)
    refuse(hosts, now, change)

    hosts = hosts.with_release(session, new_hosts.only(now, [new]), dry_run=consent.dry_run)
    todo = hosts.completed(session, now, change, membership.with_risks(plan(hosts, now, change)))

    def run(session: Session) -> None:
        hosts.execute(session, now, change, lambda ready: plan(ready, now, change))

    if todo and not consent.dry_run:
        hosts.preflight(session, now, todo, new_hosts.Turnover([new], [old]))
    if todo and carry_out(session, consent, todo, now, run):
        now = settled(session, dict.fromkeys(session.fleet.hosts, (Layout.PENDING_CHANGE,)))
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


def refuse(hosts: MemberHosts, now: ClusterState, change: Replacement) -> None:
    """Refuse a replacement that is not needed, or would end with one voter fewer."""
    hosts.refuse_unfit(now, change)
    if change.going is None:
        return
    cluster = hosts.cluster
    old = change.old.target.name
    new = change.new.name
    if not change.old.others(now.voters):
        fix = f"first add another node with `add-node`, then run `remove-node --name {old}`"
        if old in now.hosts and runs_without_data(cluster, now.hosts[old]):
            fix = f"run {rescue_commands(cluster, now, old)}"
        raise Refused(f"{old} is the only voter of {cluster.name}; nothing was changed", fix)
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


def plan(hosts: MemberHosts, now: ClusterState, change: Replacement) -> Plan:
    """Remove and join, in the order that keeps the most voters."""
    cluster = hosts.cluster
    old = change.old
    new = change.new
    clearing = hosts.clearing(now, change)
    if _joins_first(change, now):
        members = now.members
        removal = leave.from_list(old, now, _permit_after_join(change, now))
        stages = [*hosts.joining(now, change, members), *removal, *clearing]
    else:
        members = old.others(now.members)
        removal = leave.from_list(old, now, planned(old.removal, now=now))
        stages = [
            *removal,
            *clearing,
            *hosts.joining(once_handed_over(old.target.name, now), change, members),
        ]
    stages += hosts.afterwards(now, change, members)
    stages = [stage for stage in stages if stage.steps]
    if stages and not change.resumed:
        note = PendingChange(new.name, Task.REPLACE, change.name, change.going.id if change.going else 0)
        stages.insert(0, pending_change.recording(note, now))
    if not _joins_first(change, now):
        stages = [*hosts.trials(now, change), *_release_first(stages)]
    by = "" if change.same_host else f" by {new.name}"
    dangers = (*coded("healthy-voter", _dangers(change, now)), *hosts.dangers(now, change))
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
