"""Why one member is unhealthy or would not start again, and what helps. Pure.

`status`, `check`, `start`, `plan` and a failed wait all use this module, so they agree. They first call
`Observer.examine`, which adds the journals to the observation.
"""

from dataclasses import replace

from ...desired.inventory.abilities import allows, is_managed
from ...desired.inventory.model import ClusterSpec
from ...values.basis import Basis
from ...values.finding import Finding
from ...values.fix import by_hand, run, see, steps, when
from ...values.quantities import size
from ..host.disk import full
from ..host.unit_state import YOUNG
from ..member.ports import LOOPBACK, outdated_binds
from ..state import ClusterState, HostState
from . import data_loss
from .log_patterns import Topic
from .new_address import lost_address
from .other_clusters import describe_cloned_host, describe_other_data
from .remedies import wording_of
from .split import serves_alone
from .start_obstacles import current_obstacle, missing_files, obstacles
from .unit_process import unheard_start

EARLY_EXITS = 2
"""How often etcd may exit during startup and still come up, for example after a briefly full disk."""
LARGE_DATABASE = 100 << 20
"""Bytes of a database that may take seconds to load."""


def find_cause(cluster: ClusterSpec, state: ClusterState, name: str) -> Finding | None:
    """Say what is wrong on a member's own host, in words that follow "n1 is down: "; None if nothing is seen there."""
    host = state.hosts[name]
    if host.health.ok or "member list" in host.denied:  # it answers, so only its next start can be at risk
        return next(iter(obstacles(host)), missing_files(host) if host.missing_files else unheard_start(host))
    if copies := [other.node for other in state.hosts.values() if other.copy_of == name]:
        fix = by_hand(f"keep its data, and stop etcd on {copies[0]} first")
        return Finding("unhealthy", f"{copies[0]} has taken its place", fix, basis=Basis.CERTAIN)
    if damage := data_loss.describe_damage(host):
        fix = steps("do not repair or delete it by hand", data_loss.advise_replacement(cluster, state, name))
        return replace(damage, fix=fix, basis=Basis.CERTAIN)
    if cause := current_obstacle(host):
        return cause
    bound_address = outdated_binds(cluster, state).get(name)
    outdated = bound_address not in (None, *LOOPBACK) and allows(cluster, "readdress")
    # Only the bound address is new. A new peer URL gets its own advice.
    if outdated and name not in data_loss.readdressed_nodes(cluster, state):
        problem = f"it still binds {bound_address}, not its new address {cluster.node(name).bind_address}"
        return Finding("unhealthy", problem, run("readdress"), basis=Basis.CERTAIN)
    is_unknown_exit = host.failure and host.failure.ended and not host.failure.means
    return host.failure.finding if host.failure and is_unknown_exit else None


def describe_cause(cluster: ClusterSpec, state: ClusterState, name: str) -> Finding | None:
    """Say what the result of `find_cause` means for the member, in words that follow its name."""
    host = state.hosts[name]
    cause = find_cause(cluster, state, name)
    if cause is None:
        return None
    condition = f"is down{' and cannot start' if obstacles(host) else ''}: "
    if host.unit.frozen:
        condition = "does not respond: "
    elif cause in (*host.overrides, host.forbidden_version):
        condition = "is running but must not be restarted: " if host.unit.running else "must not be started: "
    elif host.health.unheard or (host.unit.running and host.unit.active == "active"):
        condition = "is running, but "
        if obstacles(host):
            condition = "is running but would not start again: "
            cause = replace(cause, details=(*cause.details, "Do not restart it"))
    elif host.unit.active == "activating":
        condition = "keeps crashing: "
    return replace(cause, problem=f"{condition}{cause.problem}")


def describe_unhealthy(cluster: ClusterSpec, state: ClusterState, name: str) -> Finding:
    """Describe a running but unhealthy member, and what to do. If the others have a quorum, a restart is harmless."""
    host = state.hosts[name]
    unit = host.unit
    logs = see("logs", node=name)
    if cause := describe_cause(cluster, state, name):
        return cause
    if unit.active == "activating" and unit.crashes > EARLY_EXITS and (unit.age or 0) < YOUNG:
        return Finding("unhealthy", f"keeps exiting and restarting ({unit.crashes} times so far)", logs)
    why = host.endpoint_error or host.members_error or f"etcd does not respond ({unit.active})"
    quorum_is_safe = state.has_quorum and (state.tolerates or 0) >= 0  # -1: writes have stopped
    caveat = (
        "the others keep the quorum"
        if quorum_is_safe
        else "one node at a time, as the quorum may depend on it"
    )
    restart = when("if it stays unhealthy", wording_of(cluster, state).restart(name).remark(f"({caveat})"))
    if (logged := host.failure) and logged.means and logged.kind is not Topic.PEERS:
        shown = (f"Its log shows that {logged.means}",)
        return Finding("unhealthy", f"is running but unhealthy: {why}", steps(logged.fix, restart), shown)
    if unit.active == "activating":
        is_large = host.db_file_bytes > LARGE_DATABASE
        loading = (f"etcd may be loading a database of {size(host.db_file_bytes)}",) if is_large else ()
        return Finding(
            "unhealthy", f"was started but is not ready: {why}", logs, (*loading, "Do not restart it")
        )
    return Finding("unhealthy", f"is running but unhealthy: {why}", steps(logs, restart))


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
