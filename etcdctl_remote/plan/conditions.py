"""Conditions that must hold before or after a stage. Pure functions of one observation.

A `Gate` returns why its condition does not hold, or None if it holds. Each docstring here states the condition.
A *link* is an open peer connection. Whether a member may be disturbed is decided in `quorum_gate`.
"""

from collections.abc import Callable, Collection
from dataclasses import replace

from ..observed.diagnosis.other_clusters import several_clusters
from ..observed.diagnosis.start_obstacles import obstacles_to_stop
from ..observed.health import LAG
from ..observed.host.unit_state import UnitState
from ..observed.member.auth import denial, denials
from ..observed.state import ClusterState
from ..values.codes import Coded
from .step import Gate, Transient


def all_serve(nodes: Collection[str]) -> Gate:
    """Every voter of `nodes` answers a linearizable read itself, all in one cluster with a leader."""

    def gate(state: ClusterState) -> str | None:
        reasons = (name_unhealthy(state, node) for node in sorted(nodes))
        return "; ".join(filter(None, reasons)) or several_clusters(state) or None

    return gate


def caught_up(nodes: Collection[str], lag: int = LAG) -> Gate:
    """Every one of `nodes` is healthy, and is at most `lag` entries behind what is committed.

    `lag` is a tolerance: hosts are not observed at the same instant, so under load some always seem behind. It is
    safe, because a healthy member has answered a linearizable read, and so has applied all that was committed by then.
    """
    health_gate = all_serve(nodes)

    def gate(state: ClusterState) -> str | Transient | None:
        if reason := health_gate(state) or denials(state):
            return reason
        endpoints = {node: state.hosts[node].endpoint for node in nodes}
        behind = {
            node: state.commit_index - endpoint.raft_applied
            for node, endpoint in endpoints.items()
            if endpoint
        }
        late = [f"{node} is {entries} entries behind" for node, entries in behind.items() if entries > lag]
        return "; ".join(late) or None

    return gate


def no_quorum(state: ClusterState) -> str | None:
    """All hosts confirm that there is no quorum, so restarting all members at once interrupts no client."""
    if state.has_quorum:
        return "the members have elected a leader since the plan was made"
    if state.unreachable:
        return "; ".join(f"{node}: {why}" for node, why in sorted(state.unreachable.items()))
    if state.uncertain:
        return f"etcd is running on {', '.join(state.uncertain)} but does not report whether it has a quorum"
    return None


def none_runs(nodes: Collection[str]) -> Gate:
    """No etcd process is left on any of `nodes`."""

    def gate(state: ClusterState) -> str | None:
        unreachable = [node for node in sorted(nodes) if node in state.unreachable]
        units = {node: state.hosts[node].unit for node in sorted(nodes) if node in state.hosts}
        running = [node for node, unit in units.items() if unit.running or unit.stray]
        reasons = [f"{node}: {state.unreachable[node]}" for node in unreachable]
        reasons += [f"{node}: etcd is running" for node in running]
        return "; ".join(reasons) or None

    return gate


def would_start(node: str, *, gets_data: bool = False) -> Callable[[ClusterState], str | None]:
    """Nothing would keep `node` from starting again.

    `host.overrides` always count: these settings would change the member's identity, membership or data. Most other
    obstacles count only while the member is healthy: see `obstacles_to_stop`.
    Pass `gets_data` if the restart makes etcd's user the owner of the data. It is then no obstacle that this user has
    no access to the data yet.
    """

    def gate(state: ClusterState) -> str | None:
        host = state.hosts.get(node)
        if host and host.overrides:
            return Coded("needs-repair", f"{node} must not start again: {host.overrides[0]}")
        if host and gets_data and host.next_start.denied_in_data:
            host = replace(host, next_start=replace(host.next_start, denied_path=""))
        obstacles = obstacles_to_stop(host) if host else ()
        return Coded("needs-repair", f"{node} would not start again: {obstacles[0]}") if obstacles else None

    return gate


def has_restarted(node: str, outdated: Callable[[UnitState], bool]) -> Gate:
    """`node` runs with the desired configuration, is healthy, and has caught up.

    `outdated` says whether a unit's process still has the old configuration. Without that check, the old process would
    pass just before it exits.
    """
    caught_up_gate = caught_up([node])

    def gate(state: ClusterState) -> str | Transient | None:
        host = state.hosts.get(node)
        if host and host.unit.running and outdated(host.unit):
            return f"{node}: the old process has not exited yet"
        if host and not host.unit.running and host.unit.result == "success":
            return f"{node}: the old process has exited, and the new one has not started yet (etcd is {host.unit.active})"
        return caught_up_gate(state)

    return gate


