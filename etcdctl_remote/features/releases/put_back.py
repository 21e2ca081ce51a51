"""Roll a member back to its previous version when it does not start with the new one.

The run that restarted the member tries the rollback, once. If that run was killed, the member is *stranded*, and
`replace-node` fixes it. A later run rolls it back only without a quorum, during a downgrade, or if it is the last
member on the old minor version. It also rolls back a *half-written* host, which booted with new binaries but the old unit.

The previous version can start only until the cluster version changes. A member that runs but reaches no peer is
left as it is, because another version would not open its ports. So is a member whose host is shutting down.

systemd retries a failed start at any moment, also between two of our writes. A member that then serves keeps that release.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import NoReturn

from ...desired.host.render import escape_argument
from ...desired.host.spec import DirSpec, FileSpec, HostSpec, LinkSpec
from ...desired.inventory.model import Version
from ...desired.layout import Layout
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout.checks.data_unchanged import data_unchanged
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.rollout.desired_state import flags_in_unit, runs_outdated, without_bootstrap_flags
from ...engine.rollout.restart_member import restart_stages
from ...engine.rollout.stability import observe_stable
from ...engine.rollout.trials.peer_links import refuse_partitioned
from ...engine.rollout.verify import paths_to_observe
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed, Problem, Refused
from ...observed.diagnosis.mixed_versions import downgrade_target
from ...observed.host.unit_state import UnitState
from ...observed.state import ClusterState, HostState
from ...plan import conditions
from ...plan.permit import limit_risks, risks
from ...plan.reconcile import files
from ...plan.step import Plan, Stage
from . import version_conditions
from .release_change import RERUN, ReleaseChange, installed_versions, replaceable


@dataclass(frozen=True)
class Fallback:
    """A member that changes from release `old` to `new`, and the files that its host gets if `new` does not start."""

    new: Version
    old: Version
    spec: HostSpec

    @property
    def node(self) -> str:
        return self.spec.node


def fallback(change: ReleaseChange, new: Version, state: ClusterState, node: str) -> Fallback:
    """Record the files that a member runs with, before they are overwritten."""
    old = installed_versions(change.cluster, state)[node]
    in_use = _files_in_use(change.spec(new, state, node), state.hosts[node], old)
    return Fallback(new, old, in_use or change.spec(old, state, node))


def put_back(
    session: ConfirmedSession, change: ReleaseChange, way_back: Fallback, problem: Problem
) -> NoReturn:
    """End a run whose restart failed with `problem`. If the new version is the cause, roll the member back first."""
    state = _observe(session, change, way_back)
    host = state.hosts.get(way_back.node)
    if host is None or host.halting or host.health.serves_reads:
        raise problem
    if not _was_started(change, state, way_back):
        raise problem
    refuse_partitioned(session, state)
    if why := _why_too_late(state, way_back):
        raise Failed(
            f"{way_back.node} did not come back with etcd {way_back.new}, and cannot be rolled back to {way_back.old}: "
            f"{why}; {problem.message}",
            _advice(change, state, way_back.node),
            rerun=True,
        ) from problem
    _start_old(session, change, way_back, state, problem)
    raise _rolled_back_error(way_back, problem) from problem


def find_stranded(
    session: Session, change: ReleaseChange, state: ClusterState, target: Version
) -> Fallback | None:
    """Find a member that a killed run left on a version that fails, if `replace-node` cannot help.

    `replace-node` cannot help the last member on the old minor version: removing that member would raise the cluster version
    permanently, and the host would have to join with the version that fails there.
    """
    way_back = _find_failing_member(change, state, target)
    if way_back is None or not replaceable(change.cluster, state):
        return way_back
    minor_versions = {version.minor_version for version in installed_versions(change.cluster, state).values()}
    was_last_on_old = way_back.old.minor_version not in minor_versions
    if not (was_last_on_old or _is_half_written(state, way_back)):
        return None
    return None if _why_too_late(_observe(session, change, way_back), way_back) else way_back


def _is_half_written(state: ClusterState, way_back: Fallback) -> bool:
    unit = state.hosts[way_back.node].paths.get(Layout.UNIT)  # a unit's text has the digest of its settings
    return unit is not None and way_back.spec.digest in (unit.text or "")


def _find_failing_member(change: ReleaseChange, state: ClusterState, target: Version) -> Fallback | None:
    """Find a member that fails with a version other than the inventory's.

    The member goes back to the inventory's version, the last one that all members ran. That version may be newer than
    the member's only in a downgrade. Otherwise the operator has raised `version` early, and only an upgrade may install it.
    """
    old = change.cluster.version
    for node, version in installed_versions(change.cluster, state).items():
        host = state.hosts[node]
        failed = not (host.unit.running or host.unit.stopped_cleanly)
        downgrading = target <= version or downgrade_target(state)  # this run, or etcd
        if failed and old != version and str(old) in host.releases:
            way_back = Fallback(version, old, change.spec(old, state, node))
            if old < version or downgrading or _is_half_written(state, way_back):
                return way_back
    return None


def put_back_stranded(
    session: Session, consent: Consent, change: ReleaseChange, way_back: Fallback, resume: Callable[[], Plan]
) -> Plan:
    """Show the rollback plan for a stranded member and ask.

    If the new version has failed, the run ends with the result. If its host has only booted before all files of that
    version were written, there is no cause to fix, and the run goes on with `resume`.
    """
    node = way_back.node
    state = _observe(session, change, way_back)
    refuse_unreachable(state)
    is_half_written = _is_half_written(state, way_back)
    note = f"{node} does not start with etcd {way_back.new} and will be rolled back"
    rollback = plan(change, way_back, state)
    rollback = replace(rollback, notes=(note if is_half_written else f"{note}. Afterwards, {RERUN}",))
    change = replace(change, accepted_risks=risks(rollback))
    problem = Failed(f"`logs --node {node}` shows why")

    def roll_back(confirmed: ConfirmedSession) -> None:
        _start_old(confirmed, change, way_back, state, problem)
        if not is_half_written:
            raise _rolled_back_error(way_back, problem)

    rolled_back = confirm_and_execute(session, consent, rollback, state, roll_back, canary=False)
    return resume() if rolled_back else rollback


def plan(change: ReleaseChange, way_back: Fallback, state: ClusterState) -> Plan:
    """Plan to write a member's former files and to restart it."""
    node = way_back.node

    def still_fails(later: ClusterState) -> str | None:
        return f"{node} serves with etcd {way_back.new} now" if _serves(later, node, way_back.new) else None

    data_stayed = data_unchanged(change.desired(way_back.old), state, [node], still_fails)
    restarted = conditions.has_restarted(node, lambda unit: unit.digest != way_back.spec.digest)
    file_steps = files(way_back.spec, state.hosts[node], ["the former version of etcd"])
    stages = restart_stages(node, state, file_steps, data_stayed, restarted)
    return Plan(f"roll {node} back to etcd {way_back.old}", tuple(stage for stage in stages if stage.steps))


