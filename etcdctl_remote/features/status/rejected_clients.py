"""Warn of the clients that the members keep rejecting. Only observes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ...engine.session.session import Session
from ...observed.state import ClusterState
from ...values.finding import Finding, Layer
from ...values.fix import Fix
from .log_events import Log
from .rejections import SHOWN, RejectedClient, Rejection, group_by_client, rejections
from .stop_signals import TASK_DELAY, last_task


def rejected_clients(session: Session, state: ClusterState, logs: Mapping[str, Log]) -> list[Finding]:
    clients = still_rejected(session, state, logs)[:SHOWN]  # `SHOWN` is the most that are reported
    return [describe_rejected(client, state, client.fix) for client in clients]


def still_rejected(session: Session, state: ClusterState, logs: Mapping[str, Log]) -> list[RejectedClient]:
    """List the clients that are still rejected, the most frequent first.

    Rejections up to `TASK_DELAY` after our last task are left out: that task may have caused or mended them. The hosts are
    asked for the time of that task only if some client is still rejected.
    """
    logged = (entry for node, log in logs.items() for entry in rejections(session.cluster, node, log))
    recurring = [entry for client in _still_trying(logged, state) for entry in client.rejections]
    if not recurring:
        return []
    hosts = {entry.node: session.fleet.hosts[entry.node] for entry in recurring}
    last_tasks, _ = session.fleet.ask(hosts, last_task, "read when a task last ran")
    since_task = (entry for entry in recurring if entry.at > last_tasks.get(entry.node, 0.0) + TASK_DELAY)
    return _still_trying(since_task, state)


def _still_trying(rejected: Iterable[Rejection], state: ClusterState) -> list[RejectedClient]:
    return [
        client for client in group_by_client(rejected) if client.goes_on(state.hosts[client.last.node].clock)
    ]


def describe_rejected(client: RejectedClient, state: ClusterState, fix: Fix) -> Finding:
    nodes = ", ".join(sorted({rejection.node for rejection in client.rejections}))
    problem = f"{nodes} {client.describe(state.hosts[client.last.node].clock)}"
    return Finding("client-rejected", problem, fix, layer=Layer.WARNING)
