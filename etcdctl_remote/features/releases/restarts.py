"""Restart the members with another version, one at a time. Verify the result, or report how far it got."""

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec, Version
from ...engine.rollout import apply
from ...engine.rollout.rolling import plan_rolling
from ...engine.rollout.stability import look_again
from ...engine.rollout.verify import refuse_stalled, verify_converged
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed, Locked, Problem, Refused, TimedOut, Unreachable, UsageError
from ...observed.diagnosis.mixed_versions import downgrade_target
from ...observed.state import ClusterState
from ...plan import conditions
from ...plan.permit import limit_risks
from ...plan.step import Plan, Stage
from ...plan.steps.node import RestartEtcd
from ...values.groups import grouped
from . import version_conditions
from .put_back import fallback, put_back
from .release_change import (
    RERUN,
    ReleaseChange,
    installed_versions,
    refuse_unsafe_change,
    require_running_releases,
)

AGREEMENT = 60.0
"""Seconds for the members to agree on a cluster version. The leader checks every four seconds."""


def restart_members(session: ConfirmedSession, change: ReleaseChange, version: Version) -> bool:
    """Bring each member to a release, the leader last; False if the run paused before the last one.

    Each restart is planned from a new observation. A member that does not come back is rolled back, and the run ends.
    """
    previous: Plan | None = None  # the restart that has just run
    while True:
        state = observe_serving(session, change, version)
        plan = _next_restart(change, version, state)
        if not plan:
            return True
        if previous and change.pause:
            session.ui.tell(f"paused after {_restarted_node(previous)}")
            return False
        _refuse_repeated(plan, previous)
        way_back = fallback(change, version, state, _restarted_node(plan))  # its present files
        try:
            session.execute(plan, state)
        except Problem as problem:
            put_back(session, change, way_back, problem)
        previous = plan


def _restarted_node(plan: Plan) -> str:
    """Name the node that a plan from `_next_restart` restarts. The restart is its last stage."""
    return plan.stages[-1].hosts[0]


def observe_serving(session: Session, change: ReleaseChange, version: Version) -> ClusterState:
    """Observe again during a change; Refused unless all members are healthy and it is safe to continue."""
    desired = change.desired(version)
    state = apply.observe(session, desired, links=True)
    refuse_unsafe_change(desired, state)
    require_running_releases(change.cluster, state)
    return state


def await_cluster_version(session: Session, change: ReleaseChange, version: Version) -> None:
    """Wait until the cluster version matches this version, and no downgrade is in progress."""
    gate = conditions.all_gates(
        version_conditions.agreed_on(version.minor_version, change.nodes), version_conditions.no_downgrade
    )
    state = look_again(lambda: session.observe(dials=change.nodes), gate, session.ui.tell, AGREEMENT)
    if reason := gate(state):  # a gate returns its objection, or None
        raise TimedOut(
            f"all members run {version}, but after {AGREEMENT:g} s: {reason}",
            "check with `health` that the members can reach each other, then run the task again to continue",
            rerun=True,
        )


def verify(session: Session, change: ReleaseChange, version: Version) -> None:
    """Verify that the cluster runs this version, every member is healthy, and a deploy has nothing to do."""
    await_cluster_version(session, change, version)
    refuse_stalled(session, verify_converged(change.desired(version), session))


def _next_restart(change: ReleaseChange, version: Version, state: ClusterState) -> Plan:
    """Plan up to the end of the next restart, with no risks but those that were agreed to."""
    plan = limit_risks(plan_rolling(change.desired(version), state), change.accepted_risks)
    stages: list[Stage] = []
    for stage in plan.stages:
        stages.append(stage)
        if any(isinstance(step, RestartEtcd) for step in stage.steps):
            break
    return replace(plan, title=f"bring {change.cluster.name} to etcd {version}", stages=tuple(stages))


@contextmanager
def add_versions_to_errors(session: Session, cluster: ClusterSpec, before: ClusterState) -> Iterator[None]:
    """Add each member's current version to an error, unless nothing has changed since `before`."""
    try:
        yield
    except Locked:
        raise
    except Problem as problem:
        try:
            state = session.observe({node.name: (cluster.paths.etcd,) for node in cluster.nodes})
        except Problem:
            raise problem from None
        releases_before = _releases(cluster, before)
        releases_now = _releases(cluster, state)
        target = downgrade_target(state)
        same_releases = all(releases_before[name] == releases_now[name] for name in releases_now)
        if same_releases and target == downgrade_target(before):
            raise
        error_class = Unreachable if isinstance(problem, Unreachable) else Failed
        # A refusal says that nothing was changed. That is true only of the refused step, so those words are dropped.
        refused = isinstance(problem, Refused | UsageError)
        message = f"a later step was refused ({problem.what})" if refused else problem.what
        message += f"; current state: {_by_release(installed_versions(cluster, state), state.unreachable)}"
        if target:
            message += f", and a downgrade to {target} is in progress"
        raise error_class(message, problem.with_rerun(RERUN), problem.hosts, rerun=True) from problem


def _releases(cluster: ClusterSpec, state: ClusterState) -> dict[str, tuple[Version | None, str | None]]:
    """Return the version that each observed host runs, and the binary that it would start next."""
    versions = installed_versions(cluster, state)
    links = {name: host.paths.get(cluster.paths.etcd) for name, host in state.hosts.items()}
    return {name: (versions.get(name), link.target if link else None) for name, link in links.items()}


def _by_release(versions: Mapping[str, Version], unreachable: Collection[str]) -> str:
    """Say which member has which release, the oldest first."""
    by_version = grouped(sorted((version, name) for name, version in versions.items()))
    parts = (f"etcd {version} on {' '.join(names)}" for version, names in by_version.items())
    return ", ".join([*parts, *(f"{name} is unreachable" for name in sorted(unreachable))])


def _refuse_repeated(plan: Plan, previous: Plan | None) -> None:
    """End the run if the same steps are needed again right after they ran: it would loop forever."""
    if previous and [stage.steps for stage in plan.stages] == [stage.steps for stage in previous.stages]:
        raise Failed(
            "the changes were reverted right after they were made",
            f"find out what reverts them, then {RERUN}",
            plan.by_host,
            rerun=True,
        )
