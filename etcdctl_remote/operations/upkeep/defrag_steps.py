"""Defragment members one after the other: the leader last, after handing leadership over. For all tasks that do.

The plan that is shown has a turn for each; each is planned anew when it comes, for by then it is known who leads, and
from the first one how long it takes here.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from ...desired.etcd import advisories
from ...desired.inventory.model import Version
from ...errors import Failed, Problem, Refused, gather
from ...observed.data_loss import gone, runs_without_data, runs_without_data_advice
from ...observed.database_copies import DatabaseCopies, look
from ...observed.state import ClusterState, HostState
from ...plan import gates
from ...plan.events import Defragmented, Event, StepDone, broadcast
from ...plan.may import Act, Intent, Risk
from ...plan.permit import planned, within
from ...plan.step import Plan, Stage
from ...plan.steps.upkeep import Defragment, RemoveCopies
from ...quantities import seconds, size
from ..rollout import membership
from ..rollout.restart_member import led_by_another, order
from ..session import Session
from . import defrag_time
from .defrag_time import Measurement

CAUGHT_UP = 120.0
"""Seconds for a member to have done what it missed."""


@dataclass(frozen=True)
class DefragLimits:
    """What an estimate is made of, and what it is held against."""

    seen: tuple[Measurement, ...]
    budget: float | None = None
    """Seconds that one member may answer nobody; None: however long it takes."""

    @classmethod
    def of(cls, session: Session, budget: float | None = None) -> DefragLimits:
        """Read what former runs have seen."""
        return cls(defrag_time.seen(session.past()), budget)


@dataclass(frozen=True)
class DefragState:
    """What a plan is made of: the cluster, what lies beside the databases that are asked about, former runs."""

    now: ClusterState
    beside: Mapping[str, DatabaseCopies]
    known: DefragLimits


def observe_databases(
    session: Session, now: ClusterState, nodes: Collection[str], known: DefragLimits
) -> DefragState:
    """Look at what lies beside the databases of these nodes, where one is in use.

    Refused where a member runs on without its data: there is no place for a copy, and it has to be replaced.
    """
    cluster = session.cluster
    if removed := {
        name: runs_without_data_advice(name, gone(cluster, host))
        for name, host in sorted(now.hosts.items())
        if name in nodes and runs_without_data(cluster, host)
    }:
        raise Refused(
            f"the data of {', '.join(removed)} was removed while etcd runs; nobody was defragmented",
            f"`backup`, then `replace-node --name {next(iter(removed))}`, one at a time while the cluster serves",
            removed,
        )
    told = {
        name: host.told.data for name, host in now.hosts.items() if host.told and host.well and name in nodes
    }
    found = session.fleet.each(
        lambda host: look(host, told[host.name]), tuple(told), doing="looking for room"
    )
    return DefragState(now, found, known)


def remove_leftover_copies(at: DefragState) -> Iterator[Stage]:
    """Remove copies that were left: etcd 3.7 never does."""
    steps = tuple(
        RemoveCopies(name, told.data, each.left)
        for name, each in sorted(at.beside.items())
        if each.left and (told := at.now.hosts[name].told)
    )
    if steps:
        yield Stage("Remove copies that nobody works on any more", steps)


def turns(now: ClusterState, nodes: Collection[str], known: DefragLimits) -> Iterator[Stage]:
    """Plan a turn for each of these nodes, as they lead and follow now."""
    for name in order(nodes, now):
        yield from turn(name, now, known)


def turn(name: str, now: ClusterState, known: DefragLimits) -> Iterator[Stage]:
    """Hand leadership over, defragment, and wait until the member has caught up and has its links."""
    if name == now.leader:
        yield from led_by_another(name, now, "is defragmented")
    follows = [membership.not_leading(name, now.hosts[name].member_id)] if len(now.voters) > 1 else []
    there = gates.caught_up([name])
    yield Stage(
        f"Defragment {name}",
        (step(now.hosts[name], known),),
        gate=planned(Intent(Act.DEFRAGMENT, name), now=now, also=gates.every(there, *follows)),
        until=gates.every(there, gates.linked(name)),
        deadline=CAUGHT_UP,
        dials=(name,),
    )


def step(host: HostState, known: DefragLimits) -> Defragment:
    """Make the step for one member, with how long it may answer nobody."""
    if host.endpoint is None or host.told is None:
        raise Failed(f"{host.node} does not tell how big its database is", "`status`")
    used = host.endpoint.db_in_use
    stalls = defrag_time.estimate(host.node, used, known.seen).seconds
    return Defragment(host.node, host.told.argv, host.told.data, host.endpoint.db_size, used, stalls)


def steps(todo: Plan) -> list[Defragment]:
    """List whom a plan defragments."""
    return [each for stage in todo.stages for each in stage.steps if isinstance(each, Defragment)]


def refuse_no_room(at: DefragState, todo: Plan) -> None:
    """Refuse before the first one where somebody has no room for a copy."""
    wrong: dict[str, Exception] = {}
    for each in steps(todo):
        try:
            each.refuse_full(at.beside[each.host])
        except Problem as problem:
            wrong[each.host] = problem
    if wrong:
        raise gather(wrong, "looking for room for a copy")


def refuse_risky_release(now: ClusterState) -> None:
    """Refuse releases whose data can part from the others' when they are killed in it."""
    told = {name: host.endpoint.version for name, host in now.hosts.items() if host.endpoint}
    running = {name: Version.leading(version) for name, version in told.items() if version}
    bad = [name for name, version in running.items() if advisories.diverges_when_killed(version)]
    if bad:
        raise Refused(
            "a member of this release that is killed while it is defragmented may part from the others "
            f"({advisories.KILLED}); nothing was changed",
            "`upgrade --to 3.5.6` or newer first",
            {name: f"etcd {told[name]}" for name in bad},
        )


