"""What the logs say of members that answer: kills for lack of memory, and warnings that come many times a minute."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from ...engine.session.session import Session
from ...observed.diagnosis import journal_lines
from ...observed.diagnosis.examine import LINES
from ...observed.diagnosis.log_reader import SHOWN, LogComplaint, frequent_complaints
from ...observed.state import ClusterState, HostState
from ...values.quantities import pluralize, seconds
from .log_events import EventKind, Log, is_event
from .stop_signals import MINUTE

MANY = 10
"""How often in a minute etcd must log a warning for it to be shown."""


@dataclass(frozen=True)
class LogWarning:
    """A sign in a member's log that says nothing of its present state."""

    node: str
    text: str


def kills(state: ClusterState, logs: Mapping[str, Log]) -> Iterator[LogWarning]:
    """Name the kills for lack of memory. With cgroups of version 1, systemd sees only the signal, and restarts etcd."""
    for name, log in logs.items():
        host = state.hosts[name]
        for_memory = log.of(EventKind.OUT_OF_MEMORY)
        by_signal = [event for event in log.of(EventKind.EXITED) if "status=9/KILL" in event.text]
        if events := for_memory or (by_signal if host.unit.crashes else []):
            when = f"{pluralize(len(events), 'time')}, last {seconds(max(host.clock - events[-1].at, 0))} ago"
            why = "for lack of memory" if for_memory else "perhaps for lack of memory"
            yield LogWarning(
                name, f"etcd was killed {when}, {why}: `diagnose` looks for limits and large reads"
            )


def frequent_warnings(session: Session, state: ClusterState, logs: Mapping[str, Log]) -> list[LogWarning]:
    """Read the last minute of each healthy member's log, if it has many lines. The others' logs are in their findings."""

    def read(host: HostState) -> list[LogComplaint]:
        runner = session.observer.placement(host.node).runner
        return select(runner.log(session.fleet.hosts[host.node], LINES, since=MINUTE), state, host)

    healthy = {name: host for name, host in state.hosts.items() if host.health.ok}
    noisy = {name: host for name, host in healthy.items() if logs.get(name, Log()).other_lines >= MANY}
    by_node, _ = session.fleet.ask(noisy, read, "read etcd's log")
    return [
        LogWarning(name, f'etcd logged "{each.text}" at least {each.count} times in the last minute')
        for name, found in by_node.items()
        for each in found
    ]


def select(journal: Iterable[str], state: ClusterState, host: HostState) -> list[LogComplaint]:
    """Leave out the warnings that other rules judge, and those about a member that is away or has just returned."""
    healthy = (other for other in state.hosts.values() if other.health.ok)
    settled = {other.member_id for other in healthy if (other.unit.age or MINUTE) >= MINUTE}
    away = [f"{member.id:x}" for member in state.members if member.id not in (*settled, host.member_id)]
    lines = (line for line in map(journal_lines.parse, journal) if line and not line.by_systemd)
    others = (line for line in lines if not (is_event(line.text) or any(id in line.text for id in away)))
    return [complaint for complaint in frequent_complaints(others, host.clock) if complaint.count >= MANY][
        :SHOWN
    ]
