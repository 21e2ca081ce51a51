"""Scheduled backups on the nodes: each node has a timer, and one node at a time takes the backup.

The nodes decide whose turn it is at every run (`templates/etcd-backup.sh.j2`). So backups continue without this
computer, and without any one node. No member is stopped, restarted or reconfigured.
"""

import shlex
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Literal
from zlib import crc32

from ...desired.host import schedule
from ...desired.host.schedule import Schedule
from ...desired.inventory.durations import duration, parse_duration
from ...desired.inventory.model import ClusterSpec, ScheduleSpec
from ...engine.rollout.stability import observe_stable
from ...engine.rollout.uninstall import unschedule_steps
from ...engine.session.ownership import may_change, refuse_other_store
from ...engine.session.session import Session
from ...errors import Failed, Refused, UsageError, message_without_host
from ...local.background import start_in_background
from ...observed.member.matching import member_of
from ...observed.state import ClusterState, HostState
from ...plan.reconcile import diffs, files_to_write, write_steps
from ...plan.step import Plan, Stage, Step
from ...values.quantities import size
from .steps.schedule import InstallTimer, TakeBackup
from .stored.on_nodes import OnNode, read_node_schedule

Wanted = ScheduleSpec | Literal[False]
"""The schedule that the hosts are to have; False for none."""
LATE_AFTER_INTERVALS = 2
"""Intervals without a new backup that count as late. One node may miss its turn; then the next one takes over."""
_REMOVE_AGAIN = (
    "run `backup.schedule --remove` again once all hosts respond, or the next change brings the schedule back"
)


def overridden[Values: (Schedule, ScheduleSpec)](base: Values, request: ScheduleSpec) -> Values:
    """Return `base` with the values that `request` sets."""
    return replace(base, **{name: value for name, value in asdict(request).items() if value is not None})


def parse_schedule_flags(every: str, keep: int, days: int, max_size: str) -> ScheduleSpec:
    """Read the flags; UsageError before any host is asked."""
    interval = parse_duration(every, "--every", schedule.MIN_INTERVAL) if every else None
    if interval is not None:
        schedule.calendar(interval)  # refuses an interval that does not divide an hour or a day
    return ScheduleSpec(
        every=interval,
        keep=keep or None,
        days=days or None,
        max_size=schedule.parse_size_flag(max_size, "--max-size") if max_size else None,
    )


def refuse_mixed(request: ScheduleSpec, *, show: bool, remove: bool) -> None:
    changes_schedule = request != ScheduleSpec()
    if sum((show, remove, changes_schedule)) > 1:
        raise UsageError(
            "--show, --remove and changes to the schedule cannot be combined", "use only one of them"
        )


@dataclass(frozen=True)
class ScheduleState:
    """The nodes, and what their schedule has done."""

    state: ClusterState
    reports: Mapping[str, OnNode]
    at: datetime
    token: str | None = None
    """The token of the cluster whose certificates are on this computer."""


def refuse_unfinished(remaining: Plan) -> None:
    """Fail if the plan from a new observation still has steps."""
    if remaining:
        raise Failed(
            "the backup schedule is not fully working",
            "see `backup.schedule --show`, then run the task again",
            remaining.by_host,
        )


def paths(cluster: ClusterSpec) -> tuple[str, ...]:
    """Name the schedule's files on a host, and those that its script uses."""
    used = f"{cluster.paths.etcdctl}.sh", cluster.paths.etcdctl_env
    return schedule.folder(cluster), *schedule.file_paths(cluster), *used


def observe(session: Session) -> ScheduleState:
    """Observe the members, the schedule's files and the backups."""
    cluster = session.cluster
    certificates = session.certs.load()
    reports = start_in_background(read_node_reports, session)
    state = observe_stable(session, {node.name: paths(cluster) for node in cluster.nodes})
    refuse_other_store(cluster, certificates, state)
    token = certificates.token if certificates else None
    return ScheduleState(state, reports.result(), datetime.now(UTC), token)


def read_node_reports(session: Session) -> dict[str, OnNode]:
    """Ask every node that can be reached what its schedule has done."""
    return session.fleet.each(lambda host: read_node_schedule(session.cluster, host), doing="list backups")