def _start_old(
    session: ConfirmedSession,
    change: ReleaseChange,
    way_back: Fallback,
    state: ClusterState,
    problem: Problem,
) -> None:
    """Restart the member with its former release. If that fails too, end the run with both results."""
    node = way_back.node
    new = way_back.new
    old = way_back.old
    session.ui.tell(f"{node} did not come back with etcd {new}; rolling it back to {old}")
    try:
        session.take_back(limit_risks(plan(change, way_back, state), change.accepted_risks))
    except Problem as rollback_problem:
        later = _observe(session, change, way_back)
        if isinstance(rollback_problem, Refused) and _serves(later, node, old):
            return
        if _serves(later, node, new):
            _keep_new(session, change, way_back, later)
            message = f"{node} came back late with etcd {new}, and is healthy: {problem.message}"
            raise Failed(message, RERUN, rerun=True) from problem
        if_recovered = ""
        if _serves(later, node, old):
            if_recovered = f"; it is now healthy on {old}"
        elif not replaceable(change.cluster, state) and _start_new(session, change, way_back):
            if_recovered = f"; it is now healthy on {new}"
        raise Failed(
            f"{node} did not come back with etcd {new}: {problem.message}; the rollback to {old} failed too: "
            f"{rollback_problem.message}{if_recovered}",
            RERUN if if_recovered else _advice(change, state, node),
            rerun=True,
        ) from problem


def _serves(state: ClusterState, node: str, version: Version) -> bool:
    host = state.serving.get(node)
    return bool(host and host.endpoint and host.endpoint.version == str(version))


def _keep_new(
    session: ConfirmedSession, change: ReleaseChange, way_back: Fallback, state: ClusterState
) -> None:
    """Give a member that serves with the new version its files back, so that its next start has that version too."""
    node = way_back.node
    steps = files(change.spec(way_back.new, state, node), state.hosts[node], ["the new version of etcd"])
    if steps:
        stage = Stage(f"Prepare {node}", tuple(steps))
        session.take_back(Plan(f"keep {node} at etcd {way_back.new}", (stage,)))


