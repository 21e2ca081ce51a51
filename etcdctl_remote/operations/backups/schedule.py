"""Scheduled backups on the nodes: each node has a timer, and one node at a time takes the backup.

The nodes decide whose turn it is at every run (`templates/etcd-backup.sh.j2`). So backups continue without this
computer, and without any one node. No member is stopped, restarted or reconfigured.
"""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, fields, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from zlib import crc32

from ...backups.on_nodes import OnNode, look
from ...desired.host import schedule
from ...desired.host.schedule import Schedule
from ...desired.inventory.durations import duration, parse_duration
from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Refused, UsageError, answered, bare
from ...observed.state import ClusterState, HostState
from ...pki.store import Store
from ...plan.reconcile import differing, timer_step, writing
from ...plan.step import Plan, Stage, Step
from ...plan.steps.timer import TakeBackup
from ...values.quantities import size
from ..carry_out import carry_out
from ..rollout.stability import settled
from ..rollout.uninstall import unschedule_steps
from ..session.consent import Consent
from ..session.ownership import may_change, refuse_other_store
from ..session.session import Session

LATE = 2
"""Intervals without a new backup that count as late. One node may miss its turn; then the next one takes over."""
_REMOVE_AGAIN = (
    "run `backup.schedule --remove` again once all hosts respond, or the next change brings the schedule back"
)


@dataclass(frozen=True)
class ScheduleRequest:
    """What was asked for; None leaves it as the nodes have it."""

    every: timedelta | None = None
    keep: int | None = None
    days: int | None = None
    max_size: int | None = None

    def over(self, had: Schedule) -> Schedule:
        """Change what was asked for, and nothing else."""
        asked = {field.name: getattr(self, field.name) for field in fields(self)}
        return replace(had, **{name: value for name, value in asked.items() if value is not None})


def asked(every: str, keep: int, days: int, max_size: str) -> ScheduleRequest:
    """Read the flags; UsageError before any host is asked."""
    span = parse_duration(every, "--every", schedule.SHORTEST) if every else None
    if span is not None:
        schedule.calendar(span)
    return ScheduleRequest(
        span, keep or None, days or None, schedule.size_of(max_size, "--max-size") if max_size else None
    )


def refuse_mixed(wanted: ScheduleRequest, *, show: bool, remove: bool) -> None:
    """Refuse flags that contradict each other."""
    if show + remove + (wanted != ScheduleRequest()) > 1:
        raise UsageError(
            "--show, --remove and changes to the schedule cannot be combined", "use only one of them"
        )


@dataclass(frozen=True)
class ScheduleState:
    """The nodes, and what their schedule has done."""

    now: ClusterState
    kept: Mapping[str, OnNode]
    at: datetime
    token: str | None = None
    """The token of the cluster whose certificates are on this computer."""


def backup_schedule(session: Session, consent: Consent, wanted: ScheduleRequest) -> Plan:
    """Install or change the schedule. It is done once the schedule has taken a backup."""
    seen = observe(session)
    todo = plan(session.cluster, seen, wanted)
    if not todo or not carry_out(session, consent, todo, seen.now):
        return todo
    refuse_unfinished(plan(session.cluster, observe(session), wanted))
    return todo


def refuse_unfinished(left: Plan) -> None:
    """Fail if the plan from a new observation still has steps."""
    if left:
        raise Failed(
            "the backup schedule is not fully working",
            "see `backup.schedule --show`, then run the task again",
            left.by_host,
        )


def remove(session: Session, consent: Consent) -> Plan:
    """Remove the schedule from all nodes. The backups stay."""
    seen = observe(session)
    if todo := plan_removal(session.cluster, seen):
        carry_out(session, consent, todo, seen.now)
    return todo


def paths(cluster: ClusterSpec) -> tuple[str, ...]:
    """Name the schedule's files on a host, and those that its script uses."""
    used = f"{cluster.paths.etcdctl}.sh", cluster.paths.etcdctl_env
    return schedule.folder(cluster), *schedule.installed(cluster), *used


