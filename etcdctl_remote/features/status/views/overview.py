"""`overview`: one row for each cluster, printed as soon as the cluster has answered."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from ....console.terminal.clean import one_line
from ....console.terminal.lines import cell_width, wrap_line
from ....console.terminal.style import Paint
from ....console.terminal.tables import GAP, MIN_WRAP_WIDTH, Cell
from ....values.quantities import age
from ...backups.views.known import age_of, backup_fields
from ..overview import Summary
from ..report import Status
from .reports import STATE_COLOURS, days_cell, quota_cell, status_document

HEADINGS = ("INVENTORY", "STATE   ", "MEMBERS", "VERSION", "QUOTA", "CERT DAYS", "BACKUP")
"""Each heading sets the width of its column, because a row is printed before the later rows are known."""
FIGURES_WIDTH = 56
"""The width on the screen of all columns after the first, if the backup's age has its longest form."""


@dataclass(frozen=True)
class OverviewRow:
    """A cluster's row; without a `summary`, the headings."""

    inventories: Sequence[Path]  # of all rows: the longest sets the first column's width
    summary: Summary | None = None

    def text(self, paint: Paint, width: int | None = None) -> str:
        """Render the row. If the terminal is too narrow, the path goes above it and the advice below it."""
        name, *cells = _cells(self.summary) if self.summary else [Cell(title, "bold") for title in HEADINGS]
        row = GAP.join(
            paint(one_line(cell.text).ljust(len(heading)), cell.style)
            for cell, heading in zip(cells, HEADINGS[1:], strict=True)
        )
        longest = max(len(HEADINGS[0]), *(len(str(path)) for path in self.inventories))
        if width and longest + len(GAP) + FIGURES_WIDTH > width:
            return f"{paint(one_line(name.text), name.style)}\n{self._with_advice(GAP + row, paint, width)}"
        padded_name = paint(one_line(name.text).ljust(longest), name.style)
        return self._with_advice(padded_name + GAP + row, paint, width)

    def _with_advice(self, row: str, paint: Paint, width: int | None) -> str:
        advice = one_line(_advice(self.summary)) if self.summary else ""
        if advice and width and width - cell_width(row) < max(MIN_WRAP_WIDTH, len(advice) + len(GAP)):
            advice_lines = wrap_line(f"  → {advice}", width, indent=4)
            return "\n".join([row, *(paint(line, "yellow") for line in advice_lines)])
        return f"{row}{GAP}{paint(advice, 'yellow')}".rstrip()


def _cells(summary: Summary) -> list[Cell]:
    name = Cell(str(summary.inventory))
    status = summary.status
    if status is None:
        return [name, Cell("unknown", "red"), *[Cell("-")] * 5]  # a dash in each further column
    backups = summary.backups
    members = sum(row.role != "not a member" for row in status.members)
    if summary.known:
        backup = Cell(age(age_of(summary.known[0], summary.at)), "" if backups and backups.ok else "yellow")
    else:
        backup = Cell("none" if backups and not backups.store_errors else "?", "yellow")
    return [
        name,
        Cell(status.state, STATE_COLOURS[status.state]),
        Cell(f"{max(0, members - len(status.unhealthy))} of {members}"),  # the healthy ones
        Cell(status.version or "-"),
        quota_cell(_quota_used(status)),
        days_cell(
            _certificate_days(status), expiring=any(map(status.has_expiring_certificate, status.members))
        ),
        backup,
    ]


def _advice(summary: Summary) -> str:
    if summary.problem:
        return "; ".join(filter(None, (summary.problem.message, summary.problem.hint)))
    is_untested = summary.known and not summary.known[0].drilled
    remarks = ["the backup is not drilled"] if is_untested else []
    return "; ".join((*remarks, *(summary.status.advice[:1] if summary.status else ())))


def _quota_used(status: Status) -> float | None:
    return max((row.db_size / row.quota for row in status.members if row.db_size and row.quota), default=None)


def _certificate_days(status: Status) -> int | None:
    return min((row.cert_days for row in status.members if row.cert_days is not None), default=None)


def document(summary: Summary) -> dict[str, object]:
    """Return the JSON shape of one cluster. Its field `status` holds the document of the task `status`."""
    return {
        "inventory": str(summary.inventory),
        "exit": summary.exit_code,
        "status": status_document(summary.status) if summary.status else None,
        **backup_fields(summary.known, summary.at),
        "error": summary.problem.message if summary.problem else None,
        "error_code": summary.problem.code if summary.problem else None,
    }
