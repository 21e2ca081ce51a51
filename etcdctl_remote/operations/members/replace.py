"""Replace a member: a dead disk, a dead host, or one that is well, by the same host or by another.

Dangers, and what is done about them:

- A host that has lost its data must never be the same member again: it would have forgotten its votes.
  So the old member is removed, and the host joins as a new one, a learner first.
- While one is missing, fewer may fail. With another host (`--with`), and all voters well, the new member
  joins before the old one goes. Else the old one goes first: etcd adds nobody while too few are connected.
- A member that is well is replaced only by the cluster's name: a second run after one that was done
  would do it all again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from ...desired.host.hostspec import UNIT_PATH
from ...desired.inventory import editing
from ...desired.inventory.model import NodeSpec
from ...errors import Failed, Refused
from ...observed.advice import bereft
from ...observed.data_location import strayed
from ...observed.data_loss import data_paths, way_back
from ...observed.state import ClusterState, Data, HostState, Member, UnitState
from ...pki.reading import was_node
from ...plan import gates
from ...plan.board import Standing, board
from ...plan.may import Act, Intent
from ...plan.permit import Permit, permit, rested
from ...plan.step import Gate, Plan, Stage, Step
from ...plan.steps.node import ForgetUnit, MoveAside, Remove
from ...preflight.packages import warned
from ..backups.schedule import unscheduled
from ..consent import Consent
from ..deploy.destroy import OURS
from ..ownership import identity_path, kept_path, ours
from ..rollout import membership, pending_change
from ..rollout.desired_state import Wish
from ..rollout.membership import Target
from ..rollout.pending_change import PendingChange, Task
from ..rollout.plan_notes import with_unsigned
from ..rollout.verify import seen
from ..session import Session
from .add import due_for, imagined, reached, ready, refuse_unreached, refuse_unready, saved
from .join import Joiner, join, listed_with, unaddable
from .remove import aftermath, certificates, forget, leaving, off, off_the_host, off_the_list, owned, stopping


@dataclass(frozen=True)
class Swap:
    """Who goes and who comes."""

    want: Wish
    old: Target
    new: NodeSpec
    at: datetime
    came: bool = False
    """Whether the new node's member is there for this: a run before this one, cut off, brought it."""

    @property
    def same(self) -> bool:
        """Whether the host stays."""
        return self.old.node is not None and self.old.node.name == self.new.name


def replace_node(session: Session, consent: Consent, name: str, by: str = "") -> Plan:
    """Replace the member of `name`, by the same host or by the node `by` of the inventory."""
    new = by or name
    membership.unknown(session.cluster, [new])
    refuse_unreached(session, [new])
    owned(session)
    if by not in ("", name):
        editing.refuse_uneditable(editing.drop_node, session.cluster.source, name)
    want = Wish(reached(session), session.prepare(due_for([new])), {})
    now = seen(want, session, links=True)
    membership.refuse_no_quorum(want.cluster, now)
    node = want.cluster.node(new)
    _refuse_kept(now, name, new)
    old = _old(session, now, name, new)
    swap = Swap(want, old, node, datetime.now(UTC), came(now, old, node))
    swap = replace(swap, want=ready(session, consent, want, cleared(swap, now), [new]))
    todo = _told(membership.told_risks(with_unsigned(plan(swap, now), want)), session, swap)
    todo = warned(todo, want.cluster, session.fleet, [new])
    todo = replace(todo, notes=(*todo.notes, *aftermath(now, swap.old)))
    if todo and not consent.dry_run:
        refuse_unready(session, want, now, [new], [name])
    if consent.dry_run or (todo and not consent.insisting(_cost(swap, now)).given(todo)):
        return todo
    if todo:
        swap = replace(swap, want=saved(session, swap.want))
        membership.execute(session, plan(swap, now))
        _refuse_left(session, swap)
    now = seen(swap.want, session)
    if swap.old.node and not swap.same:
        forget(session, now, swap.old.node)
    pending_change.clear(session, now, [name, new])
    return todo


def _pending(now: ClusterState, name: str, new: str) -> PendingChange | None:
    """Find the note that an interrupted run of this same replacement has left on the new node."""
    notes = pending_change.read(now)
    return next(
        (each for each in notes if (each.task, each.name, each.host) == (Task.REPLACE, name, new)), None
    )


