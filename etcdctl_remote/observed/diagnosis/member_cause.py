"""Why one member is unhealthy or would not start again, and what helps. Pure.

`status`, `check`, `start`, `plan` and a failed wait all use this module, so they agree. They first call
`Observer.examine`, which adds the journals to the observation.
"""

from __future__ import annotations

from ...desired.inventory.abilities import allows, is_managed
from ...desired.inventory.model import ClusterSpec
from ...values.quantities import size
from ..basis import Basis
from ..host.disk import full
from ..host.unit_state import YOUNG
from ..member.ports import outdated_binds
from ..state import ClusterState, HostState
from . import data_loss
from .log_patterns import Topic
from .new_address import lost_address
from .next_start import Obstacle
from .other_clusters import describe_cloned_host, describe_other_data
from .remedies import Remedy, wording_of
from .split import serves_alone
from .start_obstacles import current_obstacle, missing_files, obstacles
from .unit_process import unheard_start

EARLY_EXITS = 2
"""How often etcd may exit during startup and still come up, for example after a briefly full disk."""
LARGE_DATABASE = 100 << 20
"""Bytes of a database that may take seconds to load."""


def find_cause(cluster: ClusterSpec, state: ClusterState, name: str) -> Obstacle | None:
    """Say what is wrong on a member's own host; None if nothing is seen there."""
    host = state.hosts[name]
    if host.health.ok or "member list" in host.denied:  # it answers, so only its next start can be at risk
        return next(iter(obstacles(host)), missing_files(host) if host.missing_files else unheard_start(host))
    if copies := [other.node for other in state.hosts.values() if other.copy_of == name]:
        fix = f"keep its data, and stop etcd on {copies[0]} first"
        return Obstacle(f"{copies[0]} has taken its place", fix, Basis.CERTAIN)
    if damage := data_loss.describe_damage(host):
        fix = f"do not repair or delete it by hand: {data_loss.advise_replacement(cluster, state, name)}"
        return Obstacle(damage, fix, Basis.CERTAIN)
    if cause := current_obstacle(host):
        return cause
    bound_address = outdated_binds(cluster, state).get(name)
    outdated = bound_address not in (None, "127.0.0.1", "::1") and allows(cluster, "readdress")
    # Only the bound address is new. A new peer URL gets its own advice.
    if outdated and name not in data_loss.readdressed_nodes(cluster, state):
        symptom = f"it still binds {bound_address}, not its new address {cluster.node(name).bind_address}"
        return Obstacle(symptom, "run `readdress`", Basis.CERTAIN)
    if host.failure and host.failure.ended and not host.failure.means:  # an exit of unknown cause
        start = wording_of(cluster, state).say(Remedy.START, name)
        return Obstacle(host.failure.symptom, f"mend what the log names, then {start}", Basis.SEEN)
    return None


def describe_cause(cluster: ClusterSpec, state: ClusterState, name: str) -> str:
    """Put the result of `find_cause` into words that follow the member's name; empty if there is no cause."""
    cause = find_cause(cluster, state, name)
    return f"{describe_problem(state.hosts[name], cause)}; {cause.fix}" if cause else ""


def describe_problem(host: HostState, cause: Obstacle) -> str:
    """Say what a cause means for a member, without its fix."""
    symptom = cause.symptom
    if host.unit.frozen:
        return f"does not respond: {symptom}"
    if cause in host.overrides:
        warning = "is running but must not be restarted" if host.unit.running else "must not be started"
        return f"{warning}: {symptom}"
    if host.health.unheard or (host.unit.running and host.unit.active == "active"):
        if obstacles(host):
            return f"is running but would not start again: {symptom}. Do not restart it"
        return f"is running, but {symptom}"
    if host.unit.active == "activating":
        return f"keeps crashing: {symptom}"
    return f"is down{' and cannot start' if obstacles(host) else ''}: {symptom}"


def describe_unhealthy(cluster: ClusterSpec, state: ClusterState, name: str) -> str:
    """Describe a running but unhealthy member, and what to do. If the others have a quorum, a restart is harmless."""
    host = state.hosts[name]
    unit = host.unit
    if cause := describe_cause(cluster, state, name):
        return cause
    if unit.active == "activating" and unit.crashes > EARLY_EXITS and (unit.age or 0) < YOUNG:
        return f"keeps exiting and restarting ({unit.crashes} times so far): `logs --node {name}` shows why"
    why = host.endpoint_error or host.members_error or f"etcd does not respond ({unit.active})"
    quorum_is_safe = state.has_quorum and (state.tolerates or 0) >= 0  # -1: writes have stopped
    quorum_note = (
        "the others keep the quorum"
        if quorum_is_safe
        else "one node at a time, as the quorum may depend on it"
    )
    say = wording_of(cluster, state).say
    restart_advice = f"If it stays unhealthy, {say(Remedy.RESTART, name)} ({quorum_note})"
    if (logged := host.failure) and logged.fix and logged.kind is not Topic.PEERS:
        return f"is running but unhealthy: {why}. Its log shows that {logged.means}; {logged.fix}. {restart_advice}"
    if unit.active == "activating":
        loading = (
            f" etcd may be loading a database of {size(host.db_file_bytes)}."
            if host.db_file_bytes > LARGE_DATABASE
            else ""
        )
        return f"was started but is not ready: {why}.{loading} Do not restart it. See `logs --node {name}`"
    return f"is running but unhealthy: {why}. See `logs --node {name}`. {restart_advice}"


def nodes_with_own_cause(cluster: ClusterSpec, state: ClusterState) -> set[str]:
    """Name the nodes whose trouble is understood without a test of their connections.

    Two cases are left to that test, because it can say where a setting is written. One is an error in an attached member's
    log. The other is a member with another cluster's data, if no cluster had formed yet when the hosts were attached.
    """
    attached_before_forming = not is_managed(cluster) and cluster.cluster_id is None

    def has_own_cause(host: HostState) -> bool:
        in_the_way = (
            obstacles(host) or host.missing_files or host.unit.frozen or data_loss.describe_damage(host)
        )
        other_data = not attached_before_forming and describe_other_data(state, host)
        in_wrong_cluster = describe_cloned_host(state, host.node) or other_data or serves_alone(host)
        managed_cause = is_managed(cluster) and (find_cause(cluster, state, host.node) or lost_address(host))
        return bool(in_the_way or in_wrong_cluster or managed_cause)

    moved = data_loss.readdressed_nodes(cluster, state)
    return {name for name, host in state.hosts.items() if name in moved or has_own_cause(host)}


def unhealthy_notes(cluster: ClusterSpec, state: ClusterState) -> dict[str, str]:
    """Describe the members that run but are unhealthy, or are healthy only until a full disk or systemd ends them."""
    doomed = [
        name
        for name, host in state.serving.items()
        if host.health.unheard or (host.unit.crashes and full(host))
    ]
    return {
        name: f"{name} {describe_unhealthy(cluster, state, name)}"
        for name in sorted((*state.up_but_not_serving, *doomed))
    }
