"""A *checkpoint*: make every member write a snapshot of its log, before the first one runs 3.7.0 to 3.7.3.

These versions read the log from the last snapshot on, and crash on entries of 3.5 ("unmarshal should never fail":
seen with 3.7.1). Later patches skip such entries but leave them in the log, so a downgrade from a later patch needs the
snapshot too. A quiet cluster writes no snapshot for 10,000 entries, but etcd writes one when a downgrade starts. So a
downgrade is started and cancelled at once.
"""

from collections.abc import Collection
from dataclasses import replace

from ...desired.etcd import advisories, advisory_table
from ...desired.inventory.model import Version
from ...engine.session.session import ConfirmedSession
from ...errors import Failed, Locked, Problem, Refused, Unreachable
from ...observed.state import ClusterState
from ...plan.step import Plan, Stage
from .release_change import RERUN, ReleaseChange, require_newest_etcdctl
from .steps.release import AwaitSnapshot, CancelDowngrade, EnableDowngrade
from .version_conditions import agreed_on


def check_if_needed(release: Version, running: Collection[Version]) -> bool:
    """Whether `release` needs a checkpoint first. Raises Refused if it does while the members run two minor versions."""
    if not advisories.has_problem(advisory_table.OLD_LOG_CRASH_BUG, release):
        return False
    if any(advisories.has_problem(advisory_table.OLD_LOG_CRASH_BUG, version) for version in running):
        return False  # the checkpoint was made before that member started
    if min(running).minor_version != max(running).minor_version:
        raise Refused.unchanged(
            f"etcd {release} may not be able to read the members' logs, which cannot be prepared during an upgrade",
            f"finish with `upgrade --to {max(running)}`, then run `downgrade --to {release}`",
        )
    return True


def plan(change: ReleaseChange, state: ClusterState, running: Version) -> Plan:
    """Plan to start a downgrade from the `running` version, wait for the snapshots, and cancel the downgrade."""
    lower_minor = f"{running.major}.{running.minor - 1}"
    cluster = change.cluster
    nodes = change.nodes
    node, etcdctl = require_newest_etcdctl(cluster, state)
    title = f"start a downgrade to {lower_minor}, only to make every member write a snapshot"
    begin = EnableDowngrade(node, lower_minor, etcdctl, title)
    wait = tuple(AwaitSnapshot(name, cluster.paths.data, state.commit_index) for name in nodes)
    end = CancelDowngrade(node, etcdctl, "cancel the downgrade: no member is downgraded")
    stages = (
        Stage("Start a checkpoint", (begin,), until=agreed_on(lower_minor, nodes), probed_nodes=nodes),
        Stage("Wait for the snapshots", wait),
        Stage(
            "Finish the checkpoint", (end,), until=agreed_on(running.minor_version, nodes), probed_nodes=nodes
        ),
    )
    return Plan(f"checkpoint {cluster.name} on {running.minor_version}", stages)


def write_snapshots(session: ConfirmedSession, checkpoint: Plan) -> None:
    """Run a checkpoint. If it fails, cancel the downgrade that it started.

    A run that was interrupted or has lost its lock does not cancel the downgrade. The next run begins by cancelling it.
    """
    try:
        session.execute(checkpoint)
    except Locked:
        raise
    except Problem as problem:
        try:
            session.execute(Plan("cancel the downgrade", (replace(checkpoint.stages[-1], until=None),)))
        except Problem as cancel_problem:
            error_class = Unreachable if isinstance(problem, Unreachable) else Failed
            raise error_class(
                f"{problem.message}; the downgrade, started only to make the members write snapshots, "
                f"could not be cancelled: {cancel_problem.message}",
                f"{RERUN}, and cancels the downgrade first. `status` shows whether the downgrade is still in progress",
                problem.hosts,
                rerun=True,
            ) from problem
        raise