def plan(cluster: ClusterSpec, observed: ScheduleState, request: Wanted) -> Plan:
    """Install what is missing or differs, and take a backup if none is recent enough or a node's last run failed."""
    if request is False:
        return plan_removal(cluster, observed)
    member_hosts = {
        name: host for name, host in observed.state.hosts.items() if _has_member(cluster, host, observed)
    }
    if not member_hosts:
        raise Refused.unchanged(f"no reachable node of {cluster.name} has a member", "run `deploy` first")
    _refuse_undeployed(cluster, member_hosts)
    desired = overridden(_installed_schedule(observed, member_hosts), request)
    install_steps = tuple(
        step
        for name, host in member_hosts.items()
        for step in _install_steps(cluster, desired, host, observed.reports[name])
    )
    # Only the backups of members count. While one is unreachable, nothing is late: it may have taken the newest backup.
    member_reports = {name: observed.reports[name] for name in member_hosts}
    all_reachable = observed.state.unreachable.keys().isdisjoint(desired.nodes)
    late = is_late(member_reports, desired, observed.at) and all_reachable
    serving = [name for name, host in member_hosts.items() if host.health.serves_reads]
    due = late or any(observed.reports[name].failed for name in serving)
    backup_steps = tuple(TakeBackup(name) for name in serving) if due else ()
    stages = (
        Stage("Install the schedule", install_steps),
        Stage("Take a backup on the node whose turn it is", backup_steps),
    )
    left_out = tuple(node.name for node in cluster.nodes if node.name not in member_hosts)
    return Plan(
        f"schedule backups of {cluster.name}: {describe(desired)}",
        tuple(stage for stage in stages if stage.steps),
        tuple(_left_out_notes(left_out, observed.state)),
        left_out=left_out,
        incomplete=bool(left_out),
    )


def plan_update(session: Session, observed: ScheduleState, wanted: Wanted) -> Plan:
    """Plan the schedule's part of another task. The plan is empty if nothing but a backup is due."""
    update = plan(session.cluster, observed, wanted)
    if all(isinstance(step, TakeBackup) for step in update.steps):
        return Plan("")
    return Plan(f"update the backup schedule of {session.cluster.name}", update.stages)


def completed(written: Wanted | None, installed: Schedule | None) -> Wanted | None:
    """Complete the inventory's wish with what most nodes had before the task, which may remove those nodes."""
    if written is False or installed is None:
        return written
    kept = ScheduleSpec(installed.every, installed.keep, installed.days, installed.max_size)
    return overridden(kept, written) if written else kept


def describe_change(written: Wanted | None, installed: Schedule | None) -> str:
    """Say what the inventory changes; empty if nothing."""
    if not written:
        return "" if written is None else "the backup timer is removed; its backups stay"
    desired = overridden(installed or Schedule(()), written)
    return "" if desired == installed else f"the hosts schedule backups: {describe(desired)}"


def _has_member(cluster: ClusterSpec, host: HostState, observed: ScheduleState) -> bool:
    """Whether a host has our installation, and not only what an unfinished removal has left of it."""
    state = observed.state
    is_listed = not state.members or member_of(cluster, state, cluster.node(host.node)) is not None
    return is_listed and host.installed is not None and may_change(cluster, host, observed.token)


def _refuse_undeployed(cluster: ClusterSpec, member_hosts: Mapping[str, HostState]) -> None:
    """Refuse until `deploy` has applied a new `user` or `paths.bin`: the schedule would fail."""
    wrapper = f"{cluster.paths.etcdctl}.sh"
    undeployed = {}
    for name, host in member_hosts.items():
        settings = host.paths.get(cluster.paths.etcdctl_env)
        if wrapper not in host.paths or settings is None or settings.group != cluster.user:
            undeployed[name] = f"the user {cluster.user} cannot use {wrapper} yet"
    if undeployed:
        raise Refused("not every host is deployed as the inventory says", "run `deploy` first", undeployed)


def _installed_schedule(observed: ScheduleState, member_hosts: Mapping[str, HostState]) -> Schedule:
    """Return the schedule that most nodes have, or the default, with the nodes that can take turns.

    A node that was unreachable for a while may have an old schedule. A node that is unreachable now, or that the inventory
    lacks, keeps its turns if it had a schedule and is still a member; without a schedule it would miss them.
    """
    installed = most_common_schedule(observed.reports)
    state = observed.state
    members = {member.name for member in state.voters} or state.unreachable.keys()
    unseen = members & (set(installed.nodes if installed else ()) - state.hosts.keys())
    names = tuple(sorted({*member_hosts, *unseen}))
    return replace(installed, nodes=names) if installed else Schedule(names)


