"""The copies of a cluster's data: their table and their JSON.

A *copy* is a member's data or a backup. A *history* is a set of copies that descend from each other. `ranking.candidates`
are the histories that may be the cluster's last one; if there are several, `ranking.best` is None and the operator chooses.
A copy labelled `AFTER_LOSS` is never marked as the best: it comes from members that serve although they lost the data.
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from string import ascii_uppercase

from ...observed.data.copies import AFTER_LOSS, CopyHistory, CopyRanking, DataCopy
from ...values.quantities import age
from ..terminal.tables import Cell, Table

HEADINGS = ("COPY", "HISTORY", ">REVISION", ">AGE", "CONDITION", "")
MAX_BACKUPS_PER_HISTORY = 3


def copies_table(ranking: CopyRanking) -> Table:
    """Show the copies, the best first. If there are several histories, each gets a letter and its own best copy."""
    rows = [
        _row(ranking, history, copy, number)
        for number, history in enumerate(ranking.histories)
        for copy in _listed_copies(history)
    ]
    after = []
    if len(ranking.histories) > 1:
        after.append(Cell("Copies of different histories cannot be compared by their revisions.", "dim"))
    if hidden := len(ranking.copies) - len(rows):
        after.append(Cell(f"Older copies that are not shown: {hidden}.", "dim"))
    return Table(HEADINGS, tuple(rows), after=tuple(after), optional=(">AGE",))


def _listed_copies(history: CopyHistory) -> Iterator[DataCopy]:
    newest_backups = [copy for copy in history.copies if not copy.is_member][:MAX_BACKUPS_PER_HISTORY]
    return (copy for copy in history.copies if copy.is_member or copy in newest_backups)


def _row(ranking: CopyRanking, history: CopyHistory, copy: DataCopy, number: int) -> tuple[Cell | str, ...]:
    letter = ascii_uppercase[number % len(ascii_uppercase)] if len(ranking.histories) > 1 else ""
    mark = ""
    if copy is history.best and history in ranking.candidates and copy.history_label != AFTER_LOSS:
        mark = "best" if ranking.best else f"best of {letter}"
    return (
        copy.name,
        letter,
        "?" if copy.revision is None else str(copy.revision),
        age(datetime.now(UTC) - copy.written) if copy.written else "?",
        Cell(copy.condition, "" if copy.usable else "red"),
        Cell(mark, "green"),
    )


def copies_document(ranking: CopyRanking) -> list[dict[str, object]]:
    """Return the JSON shape: `history` counts from 1, and `best` is false everywhere if the operator must choose."""
    return [
        {
            "name": copy.name,
            "kind": copy.kind.value,
            "history": number,
            "revision": copy.revision,
            "written_at": copy.written.isoformat(timespec="seconds") if copy.written else None,
            "condition": copy.condition,
            "usable": copy.usable,
            "best": copy is ranking.best and copy.history_label != AFTER_LOSS,
        }
        for number, history in enumerate(ranking.histories, 1)
        for copy in history.copies
    ]