def has_all_links(node: str) -> Gate:
    """`node` has links to all other healthy members, as far as it reports them.

    Health alone does not show that: a member that cannot reach one peer stays healthy while it reaches another.
    """
    return lambda state: _prefix_with_node(node, _why_unlinked(state, node))


def _why_unlinked(state: ClusterState, node: str) -> str:
    host = state.hosts.get(node)
    if host is None or host.wire is None or host.wire.links is None:  # `wire`: what new connections showed
        return ""
    peer_ids = {name: other.member_id for name, other in state.serving.items() if name != node}
    unlinked = [
        name
        for name, peer_id in sorted(peer_ids.items())
        if peer_id is not None and peer_id not in host.wire.links
    ]
    return f"it has no link to {', '.join(unlinked)} (etcd_network_active_peers)" if unlinked else ""


MIN_UPTIME = 7.0
"""Seconds for which a member must be up before its links count for a removal. etcd requires five
(`HealthInterval` in server/etcdserver/server.go), counted from when a link is established."""


def up_long_enough(state: ClusterState) -> Transient | None:
    """No member started so recently that etcd would refuse a removal ("unhealthy cluster")."""
    ages = {name: host.unit.age for name, host in state.serving.items()}
    young = {name: age for name, age in ages.items() if age is not None and age < MIN_UPTIME}
    if not young:
        return None
    since = ", ".join(f"{name} started {age:.0f} s ago" for name, age in sorted(young.items()))
    return Transient(
        f"{since}: etcd refuses to remove a member so soon after a start", MIN_UPTIME - min(young.values())
    )


def shows(node: str, client: str, peer: str) -> Gate:
    """New connections to both ports of `node` see these certificates, and it has its links.

    `client` and `peer` are fingerprints. A certificate that was not observed does not pass.
    """
    return lambda state: _prefix_with_node(node, why_not_shown(state, node, client, peer))


def why_not_shown(state: ClusterState, node: str, client: str, peer: str) -> str:
    """Say why `node` does not pass `shows`; empty if it does."""
    host = state.hosts.get(node)
    if host is None or host.wire is None:
        return state.unreachable.get(node) or "its ports were not checked"
    for port, served, fingerprint in (("client", host.wire.client, client), ("peer", host.wire.peer, peer)):
        if served.plain:
            continue
        if not served.certificate:
            return f"cannot read the certificate on its {port} port: {served.error}"
        if served.fingerprint != fingerprint:
            return f"its {port} port still serves a different certificate"
        if not served.accepted:
            return f"its {port} port rejects this node's own certificate: {served.error}"
    return _why_unlinked(state, node)


def takes_connections(node: str) -> Gate:
    """A new connection to the client port of `node` works, and its peer port rejects none. That port may be closed."""

    def gate(state: ClusterState) -> str | None:
        host = state.hosts.get(node)
        if host is None or host.wire is None:
            return f"{node}: {state.unreachable.get(node) or 'its ports were not checked'}"
        ports = {
            "client": host.wire.client,
            **({"peer": host.wire.peer} if host.wire.peer.certificate else {}),
        }
        for port, served in ports.items():
            if not (served.plain or served.accepted):
                return f"{node}: its {port} port takes no new connection: {served.error}"
        return None

    return gate


def all_gates(*gates: Gate) -> Gate:
    """All of these gates are open. The first closed gate gives the reason."""

    def all_open(state: ClusterState) -> str | Transient | None:
        for gate in gates:
            if reason := gate(state):
                return reason
        return None

    return all_open


def name_unhealthy(state: ClusterState, node: str) -> str | None:
    """Name an unhealthy node and say why it is; None if it is healthy."""
    return _prefix_with_node(node, why_unhealthy(state, node))


def why_unhealthy(state: ClusterState, node: str) -> str:
    """Say why a node is unhealthy; empty if it is healthy."""
    host = state.hosts.get(node)
    if host is None:
        return state.unreachable.get(node) or "not observed"
    if host.health.ok:
        return "etcd serves, but systemd still waits for its start" if host.health.unheard else ""
    if not host.unit.running:
        details = filter(None, (host.unit.sub, host.unit.result))  # a static pod has no result
        return f"etcd is {host.unit.active} ({', '.join(details)})"
    if host.denied:
        return denial(node, host)
    return host.endpoint_error or host.members_error or "etcd does not respond yet"


def _prefix_with_node(node: str, why: str) -> str | None:
    return f"{node}: {why}" if why else None
