"""What `adopt` found on the hosts: its text and its document."""

from __future__ import annotations

from ...operations.adoption.look import FoundCluster
from ...operations.adoption.running_etcd import RunningEtcd
from ..terminal.tables import Cell, Table


def survey_table(found: FoundCluster, *, written: bool) -> Table:
    """Show one row for each member, then what to know, then what to do."""
    cluster = found.cluster
    rows = tuple(
        (
            name,
            cluster.node(name).host,
            each.unit,
            each.user,
            each.program,
            _settings_from(each),
            each.flags["data-dir"],
        )
        for name, each in found.members.items()
    )
    tls = " and ".join(
        port
        for port, off in (("clients", cluster.tls.plain_clients), ("peers", cluster.tls.plain_peers))
        if not off
    )
    head = f"{cluster.name}: etcd {cluster.version}, {len(rows)} healthy, {f'TLS for {tls}' if tls else 'no TLS'}"
    last = (
        f"{cluster.source} written. Review it. Next: `adopt`"
        if written
        else f"dry run: {cluster.source} would be\n{found.text}"
    )
    return Table(
        ("MEMBER", "HOST", "UNIT", "USER", "PROGRAM", "SETTINGS", "DATA"),
        rows,
        before=(Cell(head, "bold"),),
        after=(*(Cell(note, "yellow") for note in found.notes), *map(Cell, last.splitlines())),
        optional=("PROGRAM", "HOST"),
    )


def _settings_from(found: RunningEtcd) -> str:
    return found.config_file or " ".join(found.environment_files()) or "the unit"


def survey_document(found: FoundCluster, *, written: bool) -> dict[str, object]:
    """Return the same as JSON."""
    return {
        "inventory": str(found.cluster.source) if written else None,
        "cluster": found.cluster.name,
        "version": str(found.cluster.version),
        "members": [
            {
                "node": name,
                "unit": each.unit,
                "user": each.user,
                "program": each.program,
                "data": each.flags["data-dir"],
                "ca_keys": list(each.ca_keys),
            }
            for name, each in found.members.items()
        ],
        "notes": list(found.notes),
    }