def most_common_schedule(reports: Mapping[str, OnNode]) -> Schedule | None:
    counts = Counter(node.schedule for node in reports.values() if node.schedule)
    return max(counts, key=lambda candidate: counts[candidate], default=None)


def _install_steps(
    cluster: ClusterSpec, desired: Schedule, host: HostState, report: OnNode
) -> Iterator[Step]:
    """Yield the steps that update one host. The units go last: they must never name a file that is not there yet."""
    script, *units = schedule.files(cluster, desired, host.node)
    yield from write_steps(host.node, host, [script], [schedule.directory(cluster)])
    if files_to_write(units, host) or not report.timer_is_on:
        yield InstallTimer(host.node, tuple(units), diffs(host, files_to_write(units, host)))


def _left_out_notes(names: tuple[str, ...], state: ClusterState) -> Iterator[str]:
    no_member = "it has no member of this cluster; run the task again once it has one"
    for name in names:
        yield f"{name} is skipped: {state.unreachable.get(name, no_member)}"


def is_late(reports: Mapping[str, OnNode], desired: Schedule, at: datetime) -> bool:
    """Whether no node has a backup that is recent enough."""
    latest = newest_backup_time(reports)
    return latest is None or at - latest > LATE_AFTER_INTERVALS * desired.every


def newest_backup_time(reports: Mapping[str, OnNode]) -> datetime | None:
    return max((backup.taken_at for node in reports.values() for backup in node.backups), default=None)


def describe(desired: Schedule) -> str:
    retention = f"{desired.keep}, for {desired.days} days, up to {size(desired.max_size)}"
    return f"one every {duration(desired.every)}; each node keeps {retention}"


def plan_removal(cluster: ClusterSpec, observed: ScheduleState) -> Plan:
    """Stop the timers, and remove whatever is left of the schedule."""
    steps: list[Step] = []
    for host in observed.state.hosts.values():
        if host.installed is None or may_change(cluster, host, observed.token):
            steps += unschedule_steps(cluster, host)
    unreachable = tuple(node.name for node in cluster.nodes if node.name in observed.state.unreachable)
    notes = list(_left_out_notes(unreachable, observed.state))
    if unreachable:
        notes.append(_REMOVE_AGAIN)
    return Plan(
        f"remove the backup schedule of {cluster.name}",
        (Stage("Remove the schedule", tuple(steps)),) if steps else (),
        tuple(notes),
        left_out=unreachable,
        incomplete=bool(unreachable),
    )


@dataclass(frozen=True)
class ScheduleReport:
    cluster: str
    reports: Mapping[str, OnNode]
    unreachable: Mapping[str, str]
    at: datetime
    cron: str
    """The crontab line that makes this computer take backups, too."""

    @property
    def schedule(self) -> Schedule | None:
        return most_common_schedule(self.reports)

    @property
    def newest(self) -> datetime | None:
        return newest_backup_time(self.reports)

    @property
    def late(self) -> bool:
        """Whether there is no schedule, or its last backup is too old."""
        return self.schedule is None or is_late(self.reports, self.schedule, self.at)


def show(session: Session, program: Path) -> ScheduleReport:
    """Read each node's backups, its last result, and when its timer fires next."""
    cluster = session.cluster
    reports, failed = session.fleet.ask_all(partial(read_node_schedule, cluster), "list backups")
    unreachable = {
        name: message_without_host(name, problem)
        for name, problem in {**session.unreachable, **failed}.items()
    }
    return ScheduleReport(cluster.name, reports, unreachable, datetime.now(UTC), cron(cluster, program))


def cron(cluster: ClusterSpec, program: Path) -> str:
    """Return the line for this computer's crontab.

    The minute depends on the cluster, because one computer may maintain several. `%` is escaped: cron reads it as the
    end of the line.
    """
    minute = crc32(cluster.name.encode()) % 60
    command = shlex.join([str(program), "maintain", "-y", "-i", str(cluster.source.absolute())]).replace(
        "%", r"\%"
    )
    return f"{minute} * * * * {command}"
