"""Defragment members one at a time, the leader last and after a leadership transfer. Shared by several tasks.

A *turn* is the stages for one member. The plan shows all turns, but each is planned again when it comes, with the current
leader and the time that the earlier turns took. A *copy* is the new database file that etcd writes beside the old one.
"""

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from ...desired.etcd import advisories, advisory_table
from ...desired.inventory.abilities import is_managed
from ...desired.inventory.model import Version
from ...engine.rollout import membership
from ...engine.rollout.observe_members import observe_members
from ...engine.rollout.restart_member import hand_over_stages, order
from ...engine.rollout.stability import observe_stable
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed, Problem, Refused, gather
from ...observed.diagnosis.data_loss import rescue_commands, runs_without_data, runs_without_data_advice
from ...observed.diagnosis.remedies import Remedy, wording_on
from ...observed.state import ClusterState, HostState
from ...plan import conditions
from ...plan.events import Defragmented, Event, StepDone, broadcast
from ...plan.permit import limit_risks, planned_permit
from ...plan.quorum_gate import Act, Intent, Risk
from ...plan.step import Plan, Stage
from ...remote.runners import StaticPod
from ...values.quantities import seconds, size
from . import defrag_time
from .database_copies import DatabaseCopies, find_copies
from .defrag_time import Measurement
from .steps.upkeep import Defragment, RemoveCopies

CATCH_UP_SECONDS = 120.0  # how long a member may take to catch up afterwards


@dataclass(frozen=True)
class DefragLimits:
    """The measurements from which a member's downtime is estimated, and the longest downtime that is allowed."""

    measurements: tuple[Measurement, ...]
    budget: float | None = None
    """Seconds that one member may be unavailable; None for no limit."""

    @classmethod
    def of(cls, session: Session, budget: float | None = None) -> DefragLimits:
        """Read the measurements of earlier runs."""
        return cls(defrag_time.read_measurements(session.past_entries()), budget)


@dataclass(frozen=True)
class DefragState:
    """The input of a plan: the cluster, the free space and leftover copies of each member, and earlier runs."""

    state: ClusterState
    copies: Mapping[str, DatabaseCopies]
    limits: DefragLimits


def observe_databases(
    session: Session, state: ClusterState, nodes: Collection[str], limits: DefragLimits
) -> DefragState:
    """Check the free space and leftover copies on those of these nodes that are healthy.

    Raises Refused if a member runs without its data: it has no directory for a copy, and must be replaced.
    """
    cluster = session.cluster
    if removed := {
        name: runs_without_data_advice(cluster, state, host)
        for name, host in sorted(state.hosts.items())
        if name in nodes and runs_without_data(cluster, host)
    }:
        raise Refused(
            f"the data of {', '.join(removed)} was removed while etcd was running; no member was defragmented",
            rescue_commands(cluster, state, min(removed)),
            removed,
        )
    healthy = tuple(name for name in state.installed if state.hosts[name].health.ok and name in nodes)
    copies = session.fleet.each(
        lambda host: find_copies(host, state.installed[host.name].data), healthy, doing="checking free space"
    )
    if not is_managed(cluster):
        # The owner of an attached cluster may be defragmenting with such a copy.
        copies = {name: replace(on_host, leftover_bytes=0) for name, on_host in copies.items()}
    return DefragState(state, copies, limits)


def remove_leftover_copies(databases: DefragState) -> Iterator[Stage]:
    """Plan to remove the copies of the database that interrupted runs have left. etcd 3.7 never removes them itself."""
    steps = tuple(
        RemoveCopies(name, config.data, copies.leftover_bytes)
        for name, copies in sorted(databases.copies.items())
        if copies.leftover_bytes and (config := databases.state.hosts[name].installed)
    )
    if steps:
        yield Stage("Remove leftover copies of the database", steps)


def turns(state: ClusterState, nodes: Collection[str], limits: DefragLimits) -> Iterator[Stage]:
    """Plan a turn for each of these nodes, with the current leader last."""
    for name in order(nodes, state):
        yield from turn(name, state, limits)


def turn(name: str, state: ClusterState, limits: DefragLimits) -> Iterator[Stage]:
    """Transfer leadership, defragment, and wait until the member has caught up and has its links."""
    if name == state.leader:
        yield from hand_over_stages(name, state, "is defragmented")
    not_leading = [membership.not_leading(name, state.hosts[name].member_id)] if len(state.voters) > 1 else []
    caught_up = conditions.caught_up([name])
    yield Stage(
        f"Defragment {name}",
        (plan_step(state.hosts[name], limits),),
        gate=planned_permit(
            Intent(Act.DEFRAGMENT, name), state=state, also=conditions.all_gates(caught_up, *not_leading)
        ),
        until=conditions.all_gates(caught_up, conditions.has_all_links(name)),
        deadline=CATCH_UP_SECONDS,
        probed_nodes=(name,),
    )


def plan_step(host: HostState, limits: DefragLimits) -> Defragment:
    """Build the step for one member, with its estimated downtime."""
    if host.endpoint is None or host.installed is None:
        raise Failed(f"{host.node} does not report the size of its database", "see `status`")
    size = host.endpoint.db_size
    used = host.endpoint.db_in_use
    downtime = defrag_time.estimate(host.node, used, limits.measurements).seconds
    version = host.endpoint.version
    # A crash can undo the rename of the new file in these versions, so the directory is synced.
    needs_sync = not version or advisories.has_problem(
        advisory_table.UNSYNCED_DEFRAG_BUG, Version.parse_leading(version)
    )
    return Defragment(
        host=host.node,
        client=host.installed.client,
        data=host.installed.data,
        size=size,
        used=used,
        stall=downtime,
        sync=needs_sync,
    )


