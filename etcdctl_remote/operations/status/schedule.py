"""What `status` says about the backups that the nodes take."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime

from ...backups.on_nodes import OnNode, look
from ...observed.state import ClusterState
from ...values.codes import Coded
from ..backups.schedule import LATE, is_late, usual
from ..session.session import Session


def schedule_faults(session: Session, state: ClusterState) -> Iterator[Coded]:
    """Warn of serving members that take no backups. For the others, their own repair comes first."""
    answers = session.fleet.spread(session.fleet.hosts, lambda host: look(session.cluster, host))
    kept = {name: node for name, node in answers.items() if isinstance(node, OnNode)}
    serving = [kept[name] for name, host in state.hosts.items() if name in kept and host.health.serves_reads]
    if idle := [node.node for node in serving if not (node.schedule and node.waits)]:
        said = f"the backup schedule does not run on {', '.join(idle)}"
        yield Coded("schedule-incomplete", f"{said}: run `backup.schedule`")
    failed = [node for node in serving if node.failed]
    for node in failed:
        said = f"{node.node}: its last scheduled backup failed ({node.said or node.result})"
        yield Coded("schedule-failed", f"{said}. Once the cause is gone, run `backup.schedule`")
    had = usual(kept)
    all_answered = len(kept) == len(session.cluster.nodes)
    if had and serving and all_answered and not failed and is_late(kept, had, datetime.now(UTC)):
        said = f"no node has a scheduled backup from the last {LATE} intervals"
        yield Coded("schedule-failed", f"{said}: `backup.schedule` takes one, or shows why it cannot")
