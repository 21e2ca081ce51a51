"""Bring a cluster to a newer release, over all that lie between: each is one desired state, rolling.

In this order: nothing stops before every host has every release of the way, each of those has taken
its settings on each host, and a snapshot is on this computer. Then release by release, member by
member, the leader last after handing over. Dangers, and what is done about them:

- A release that does not come up on a node: it is put back on the old one while the cluster version
  still allows that, which is until all members run the new line.
- 3.6 takes its members from where older patches kept them badly: all members run 3.5.32 or newer first, and
  then write them down anew (see `ListAnew`).
- 3.6 does not start on data of the v2 API: looked for before anything stops.
- 3.7 cannot read what 3.5 wrote into the log, and reads all of it since its last snapshot: members
  write one after all run 3.6 (see `checkpoint`).
- A run that is cut off: the next one sees what each member runs, and goes on.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from ...desired.etcd import advisories, upgrade_path, versions
from ...desired.host.hostspec import release_dir
from ...desired.inventory.model import Version
from ...errors import Failed, Interrupted, Locked, Problem, Unreachable
from ...observed.state import ClusterState
from ...plan import agreed
from ...plan.may import Risk
from ...plan.permit import risks
from ...plan.step import Plan, Stage
from ...plan.steps.release import AwaitSnapshot, CancelDowngrade, EnableDowngrade, ListAnew
from ..consent import Consent
from ..progression import refuse_repeated, take_turn, under_way
from ..rollout import membership
from ..rollout.apply import all_archives
from ..rollout.canary import watched
from ..rollout.desired_state import Wish, stale
from ..rollout.planner import imagined, rolling
from ..rollout.stability import awaited
from ..rollout.switch_certificates import refuse_unlisted
from ..rollout.verify import prove, refuse_silent, seen
from ..session import Session, resolved
from .auth_check import refuse_hidden
from .inventory_version import record_version, refuse_unfit_inventory
from .put_back import put_back_stranded, stranded
from .steps import (
    GO_ON,
    Road,
    begin,
    certificates,
    next_turn,
    ready,
    refuse_unfit,
    releases,
    said_of_data,
    staged,
)

RISE = 60.0
"""Seconds for the members to agree on a version: the leader looks every four."""


@dataclass(frozen=True)
class Task:
    """What is asked for."""

    target: Version
    pause: bool = False
    """Whether to stop after each member."""
    back: bool = False
    """Whether the target is an older patch of the line: to etcd that is a change like any other."""


def upgrade(session: Session, consent: Consent, task: Task) -> Plan:
    """Upgrade, or go on where a former run stopped; return all that was planned."""
    cluster = resolved(session.cluster)
    road = Road(cluster, certificates(session), {})
    now = seen(road.wish(task.target), session)
    refuse_unfit(road.wish(task.target), now)
    refuse_unlisted(road.wish(task.target), now)
    if back := stranded(road, now, task.target):
        return put_back_stranded(session, consent, road, back)
    running = releases(cluster, now)
    stops = upgrade_path.upward(running, task.target, back=task.back)
    refuse_unfit_inventory(cluster.source, stops)
    refuse_hidden(session, now, stops)
    road = replace(
        road,
        archives=all_archives(session, stops, now, consent.dry_run, upgrade_path.stop_overs(running, stops)),
    )
    todo = whole(road, stops, now, datetime.now(UTC))
    insisting = consent.insisting(advisories.cost(task.target))
    if (todo and not insisting.given(todo)) or consent.dry_run:
        return todo
    if todo:
        road = replace(road, agreed=risks(todo))
        with watched(session, todo, on=now.has_quorum), under_way(session, cluster, now):
            begin(session, road, now, _ready(road, stops, now, datetime.now(UTC)), todo)
            if not all(_bring(session, road, stop, task, risks(todo)) for stop in stops):
                return replace(todo, title=f"{todo.title} (paused: the same command goes on)")
    record_version(session, task.target)
    return todo


def _ready(road: Road, stops: tuple[Version, ...], now: ClusterState, clock: datetime) -> Plan:
    """Plan what comes before anybody stops; a downgrade that is under way ends with it, also where nobody has to."""
    todo = ready(road, stops, now, clock) if stops else Plan("nobody stops")
    if agreed.no_downgrade(now) is None:
        return todo
    nodes = tuple(node.name for node in road.cluster.nodes)
    low = min(releases(road.cluster, now).values())
    cancel = Stage(
        "Give up the downgrade that is under way",
        (CancelDowngrade(*_modern(now, road)),),
        until=agreed.agreed_on(low.line, nodes),
        dials=nodes,
    )
    return replace(todo, stages=(*todo.stages, cancel))


def whole(road: Road, stops: tuple[Version, ...], now: ClusterState, clock: datetime) -> Plan:
    """Plan all of it: each release as if those before were reached."""
    stages = [*_ready(road, stops, now, clock).stages]
    at, running = staged(now, stops), releases(road.cluster, now)
    for stop in stops:
        want = road.wish(stop)
        if stop.line == "3.7" and _all_on("3.6", running):
            stages += checkpoint(road, at, _any(running)).stages
        if _enters_3_6(stop, running):
            stages += listing_anew(at).stages
        stages += [replace(stage, title=f"etcd {stop}: {stage.title}") for stage in rolling(want, at).stages]
        at, running = imagined(want, at), dict.fromkeys(running, stop)
    way = " → ".join(dict.fromkeys(map(str, (*sorted(set(releases(road.cluster, now).values())), *stops))))
    verb = "downgrade" if stops and stops[-1] < max(releases(road.cluster, now).values()) else "upgrade"
    title = f"{verb} {road.cluster.name}: {way}" if stops else f"{verb} {road.cluster.name}"
    said = said_of_data(road, now, releases(road.cluster, now), clock) if stops else ()
    return Plan(
        title,
        tuple(stages),
        (*_notes(road, stops, releases(road.cluster, now)), *(_pending(road, now) if stops else ()), *said),
    )


def _pending(road: Road, now: ClusterState) -> Iterator[str]:
    """Say who restarts with more than another release: what was edited and never deployed comes along."""
    late = [
        name
        for name, version in releases(road.cluster, now).items()
        if stale(road.spec(version, now, name), now.hosts[name].unit)
    ]
    if late:
        yield f"what the inventory has changed since the last `deploy` comes with these restarts ({', '.join(late)})"


def _notes(road: Road, stops: tuple[Version, ...], running: Mapping[str, Version]) -> tuple[str, ...]:
    if not stops:
        return ()
    lines = [
        f"stop-over {stop}, because {why}" for stop, why in upgrade_path.stop_overs(running, stops).items()
    ]
    if stops[-1] > (known := versions.newest(stops[-1].line)):
        lines += [
            f"etcd {stops[-1]} is newer than what is known here ({known}): its faults are not known either"
        ]
    lines += [*filter(None, [advisories.cost(stops[-1])]), *advisories.known(stops[-1])]
    return (*lines, "who leads, and so restarts last, is looked at anew before each restart")


def _bring(session: Session, road: Road, stop: Version, task: Task, taken: Collection[Risk]) -> bool:
    """Bring all members to one release; False where it paused before they were."""
    want = road.wish(stop)
    now = _agreed_before(session, road, want)
    if _enters_3_6(stop, releases(road.cluster, now)):
        session.execute(listing_anew(now))
    last = None
    while True:
        now = seen(want, session, links=True)
        refuse_unfit(want, now)
        running = releases(road.cluster, now)
        if stop.line == "3.7" and _all_on("3.6", running):
            write_snapshots(session, checkpoint(road, now, _any(running)))
            now = seen(want, session, links=True)
        todo = next_turn(want, now, taken)
        if not todo:
            break
        refuse_repeated(todo, last)
        take_turn(session, road, want.cluster.version, last := todo, now)
        if task.pause and next_turn(want, seen(want, session), taken):
            session.ways.tell(f"paused after {todo.stages[-1].hosts[0]}")
            return False
    nodes = tuple(node.name for node in road.cluster.nodes)
    awaited(
        lambda: session.observe(dials=nodes),
        agreed.agreed_on(stop.line, nodes),
        RISE,
        f"all members run {stop}",
    )
    refuse_silent(prove(want, session, taken))
    if stop != task.target:
        _noted_on_the_way(session, road, stop)
    if task.pause and stop != task.target:
        session.ways.tell(f"paused: all members run {stop}")
    return stop == task.target or not task.pause


def _enters_3_6(stop: Version, running: Mapping[str, Version]) -> bool:
    return stop.line == "3.6" and any(version.line == "3.5" for version in running.values())


def listing_anew(now: ClusterState) -> Plan:
    """Have the members of 3.5 keep who is one where 3.6 looks; each is asked for its list again before one stops."""
    step = ListAnew(*membership.asked(now))
    return Plan("list the members anew", (Stage("Write down the members for etcd 3.6", (step,)),))


def _agreed_before(session: Session, road: Road, want: Wish) -> ClusterState:
    """Wait until the members have agreed on the line that all of them run, and return how they were found.

    A run may have been cut off before they had. Until then etcd lets none start that is two lines above what was
    agreed on, and begins no downgrade.
    """
    nodes = tuple(node.name for node in road.cluster.nodes)
    now = seen(want, session, links=True)
    lines = {version.line for version in releases(road.cluster, now).values()}
    if len(lines) == 1 and not now.unreachable:
        (line,) = lines
        gate = agreed.agreed_on(line, nodes)
        awaited(lambda: session.observe(dials=nodes), gate, RISE, f"all members run {line}")
    return now


def _noted_on_the_way(session: Session, road: Road, stop: Version) -> None:
    """Have the inventory say where the cluster is; what stands in the way is told at the end again."""
    try:
        record_version(session, stop)
    except Failed as problem:
        session.ways.tell(str(problem))


def write_snapshots(session: Session, todo: Plan) -> None:
    """Carry a checkpoint out; where it fails, the downgrade by which it works is taken back.

    Not by a run that was interrupted, or whose lock another one has: the next run does it first.
    """
    try:
        session.execute(todo)
    except (Interrupted, Locked):
        raise
    except Problem as problem:
        try:
            session.execute(Plan("take the downgrade back", (replace(todo.stages[-1], until=None),)))
        except Problem as second:
            kind = Unreachable if isinstance(problem, Unreachable) else Failed
            raise kind(
                f"{problem.message}; and the downgrade to 3.5 by which members write snapshots goes on: {second.message}",
                f"{GO_ON}, and takes it back first; `status` tells whether it is under way",
                problem.hosts,
            ) from problem
        raise


def checkpoint(road: Road, now: ClusterState, release: Version) -> Plan:
    """Have every member of 3.6 write a snapshot now, which etcd does at the start of a downgrade.

    3.7 starts from the last one, and ends on what 3.5 wrote after it ("unmarshal should never fail":
    seen with 3.5.33, 3.6.14 and 3.7.1). A quiet cluster writes none for 10,000 entries.
    """
    node, etcdctl = _modern(now, road)
    nodes = tuple(node.name for node in road.cluster.nodes)
    begin = EnableDowngrade(
        node, "3.5", etcdctl, "begin a downgrade to 3.5, for every member to write a snapshot"
    )
    wait = tuple(AwaitSnapshot(name, road.cluster.paths.data, now.furthest) for name in nodes)
    end = CancelDowngrade(node, etcdctl, "cancel it: no member goes back")
    titles = "Begin", "Await", "End"
    return Plan(
        f"checkpoint {road.cluster.name} on {release}",
        (
            Stage(f"{titles[0]} a checkpoint", (begin,), until=agreed.agreed_on("3.5", nodes), dials=nodes),
            Stage(f"{titles[1]} the snapshots", wait),
            Stage(f"{titles[2]} the checkpoint", (end,), until=agreed.agreed_on("3.6", nodes), dials=nodes),
        ),
    )


def _modern(now: ClusterState, road: Road) -> tuple[str, tuple[str, ...]]:
    """Return a node whose member knows downgrades, and an etcdctl there that does."""
    running = releases(road.cluster, now)
    node = max(running, key=lambda name: (running[name], name == now.leader))
    told = now.hosts[node].told
    if told is None:
        raise Failed(f"{node}: no etcd of ours is installed there")
    return node, (f"{release_dir(running[node])}/etcdctl", *told.argv[1:])


def _all_on(line: str, running: Mapping[str, Version]) -> bool:
    return all(version.line == line for version in running.values())


def _any(running: Mapping[str, Version]) -> Version:
    return min(running.values())