def came(now: ClusterState, old: Target, new: NodeSpec) -> bool:
    """Whether an interrupted run of this replacement has added the new node's member."""
    note, member, host = _pending(now, (old.node or old).name, new.name), old.member, now.hosts.get(new.name)
    if note is None or member is None or host is None:
        return False
    if old.node != new:
        return member.id == note.member_id
    well = host.serving and host.data is Data.MEMBER and host.member_id == member.id and not member.learner
    corrupt = any(each.corrupt for each in board(now).members if each.name == old.name)
    return member.id != note.member_id and well and not corrupt


def _refuse_kept(now: ClusterState, name: str, new: str) -> None:
    """A host with a new system that has the member's data needs no other member."""
    host = now.hosts.get(name)
    if new != name or host is None or host.marker is None or not bereft(host):
        return
    if any(member.id == host.marker.member_id for member in now.members):
        raise Refused(
            f"{name} has its member's data, and only etcd is gone from it; nothing was changed",
            "`deploy` installs it and starts the member as it was",
        )


def plan(swap: Swap, now: ClusterState) -> Plan:
    """Remove and join, in the order that keeps the most voters; at last the new list goes into all units."""
    cluster = swap.want.cluster
    going, rest = _going(swap), _rest(swap, now)
    _refuse_only(swap, now, going)
    _refuse_voter(swap, now)
    joiner = _joiner(swap, now, rest)
    _refuse_unaddable(swap, now, joiner)
    if swap.same:
        stages = [*_off(swap, now, joiner), *_clear(swap, now), *join(joiner, now)]
    elif _first_comes_the_new(swap, now):
        joiner = replace(joiner, others=_others(swap, now.members))
        stages = [*join(joiner, now), *_off(swap, now, joiner), *_old_host(swap, now)]
    else:
        stages = [*_off(swap, now, joiner), *_old_host(swap, now), *join(joiner, now)]
    stages.append(_relisting(swap, now, listed_with(rest, joiner), joiner))
    name = (swap.old.node or swap.old).name
    if any(stage.steps for stage in stages) and (going or not _pending(now, name, swap.new.name)):
        change = PendingChange(swap.new.name, Task.REPLACE, name, going.id if going else 0)
        stages.insert(0, pending_change.recording(change))
    by = "" if swap.same else f" by {swap.new.name}"
    title = f"replace {swap.old.name}{by} in {cluster.name}"
    notes = (*cluster.warnings, *_notes(swap, now)) if going else cluster.warnings
    notes += (_CAME,) if swap.came and swap.same else ()
    notes += (cost,) if (cost := _cost(swap, now)) else ()
    notes += tuple(unscheduled(now, [swap.new.name]))
    return Plan(title, tuple(stage for stage in stages if stage.steps), notes)


def _refuse_only(swap: Swap, now: ClusterState, going: Member | None) -> None:
    """A voter alone has nobody to be told by, or to fetch the data from."""
    if going and [voter.id for voter in now.voters] == [going.id]:
        raise Refused(
            f"{swap.old.name} is the only voter of {swap.want.cluster.name}; nothing was changed",
            f"`add-node` another first, then `remove-node --name {swap.old.name}`",
        )


def _refuse_voter(swap: Swap, now: ClusterState) -> None:
    """Who votes already takes nobody's place: one would go, and nobody come."""
    new = membership.member_of(swap.want.cluster, now, swap.new)
    if swap.same or swap.came or swap.old.member is None or new is None or new.learner or not new.started:
        return
    raise Refused(
        f"{swap.new.name} is a voter already: {swap.old.name} would go, and nobody come in its place; nothing was changed",
        f"name a node that is no member yet; `remove-node --name {swap.old.name}` if it is to go all the same",
    )


def _refuse_unaddable(swap: Swap, now: ClusterState, joiner: Joiner) -> None:
    """Whoever is removed first, and cannot be replaced then, would be a voter less for nothing."""
    if _going(swap) is None or (not swap.same and _first_comes_the_new(swap, now)):
        return
    rest = _rest(swap, now)
    hosts = {name: replace(host, members=rest) if host.members else host for name, host in now.hosts.items()}
    if reason := unaddable(joiner, replace(now, hosts=hosts)):
        raise Refused(
            f"{swap.old.name} could be removed, and {joiner.node.name} not added then: {reason}; nothing was changed",
            _first(swap, now, rest),
        )


