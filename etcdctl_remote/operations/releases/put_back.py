"""A turn that went wrong: a member that does not come back with its new release is put back on the old one.

That is possible until all members run the new line; who ran it may be a run that was cut off. One that runs
and reaches no peer is left as it is: no other release would open its ports.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from typing import NoReturn

from ...desired.etcd import versions
from ...desired.host.spec import HostSpec
from ...desired.inventory.model import ClusterSpec, Version
from ...errors import Failed, Interrupted, Locked, Problem, Refused, Unreachable, UsageError
from ...observed.state import ClusterState, HostState
from ...plan import agreed, gates
from ...plan.may import Risk
from ...plan.permit import within
from ...plan.reconcile import files
from ...plan.step import Gate, Plan
from ..consent import Consent
from ..rollout.canary import watched
from ..rollout.check_links import refuse_cut_off
from ..rollout.desired_state import Wish, stale
from ..rollout.planner import data_stayed
from ..rollout.restart_member import RESTART_DEADLINE, turn
from ..rollout.stability import awaited
from ..rollout.verify import paths
from ..session import Session
from .former import as_it_was
from .steps import Road, began_with, installed

GO_ON = "run the same command again: it goes on from here"


def mend(node: str) -> str:
    """Say how one goes on with a member that comes up with nothing it is given."""
    return (
        f"`logs --node {node}` says why; mend it in the inventory, or on the host and `start`; then {GO_ON}"
    )


@dataclass(frozen=True)
class Change:
    """A member that got another release, and how its host should be if it does not come up with that."""

    new: Version
    old: Version
    """The same where only the inventory has changed since."""
    spec: HostSpec

    @property
    def node(self) -> str:
        """Whose member it is."""
        return self.spec.node

    def __str__(self) -> str:
        """Name what was tried by the end."""
        return str(self.new) if self.new == self.old else f"{self.new}, nor with {self.old}"


def take_turn(
    session: Session, road: Road, want: Wish, todo: Plan, now: ClusterState, agreed: Collection[Risk]
) -> None:
    """Restart one member with another release; put it back on what it ran if it does not come back."""
    node = todo.stages[-1].hosts[0]
    old = installed(road.cluster, now)[node]
    was = as_it_was(spec_of(want, now, node), now.hosts[node], old)
    change = Change(want.cluster.version, old, was or spec_of(road.wish(old), now, node))
    try:
        session.execute(todo, now)
    except Interrupted:
        raise
    except Problem as problem:
        put_back(session, road, change, problem, agreed)


def returned(session: Session, consent: Consent, road: Road, now: ClusterState) -> Plan | None:
    """Put a member back that a run before this one left on a release with which it does not come up.

    One that has no other to go back to gets what the inventory says by now: with what it has it would not come up.
    Return the plan, which a dry run only shows; None where there is no such member.
    """
    quiet = [name for name in sorted(now.hosts) if gates.why_silent(now, name)]
    if not quiet:
        return None
    look = partial(session.observe, paths(road.wish(road.cluster.version)), tuple(session.fleet.hosts))
    now = look()
    if any(fell(now, node) for node in quiet):
        refuse_cut_off(session, road.generation, now)
        now = awaited(look, loaded(quiet, now), 2 * RESTART_DEADLINE, "a member reads its data")
    for node in quiet:
        if change := _due(road, now, node):
            todo = replace(plan(road, change, now), notes=(_why(change),))
            if consent.given(todo):
                with watched(session, todo, on=now.has_quorum):
                    _bring_up(session, road, change, todo)
            return todo
    return None


def _due(road: Road, now: ClusterState, node: str) -> Change | None:
    """Say what may bring a member up that fell: what the inventory says by now, then another release.

    None where it has all of that already.
    """
    has = installed(road.cluster, now).get(node)
    if has is None or not fell(now, node):
        return None
    mended = Change(has, has, spec_of(road.wish(has), now, node))
    if files(mended.spec, now.hosts[node]):
        return mended
    old = before(road.cluster, now, node)
    return Change(has, old, spec_of(road.wish(old), now, node)) if old else None


def _why(change: Change) -> str:
    """Say in the plan why a member is restarted before the task goes on."""
    other = "what the inventory says by now" if change.new == change.old else f"etcd {change.old}"
    return f"{change.node} does not come up with the etcd {change.new} it has: {other} is tried; then the task goes on"


def _bring_up(session: Session, road: Road, change: Change, todo: Plan) -> None:
    """Carry a return out that a run before this one has left to do; Failed where the member still does not come up."""
    try:
        session.execute(todo)
    except (Interrupted, Refused, Unreachable):
        raise
    except Problem as problem:
        if not _given_again(session, road, change):
            raise Failed(
                f"{change.node} does not come up with etcd {change}: {problem.message}", mend(change.node)
            ) from problem


def _given_again(session: Session, road: Road, change: Change) -> bool:
    """Start a member with the new release again for which the old one may come too late; say whether it serves.

    That is where nobody tells what the cluster has agreed on: with the old one it would perhaps never come up,
    with the new one it does as soon as the reason is gone, for systemd goes on trying.
    """
    node = change.node
    later = _seen_again(session, road.wish(change.new))
    if later is None or later.has_quorum or installed(road.cluster, later).get(node) in (None, change.new):
        return False
    session.ways.tell(f"{node} does not come up with etcd {change.old}; it gets {change.new} again")
    try:
        session.execute(
            plan(road, Change(change.new, change.new, spec_of(road.wish(change.new), later, node)), later)
        )
    except Interrupted:
        raise
    except Problem:
        return False
    return True


def _seen_again(session: Session, want: Wish) -> ClusterState | None:
    """Look at the hosts after something went wrong; None where that does, too."""
    try:
        return session.observe(paths(want))
    except Problem:
        return None


def loaded(nodes: Collection[str], before: ClusterState) -> Gate:
    """None of `nodes` may still be reading its data: each serves, or not with the process it had, or not in time."""

    def gate(now: ClusterState) -> str | None:
        young = [
            name
            for name in nodes
            if (host := now.hosts.get(name))
            and host.unit.running
            and not host.serving
            and host.unit.pid == before.hosts[name].unit.pid
            and host.unit.age is not None
            and host.unit.age < RESTART_DEADLINE
        ]
        return f"{', '.join(young)}: etcd was started a moment ago" if young else None

    return gate


def fell(now: ClusterState, node: str) -> bool:
    """Whether a member was tried with what it has, and does not come up. Who was stopped was not: `start` does."""
    host = now.hosts.get(node)
    if host is None or host.serving or (host.unit.running and not now.has_quorum):
        return False
    return (host.unit.active, host.unit.result) != ("inactive", "success")


def before(cluster: ClusterSpec, now: ClusterState, node: str) -> Version | None:
    """Name what a silent member ran before it was given another release; None where it was given none.

    A member has left the line that the others are on only by an upgrade or a downgrade. Within a line those
    tell that run another patch, and the snapshot that was saved before the first one went.
    """
    host, runs = now.hosts[node], installed(cluster, now)
    mine, began = runs.pop(node), began_with(cluster, datetime.now(UTC))
    there = {Version.parse(release) for release in host.releases}
    line = _leaving(now) or min({*runs.values(), cluster.version}).line
    if mine.line == line:
        known = {str(version) for version in runs.values()} | {began}
        there = {version for version in there - {mine} if str(version) in known and began != str(mine)}
    return max((version for version in there if version.line == line), default=None)


def _leaving(now: ClusterState) -> str:
    """Name the line from which the cluster goes, up or down; empty if nobody tells."""
    if back := agreed.going_back(now):
        lines = versions.lines()
        return lines[lines.index(agreed.line_of(back)) + 1]
    return agreed.line_of(max(agreed.agreed(now, name) for name in now.hosts))


def put_back(
    session: Session, road: Road, change: Change, problem: Problem, agreed: Collection[Risk]
) -> NoReturn:
    """Put a node back if it has the new release and does not serve; say in any case what was seen, and how to go on."""
    node, new, old = change.node, change.new, change.old
    now = session.observe(paths(road.wish(new)), tuple(session.fleet.hosts))
    host = now.hosts.get(node)
    if host is None or host.serving or not _tried(host, new, spec_of(road.wish(new), now, node)):
        raise problem
    refuse_cut_off(session, road.generation, now)
    if why := _too_late(now, node, old, new):
        raise Failed(
            f"{node} does not come back with etcd {new}, and cannot be put back on {old}: {why}; {problem.message}",
            f"{mend(node)}. Or replace the member",
        ) from problem
    session.ways.tell(f"{node} does not come back with etcd {new}; it is put back on {old}")
    try:
        session.execute(within(plan(road, change, now), agreed))
    except Problem as second:
        serves = f"; it serves with {new} by now" if _given_again(session, road, change) else ""
        raise Failed(
            f"{node} did not come back with etcd {new}: {problem.message}; nor on {old}: {second.message}{serves}",
            GO_ON if serves else mend(node),
        ) from problem
    raise Failed(
        f"{node} did not come back with etcd {new}, was put back on {old}, and serves: {problem.message}",
        f"mend what stands there, then {GO_ON}",
    ) from problem


def plan(road: Road, change: Change, now: ClusterState) -> Plan:
    """Plan what brings one node back to what it ran, or to what the inventory says of that release by now."""
    node, old = change.node, change.old
    stayed = data_stayed(road.wish(old), now, [node])
    back = gates.restarted(node, lambda unit: unit.digest != change.spec.digest)
    stages = turn(node, now, files(change.spec, now.hosts[node]), stayed, back)
    title = f"put {node} back on etcd {old}" if old != change.new else f"bring {node} up with etcd {old}"
    return Plan(title, tuple(stage for stage in stages if stage.steps))


def spec_of(want: Wish, now: ClusterState, node: str) -> HostSpec:
    """Say how the host of a member should be."""
    return want.spec(want.cluster.node(node), now.hosts[node], formed=True)


def _tried(host: HostState, new: Version, wanted: HostSpec) -> bool:
    """Whether the new release was started there: it runs, or nothing does, or what ended while it was looked at."""
    ended = host.unit.program is None or host.unit.digest is None
    return ended or f"/v{new}/" in (host.unit.program or "") or not stale(wanted, host.unit)


def _too_late(now: ClusterState, node: str, old: Version, new: Version) -> str:
    """Say why the old release would not start any more; empty if it would."""
    others = {name: agreed.agreed(now, name) for name in now.hosts if name != node}
    told = {version for version in others.values() if version}
    if old.line == new.line or not others:
        return ""
    if not told:
        return "the others do not tell which version the cluster has agreed on"
    newer = [
        version
        for version in told
        if Version.parse(version).line != old.line and Version.parse(version) > old
    ]
    return f"the cluster has agreed on {newer[0]}" if newer else ""


@contextmanager
def under_way(session: Session, cluster: ClusterSpec, before: ClusterState) -> Iterator[None]:
    """Say of whatever ends a course who runs what by then, and how to go on; not where all is as it was `before`."""
    try:
        yield
    except (Locked, Interrupted):
        raise
    except Problem as problem:
        try:
            now = session.observe({node.name: (_link(cluster),) for node in cluster.nodes})
        except Problem:
            raise problem from None
        old, new = _releases(cluster, before), _releases(cluster, now)
        back = agreed.going_back(now)
        if all(old[name] == new[name] for name in new) and back == agreed.going_back(before):
            raise
        kind = Unreachable if isinstance(problem, Unreachable) else Failed
        # Where a refusal claims that nothing was changed, that is true only of its own step.
        refused = isinstance(problem, Refused | UsageError)
        said = f"a later step was refused ({problem.what})" if refused else problem.message
        raise kind(
            f"{said}; by now it is "
            + told(installed(cluster, now), now.unreachable)
            + (f", and a downgrade to {back} is under way" if back else ""),
            problem.with_rerun(GO_ON),
            problem.hosts,
            rerun=True,
        ) from problem


def _link(cluster: ClusterSpec) -> str:
    return f"{cluster.paths.bin}/etcd"


def _releases(cluster: ClusterSpec, now: ClusterState) -> dict[str, tuple[Version | None, str | None]]:
    """Name what each host that is seen runs, and what it would start next."""
    runs = installed(cluster, now)
    links = {name: host.paths.get(_link(cluster)) for name, host in now.hosts.items()}
    return {name: (runs.get(name), link.target if link else None) for name, link in links.items()}


def told(runs: Mapping[str, Version], unseen: Collection[str]) -> str:
    """Say who has which release, the oldest first."""
    by = {
        version: [name for name in sorted(runs) if runs[name] == version] for version in sorted(runs.values())
    }
    said = [f"etcd {version} on {' '.join(names)}" for version, names in by.items()]
    return ", ".join([*said, *(f"{name} is not seen" for name in sorted(unseen))])


def refuse_repeated(todo: Plan, last: Plan | None) -> None:
    """End a run whose last turn has left all that it did to be done again: it would go on for ever."""
    if last and [stage.steps for stage in todo.stages] == [stage.steps for stage in last.stages]:
        steps = {step.host: str(step) for stage in todo.stages for step in stage.steps}
        raise Failed("what was done did not last", f"see who changes it back; then {GO_ON}", steps)
