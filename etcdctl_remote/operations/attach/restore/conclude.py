"""What follows once the new cluster has a quorum."""

from __future__ import annotations

from dataclasses import replace

from ....backups.manifest import Content
from ....desired.inventory import editing
from ....errors import Failed, Problem
from ....observed.state import ClusterState
from ....plan.step import Gate, Plan
from ....plan.steps.api_server import SEE_KUBELET, api_server_becomes
from ...clients.resume_patroni import resume
from ...recovery import revisions
from ...recovery.verify_members import verify_members
from ...rollout.stability import look_again
from . import stages
from .hosts import RestoreHosts
from .record import RestoreRun

LAST_MEMBER = 90.0
"""Seconds for the members that are not healthy yet."""


def conclude(
    hosts: RestoreHosts, run: RestoreRun, todo: Plan, content: Content | None, command: tuple[str, ...]
) -> Plan:
    """Resume Patroni and verify. The record is closed last, so that a killed run is finished and not repeated."""
    session, close = hosts.session, replace(todo, stages=stages.close_record(hosts, run))
    try:
        editing.set_cluster_id(session.cluster.source, run.cluster_id)
    except Problem as problem:  # the hosts' record leads from the old id to the new one
        session.ui.warn(str(problem))
    revisions.tell_restarts(session)
    paused = resume(session, todo)
    try:
        now = await_all(hosts, stages.serving(run.cluster_id, len(run.nodes)), "the new data is in use")
        verify_members(session, now, content, command)
    except Failed:
        for note in paused.notes:
            session.ui.warn(note)
        session.execute(close)  # an open record would refuse the tasks that help
        raise
    session.execute(close)
    return todo.then(paused)


def await_all(hosts: RestoreHosts, all_serve: Gate, achieved: str) -> ClusterState:
    """Wait for all members and API servers; Failed if one does not come."""
    now = look_again(hosts.session.observe, all_serve, LAST_MEMBER)
    if reason := all_serve(now):
        raise Failed(f"{achieved}, but not every member is healthy: {reason}", "`status` says what to do")
    for name, host in hosts.nodes.items():
        if host.api_server and not api_server_becomes(hosts.session.fleet.hosts[name], "running"):
            raise Failed(f"{achieved}, but the API server on {name} has not started", SEE_KUBELET)
    return now
