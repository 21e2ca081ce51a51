"""Have every member of 3.6 write a snapshot of its log, before the first one runs 3.7.

3.7 reads the log from the last snapshot on, and ends on entries that 3.5 wrote ("unmarshal should never fail":
seen with 3.5.33, 3.6.14 and 3.7.1). A quiet cluster writes no snapshot for 10,000 entries, but etcd writes one
when a downgrade begins. So a downgrade to 3.5 is begun and cancelled at once.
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
    """Plan to begin the downgrade, to wait for the snapshots, and to cancel it."""
    cluster, nodes = change.cluster, change.nodes
    node, etcdctl = newest_etcdctl(cluster, now)
    title = "begin a downgrade to 3.5, for every member to write a snapshot"
    begin = EnableDowngrade(node, "3.5", etcdctl, title)
    wait = tuple(AwaitSnapshot(name, cluster.paths.data, now.furthest) for name in nodes)
    end = CancelDowngrade(node, etcdctl, "cancel it: no member goes back")
    stages = (
        Stage("Begin a checkpoint", (begin,), until=agreed_on("3.5", nodes), dials=nodes),
        Stage("Await the snapshots", wait),
        Stage("End the checkpoint", (end,), until=agreed_on("3.6", nodes), dials=nodes),
    )
    return Plan(f"checkpoint {cluster.name} on 3.6", stages)


def execute(session: Session, todo: Plan) -> None:
    """Carry a checkpoint out; where it fails, the downgrade by which it works is taken back.

    Not by a run that was interrupted, or whose lock another one has: the next run does it first.
    """
    try:
        session.execute(todo)
    except (Interrupted, Locked):
        raise
    except Problem as problem:
        try:
            session.execute(Plan("take the downgrade back", (replace(todo.stages[-1], until=None),)))
        except Problem as second:
            kind = Unreachable if isinstance(problem, Unreachable) else Failed
            raise kind(
                f"{problem.message}; and the downgrade to 3.5 by which members write snapshots goes on: {second.message}",
                f"{GO_ON}, and takes it back first; `status` tells whether it is under way",
                problem.hosts,
                rerun=True,
            ) from problem
        raise