def observe(session: Session) -> ScheduleState:
    """Observe the members, the schedule's files and the backups."""
    cluster = session.cluster
    held = session.certs.held()
    state = settled(session, {node.name: paths(cluster) for node in cluster.nodes})
    refuse_other_store(cluster, held, state)
    return ScheduleState(state, nodes(session), datetime.now(UTC), held.token if held else None)


def nodes(session: Session) -> dict[str, OnNode]:
    """Ask every node that can be reached what its schedule has done."""
    return session.fleet.each(lambda host: look(session.cluster, host), doing="list backups")


def plan(cluster: ClusterSpec, seen: ScheduleState, wanted: ScheduleRequest) -> Plan:
    """Install what is missing or differs, and take a backup if none is recent enough or a node's last run failed."""
    able = {name: host for name, host in seen.now.hosts.items() if _has_member(cluster, host, seen)}
    if not able:
        raise Refused(
            f"no reachable node of {cluster.name} has a member; nothing was changed", "run `deploy` first"
        )
    _refuse_undeployed(cluster, able)
    desired = wanted.over(_had(seen, able))
    install = tuple(
        step for name, host in able.items() for step in _installing(cluster, desired, host, seen.kept[name])
    )
    # An unreachable node may have the newest backup, and it may be its turn. A removed node's backups do not count.
    staying = {name: seen.kept[name] for name in able}
    late = is_late(staying, desired, seen.at) and not seen.now.unreachable.keys() & set(desired.nodes)
    serving = [name for name, host in able.items() if host.health.serves_reads]
    due = late or any(seen.kept[name].failed for name in serving)
    take = tuple(TakeBackup(name) for name in serving if due)
    stages = (
        Stage("Install the schedule", install),
        Stage("Take a backup on the node whose turn it is", take),
    )
    left_out = tuple(name for node in cluster.nodes if (name := node.name) not in able)
    return Plan(
        f"schedule backups of {cluster.name}: {describe(desired)}",
        tuple(stage for stage in stages if stage.steps),
        tuple(_left_out(left_out, seen.now)),
        left_out=left_out,
        incomplete=any(name in seen.now.hosts for name in left_out),
    )


def _has_member(cluster: ClusterSpec, host: HostState, seen: ScheduleState) -> bool:
    return host.installed is not None and may_change(cluster, host, seen.token)


def _refuse_undeployed(cluster: ClusterSpec, able: Mapping[str, HostState]) -> None:
    """A schedule for a new `user` or `paths.bin` would fail until `deploy` has applied them."""
    wrapper = f"{cluster.paths.etcdctl}.sh"
    behind = {}
    for name, host in able.items():
        settings = host.paths.get(cluster.paths.etcdctl_env)
        if wrapper not in host.paths or settings is None or settings.group != cluster.user:
            behind[name] = f"the user {cluster.user} cannot use {wrapper} yet"
    if behind:
        raise Refused("not every host is deployed as the inventory says", "run `deploy` first", behind)


def _had(seen: ScheduleState, able: Mapping[str, HostState]) -> Schedule:
    """Return the schedule that most nodes have, or the default, with the nodes that can take turns.

    A node that was unreachable for a while may have an old schedule. A node that is unreachable now keeps its turns if it
    had a schedule and is still a member; without a schedule it would miss them.
    """
    had = usual(seen.kept)
    lost = seen.now.unreachable.keys() & set(had.nodes if had else ())
    if seen.now.voters:
        lost &= {member.name for member in seen.now.voters}
    names = tuple(sorted({*able, *lost}))
    return replace(had, nodes=names) if had else Schedule(names)


def usual(kept: Mapping[str, OnNode]) -> Schedule | None:
    """Return the schedule that most nodes have; None where none has any."""
    found = Counter(each.schedule for each in kept.values() if each.schedule).most_common(1)
    return found[0][0] if found else None


def _installing(cluster: ClusterSpec, desired: Schedule, host: HostState, has: OnNode) -> Iterator[Step]:
    """The units go last: they must never name a file that is not there yet."""
    script, *units = schedule.files(cluster, desired, host.node)
    yield from writing(host.node, host, [script], [schedule.directory(cluster)])
    if differing(units, host) or not has.waits:
        yield timer_step(host.node, tuple(units), host)


