"""List the backups that the hosts' timers have taken. They outlast the timer, and `destroy`, so every host is asked."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from functools import partial

from ...desired.inventory.abilities import allows
from ...desired.inventory.model import ClusterSpec
from ...engine.session.session import Session
from ...errors import Problem, message_without_host
from .stored.manifest import Manifest
from .stored.on_nodes import OnNode, read_node_schedule


@dataclass(frozen=True)
class TimerBackups:
    cluster: str
    on_nodes: Mapping[str, OnNode] = field(default_factory=dict)
    unread: Mapping[str, str] = field(default_factory=dict)
    """The nodes that gave no list, and why."""
    down: Collection[str] = ()
    """Those of them that could not be reached."""

    @property
    def may_have_more(self) -> dict[str, str]:
        """The unread nodes that may have backups. All hosts share one schedule, so the others speak for one that is down."""
        had_timer = any(report.schedule or report.backups for report in self.on_nodes.values())
        return {node: why for node, why in self.unread.items() if had_timer or node not in self.down}

    @property
    def by_date(self) -> list[tuple[str, Manifest]]:
        """The cluster's backups, each with its node, the newest first."""
        everything = ((node, backup) for node, report in self.on_nodes.items() for backup in report.backups)
        own = ((node, backup) for node, backup in everything if backup.cluster == self.cluster)
        return sorted(own, key=lambda pair: pair[1].taken_at, reverse=True)


def none_listed(cluster: ClusterSpec, problem: Problem) -> TimerBackups:
    """Say that no host could be asked."""
    unread = {node.name: problem.hosts.get(node.name, problem.message) for node in cluster.nodes}
    return TimerBackups(cluster.name, unread=unread)


def read_timer_backups(session: Session) -> TimerBackups:
    """Ask all hosts in one round trip."""
    cluster = session.cluster
    if not allows(cluster, "backup.schedule"):
        return TimerBackups(cluster.name)
    on_nodes, failed = session.fleet.ask_all(partial(read_node_schedule, cluster), "list backups")
    problems = {**session.unreachable, **failed}
    unread = {name: message_without_host(name, problem) for name, problem in problems.items()}
    return TimerBackups(cluster.name, on_nodes, unread, down=tuple(session.unreachable))
