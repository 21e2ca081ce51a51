"""What `attach` found on the hosts: its text and its document."""

from ...console.terminal.tables import Cell, Table
from ...desired.inventory.model import NodeSpec
from ...desired.inventory.ssh_target import SshTarget
from .attach import AttachResult


def table(attached: AttachResult) -> Table:
    """Show one row for each host, then the notes, then the next step."""
    cluster = attached.cluster
    members = (_member_fields(attached, node) for node in cluster.nodes)
    rows = tuple(tuple(value or "-" for value in member.values()) for member in members)
    next_tasks = "`status`" if cluster.cluster_id is None else "`status`, `backup`"
    closing = f"{cluster.source} written. No host was changed. Next: {next_tasks}"
    identity = "no cluster ID yet" if cluster.cluster_id is None else f"cluster {cluster.cluster_id:x}"
    return Table(
        ("NODE", "HOST", "STATE", "RUN BY", "DATA"),
        rows,
        before=(Cell(f"{cluster.name}: etcd {cluster.version}, {identity}", "bold"),),
        after=(*(Cell(note, "yellow") for note in attached.notes), Cell(closing)),
        optional=("HOST",),
    )


def document(attached: AttachResult) -> dict[str, object]:
    cluster = attached.cluster
    return {
        "inventory": str(cluster.source),
        "cluster": cluster.name,
        "cluster_id": None if cluster.cluster_id is None else f"{cluster.cluster_id:x}",
        "version": str(cluster.version),
        "members": [_member_fields(attached, node) for node in cluster.nodes],
        "notes": list(attached.notes),
    }


def _member_fields(attached: AttachResult, node: NodeSpec) -> dict[str, str | None]:
    """Return a member's JSON. Its values, in this order, are also the columns of the table."""
    endpoint = SshTarget.of(node).endpoint
    host = attached.state.hosts.get(endpoint)
    member = attached.members.get(endpoint)
    if not host or host.may_be_serving:  # the member could not be asked, and may be serving
        state = "unknown"
    elif host.health.ok:
        state = "serving"
    else:
        state = "not serving" if host.unit.running else "down"
    return {
        "node": node.name,
        "host": node.host,
        "state": state,
        "run_by": str(member.etcd.runner) if member else None,
        "data": member.data if member else None,
    }
