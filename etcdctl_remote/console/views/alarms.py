"""`alarms`: its table and its document."""

from __future__ import annotations

from ...operations.status.alarms import Alarms
from ..terminal.tables import Cell, Table

HEADINGS = ("NODE", "MEMBER ID", "ALARM", "WHAT TO DO")


def alarms_table(found: Alarms) -> Table:
    """Show one row an alarm."""
    rows = tuple(
        (
            each.node or "-",
            f"{each.member:x}" if each.member else "-",
            Cell(each.kind, "red"),
            Cell(each.fix, "yellow"),
        )
        for each in found.standing
    )
    after = () if rows else (Cell("no alarm is active", "green"),)
    unknown = Cell("the alarms are unknown: no member responds; see `status`", "red")
    return Table(HEADINGS, rows, after=after if found.known else (unknown,))


def alarms_document(found: Alarms) -> dict[str, object]:
    """Return the JSON shape of `alarms`; ids are hex strings."""
    return {
        "cluster": found.cluster,
        "told": found.known,
        "alarms": [
            {
                "node": each.node,
                "id": f"{each.member:x}" if each.member else None,
                "alarm": each.kind,
                "fix": each.fix,
            }
            for each in found.standing
        ],
    }