def _first(swap: Swap, now: ClusterState, rest: Sequence[Member]) -> str:
    """Say what brings back the voters without whom etcd adds nobody."""
    serving = {host.member_id for host in now.hosts.values() if host.serving}
    down = [m.name or f"{m.id:x}" for m in rest if not m.learner and m.id not in serving]
    if not down:
        return "mend that first"
    away = [name for name in down if name in now.unreachable]
    back = f"make {' and '.join(away)} reachable" if away else way_back(swap.want.cluster, now)
    gone = " and ".join(f"`remove-node --name {name}`" for name in down)
    return f"bring {' and '.join(down)} back first: {back}; lost for good? {gone}, then run this again"


def _going(swap: Swap) -> Member | None:
    """The member that has to go; not the one that takes its place, if a run before this one added it."""
    member = swap.old.member
    if member is None or not swap.same:
        return member
    if swap.came:
        return None
    founding = bool(member.name) or member.id == swap.want.bootstrap_ids(swap.new)[1]
    return None if member.learner or (not member.started and not founding) else member


def _rest(swap: Swap, now: ClusterState) -> tuple[Member, ...]:
    going = _going(swap)
    return tuple(member for member in now.members if going is None or member.id != going.id)


def _others(swap: Swap, members: Sequence[Member]) -> tuple[Member, ...]:
    url = swap.want.cluster.peer_url(swap.new)
    return tuple(member for member in members if url not in member.peer_urls)


def _joiner(swap: Swap, now: ClusterState, rest: Sequence[Member]) -> Joiner:
    url = swap.want.cluster.peer_url(swap.new)
    host = cleared(swap, now).hosts[swap.new.name]
    return Joiner(swap.want, swap.new, host, _others(swap, rest), membership.at(rest, url))


def _first_comes_the_new(swap: Swap, now: ClusterState) -> bool:
    """Whether another host can join before the old member goes: all voters have to be well for it."""
    serving = {host.member_id for host in now.hosts.values() if host.serving}
    return swap.old.member is not None and all(voter.id in serving for voter in now.voters)


def _off(swap: Swap, now: ClusterState, joiner: Joiner) -> Iterator[Stage]:
    """Take the old member off the list, by the gate as it will be then."""
    going = _going(swap)
    if going is None:
        return
    for stage in off_the_list(now, replace(swap.old, member=going)):
        if (
            not swap.same
            and _first_comes_the_new(swap, now)
            and Intent(Act.REMOVE, swap.old.name) in _intents(stage)
        ):
            on = board(rested(now))
            joined = Standing(joiner.node.name)
            others = (each for each in on.members if each.name != joined.name)
            on = replace(on, members=(*others, joined))
            intent = Intent(Act.REMOVE, swap.old.name)
            accepted = frozenset(membership.imagined_risks(on, intent))
            yield replace(stage, gate=permit(intent, accepted=accepted, also=_also(stage.gate)))
        else:
            yield stage


def _also(gate: Gate | None) -> Gate | None:
    return gate.also if isinstance(gate, Permit) else None


def _intents(stage: Stage) -> tuple[Intent, ...]:
    return stage.gate.intents if isinstance(stage.gate, Permit) else ()


def _old_host(swap: Swap, now: ClusterState) -> Iterator[Stage]:
    return off_the_host(swap.want.cluster, now, swap.old, swap.want.generation.token, swap.at)


def _clear(swap: Swap, now: ClusterState) -> Iterator[Stage]:
    """Stop the host's etcd, disable it, and move the data of the member that went aside; the programs stay."""
    host, cluster = now.hosts[swap.new.name], swap.want.cluster
    if not _left_over(swap, host):
        return
    going = _going(swap)
    yield from stopping(host, going)
    stamp, marks = f"{swap.at:%Y%m%dT%H%M%S}", (*membership.marks(cluster), kept_path(cluster))
    aside = [
        MoveAside(host.node, path, stamp, identity_path(cluster))
        for path in (*(path for path, data in data_paths(cluster, host) if data in _MOVED), *host.former)
    ]
    # What says whose it is goes last: cut off anywhere, the next run knows that it is ours.
    steps: list[Step] = [
        *aside,
        ForgetUnit(host.node),
        Remove(host.node, f"remove {', '.join(marks)}", marks),
    ]
    gate = gates.every(gates.nobody_runs([host.node]), off(going, host.node))
    yield Stage(f"Move what {host.node} had of the former member aside", tuple(steps), gate=gate)


