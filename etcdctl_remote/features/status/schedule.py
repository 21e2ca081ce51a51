"""What `status` says about the backups that the nodes take."""

from collections.abc import Iterator, Mapping
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...engine.session.session import Session
from ...observed.state import ClusterState, HostState
from ...values.finding import Finding
from ...values.fix import run, when
from ..backups.known import KnownBackup, on_hosts
from ..backups.schedule import LATE_AFTER_INTERVALS, is_late, most_common_schedule
from ..backups.schedule_part import mending_task
from ..backups.stored.on_nodes import OnNode, read_node_schedule
from ..backups.timer_backups import TimerBackups

NO_MEMBER = "this member does not respond"
"""What the timer's script logs if it finds no etcd."""


def judge_schedule(session: Session, state: ClusterState) -> tuple[list[KnownBackup], list[Finding]]:
    """List the backups that the hosts' timers have taken, and the schedule's faults. A host that fails is left out."""
    answers = session.fleet.spread(
        session.fleet.hosts, lambda host: read_node_schedule(session.cluster, host)
    )
    on_nodes = {name: node for name, node in answers.items() if isinstance(node, OnNode)}
    backups = on_hosts(TimerBackups(session.cluster.name, on_nodes).by_date)
    return backups, list(_faults(session.cluster, state, on_nodes))


def _faults(cluster: ClusterSpec, state: ClusterState, on_nodes: Mapping[str, OnNode]) -> Iterator[Finding]:
    """Warn of serving members that take no backups. A member that does not serve needs its repair first."""
    serving = [
        on_nodes[name] for name, host in state.hosts.items() if name in on_nodes and host.health.serves_reads
    ]
    if unscheduled := [node.node for node in serving if not (node.schedule and node.timer_is_on)]:
        message = f"the backup schedule does not run on {', '.join(unscheduled)}"
        yield Finding("schedule-incomplete", message, run(mending_task(cluster)))
    failed = [node for node in serving if node.failed]
    for node in failed:
        if _found_member_stopped(node, state.hosts[node.node]):
            continue
        message = f"{node.node}: its last scheduled backup failed ({node.last_line or node.result})"
        yield Finding("schedule-failed", message, when("once the cause is gone", run("backup.schedule")))
    schedule = most_common_schedule(on_nodes)
    all_answered = len(on_nodes) == len(cluster.nodes)
    should_have_backup = serving and all_answered and not failed  # else the lack is explained, or unproven
    if schedule and should_have_backup and is_late(on_nodes, schedule, datetime.now(UTC)):
        message = f"no node has a scheduled backup from the last {LATE_AFTER_INTERVALS} intervals"
        yield Finding(
            "schedule-failed", message, run("backup.schedule").which("takes one, or shows why it cannot")
        )


def _found_member_stopped(node: OnNode, host: HostState) -> bool:
    """Whether the last run failed only because it came before the member's start, as during a planned `stop`."""
    if node.last_line_at is None or host.unit.age is None or not node.last_line.startswith(NO_MEMBER):
        return False
    return node.last_line_at.timestamp() <= host.clock - host.unit.age
