"""`overview`: one row for each cluster, printed as soon as that has answered."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from ...observed.data.quota import NEARLY
from ...observed.report import Status
from ...operations.status.overview import Summary
from ...values.quantities import age
from ..terminal.clean import one_line
from ..terminal.lines import visible, wrapped
from ..terminal.style import Paint
from ..terminal.tables import GAP, NARROWEST, Cell
from .reports import STATE_COLOURS, status_document

HEADINGS = ("INVENTORY", "STATE   ", "MEMBERS", "VERSION", "QUOTA", "CERT DAYS", "BACKUP")
"""Each is as wide as its column, which cannot wait for the last row."""
FIGURES = 56
"""Cells for all columns after the first, with the longest age of a backup."""


@dataclass(frozen=True)
class OverviewRow:
    """A cluster's row; without a `summary`, the headings."""

    inventories: Sequence[Path]
    summary: Summary | None = None

    def text(self, paint: Paint, width: int | None = None) -> str:
        """Render. A long path goes above the row, and the advice below it, if there is no room beside it."""
        name, *cells = _cells(self.summary) if self.summary else [Cell(each, "bold") for each in HEADINGS]
        row = GAP.join(
            paint(one_line(cell.text).ljust(len(heading)), cell.style)
            for cell, heading in zip(cells, HEADINGS[1:], strict=True)
        )
        longest = max(len(HEADINGS[0]), *(len(str(each)) for each in self.inventories))
        if width and longest + len(GAP) + FIGURES > width:
            return f"{paint(one_line(name.text), name.style)}\n{self._with_advice(GAP + row, paint, width)}"
        return self._with_advice(
            paint(one_line(name.text).ljust(longest), name.style) + GAP + row, paint, width
        )

    def _with_advice(self, row: str, paint: Paint, width: int | None) -> str:
        advice = one_line(_advice(self.summary)) if self.summary else ""
        if advice and width and width - visible(row) < max(NARROWEST, len(advice) + len(GAP)):
            return "\n".join([row, *(paint(line, "yellow") for line in wrapped(f"  → {advice}", width, 4))])
        return f"{row}{GAP}{paint(advice, 'yellow')}".rstrip()


def _cells(one: Summary) -> list[Cell]:
    name = Cell(str(one.inventory))
    status = one.status
    if status is None:
        return [name, Cell("unknown", "red"), *[Cell("-")] * 5]
    used = _quota_used(status)
    days = _certificate_days(status)
    backups = one.backups
    members = sum(row.role != "not a member" for row in status.members)
    if backups and backups.age is not None:
        backup = Cell(age(backups.age), "" if backups.ok else "yellow")
    else:
        backup = Cell("none" if backups and not backups.silent else "?", "yellow")
    return [
        name,
        Cell(status.state, STATE_COLOURS[status.state]),
        Cell(f"{max(0, members - len(status.unhealthy))} of {members}"),
        Cell(status.version or "-"),
        Cell("-") if used is None else Cell(f"{used:.0%}", "red" if used >= NEARLY else ""),
        Cell("-") if days is None else Cell(str(days), "red" if days < 30 else ""),
        backup,
    ]


def _advice(one: Summary) -> str:
    if one.problem:
        return "; ".join(filter(None, (one.problem.message, one.problem.hint)))
    return one.status.advice[0] if one.status and one.status.advice else ""


def _quota_used(status: Status) -> float | None:
    return max((row.db_size / row.quota for row in status.members if row.db_size and row.quota), default=None)


def _certificate_days(status: Status) -> int | None:
    return min((row.cert_days for row in status.members if row.cert_days is not None), default=None)


def document(one: Summary) -> dict[str, object]:
    """Return the JSON shape of one cluster. `status` is that task's document."""
    backup = one.backups.age if one.backups else None
    return {
        "inventory": str(one.inventory),
        "exit": one.exit_code,
        "status": status_document(one.status) if one.status else None,
        "backup_age_seconds": None if backup is None else int(backup.total_seconds()),
        "error": one.problem.message if one.problem else None,
        "error_code": one.problem.code if one.problem else None,
    }
