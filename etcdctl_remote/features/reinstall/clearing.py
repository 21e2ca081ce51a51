"""Plan to move aside an etcd that another tool has installed, and forecast the hosts without it. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import PurePosixPath

from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...observed.state import ClusterState, Data, HostState
from ...plan.permit import permit_to_stop_all
from ...plan.step import Plan, Stage, Step
from ...plan.steps.data import MoveAside
from ...plan.steps.node import StartEtcd, StopEtcd
from ...remote.runners import Unit
from ..adoption.host_progress import program_paths
from ..adoption.steps import LinkLog, RetireUnit
from ..deploy.other_units import OtherEtcd
from .obstacles import ExaminedEtcd


def stop_plan(state: ClusterState, others: Sequence[OtherEtcd]) -> Plan:
    steps = tuple(StopEtcd(other.node, runner=_unit(other)) for other in others)
    stage = Stage("Stop the other installation", steps, gate=permit_to_stop_all(state))
    return Plan("stop the other installation", (stage,))


def start_plan(others: Sequence[OtherEtcd]) -> Plan:
    """Plan to start the units as they ran before. An edit that systemd has not loaded is not loaded now either."""
    steps = tuple(StartEtcd(other.node, runner=_unit(other)) for other in others if other.is_started)
    return Plan("start the other installation again", (Stage("Start its units again", steps),))


def move_plan(
    cluster: ClusterSpec, state: ClusterState, examined: Sequence[ExaminedEtcd], stamp: str
) -> Plan:
    """Plan to move the data aside, and only then the units: after an interruption, the units show where the data is."""

    def still_stopped(later: ClusterState) -> str | None:
        running = (
            f"etcd runs again on {name}: stop the service that starts it"
            for name, host in later.hosts.items()
            if any(etcd.runs and etcd.in_the_way(cluster) for etcd in host.foreign)
        )
        return "; ".join((*later.unreachable.values(), *running)) or None

    others = [etcd.other for etcd in examined]
    with_data = (etcd.other for etcd in examined if etcd.contents.has_files or etcd.other.is_started)
    data = [step for other in with_data for step in _move_data(other, stamp)]
    units = [
        RetireUnit(other.node, _unit(other).name, _files(cluster, state.hosts[other.node], other), stamp)
        for other in others
    ]
    stages = (
        Stage("Move its data aside", tuple(data), gate=still_stopped),
        Stage("Move its units and settings aside", tuple(units)),
    )
    return Plan("move the other installation aside", tuple(stage for stage in stages if stage.steps))


def _unit(other: OtherEtcd) -> Unit:
    return Unit(other.etcd.runner.service)


def _move_data(other: OtherEtcd, stamp: str) -> Iterator[Step]:
    """Plan to move the log (WAL), then the data. If the run ends in between, the database still shows it has no keys."""
    etcd = other.etcd
    wal = etcd.flags.get("wal-dir", "")
    if wal and not _is_below(wal, f"{etcd.data}/member"):
        yield LinkLog(other.node, wal)  # the next step expects the log in the subfolder `wal`
        yield MoveAside(other.node, wal, stamp, holds="wal")
    yield MoveAside(other.node, etcd.data, stamp)


def _files(cluster: ClusterSpec, host: HostState, other: OtherEtcd) -> tuple[str, ...]:
    """List what to move: programs at our paths, the unit, its settings, and `paths.config` if this etcd has files there.

    A path without "etcd", such as /etc/environment, may be shared. So is a drop-in for all services.
    """
    etcd = other.etcd
    config = cluster.paths.config
    programs = [path for path in program_paths(cluster) if path in host.paths]
    unit_files = [
        *etcd.unit_files[:1],  # the unit itself; the rest are drop-ins
        *(path for path in etcd.unit_files[1:] if PurePosixPath(path).parent.name == f"{etcd.runner}.d"),
    ]
    settings = [path for path in (etcd.config_file, *etcd.environment_files.values()) if "etcd" in path]
    its_files = (*settings, *(path for flag, path in etcd.flags.items() if flag.endswith("-file")))
    uses_config = config in host.paths and any(_is_below(path, config) for path in its_files)
    config_folder = [config] if uses_config else []
    other_settings = [path for path in settings if not _is_below(path, config)]
    return tuple(dict.fromkeys((*programs, *unit_files, *other_settings, *config_folder)))


def _is_below(path: str, directory: str) -> bool:
    return PurePosixPath(path).is_relative_to(directory)


def state_after(cluster: ClusterSpec, state: ClusterState, moving: Plan) -> ClusterState:
    """Forecast the hosts after this plan. Only the confirmation uses the forecast: the deploy is planned again."""
    hosts = dict(state.hosts)
    for name in moving.hosts:
        steps = [step for step in moving.steps if step.host == name]
        moved = [step.path for step in steps if isinstance(step, MoveAside)]
        moved += [path for step in steps if isinstance(step, RetireUnit) for path in step.files]
        hosts[name] = _without(cluster.paths, hosts[name], moved)
    return replace(state, hosts=hosts)


def _without(layout: Layout, host: HostState, moved: Sequence[str]) -> HostState:
    def is_moved(path: str) -> bool:
        return any(_is_below(path, root) for root in moved)

    return HostState(
        host.node,
        arch=host.arch,
        clock=host.clock,
        asked_at=host.asked_at,
        user_exists=host.user_exists,
        releases=host.releases,
        builds=host.builds,
        paths={path: file for path, file in host.paths.items() if not is_moved(path)},
        data=Data.ABSENT if is_moved(layout.data) else host.data,
        wal=Data.ABSENT if is_moved(layout.wal or layout.data) else host.wal,
        systemd=host.systemd,
        selinux=host.selinux,
    )
