"""Warn of clients whose certificates the members keep rejecting. Only observes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from ...engine.session.session import Session
from ...errors import split_answers
from ...observed.member.log_events import Log
from ...observed.member.rejected_clients import FIX, RECENT, SHOWN, Rejection, describe, rejections, repeated
from ...observed.state import ClusterState
from ...values.codes import Coded
from .stop_signals import TASK_DELAY, last_task


def rejected_clients(session: Session, state: ClusterState, logs: Mapping[str, Log]) -> list[Coded]:
    """Return a warning for each address and reason that still goes on. Without any, no host is asked.

    What happened before our last task ended is left out: that task may have caused it, or mended it.
    """
    logged = (each for node, log in logs.items() for each in rejections(session.cluster, node, log))
    suspects = [each for group in _lasting(logged, state) for each in group]
    if not suspects:
        return []
    hosts = {each.node: session.fleet.hosts[each.node] for each in suspects}
    last_tasks, _ = split_answers(session.fleet.spread(hosts, last_task), "read when a task last ran")
    since_task = (each for each in suspects if each.at > last_tasks.get(each.node, 0.0) + TASK_DELAY)
    return [_warning(group) for group in _lasting(since_task, state)[:SHOWN]]


def _lasting(found: Iterable[Rejection], state: ClusterState) -> list[list[Rejection]]:
    def is_recent(rejection: Rejection) -> bool:
        return state.hosts[rejection.node].clock - rejection.at < RECENT

    return [group for group in repeated(found) if any(map(is_recent, group))]


def _warning(group: Sequence[Rejection]) -> Coded:
    nodes = ", ".join(sorted({rejection.node for rejection in group}))
    return Coded("client-rejected", f"{nodes} {describe(group)}; {FIX}")
