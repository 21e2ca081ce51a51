"""Plan the steps that bring every host to the desired state, from one observation. Pure.

The first deploy is in `first_start`, and a change to a working cluster in `plan_rolling`. Dangers, and what is done:

- A data directory that is not this cluster's: refused, never touched.
- A member whose data is gone: refused, and must be replaced. Under its old id, it would have forgotten its votes and
  the writes that it acknowledged.
- An interrupted first start (no record in the WAL, no marker): moved aside, never deleted, and started again.
- An empty host in a cluster that has elected a leader: "new" only if the cluster still waits for that host's first start.
"""

from ...observed.diagnosis.data_loss import majority_readdressed
from ...observed.diagnosis.mixed_versions import downgrade_notes
from ...observed.state import ClusterState, Data
from ...plan import conditions
from ...plan.permit import permit_for_steps
from ...plan.step import Plan, Stage
from ...plan.steps.node import RestartEtcd, StopEtcd
from .checks.data_unchanged import data_unchanged
from .checks.misplaced_data import postponed_replacements, retrying_elsewhere, without_postponed
from .checks.quorum_refusals import lost_quorum, stop_by_hand
from .checks.safety import refuse_unsafe
from .desired_state import DesiredState
from .first_start import as_stopped, bootstrap
from .install import deploy_plan, install_steps, start_or_restart
from .restart_member import RESTART_DEADLINE
from .rolling import plan_rolling


def plan(desired: DesiredState, state: ClusterState) -> Plan:
    """Compute the steps of a deploy, or refuse and say what was seen.

    A downgrade in progress only adds a note, and is no reason to refuse: members restart with the version that they run,
    and only a deploy can fix a member that is down because of its unit.
    """
    refuse_unsafe(desired, state)
    if not state.formed:  # the cluster has never had a leader
        return bootstrap(desired, state)
    task_plan = plan_rolling(desired, state) if state.has_quorum else repair_without_quorum(desired, state)
    postponed = postponed_replacements(desired, state)
    return without_postponed(task_plan, postponed).with_notes(map(str, downgrade_notes(state)))


def repair_without_quorum(desired: DesiredState, state: ClusterState) -> Plan:
    """Plan the repair of members that cannot serve because files that a deploy writes are missing or wrong.

    Without a quorum there is no service to protect. Data directories stay untouched. If no file
    needs fixing, refuse and name the task that helps.
    """
    if majority_readdressed(desired.cluster, state):  # too many members have new addresses
        raise lost_quorum(desired, state)
    stopping = retrying_elsewhere(state)  # members that systemd keeps starting in a wrong directory
    observed = state  # as it is; `state` is as it will be after the first stage
    state = as_stopped(state, stopping)
    hosts = state.hosts
    specs = {node.name: desired.spec(node, hosts[node.name], formed=True) for node in desired.cluster.nodes}
    install = [step for name, spec in specs.items() for step in install_steps(desired, spec, hosts[name])]
    start = [step for name, spec in specs.items() for step in start_or_restart(spec, hosts[name])]
    needs_restart = any(isinstance(step, RestartEtcd) for step in start)
    data_missing = any(host.data is not Data.MEMBER for host in hosts.values())
    has_repairs = install or needs_restart or stopping
    # Members that are `uncertain` may have a quorum that we cannot see, so none may restart or stop.
    if data_missing or not has_repairs or (needs_restart and observed.uncertain):
        raise lost_quorum(desired, observed)
    if stopping and observed.uncertain:
        raise stop_by_hand(desired, observed, stopping)
    stop = tuple(map(StopEtcd, stopping))
    may_stop = data_unchanged(desired, observed, stopping, conditions.no_quorum)
    may_start = data_unchanged(desired, state, specs, conditions.no_quorum if needs_restart else None)
    stages = (
        Stage(
            "Stop the members that keep restarting with a wrong unit",
            stop,
            gate=permit_for_steps(stop, also=may_stop),
        ),
        Stage("Write files", tuple(install)),
        Stage(
            "Start the members",
            tuple(start),
            gate=permit_for_steps(start, also=may_start),
            until=conditions.all_serve(list(specs)),
            deadline=RESTART_DEADLINE,
        ),
    )
    note = "no quorum was found, so this plan interrupts no working member"
    return deploy_plan(desired, stages, (*desired.cluster.warnings, note))
