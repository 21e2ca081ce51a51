"""Add nodes of the inventory that are no members: one after the other, each as a learner first.

Dangers, and what is done about them:

- A new voter that never starts may cost the quorum: a learner counts for none, and only one that has
  caught up is promoted.
- A data directory with something in it: refused; it must be proven empty, or be this start's own, cut off.
- A cut link or a killed run: what was added and not started is found again in the list, and gone on with.
- Members that run are not touched; their units get the new list on disk, without a restart.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from datetime import timedelta

from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...errors import Failed, HostKeyRefused, Refused, Unreachable, bare
from ...observed.replacement import places
from ...observed.state import ClusterState, Data, HostState, Member
from ...pki.generation import Due
from ...plan.step import Plan, Stage
from ...preflight.packages import warned
from ..backups.schedule import unscheduled
from ..consent import Consent
from ..rollout import membership, pending_change
from ..rollout.apply import archives
from ..rollout.check_settings import refuse_unstartable
from ..rollout.desired_state import Wish, as_paths
from ..rollout.plan_notes import with_unsigned
from ..rollout.safety_checks import refuse_unfit_hosts
from ..rollout.verify import seen
from ..session import Session
from .join import Joiner, join, listed_with, refuse_taken, unaddable


def add_node(session: Session, consent: Consent, names: Sequence[str] = ()) -> Plan:
    """Add the nodes that are named, or all of the inventory that are no members."""
    membership.unknown(session.cluster, names)
    refuse_unreached(session, names)
    want = Wish(reached(session), session.prepare(due_for(names)), {})
    now = seen(want, session, links=True)
    membership.refuse_no_quorum(want.cluster, now)
    membership.refuse_elsewhere(want.cluster, now)
    chosen = [*names] or missing(want, now)
    refuse_unaddable(want, now, chosen)
    want = ready(session, consent, want, now, chosen)
    todo = warned(with_unsigned(plan(want, now, chosen), want), want.cluster, session.fleet, chosen)
    if not names:
        todo = telling_lost(todo, session.cluster, now)
    if todo and not consent.dry_run:
        refuse_unready(session, want, now, chosen)
    if (todo and not consent.given(todo)) or consent.dry_run or not todo:
        return todo
    want = saved(session, want)
    membership.execute(session, plan(want, now, chosen))
    refuse_left(want, session, chosen)
    return todo


def refuse_unaddable(want: Wish, now: ClusterState, names: Sequence[str]) -> None:
    """Refuse while etcd would add nobody, for a voter is away; name who would come in its place."""
    new = [name for name in names if membership.member_of(want.cluster, now, want.cluster.node(name)) is None]
    ways = [place.command for place in places(want.cluster, now) if place.new in new]
    if (
        new
        and ways
        and (reason := unaddable(joining(want, now, want.cluster.node(new[0]), now.members), now))
    ):
        raise Refused(
            f"{new[0]} cannot be added: {reason}; nothing was changed",
            f"if that is lost for good, {', then '.join(ways)}; else bring it back first",
        )


def telling_lost(todo: Plan, cluster: ClusterSpec, now: ClusterState) -> Plan:
    """Say which nodes are to be added and cannot be reached."""
    lost = [
        node.name
        for node in cluster.nodes
        if node.name in now.unreachable and membership.member_of(cluster, now, node) is None
    ]
    notes = (f"{name} is left out: {now.unreachable[name]}" for name in lost)
    return replace(todo, notes=(*todo.notes, *notes), left_out=tuple(lost), incomplete=bool(lost))


def due_for(names: Sequence[str]) -> Due:
    """Issue for these nodes only; for all where none is named."""
    return Due(timedelta(0), only=names or None)


def refuse_unreached(session: Session, names: Collection[str]) -> None:
    """Nothing can be installed on a host that is out of reach."""
    found = {name: bare(name, session.unreachable[name]) for name in names if name in session.unreachable}
    if found:
        problems = [session.unreachable[name] for name in found]
        keys = [problem.hint for problem in problems if isinstance(problem, HostKeyRefused)]
        raise Unreachable(
            f"{', '.join(found)} cannot be reached; nothing was changed",
            "; ".join(dict.fromkeys(keys))
            or "mend the way there; a host that is lost for good is replaced by another: put that into the inventory, "
            "then `replace-node --name OLD --with NEW`",
            found,
        )


def reached(session: Session) -> ClusterSpec:
    """The cluster with the nodes whose addresses are known: a dead host does not tell its own."""
    nodes = tuple(node for node in session.cluster.nodes if node.address or node.advertise)
    return replace(session.cluster, nodes=nodes)


def ready(session: Session, consent: Consent, want: Wish, now: ClusterState, names: Sequence[str]) -> Wish:
    """Refuse hosts that cannot become members; get the release for those that can."""
    for name in names:
        refuse_taken(want, now, want.cluster.node(name))
    refuse_unfit_hosts(want, now, names)
    only = replace(now, hosts={name: now.hosts[name] for name in names if name in now.hosts})
    return replace(want, archives=archives(session, want.cluster.version, only, consent.dry_run))


def saved(session: Session, want: Wish) -> Wish:
    """Have what is only stood in for signed, and keep all that is new."""
    generation = session.signed(want.generation)
    if generation.issued:
        session.save(generation)
    return replace(want, generation=session.prepare(due_for(())))


def refuse_left(want: Wish, session: Session, names: Sequence[str]) -> None:
    """Say that they are members only after nothing is left to do."""
    now = seen(want, session)
    if left := plan(want, now, names):
        steps = {step.host: str(step) for stage in left.stages for step in stage.steps}
        raise Failed("not every node has become a member", "run it again; it goes on from here", steps)
    pending_change.clear(session, now, names)


def refuse_unready(
    session: Session, want: Wish, now: ClusterState, names: Collection[str], going: Collection[str] = ()
) -> None:
    """Look at the hosts and at the network between them and the members, before anything is added.

    Of members that are `going` it does not matter how they are: that may be why they go.
    """
    from ...preflight import checks, unit

    cluster = replace(want.cluster, nodes=tuple(n for n in want.cluster.nodes if n.name in now.hosts))
    fleet = replace(session.fleet, hosts={n: h for n, h in session.fleet.hosts.items() if n in now.hosts})
    checks.refuse_failing(
        cluster,
        want.generation,
        fleet,
        checks.Scope(units=unit.customised(cluster, names)),
        cleared=going,
        leaving=set(going) - set(names),
    )
    refuse_unstartable(session, want, now, names)


def missing(want: Wish, now: ClusterState) -> list[str]:
    """Name the nodes that are no members, or learners, or were added and never started."""
    return [
        node.name for node in want.cluster.nodes if node.name in now.hosts and _incomplete(want, now, node)
    ]


def _incomplete(want: Wish, now: ClusterState, node: NodeSpec) -> bool:
    mine = membership.member_of(want.cluster, now, node)
    if mine is None or mine.learner:
        return True
    return not mine.started and mine.id != want.bootstrap_ids(node)[1]


def plan(want: Wish, now: ClusterState, names: Sequence[str]) -> Plan:
    """One node after the other; at last the new list goes into all units."""
    cluster, members = want.cluster, now.members
    stages: list[Stage] = []
    units = {name: host for name, host in now.hosts.items() if name not in names}
    for name in names:
        joiner = joining(want, now, cluster.node(name), members)
        stages += join(joiner, now)
        members = listed_with(members, joiner)
        units[name] = imagined(joiner)
    final = membership.initial_cluster(cluster, members)
    owned = {n: h for n, h in units.items() if h.told or n in names}
    steps = tuple(membership.relisting(owned, final))
    stages.append(Stage("Write the new list of members into all units; no restart", steps))
    return Plan(
        f"add {', '.join(names) or 'nodes'} to {cluster.name}",
        tuple(stage for stage in stages if stage.steps),
        (
            *cluster.warnings,
            *_notes(names, sum(not m.learner for m in members)),
            *unscheduled(now, names),
        ),
    )


def joining(want: Wish, now: ClusterState, node: NodeSpec, members: Sequence[Member]) -> Joiner:
    """Say as what a node joins, where these are listed by then."""
    mine = membership.member_of(want.cluster, now, node) or membership.at(
        members, want.cluster.peer_url(node)
    )
    mine = next((member for member in members if mine and member.id == mine.id), None)
    others = tuple(member for member in members if member is not mine)
    return Joiner(want, node, now.hosts[node.name], others, mine)


def imagined(joiner: Joiner) -> HostState:
    """The host with the unit that it is given on its way."""
    if joiner.host.unit.running or joiner.host.data is Data.MEMBER:
        return joiner.host
    return replace(joiner.host, paths={**joiner.host.paths, **as_paths(joiner.spec())})


def _notes(names: Sequence[str], voters: int) -> Iterator[str]:
    if names:
        yield "a learner votes for nothing until it is promoted: if it never starts, nothing is lost"
    if names and voters % 2 == 0:
        yield f"{voters} voters bear the loss of {(voters - 1) // 2}, as {voters - 1} do: an odd number is better"
