"""Plan the first start of a cluster, and clear first starts that did not finish. Pure.

All members start together: etcd is ready only once it has a quorum, so starting them one by one would hang.

An unfinished first start has no record in its WAL, and no marker. Such a member acknowledged no write and gave no vote,
so its files are moved aside and it starts again. systemd restarts a failing unit every few seconds, so the unit is
stopped first. `SetAside` checks once more on the host that the log has no record, and that no etcd is about to run.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace

from ...desired.host.spec import HostSpec
from ...desired.inventory.model import ClusterSpec, PkiSpec
from ...observed.diagnosis.data_loss import data_paths
from ...observed.state import ClusterState, Data
from ...plan import conditions
from ...plan.permit import permit_for_steps
from ...plan.step import Gate, Plan, Stage, Step, Transient
from ...plan.steps.data import SetAside
from ...plan.steps.node import StartEtcd, StopEtcd
from .checks.data_unchanged import data_unchanged
from .desired_state import DesiredState
from .install import deploy_plan, install_steps, start_or_restart
from .trials.new_settings import first_trial_start

START_DEADLINE = 60.0
"""Seconds for a first election among members that all started: it takes one or two."""


def bootstrap(desired: DesiredState, state: ClusterState) -> Plan:
    """Install everywhere, then start all at once. systemd marks each host as a member when etcd is ready.

    A member that already runs and waits for its first quorum gets a start step too. The step changes nothing, but
    makes the stage wait for that member.
    """
    stopping = started_without_log(state)
    observed = state  # the gates compare with this; the steps are planned as if `stopping` had stopped
    state = as_stopped(state, stopping)
    hosts = state.hosts
    specs = {node.name: desired.spec(node, hosts[node.name], formed=False) for node in desired.cluster.nodes}
    starts = {name: start_or_restart(spec, hosts[name]) for name, spec in specs.items()}
    install = [step for spec in specs.values() for step in install_steps(desired, spec, hosts[spec.node])]
    install += [
        first_trial_start(desired, state, spec)
        for name, spec in specs.items()
        if starts[name] and _needs_trial(desired, spec)
    ]
    start: list[Step] = []
    for name, steps in starts.items():
        start += steps or [StartEtcd(name, wait=True)]
    ship_binaries_certificates_and_units = Stage("Install on all hosts", tuple(install))
    start_together = Stage(
        "Start all members together",
        tuple(start),
        gate=permit_for_steps(start, also=_start_gate(desired, observed, start)),
        until=conditions.all_serve(list(specs)),
        deadline=START_DEADLINE,
    )
    clear_failed_starts = set_aside_stages(desired.cluster, observed, stopping, _still_unformed)
    stages = (*clear_failed_starts, ship_binaries_certificates_and_units, start_together)
    return deploy_plan(desired, stages, desired.cluster.warnings)


def _needs_trial(desired: DesiredState, spec: HostSpec) -> bool:
    """Whether a first start needs a trial start, because the unit or the `pki` settings differ from our defaults.

    The defaults are known to work, and a failed first start harms no existing member.
    """
    return not spec.has_default_unit or desired.cluster.pki != PkiSpec()


def _start_gate(desired: DesiredState, state: ClusterState, start: Iterable[Step]) -> Gate:
    """Require that no data has appeared or disappeared, and that no host would bootstrap into a cluster too late.

    A start is too late if the members have a leader and do not wait for that host. A member that systemd or a killed run
    has started meanwhile is accepted: the plan would start it in the same way.
    """
    same_data = data_unchanged(desired, state, tuple(state.hosts))

    def gate(later: ClusterState) -> str | Transient | None:
        if changed := same_data(later):
            return changed
        if not later.formed:  # no leader yet, so no start is late
            return None
        if late := [step.host for step in start if not _is_harmless_start(desired, step, later)]:
            return f"the members have elected a leader since the plan was made, and are not waiting for {' '.join(late)}"
        return None

    return gate


def _is_harmless_start(desired: DesiredState, step: Step, later: ClusterState) -> bool:
    """Whether a step is harmless once the members have a leader. A restart never is: it needs its own gate."""
    host = later.hosts[step.host]
    has_started = host.data is Data.MEMBER or host.unit.running
    return isinstance(step, StartEtcd) and (has_started or awaits_first_start(desired, later, step.host))


def awaits_first_start(desired: DesiredState, state: ClusterState, name: str) -> bool:
    """Whether a node is a founding member that never started, and has neither data nor marker."""
    host = state.hosts[name]
    if host.data is Data.MEMBER or host.marker:
        return False
    founding_id = desired.bootstrap_member_id(desired.cluster.node(name))
    return any(member.id == founding_id and not member.started for member in state.members)


def still_awaited(desired: DesiredState, nodes: Collection[str]) -> Gate:
    """Require that the members still wait for the first start of all `nodes`, and that none of these has a marker."""

    def gate(later: ClusterState) -> str | None:
        unseen = [f"{name}: {later.why_unseen(name)}" for name in nodes if name not in later.hosts]
        begun = [
            f"{name}: the other members no longer report that they wait for its first start"
            for name in nodes
            if name in later.hosts and not awaits_first_start(desired, later, name)
        ]
        return "; ".join(unseen + begun) or None

    return gate


def started_without_log(state: ClusterState) -> tuple[str, ...]:
    """Name the hosts where our unit is started but the WAL has no record. Use it only if the cluster never had a leader."""
    return tuple(
        name
        for name, host in state.hosts.items()
        if not host.unit.stopped and host.data is not Data.MEMBER and host.installed is not None
    )


def failing_first_starts(state: ClusterState, waiting: Collection[str]) -> tuple[str, ...]:
    """Name the nodes in `waiting` that keep failing to start. A running one is left alone: it only needs a quorum."""
    hosts = {name: state.hosts[name] for name in waiting}
    return tuple(
        name
        for name, host in hosts.items()
        if not host.unit.stopped and not host.unit.running and host.data is Data.NO_LOG
    )


def set_aside_stages(
    cluster: ClusterSpec, state: ClusterState, stopping: Collection[str], may_stop: Gate
) -> tuple[Stage, ...]:
    """Plan to stop etcd on the nodes in `stopping`, and to move the files of unfinished first starts aside.

    The files are moved on those nodes, and on hosts where etcd is already stopped and has no log.
    """
    names = [
        name
        for name, host in state.hosts.items()
        if name in stopping or (host.unit.stopped and host.data is Data.NO_LOG)
    ]
    directories = {name: [path for path, _ in data_paths(cluster, state.hosts[name])] for name in names}
    aside = tuple(SetAside(name, *paths) for name, paths in directories.items())
    stop = tuple(map(StopEtcd, stopping))
    return (
        Stage("Stop first starts that are stuck", stop, gate=permit_for_steps(stop, also=may_stop)),
        Stage("Move the files of unfinished first starts aside", aside),
    )


def _still_unformed(later: ClusterState) -> str | None:
    return "the members have elected a leader since the plan was made" if later.formed else None


def as_stopped(state: ClusterState, nodes: Collection[str]) -> ClusterState:
    """Return the state as if `nodes` were stopped, for planning the later stages."""
    stopped = {
        name: replace(host, unit=replace(host.unit, active="inactive", sub="dead", pid=0, digest=None))
        for name, host in state.hosts.items()
        if name in nodes
    }
    return replace(state, hosts={**state.hosts, **stopped})
