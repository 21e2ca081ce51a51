"""What `status` says about the backups that the nodes take."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime

from ...engine.session.session import Session
from ...observed.state import ClusterState
from ...values.finding import Finding
from ...values.fix import run, when
from ..backups.schedule import LATE_AFTER_INTERVALS, is_late, most_common_schedule
from ..backups.schedule_part import mending_task
from ..backups.stored.on_nodes import OnNode, read_node_schedule


def schedule_faults(session: Session, state: ClusterState) -> Iterator[Finding]:
    """Warn of serving members that take no backups. A member that does not serve needs its repair first."""
    answers = session.fleet.spread(
        session.fleet.hosts, lambda host: read_node_schedule(session.cluster, host)
    )
    on_nodes = {name: node for name, node in answers.items() if isinstance(node, OnNode)}  # drops errors
    serving = [
        on_nodes[name] for name, host in state.hosts.items() if name in on_nodes and host.health.serves_reads
    ]
    if unscheduled := [node.node for node in serving if not (node.schedule and node.timer_is_on)]:
        message = f"the backup schedule does not run on {', '.join(unscheduled)}"
        yield Finding("schedule-incomplete", message, run(mending_task(session.cluster)))
    failed = [node for node in serving if node.failed]
    for node in failed:
        message = f"{node.node}: its last scheduled backup failed ({node.last_line or node.result})"
        yield Finding("schedule-failed", message, when("once the cause is gone", run("backup.schedule")))
    schedule = most_common_schedule(on_nodes)
    all_answered = len(on_nodes) == len(session.cluster.nodes)
    should_have_backup = serving and all_answered and not failed  # else the lack is explained, or unproven
    if schedule and should_have_backup and is_late(on_nodes, schedule, datetime.now(UTC)):
        message = f"no node has a scheduled backup from the last {LATE_AFTER_INTERVALS} intervals"
        yield Finding(
            "schedule-failed", message, run("backup.schedule").which("takes one, or shows why it cannot")
        )