def _rolled_back_error(way_back: Fallback, problem: Problem) -> Failed:
    return Failed(
        f"{way_back.node} was rolled back to {way_back.old} and is healthy. It did not come back with etcd "
        f"{way_back.new}: {problem.message}",
        f"fix the cause, then {RERUN}",
        rerun=True,
    )


def _start_new(session: ConfirmedSession, change: ReleaseChange, way_back: Fallback) -> bool:
    """Give a member the new version again after the old one failed too; return whether that has made it healthy.

    If the cluster version has risen unnoticed, the old version never starts again, but the new one starts as soon
    as the cause is fixed. With the new version the member also counts as stranded, so the next run tries again.
    A member that serves by now is left alone.
    """
    try:
        state = _observe(session, change, way_back)
        if way_back.node not in state.hosts or way_back.node in state.serving:
            return False
        session.ui.tell(
            f"{way_back.node} did not come back with etcd {way_back.old} either; trying {way_back.new} again"
        )
        new_spec = change.spec(way_back.new, state, way_back.node)
        forward = Fallback(new=way_back.old, old=way_back.new, spec=new_spec)  # a rollback of the rollback
        session.take_back(plan(change, forward, state))
    except Problem:
        return False
    return True


def _observe(session: Session, change: ReleaseChange, way_back: Fallback) -> ClusterState:
    paths = paths_to_observe(change.desired(way_back.new))
    return observe_stable(session, paths, dials=tuple(session.fleet.hosts))


def _advice(change: ReleaseChange, state: ClusterState, node: str) -> str:
    alternative = (
        f"run `replace-node --name {node}`" if replaceable(change.cluster, state) else "fix the inventory"
    )
    return f"`logs --node {node}` shows why. Fix the host and run `start`, or {alternative}. Then {RERUN}"


def _was_started(change: ReleaseChange, state: ClusterState, way_back: Fallback) -> bool:
    """Whether a start with the new version was tried: that version runs, or no process is left and its link is in place."""
    host = state.hosts[way_back.node]
    has_new_version = installed_versions(change.cluster, state).get(way_back.node) == way_back.new
    return has_new_version or not runs_outdated(change.spec(way_back.new, state, way_back.node), host.unit)


def _why_too_late(state: ClusterState, way_back: Fallback) -> str:
    """Say why the old release would not start any more; empty if it would."""
    cluster_versions = [
        version_conditions.reported_cluster_version(state, name)
        for name in state.hosts
        if name != way_back.node
    ]
    if way_back.old.minor_version == way_back.new.minor_version or not cluster_versions:
        return ""
    if not any(cluster_versions):
        return "the other members do not report the cluster version"
    highest = max(Version.parse(version) for version in cluster_versions if version)
    has_risen = highest.minor_version != way_back.old.minor_version and highest > way_back.old
    return f"the cluster version is already {highest}" if has_risen else ""


def _files_in_use(spec: HostSpec, host: HostState, version: Version) -> HostSpec | None:
    """Describe a host's files before `spec` overwrites them; None if its etcd was not started with these files.

    The inventory may have changed since then, and its new settings were never tested with this version. The content
    of certificates and keys is not needed: each set has its own directory, which stays.
    """
    observed = host.paths
    files = []
    for new_file in spec.files:
        present = observed.get(new_file.path)
        if present and present.text is not None:
            files.append(
                FileSpec(new_file.path, present.text.encode(), present.mode, present.owner, present.group)
            )
    links = []
    for new_link in spec.links:
        present = observed.get(new_link.path)
        if present and present.target:
            links.append(LinkSpec(new_link.path, present.target))
    dirs = []
    for new_dir in spec.dirs:
        present = observed.get(new_dir.path)
        if present and present.kind == "directory":
            dirs.append(DirSpec(new_dir.path, present.mode, present.owner, present.group))
    digest = host.unit.digest
    unit = observed.get(Layout.UNIT)
    started_from_unit = (
        digest and unit and digest in (unit.text or "") and _has_flags_of(unit.text or "", host.unit)
    )
    links_to_version = f"{Layout.release(version)}/etcd" in [link.target for link in links]
    read_completely = all(file.sha256 == observed[file.path].sha256 for file in files)  # no text was cut
    if not (digest and started_from_unit and links_to_version and read_completely):
        return None
    return HostSpec(spec.node, tuple(dirs), tuple(files), tuple(links), digest)


def _has_flags_of(text: str, process: UnitState) -> bool:
    """Whether a unit has the process's command line. The digest cannot tell: it survives an edit by hand."""
    if process.flags is None:
        return True
    return flags_in_unit(text) == set(map(escape_argument, without_bootstrap_flags(process.flags)))
