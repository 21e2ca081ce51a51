"""`alarms`: its table and its document."""

from ...console.terminal.tables import Cell, Table
from .alarms import Alarms

HEADINGS = ("NODE", "MEMBER ID", "ALARM", "WHAT TO DO")


def alarms_table(alarms: Alarms) -> Table:
    rows = tuple(
        (
            alarm.node or "-",
            f"{alarm.member:x}" if alarm.member else "-",
            Cell(alarm.kind, "red"),
            Cell(alarm.advice, "yellow"),
        )
        for alarm in alarms.active
    )
    after = () if rows else (Cell("no alarm is active", "green"),)
    if not alarms.known:
        after = (Cell("the alarms are unknown: no member responds; see `status`", "red"),)
    return Table(HEADINGS, rows, after=after)


def alarms_document(alarms: Alarms) -> dict[str, object]:
    """Return the JSON shape of `alarms`; ids are hex strings."""
    return {
        "cluster": alarms.cluster,
        "told": alarms.known,  # whether any member responded
        "alarms": [
            {
                "node": alarm.node,
                "id": f"{alarm.member:x}" if alarm.member else None,
                "alarm": alarm.kind,
                "fix": alarm.advice,
            }
            for alarm in alarms.active
        ],
    }
