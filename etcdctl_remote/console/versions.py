"""`versions`: its text and its document."""

from __future__ import annotations

from ..operations.status.versions import Versions
from .tables import Cell, Table


def versions_table(found: Versions) -> Table:
    """Show one row for each node, then the advisories, then what to do."""
    newest = ", ".join(map(str, found.newest))
    rows: list[tuple[Cell | str, ...]] = []
    for node in found.nodes:
        same = node.runs == found.wanted
        rows.append(
            (
                node.name,
                Cell(str(node.runs or node.odd or "-"), "" if same else "yellow"),
                str(found.wanted),
                Cell(node.error, "red"),
            )
        )
    after = [
        Cell(
            f"{hit.advisory.name}: {hit.advisory.what} ({', '.join(hit.nodes)}; "
            f"{f'fixed in {hit.fixed}' if hit.fixed else 'no fix'}; {hit.advisory.source})",
            "red" if hit.advisory.security else "yellow",
        )
        for hit in found.hits
    ]
    if not found.hits and not any(node.odd for node in found.nodes):
        after.append(Cell("no advisory in the built-in list affects this cluster", "green"))
    return Table(
        ("NODE", "RUNNING", "INVENTORY", "ERROR"),
        tuple(rows),
        before=(Cell(f"{found.cluster}; newest known patch of each minor version: {newest}", "bold"),),
        after=(*after, *(Cell(f"→ {line}", "yellow") for line in found.way)),
    )


def versions_document(found: Versions) -> dict[str, object]:
    """Put all of it into one document."""
    return {
        "cluster": found.cluster,
        "wanted": str(found.wanted),
        "nodes": [
            {"node": node.name, "runs": str(node.runs or node.odd) or None, "error": node.error}
            for node in found.nodes
        ],
        "newest": {version.line: str(version) for version in found.newest},
        "advisories": [
            {
                "name": hit.advisory.name,
                "what": hit.advisory.what,
                "security": hit.advisory.security,
                "nodes": list(hit.nodes),
                "ranges": [list(pair) for pair in hit.advisory.ranges],
                "fixed": list(hit.advisory.fixed),
                "nearest": hit.fixed or None,
                "source": hit.advisory.source,
            }
            for hit in found.hits
        ],
        "way_out": list(found.way),
    }