def _left_out(names: tuple[str, ...], state: ClusterState) -> Iterator[str]:
    for name in names:
        why = state.unreachable.get(
            name, "it has no member of this cluster; run the task again once it has one"
        )
        yield f"{name} is skipped: {why}"


def is_late(kept: Mapping[str, OnNode], desired: Schedule, at: datetime) -> bool:
    """Whether no node has a backup that is recent enough."""
    latest = newest(kept)
    return latest is None or at - latest > LATE * desired.every


def newest(kept: Mapping[str, OnNode]) -> datetime | None:
    """Say when the newest backup on any node was taken."""
    return max((each.taken_at for node in kept.values() for each in node.backups), default=None)


def describe(desired: Schedule) -> str:
    """Describe the schedule in a few words."""
    kept = f"{desired.keep}, for {desired.days} days, up to {size(desired.max_size)}"
    return f"one every {duration(desired.every)}; each node keeps {kept}"


def plan_removal(cluster: ClusterSpec, seen: ScheduleState) -> Plan:
    """Stop the timers, and remove whatever is left of the schedule."""
    steps = tuple(
        step for host in seen.now.hosts.values() if host.installed is None or may_change(cluster, host, seen.token)
        for step in unschedule_steps(cluster, host)
    )  # fmt: skip
    lost = tuple(name for node in cluster.nodes if (name := node.name) in seen.now.unreachable)
    return Plan(
        f"remove the backup schedule of {cluster.name}",
        (Stage("Remove the schedule", steps),) if steps else (),
        (*_left_out(lost, seen.now), *([_REMOVE_AGAIN] if lost else [])),
        left_out=lost,
    )


@dataclass(frozen=True)
class ScheduleReport:
    """The state of the schedule."""

    cluster: str
    kept: Mapping[str, OnNode]
    unreachable: Mapping[str, str]
    at: datetime
    cron: str
    """The crontab line that makes this computer take backups, too."""

    @property
    def schedule(self) -> Schedule | None:
        """The one that is installed; None where there is none."""
        return usual(self.kept)

    @property
    def newest(self) -> datetime | None:
        """When the newest backup on any node was taken."""
        return newest(self.kept)

    @property
    def late(self) -> bool:
        """Whether there is no schedule, or its last backup is too old."""
        return self.schedule is None or is_late(self.kept, self.schedule, self.at)


def show(session: Session, program: Path) -> ScheduleReport:
    """Read each node's backups, its last result, and when its timer fires next."""
    cluster = session.cluster
    answers = session.fleet.spread(session.fleet.hosts, lambda host: look(cluster, host))
    kept, failed = answered(answers, "list backups")
    lost = {name: bare(name, problem) for name, problem in {**session.unreachable, **failed}.items()}
    return ScheduleReport(cluster.name, kept, lost, datetime.now(UTC), cron(cluster, program))


def cron(cluster: ClusterSpec, program: Path) -> str:
    """Return the line for this computer's crontab: a backup with its drill, then a prune.

    The certificates are included if this computer has them and `backup.encrypt` has recipients. That needs no prompt:
    encrypted CA keys are copied as they are. The job runs often enough that one run may fail. The minute depends on the
    cluster, because one computer may back up several. `%` is escaped, because cron reads it as the end of the line.
    """
    inventory = cluster.source.absolute()
    hours = next(
        (each for each in (24, 12, 8, 6, 4, 3, 2) if each * timedelta(hours=2) <= cluster.backup.max_age), 1
    )
    when = {24: "3", 1: "*"}.get(hours, f"*/{hours}")
    with_pki = cluster.backup.encrypt and Store.beside(cluster).root.exists()
    save, prune = (
        shlex.join([str(program), *task, "-i", str(inventory)])
        for task in (["backup", *(["--with-pki"] if with_pki else [])], ["backup.prune", "-y"])
    )
    log = shlex.quote(str(inventory.with_name("backup.log")))
    minute = crc32(cluster.name.encode()) % 60
    return f"{minute} {when} * * * " + f"{{ {save} && {prune}; }} >>{log} 2>&1".replace("%", r"\%")
