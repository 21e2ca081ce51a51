"""Replace a member by a new one: on the same host (a dead disk), or on another (a dead host).

Dangers, and what is done about them:

- A member that starts without its data has forgotten its votes. So the old member is always removed, and
  the host joins under a new id, as a learner first.
- While a voter is missing, fewer may fail. With another host, and all voters serving, the new member joins
  first. Otherwise the old one goes first: etcd adds no member while too few voters are connected.
- The old member may go, and etcd then refuse the new one. What etcd will ask is checked beforehand.
- A second run could replace the member that the first has added. A note on the new host names the old member
  until the result is verified; after that, replacing a voter that serves takes the cluster's name.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from ...desired.host.hostspec import UNIT_PATH
from ...desired.inventory import editing
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import Failed, Refused, UsageError
from ...observed.data_location import strayed
from ...observed.data_loss import data_paths, way_back
from ...observed.diagnosis import has_data_only
from ...observed.matching import member_of
from ...observed.state import ClusterState, Data, HostState, Member, UnitState
from ...pki.reading import was_node
from ...plan.board import Standing, board
from ...plan.may import Act, judge
from ...plan.permit import Permit, permit, planned, rested
from ...plan.step import Plan, Stage, Step
from ...plan.steps.node import ForgetUnit, MoveAside, Remove
from ...preflight.packages import warned
from ..backups.schedule import unscheduled
from ..consent import Consent
from ..ownership import identity_path, ours, restore_note_path
from ..rollout import apply, membership, pending_change
from ..rollout.desired_state import DesiredState
from ..rollout.lost_certificates import require_certificates
from ..rollout.pending_change import PendingChange, Task
from ..rollout.plan_notes import with_unsigned
from ..rollout.uninstall import OURS
from ..session import Session
from . import initial_cluster, leave, new_hosts
from .join import Joiner, join, unaddable
from .leave import Leaver
from .target import Target, find, is_unknown


@dataclass(frozen=True)
class Replacement:
    """The member that goes, and the node that gets the new one."""

    old: Leaver
    """Its target has no member once that is removed."""
    new: NodeSpec
    resumed: bool
    """Whether an interrupted run has begun it: then the new node's member is this replacement's own."""

    @property
    def going(self) -> Member | None:
        """The member that is still to be removed."""
        return self.old.target.member

    @property
    def name(self) -> str:
        """The old node, or the old member if it has no node."""
        return (self.old.target.node or self.old.target).name

    @property
    def same_host(self) -> bool:
        """Whether the new member runs where the old one did."""
        return self.old.target.node == self.new


def replace_node(session: Session, consent: Consent, old: str, new: str) -> Plan:
    """Replace the member `old` by a new one on the node `new`, which may be the same."""
    new_hosts.refuse_unreachable(session, [new])
    held = require_certificates(session)
    if old != new:
        editing.refuse_uneditable(editing.drop_node, session.cluster.source, old)
    want = new_hosts.desired(session, [new])
    now = apply.observe(session, want, links=True)

    membership.refuse_no_quorum(want.cluster, now)
    leaver = Leaver(want.cluster, held, _find(session, now, old, new), datetime.now(UTC))
    change = replacement(want, now, leaver, want.cluster.node(new))
    refuse(want, now, change)

    want = apply.with_archives(session, want, new_hosts.only(now, [new]), dry_run=consent.dry_run)
    todo = membership.with_risks(with_unsigned(plan(want, now, change), want))
    todo = warned(todo, want.cluster, session.fleet, [new])
    if consent.dry_run:
        return todo

    if todo:
        new_hosts.preflight(session, want, now, new_hosts.Turnover([new], [old]))
        if not consent.insisting(*_costs(change, now)).given(todo):
            return todo
        want = new_hosts.issue_certificates(session, want)
        membership.execute(session, plan(want, now, change))
        now = apply.observe(session, want)

    _verify(change, now)
    if leaver.target.node and not change.same_host:
        leave.from_inventory(session, now, leaver.target.node)
    pending_change.clear(session, now, [old, new])
    return todo


# -- which member goes -------------------------------------------------------------------------


def _find(session: Session, now: ClusterState, old: str, new: str) -> Target:
    """Find the old member; an earlier run may have taken it out of the list and the inventory."""
    gone = is_unknown(session.cluster, now, old)
    if gone and _note(now, old, new):
        return Target(old, None, None)
    if gone and was_node(session.store().root, old):
        _refuse_unless_done(session.cluster, now, old, new)
        return Target(old, None, None)
    return find(session.cluster, now, old)


def _refuse_unless_done(cluster: ClusterSpec, now: ClusterState, old: str, new: str) -> None:
    """Refuse a former node's name unless nothing is left to do: the member that was meant would stay."""
    seen = f"{old} is no node and no member any more; nothing was changed"
    if any(new in note.names for note in pending_change.read(now)):
        raise UsageError(seen, f"another change of {new} has not finished: run that again; `audit` lists it")
    if not _votes(cluster, now, cluster.node(new)):
        raise UsageError(
            seen, f"`members` lists those that can be replaced; `add-node --name {new}` only adds {new}"
        )


