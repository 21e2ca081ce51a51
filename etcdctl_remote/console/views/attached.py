"""What `attach` found on the hosts: its text and its document."""

from __future__ import annotations

from ...desired.inventory.model import NodeSpec
from ...desired.inventory.ssh_target import SshTarget
from ...operations.attach.attach import AttachResult
from ..terminal.tables import Cell, Table


def table(attached: AttachResult) -> Table:
    """Show one row for each host, then what to know, then what to do."""
    cluster = attached.cluster
    rows = tuple(tuple(value or "-" for value in _facts(attached, node).values()) for node in cluster.nodes)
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
    """Return the JSON shape of `attach`."""
    cluster = attached.cluster
    return {
        "inventory": str(cluster.source),
        "cluster": cluster.name,
        "cluster_id": None if cluster.cluster_id is None else f"{cluster.cluster_id:x}",
        "version": str(cluster.version),
        "members": [_facts(attached, node) for node in cluster.nodes],
        "notes": list(attached.notes),
    }


def _facts(attached: AttachResult, node: NodeSpec) -> dict[str, str | None]:
    endpoint = SshTarget.of(node).endpoint
    host = attached.state.hosts.get(endpoint)
    member = attached.members.get(endpoint)
    if not host or host.may_serve_unasked:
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