def refuse_long(steps: Sequence[Defragment], known: DefragLimits) -> None:
    """Refuse where a member would answer nobody for longer than was allowed."""
    budget = known.budget
    long = [each for each in steps if budget is not None and each.stall > budget]
    if long:
        longest = math.ceil(max(each.stall for each in long))
        by = dict.fromkeys(defrag_time.estimate(each.host, each.used, known.seen).by for each in long)
        raise Refused(
            f"a member would answer nobody for longer than the {budget:g} s that are allowed; it was not defragmented",
            f"estimated by {'; '.join(by)}. At a quiet hour `defrag --budget {longest}`, with `--node` of a follower "
            "first: what it takes there is what later runs go by",
            {each.host: f"{size(each.used)} to copy: up to {seconds(each.stall)}" for each in long},
        )


def one_by_one(
    session: Session,
    observe: Callable[[], ClusterState],
    nodes: Collection[str],
    known: DefragLimits,
    taken: Collection[Risk],
) -> None:
    """Take the turns, each planned on a fresh look; no other risks are taken than the operator saw."""
    left = list(nodes)
    while left:
        now = observe()
        if silent := [name for name in left if not (host := now.hosts.get(name)) or not host.serving]:
            raise Refused(
                f"{', '.join(silent)} does not answer any more; {', '.join(left)} were not defragmented",
                "`status`; then run the task again: it goes on from here",
            )
        name = order(left, now)[0]
        left.remove(name)
        todo = Plan(f"defragment {name}", tuple(turn(name, now, known)))
        refuse_long(steps(todo), known)
        known = replace(known, seen=(*known.seen, _taken(session, within(todo, taken), now, name)))


def _taken(session: Session, todo: Plan, now: ClusterState, name: str) -> Measurement:
    """Carry one turn out; tell what was won, and note it for later runs."""
    lasted: list[float] = []

    def measure(event: Event) -> None:
        if isinstance(event, StepDone):
            lasted.append(event.seconds)

    ui = replace(session.ui, listen=broadcast(session.ui.listen, measure))
    after = replace(session, ui=ui).execute(todo, now) or session.observe()
    before, then = now.hosts[name].endpoint, after.hosts[name].endpoint
    if before is None or then is None:
        raise Failed(f"{name} was defragmented, and does not tell what came of it", "`status`")
    session.announce(Defragmented(name, before.db_size, then.db_size, round(lasted[-1], 3)))
    session.ui.tell(
        f"{name}: {size(before.db_size)} → {size(then.db_size)}; it answered nobody for {seconds(lasted[-1])}"
    )
    return Measurement(name, then.db_size, lasted[-1])