_MOVED = (*OURS, Data.TORN)


def _left_over(swap: Swap, host: HostState) -> bool:
    """Whether a host of ours holds something of a member that is gone, or is about to go."""
    if not swap.same or not ours(swap.want.cluster, host, swap.want.generation.token):
        return False
    member, going = swap.old.member, _going(swap)
    marked = host.marker.member_id if host.marker else host.member_id
    if going is None and member is not None:
        return marked not in (None, member.id)
    mine = going.id if going else None
    return (
        host.unit.running or host.data in (Data.MEMBER, Data.TORN) or marked is not None or mine is not None
    )


def cleared(swap: Swap, now: ClusterState) -> ClusterState:
    """Imagine the host once that is done, and the list without the member that goes; a host that was reinstalled is bare."""
    if not swap.same:
        return now
    rest = _rest(swap, now)
    listed = {name: replace(each, members=rest) if each.members else each for name, each in now.hosts.items()}
    now = replace(now, hosts=listed)
    host, cluster = now.hosts.get(swap.new.name), swap.want.cluster
    if host is None or not _left_over(swap, host):
        return now
    gone = {UNIT_PATH, *membership.marks(cluster), *host.former}
    gone |= {path for path, data in data_paths(cluster, host) if data in _MOVED}
    bare = replace(
        host,
        unit=UnitState(),
        told=None,
        paths={path: state for path, state in host.paths.items() if path not in gone},
        data=Data.ABSENT if host.data in _MOVED else host.data,
        wal=Data.ABSENT if host.wal in _MOVED else host.wal,
        marker=None,
        endpoint=None,
        members=None,
        listed_by=None,
    )
    return replace(now, hosts={**now.hosts, host.node: bare})


def _relisting(swap: Swap, now: ClusterState, members: Sequence[Member], joiner: Joiner) -> Stage:
    cluster = swap.want.cluster
    old = swap.old.node.name if swap.old.node else ""
    units = {name: host for name, host in now.hosts.items() if host.told and name not in (old, swap.new.name)}
    units[swap.new.name] = imagined(joiner)
    wanted = membership.initial_cluster(cluster, members)
    return Stage(
        "Write the new list of members into all units; no restart", tuple(membership.relisting(units, wanted))
    )


_CAME = (
    "a run before this one, which was cut off, has put the new member there already; "
    "to replace that one, too, run this again once it has ended well"
)


def _notes(swap: Swap, now: ClusterState) -> Iterator[str]:
    if swap.same or not _first_comes_the_new(swap, now):
        yield "the old member goes first: until the new one is promoted there is one voter less"
    else:
        yield "the new member joins first, then the old one goes: there is never a voter less"


def _cost(swap: Swap, now: ClusterState) -> str:
    """What takes the cluster's name beyond the gate's risks."""
    host = now.hosts.get(swap.new.name)
    asked_for = host is not None and strayed(host)  # what it has where it was sent is what has to go
    if swap.same and _going(swap) and host and host.serving and host.data is Data.MEMBER and not asked_for:
        return (
            f"{swap.new.name} is a voter that serves: its data would be moved aside, and fetched anew from the others. "
            "Was it replaced by a run before this one? Then nothing is left to do"
        )
    return ""


def _old(session: Session, now: ClusterState, name: str, new: str) -> Target:
    """Find the member to replace; an earlier run may have taken it out of list and inventory."""
    gone = membership.nobody(session.cluster, now, name)
    if gone and (_pending(now, name, new) or was_node(session.store().root, name)):
        return Target(name, None, None)
    return membership.find(session.cluster, now, name)


def _told(todo: Plan, session: Session, swap: Swap) -> Plan:
    if swap.same or swap.old.node is None:
        return todo
    held = owned(session)
    return replace(
        todo, notes=(*todo.notes, *leaving(session.cluster, swap.old), *certificates(held, swap.old))
    )


def _refuse_left(session: Session, swap: Swap) -> None:
    now = seen(swap.want, session)
    new = membership.member_of(swap.want.cluster, now, swap.new)
    still = swap.old.member and _going(swap) and any(m.id == swap.old.member.id for m in now.members)
    if still or new is None or new.learner or not new.started:
        raise Failed(f"{swap.old.name} is not replaced yet", "run it again; it goes on from here")