def steps(plan: Plan) -> list[Defragment]:
    return [step for step in plan.steps if isinstance(step, Defragment)]


def refuse_no_room(databases: DefragState, plan: Plan) -> None:
    """Refuse before the first step if any member lacks the free space for a copy."""
    problems: dict[str, Exception] = {}
    for defragment in steps(plan):
        try:
            defragment.refuse_full(databases.copies[defragment.host])
        except Problem as problem:
            problems[defragment.host] = problem
    if problems:
        raise gather(problems, "checking free space for a copy of the database")


def refuse_risky_release(state: ClusterState) -> None:
    """Refuse versions whose data can diverge if they are killed during a defragmentation."""
    versions = {name: endpoint.version for name, endpoint in state.endpoints.items()}
    running = {name: Version.parse_leading(version) for name, version in versions.items() if version}
    if affected := [name for name, version in running.items() if advisories.diverges_when_killed(version)]:
        raise Refused.unchanged(
            "in this etcd version, a member that is killed during a defragmentation may end up with wrong data "
            f"({advisory_table.KILLED_DEFRAG_BUG})",
            wording_on(*state.hosts.values()).say(Remedy.UPGRADE_TO_DEFRAG),
            {name: f"etcd {versions[name]}" for name in affected},
        )


def refuse_long(steps: Sequence[Defragment], limits: DefragLimits) -> None:
    """Refuse if a member would be unavailable for longer than the budget."""
    budget = limits.budget
    if too_long := [step for step in steps if budget is not None and step.stall > budget]:
        longest = math.ceil(max(step.stall for step in too_long))
        bases = dict.fromkeys(
            defrag_time.estimate(step.host, step.used, limits.measurements).basis for step in too_long
        )
        raise Refused(
            f"a member would be unavailable for longer than the allowed {budget:g} s, so it was not defragmented",
            f"this is estimated from {'; '.join(bases)}. At a quiet time, run `defrag --budget {longest}`. Start with one "
            "follower (`--node`): later estimates use the time that it takes",
            {step.host: f"{size(step.used)} to copy: up to {seconds(step.stall)}" for step in too_long},
        )


def refuse_beyond_probe(steps: Sequence[Defragment], state: ClusterState) -> None:
    """Refuse if kubelet could kill a member in the middle: its liveness probe waits for the database too."""
    for step in steps:
        pod = state.installed[step.host].runner
        if isinstance(pod, StaticPod) and pod.patience is not None and step.stall > pod.patience:
            raise Refused(
                f"{step.host} may need {seconds(step.stall)}, but kubelet kills an etcd that is silent for "
                f"{seconds(pod.patience)}; the member was not defragmented",
                f"raise `livenessProbe.failureThreshold` in {pod.manifest}, on one host at a time: that restarts its member",
            )


def api_server_notes(state: ClusterState, nodes: Collection[str]) -> Iterator[str]:
    """Warn that a quorum does not keep every API server of Kubernetes working."""
    stalled = [name for name in nodes if state.installed[name].has_api_server]
    if not stalled:
        return
    note = (
        f"the API server on {', '.join(stalled)} uses only the member on its own host, so it stalls for as long as "
        "that member is defragmented. After about 15 s, controllers that use it lose their leases and restart"
    )
    if any(isinstance(state.installed[name].runner, StaticPod) for name in stalled):
        note += ". The task stops before a member that would need longer than kubelet's liveness probe allows"
    yield note


def run_turns(
    session: ConfirmedSession, nodes: Collection[str], limits: DefragLimits, accepted_risks: Collection[Risk]
) -> None:
    """Run the turns, each planned from a new observation. Only the risks that the operator saw are taken."""
    remaining = list(nodes)
    while remaining:
        state = observe_members(session)
        if silent := [name for name in remaining if name not in state.serving]:
            raise Refused(
                f"{', '.join(silent)} stopped responding; not defragmented: {', '.join(remaining)}",
                "see `status`, then run the task again to continue",
            )
        name = order(remaining, state)[0]
        remaining.remove(name)
        plan = Plan(f"defragment {name}", tuple(turn(name, state, limits)))
        refuse_beyond_probe(steps(plan), state)
        refuse_long(steps(plan), limits)
        measurement = _run_turn(session, limit_risks(plan, accepted_risks), state, name)
        limits = replace(limits, measurements=(*limits.measurements, measurement))


def _run_turn(session: ConfirmedSession, plan: Plan, state: ClusterState, name: str) -> Measurement:
    """Run one turn, report the space that it freed, and record its time for later runs."""
    durations: list[float] = []  # of each step; the last one is the defragmentation

    def measure(event: Event) -> None:
        if isinstance(event, StepDone):
            durations.append(event.seconds)

    ui = replace(session.ui, listen=broadcast(session.ui.listen, measure))
    state_after = replace(session, ui=ui).execute(plan, state) or observe_stable(session)
    before = state.hosts[name].endpoint
    after = state_after.hosts[name].endpoint
    if before is None or after is None:
        raise Failed(f"{name} was defragmented, but does not report its new size", "see `status`")
    session.record_event(Defragmented(name, before.db_size, after.db_size, round(durations[-1], 3)))
    session.ui.tell(
        f"{name}: {size(before.db_size)} → {size(after.db_size)}; unavailable for {seconds(durations[-1])}"
    )
    return Measurement(name, after.db_size, durations[-1])