def _note(now: ClusterState, old: str, new: str) -> PendingChange | None:
    """Find the note that an interrupted run of this replacement has left on the new node."""
    notes = (note for note in pending_change.read(now) if note.task is Task.REPLACE and note.host == new)
    return next((note for note in notes if old in (note.name, f"{note.member_id:x}")), None)


def replacement(want: DesiredState, now: ClusterState, old: Leaver, new: NodeSpec) -> Replacement:
    """Tell the old member from its successor: on the same host, the listed member can be either."""
    change, member = Replacement(old, new, resumed=False), old.target.member
    note = _note(now, change.name, new.name)
    if member is None or not change.same_host:
        return replace(change, resumed=note is not None and (member is None or member.id == note.member_id))
    if _joining(want, now, new, member) or (note and member.id != note.member_id and _healthy(now, new)):
        return Replacement(replace(old, target=replace(old.target, member=None)), new, note is not None)
    return change


def _joining(want: DesiredState, now: ClusterState, node: NodeSpec, member: Member) -> bool:
    """Whether the member is still on its way in, and can go on: a learner, or added and never started."""
    host = now.hosts.get(node.name)
    if host and membership.lost_data(member, host):
        return False
    return member.learner or not (member.name or member.id == want.bootstrap_ids(node)[1])


def _healthy(now: ClusterState, node: NodeSpec) -> bool:
    """Whether the node serves, has its data, and no alarm calls that corrupt."""
    host, standing = now.hosts.get(node.name), board(now).find(node.name)
    return bool(host and host.serving and host.data is Data.MEMBER and standing and not standing.corrupt)


def _joins_first(change: Replacement, now: ClusterState) -> bool:
    """Whether the new member can join before the old one goes: on another host, while all voters serve."""
    return not change.same_host and change.going is not None and not membership.silent_voters(now)


# -- refusals ----------------------------------------------------------------------------------


def refuse(want: DesiredState, now: ClusterState, change: Replacement) -> None:
    """Refuse a replacement that is not needed, or would end with a voter less."""
    _refuse_intact(change, now)
    new_hosts.refuse_unfit(want, _cleared(change, now), [change.new.name])
    if change.going is None:
        return
    cluster, old, new = want.cluster, change.old.target.name, change.new.name
    if not change.old.others(now.voters):
        raise Refused(
            f"{old} is the only voter of {cluster.name}; nothing was changed",
            f"`add-node` another first, then `remove-node --name {old}`",
        )
    if not (change.same_host or change.resumed) and _votes(cluster, now, change.new):
        raise Refused(
            f"{new} is a voter already: {old} would go, and nobody come in its place; nothing was changed",
            f"name a node that is no member yet; `remove-node --name {old}` if it is to go all the same",
        )
    after = _delisted(change, now)
    if not _joins_first(change, now) and (reason := unaddable(cluster, change.new, after)):
        raise Refused(
            f"{old} could be removed, and {new} not added then: {reason}; nothing was changed",
            _bring_back(cluster, after),
        )


def _refuse_intact(change: Replacement, now: ClusterState) -> None:
    """Refuse a reinstalled host that has kept its member's data: it only needs etcd."""
    host = now.hosts.get(change.new.name)
    marker = host.marker if change.same_host and host and has_data_only(host) else None
    if marker and any(member.id == marker.member_id for member in now.members):
        raise Refused(
            f"{change.name} has its member's data, and only etcd is gone from it; nothing was changed",
            "`deploy` installs it and starts the member as it was",
        )


def _votes(cluster: ClusterSpec, now: ClusterState, node: NodeSpec) -> bool:
    member = member_of(cluster, now, node)
    return member is not None and member.started and not member.learner


def _bring_back(cluster: ClusterSpec, now: ClusterState) -> str:
    """Say what brings back the voters without which etcd adds no member."""
    down = membership.silent_voters(now)
    if not down:
        return "mend that first"
    away = [name for name in down if name in now.unreachable]
    back = f"make {' and '.join(away)} reachable" if away else way_back(cluster, now)
    gone = " and ".join(f"`remove-node --name {name}`" for name in down)
    return f"bring {' and '.join(down)} back first: {back}; lost for good? {gone}, then run this again"


# -- the plan ----------------------------------------------------------------------------------


def plan(want: DesiredState, now: ClusterState, change: Replacement) -> Plan:
    """Remove and join, in the order that keeps the most voters; then write the new list into all units."""
    cluster, old, new = want.cluster, change.old, change.new
    host = _cleared(change, now).hosts[new.name]
    clear = _clearing(change, now) if change.same_host else leave.from_host(old, now)
    if _joins_first(change, now):
        joiner = Joiner(want, new, host, now.members)
        stages = [*join(joiner, now), *leave.from_list(old, now, _permit_after_join(change, now)), *clear]
    else:
        joiner = Joiner(want, new, host, old.others(now.members))
        stages = [*leave.from_list(old, now, planned(old.removal, now=now)), *clear, *join(joiner, now)]
    members = old.others(joiner.members_after)
    stages.append(initial_cluster.updating(cluster, now, members, {new.name: joiner.host_after}))
    stages = [stage for stage in stages if stage.steps]
    if stages and not change.resumed:
        note = PendingChange(new.name, Task.REPLACE, change.name, change.going.id if change.going else 0)
        stages.insert(0, pending_change.recording(note, now))
    by = "" if change.same_host else f" by {new.name}"
    notes = (*cluster.warnings, *_notes(change, now), *_costs(change, now), *unscheduled(now, [new.name]))
    return Plan(f"replace {change.name}{by} in {cluster.name}", tuple(stages), notes)


