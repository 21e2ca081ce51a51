"""Take a cluster back one line, while it serves: 3.7 to 3.6, 3.6 to 3.5.

The cluster is told first; every member then changes the format of its data, and takes old binaries.
Only once each says so do the binaries change, one by one, the leader last. What cannot be undone so
is refused: two lines at once, and 3.5 to 3.4.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.etcd import advisories, upgrade_path
from ...desired.host.hostspec import release_dir
from ...desired.inventory.model import Version
from ...errors import Failed
from ...observed.state import ClusterState
from ...plan import agreed, gates
from ...plan.may import Risk
from ...plan.permit import risks
from ...plan.step import Plan, Stage
from ...plan.steps.release import EnableDowngrade
from ..consent import Consent
from ..progression import refuse_repeated, take_turn, under_way
from ..rollout.apply import all_archives
from ..rollout.canary import watched
from ..rollout.planner import rolling
from ..rollout.stability import awaited
from ..rollout.switch_certificates import refuse_unlisted
from ..rollout.verify import prove, refuse_silent, seen
from ..session import Session, resolved
from .auth_check import refuse_hidden
from .inventory_version import record_version, refuse_unfit_inventory
from .put_back import put_back_stranded, stranded
from .steps import Road, begin, certificates, next_turn, ready, refuse_unfit, releases, said_of_data, staged

ENDS = 60.0
"""Seconds for the members to see that the downgrade is over: the leader looks every four."""


def downgrade(session: Session, consent: Consent, target: Version) -> Plan:
    """Downgrade to a line, to what members run of it or else the newest known, or go on where a former run stopped."""
    cluster = resolved(session.cluster)
    road = Road(cluster, certificates(session), {})
    want = road.wish(target)
    now = seen(want, session)
    refuse_unfit(want, now)
    refuse_unlisted(want, now)
    if back := stranded(road, now, target):
        return put_back_stranded(session, consent, road, back)
    running = releases(cluster, now)
    todo = Plan(f"downgrade {cluster.name}")
    if upgrade_path.downward(running, target):
        target = upgrade_path.back_to(running, target)
        refuse_unfit_inventory(cluster.source, (target,))
        refuse_hidden(session, now, (target,))
        road = replace(road, archives=all_archives(session, (target,), now, consent.dry_run))
        todo = plan(road, target, now, datetime.now(UTC))
    if (todo and not consent.given(todo)) or consent.dry_run:
        return todo
    if todo:
        road = replace(road, agreed=risks(todo))
        with watched(session, todo, on=now.has_quorum), under_way(session, cluster, now):
            begin(session, road, now, _beginning(road, target, now, datetime.now(UTC)), todo)
            _bring(session, road, target, risks(todo))
        record_version(session, target)
    elif cluster.version.line != target.line:
        record_version(session, max(running.values()))
    return todo


def plan(road: Road, target: Version, now: ClusterState, clock: datetime) -> Plan:
    """Plan all of it."""
    stages = [*_beginning(road, target, now, clock).stages]
    stages += rolling(road.wish(target), staged(now, (target,))).stages
    from_ = max(releases(road.cluster, now).values())
    notes = [
        "until the last member runs the older release this can be taken back: `upgrade --to "
        f"{from_}`, which cancels the downgrade first",
    ]
    notes += advisories.known(target)
    notes += said_of_data(road, now, releases(road.cluster, now), clock)
    return Plan(f"downgrade {road.cluster.name}: {from_} → {target}", tuple(stages), tuple(notes))


def _beginning(road: Road, target: Version, now: ClusterState, clock: datetime) -> Plan:
    """Plan what comes before anybody stops, the announcement last.

    While a member runs the older line the cluster still is of that line, and takes old binaries; etcd would refuse
    the announcement.
    """
    first = ready(road, (target,), now, clock)
    running = releases(road.cluster, now)
    if min(running.values()).line == target.line and agreed.no_downgrade(now) is None:
        return first
    newer = [name for name, version in running.items() if version.line != target.line]
    node = max(newer, key=lambda name: name == now.leader)
    told = now.hosts[node].told
    if told is None:
        raise Failed(f"{node}: no etcd of ours is installed there")
    etcdctl = (f"{release_dir(running[node])}/etcdctl", *told.argv[1:])
    nodes = tuple(running)
    announce = Stage(
        f"Go back to the format of {target.line}",
        (EnableDowngrade(node, target.line, etcdctl),),
        until=gates.every(agreed.agreed_on(target.line, nodes), agreed.stored_as(target.line, newer)),
        dials=nodes,
    )
    return replace(first, stages=(*first.stages, announce))


def _bring(session: Session, road: Road, target: Version, taken: Collection[Risk]) -> None:
    """Bring all members to the older release, and wait until the downgrade has ended."""
    want, last = road.wish(target), None
    while True:
        now = seen(want, session, links=True)
        refuse_unfit(want, now)
        releases(road.cluster, now)
        todo = next_turn(want, now, taken)
        if not todo:
            break
        refuse_repeated(todo, last)
        take_turn(session, road, want.cluster.version, last := todo, now)
    nodes = tuple(node.name for node in road.cluster.nodes)
    over = gates.every(agreed.agreed_on(target.line, nodes), agreed.no_downgrade)
    awaited(lambda: session.observe(dials=nodes), over, ENDS, f"all members run {target}")
    refuse_silent(prove(want, session, taken))
