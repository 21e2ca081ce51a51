"""One row for each member, and for each node that should be one. Pure."""

from collections.abc import Mapping
from dataclasses import replace

from ..desired.inventory.model import ClusterSpec, NodeSpec
from ..values.codes import Coded
from ..values.groups import grouped
from .data.quota import running_quota
from .diagnosis.remedies import runner_on
from .health import Role, StatusRow
from .member.auth import denial
from .member.matching import member_at_url, member_of, peer_url
from .member.member_state import NO_LEADER, Endpoint, Member
from .state import ClusterState, HostState


def rows(
    cluster: ClusterSpec, state: ClusterState, cert_days: Mapping[str, int | None]
) -> tuple[StatusRow, ...]:
    """Compute the rows: the inventory's nodes in its order, then members that no node runs."""
    alarms = alarms_by_member(state)
    node_rows = [_row(cluster, node, state, alarms, cert_days.get(node.name)) for node in cluster.nodes]
    shown = {row.id for row in node_rows}
    if not state.members:  # no quorum, so rows may lack ids: match the last known members by peer URL
        at_nodes = (member_at_url(state.last_members, peer_url(cluster, node)) for node in cluster.nodes)
        shown |= {member.id for member in at_nodes if member}
    nodeless_rows = [_nodeless_row(member, alarms) for member in state.last_members if member.id not in shown]
    return (*node_rows, *nodeless_rows)


def alarms_by_member(state: ClusterState) -> dict[int, tuple[str, ...]]:
    """Return every alarm that any member reports, by the member that raised it."""
    by_member = grouped(alarm for endpoint in state.endpoints.values() for alarm in endpoint.alarms)
    return {member: tuple(sorted(set(kinds))) for member, kinds in by_member.items()}


def outside_code(state: ClusterState, node: str) -> str | None:
    """Return the code of a node that was left out because its etcd has stayed a cluster of one, or is a proxy."""
    hint = state.hints.get(node)
    return hint.code if hint and hint.code in ("first-identity", "not-a-member") else None


def _why_no_status(node: str, state: ClusterState) -> Coded:
    host = state.hosts.get(node)
    if code := outside_code(state, node):
        return Coded(code, state.why_unseen(node))
    if host is None:
        return Coded("unreachable", state.why_unseen(node))
    if host.unit.frozen:
        return Coded("frozen", "etcd is frozen")
    if host.unit.enabled == "masked" and not host.unit.running:
        return Coded("masked", f"{runner_on(host)} is masked")
    if not host.unit.running:
        result = host.unit.result if host.unit.result not in ("", "success") else host.unit.sub
        activity = host.unit.active
        if host.unit.sub == "auto-restart":
            activity = "restarting" if host.unit.result == "success" else "crashing"
        return Coded("not-running", f"etcd is {activity} ({result})")
    if host.denied:
        return Coded("auth-denied", denial(node, host))
    if host.health.lacks_leader:
        return NO_LEADER
    return Coded("no-response", host.endpoint_error or "etcd does not respond")


def _row(
    cluster: ClusterSpec,
    node: NodeSpec,
    state: ClusterState,
    alarms: Mapping[int, tuple[str, ...]],
    cert_days: int | None,
) -> StatusRow:
    host = state.hosts.get(node.name)
    member = member_of(cluster, state, node)
    role = _role(host, member, has_member_list=bool(state.members))
    if outside_code(state, node.name):
        role = "outside"
    url = member.client_urls[0] if member and member.client_urls else None
    row = StatusRow(node.name, id=None, role=role, cert_days=cert_days, endpoint=url)
    if not (host and (endpoint := host.endpoint)):
        marked_id = host.marker.member_id if host and host.marker else None
        id = member.id if member else marked_id
        error = _why_no_status(node.name, state)
        denied = bool(host and host.denied)
        return replace(row, id=id, alarms=alarms.get(id or 0, ()), error=error, denied=denied)
    return replace(
        row,
        id=endpoint.member_id,
        version=endpoint.version,
        db_size=endpoint.db_size,
        db_in_use=endpoint.db_in_use,
        raft_term=endpoint.raft_term,
        raft_index=endpoint.raft_index,
        applied_lag=max(0, state.commit_index - endpoint.raft_applied),
        alarms=alarms.get(endpoint.member_id, ()),
        error=_complaint(host, endpoint),
        quota=running_quota(node, host),
    )


def _role(host: HostState | None, member: Member | None, *, has_member_list: bool) -> Role:
    if host is None:
        return "unreachable"
    endpoint = host.endpoint
    if has_member_list and member is None:
        return "not a member"
    if member and not member.started and endpoint is None:
        return "unstarted"
    if endpoint and endpoint.leads:
        return "leader"
    if (member and member.learner) or (endpoint and endpoint.learner):
        return "learner"
    return "voter" if member or endpoint else "unknown"


def _complaint(host: HostState, endpoint: Endpoint) -> str:
    """Return the errors that a member reports about itself, except alarms, which have their own column."""
    errors = [*endpoint.complaints]
    if host.members is None and host.members_error:
        errors.append(denial(host.node, host) if host.denied else host.members_error)
    return Coded("etcd-error", "; ".join(errors)) if errors else ""


def _nodeless_row(member: Member, alarms: Mapping[int, tuple[str, ...]]) -> StatusRow:
    role: Role = "learner" if member.learner else "voter"
    error = (
        f"{member.name or 'a member without a name'} at {' '.join(member.peer_urls)} is not in the inventory"
    )
    return StatusRow(
        node=None,
        id=member.id,
        role=role if member.started else "unstarted",
        alarms=alarms.get(member.id, ()),
        error=Coded("not-in-inventory", error),
    )