def _permit_after_join(change: Replacement, now: ClusterState) -> Permit:
    """Make the gate for the removal, with the risks that it will have once the new member votes."""
    before = board(rested(now))
    others = (each for each in before.members if each.name != change.new.name)
    after = replace(before, members=(*others, Standing(change.new.name)))
    return permit(change.old.removal, accepted=judge(Act.REMOVE, [change.old.target.name], after).risks)


def _clearing(change: Replacement, now: ClusterState) -> Iterator[Stage]:
    """Stop the old member on the host that stays, and move its data aside; the programs stay."""
    if not _has_remains(change, now):
        return
    host, cluster = now.hosts[change.new.name], change.old.cluster
    marks = (*membership.marker_paths(cluster), restore_note_path(cluster))
    # The marker goes last: after an interruption the next run must still know that the host is ours.
    steps: list[Step] = [
        *(
            MoveAside(host.node, path, change.old.stamp, identity_path(cluster))
            for path in _data(cluster, host)
        ),
        ForgetUnit(host.node),
        Remove(host.node, f"remove {', '.join(marks)}", marks),
    ]
    title = f"Move what {host.node} had of the former member aside"
    yield from leave.once_stopped(change.old, host, title, steps)


def _data(cluster: ClusterSpec, host: HostState) -> tuple[str, ...]:
    return (*(path for path, data in data_paths(cluster, host) if data in OURS), *host.former)


def _has_remains(change: Replacement, now: ClusterState) -> bool:
    """Whether the host stays, is ours, and has something of a member that goes or is gone."""
    host, cluster = now.hosts.get(change.new.name), change.old.cluster
    if not change.same_host or host is None or not ours(cluster, host, change.old.held.token):
        return False
    if change.going:
        return True
    marked = host.marker.member_id if host.marker else host.member_id
    if successor := member_of(cluster, now, change.new):
        return marked not in (None, successor.id)
    return host.unit.running or host.data in (Data.MEMBER, Data.NO_LOG) or marked is not None


def _delisted(change: Replacement, now: ClusterState) -> ClusterState:
    """Predict the observation once the old member is off the list."""
    left = change.old.others(now.members)
    hosts = {name: replace(host, members=left) if host.members else host for name, host in now.hosts.items()}
    return replace(now, hosts=hosts)


def _cleared(change: Replacement, now: ClusterState) -> ClusterState:
    """Predict the observation from which a host that stays will join: no old member, and no remains of it."""
    after = _delisted(change, now) if change.same_host else now
    if not _has_remains(change, now):
        return after
    host, cluster = now.hosts[change.new.name], change.old.cluster
    gone = {UNIT_PATH, *membership.marker_paths(cluster), *_data(cluster, host)}
    blank = replace(
        host,
        unit=UnitState(),
        told=None,
        paths={path: state for path, state in host.paths.items() if path not in gone},
        data=Data.ABSENT if host.data in OURS else host.data,
        wal=Data.ABSENT if host.wal in OURS else host.wal,
        marker=None,
        endpoint=None,
        members=None,
        listed_by=None,
    )
    return replace(after, hosts={**after.hosts, host.node: blank})


def _notes(change: Replacement, now: ClusterState) -> Iterator[str]:
    if _joins_first(change, now):
        yield "the new member joins first, then the old one goes: there is never a voter less"
    elif change.going:
        yield "the old member goes first: until the new one is promoted there is one voter less"
    elif change.same_host and change.resumed and _votes(change.old.cluster, now, change.new):
        yield (
            "an interrupted run has added the new member already, and it is kept; "
            "to replace that one too, run this again afterwards"
        )
    yield from leave.member_notes(change.old.target, now)
    if not change.same_host:
        yield from leave.node_notes(change.old)


def _costs(change: Replacement, now: ClusterState) -> Iterator[str]:
    """Say what takes the cluster's name beyond the gate's risks: a voter that serves from its own data."""
    host = now.hosts[change.new.name]
    if change.same_host and change.going and host.serving and host.data is Data.MEMBER and not strayed(host):
        yield (
            f"{change.new.name} is a voter that serves: its data would be moved aside, and fetched anew from the others. "
            "Was it replaced by a run before this one? Then nothing is left to do"
        )


def _verify(change: Replacement, now: ClusterState) -> None:
    """Fail unless the old member is off the list and the new node votes."""
    if change.old.others(now.members) != now.members or not _votes(change.old.cluster, now, change.new):
        raise Failed(f"{change.name} is not replaced yet", "run it again; it goes on from here")
