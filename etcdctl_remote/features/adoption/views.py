"""What `adopt` found on the hosts: its text and its document."""

from ...console.terminal.tables import Cell, Table
from .write_inventory import FoundCluster


def survey_table(survey: FoundCluster, *, written: bool) -> Table:
    """Show one row for each member, then the notes, then the next step. `written`: whether the inventory was written."""
    cluster = survey.cluster
    rows = tuple(
        (
            name,
            cluster.node(name).host,
            member.unit,
            member.user,
            member.program,
            member.config_file or " ".join(member.environment_files()) or "the unit",
            member.flags["data-dir"],
        )
        for name, member in survey.members.items()
    )
    uses_tls = {"clients": not cluster.tls.plain_clients, "peers": not cluster.tls.plain_peers}
    tls_ports = [port for port in uses_tls if uses_tls[port]]
    tls = f"TLS for {' and '.join(tls_ports)}" if tls_ports else "no TLS"
    head = f"{cluster.name}: etcd {cluster.version}, {len(rows)} healthy, {tls}"
    closing = (
        f"{cluster.source} written. Review it. Next: `adopt`"
        if written
        else f"dry run: {cluster.source} would be\n{survey.text}"
    )
    return Table(
        ("MEMBER", "HOST", "UNIT", "USER", "PROGRAM", "SETTINGS", "DATA"),
        rows,
        before=(Cell(head, "bold"),),
        after=(*(Cell(note, "yellow") for note in survey.notes), *map(Cell, closing.splitlines())),
        optional=("PROGRAM", "HOST"),
    )


def survey_document(survey: FoundCluster, *, written: bool) -> dict[str, object]:
    """Return the JSON shape of the first run of `adopt`, which only looks at the hosts and writes the inventory."""
    return {
        "inventory": str(survey.cluster.source) if written else None,
        "cluster": survey.cluster.name,
        "version": str(survey.cluster.version),
        "members": [
            {
                "node": name,
                "unit": member.unit,
                "user": member.user,
                "program": member.program,
                "data": member.flags["data-dir"],
                "ca_keys": list(member.ca_keys),
            }
            for name, member in survey.members.items()
        ],
        "notes": list(survey.notes),
    }
