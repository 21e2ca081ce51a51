"""Make every 3.6 member write a snapshot of its log, before the first one runs 3.7.

3.7 reads the log from the last snapshot on, and crashes on entries that 3.5 wrote ("unmarshal should never fail":
seen with 3.5.33, 3.6.14 and 3.7.1). A quiet cluster writes no snapshot for 10,000 entries, but etcd writes one
when a downgrade starts. So a downgrade to 3.5 is started and cancelled at once.
"""

from __future__ import annotations

from dataclasses import replace

from ...errors import Failed, Interrupted, Locked, Problem, Unreachable
from ...observed.state import ClusterState
from ...plan.step import Plan, Stage
from ...plan.steps.release import AwaitSnapshot, CancelDowngrade, EnableDowngrade
from ...plan.version_gates import agreed_on
from ..session import Session
from .steps import GO_ON, ReleaseChange, newest_etcdctl


def plan(change: ReleaseChange, now: ClusterState) -> Plan:
    """Plan to start the downgrade, wait for the snapshots, and cancel the downgrade."""
    cluster, nodes = change.cluster, change.nodes
    node, etcdctl = newest_etcdctl(cluster, now)
    title = "start a downgrade to 3.5, only to make every member write a snapshot"
    begin = EnableDowngrade(node, "3.5", etcdctl, title)
    wait = tuple(AwaitSnapshot(name, cluster.paths.data, now.furthest) for name in nodes)
    end = CancelDowngrade(node, etcdctl, "cancel the downgrade: no member is downgraded")
    stages = (
        Stage("Start a checkpoint", (begin,), until=agreed_on("3.5", nodes), dials=nodes),
        Stage("Wait for the snapshots", wait),
        Stage("Finish the checkpoint", (end,), until=agreed_on("3.6", nodes), dials=nodes),
    )
    return Plan(f"checkpoint {cluster.name} on 3.6", stages)


def execute(session: Session, todo: Plan) -> None:
    """Run a checkpoint. If it fails, cancel the downgrade that it started.

    A run that was interrupted or has lost its lock does not cancel: the next run does that first.
    """
    try:
        session.execute(todo)
    except (Interrupted, Locked):
        raise
    except Problem as problem:
        try:
            session.execute(Plan("cancel the downgrade", (replace(todo.stages[-1], until=None),)))
        except Problem as second:
            kind = Unreachable if isinstance(problem, Unreachable) else Failed
            raise kind(
                f"{problem.message}; the downgrade to 3.5, started only to make the members write snapshots, "
                f"could not be cancelled: {second.message}",
                f"{GO_ON}, and cancels the downgrade first. `status` shows whether the downgrade is still in progress",
                problem.hosts,
                rerun=True,
            ) from problem
        raise
