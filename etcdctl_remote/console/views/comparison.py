"""`compare`: which members hold the same data, and the first keys that differ. It never shows a value."""

from __future__ import annotations

from collections.abc import Iterator

from ...operations.compare.comparison import Comparison, advise
from ...values import untrusted
from ..terminal.tables import Cell, Table


def table(found: Comparison) -> Table:
    """Show one row for each member, then the verdict."""
    seen = {**found.seen, **found.skipped}
    rows = tuple((name, _verdict(found, name), seen[name]) for name in sorted(seen))
    return Table(("NODE", "DATA", "SEEN"), rows, after=tuple(_conclusion(found)))


def _verdict(found: Comparison, name: str) -> Cell:
    if name in found.skipped or len(found.compared) < 2:
        return Cell("not compared", "yellow")
    if name in found.majority or not found.differs:
        return Cell("agrees", "green")
    return Cell("differs" if found.majority else "disputed", "red")


def _conclusion(found: Comparison) -> Iterator[Cell]:
    yield Cell(found.summary, "green" if found.ok else "red" if found.differs else "yellow")
    for name, keys in found.keys.items():
        pair = f"{found.groups[0][0]} and {name}"
        yield Cell(
            f"the first keys that differ between {pair}:" if keys else f"only the hashes of {pair} differ"
        )
        for each in keys:
            how = f"is missing on {each.missing_on}" if each.missing_on else "has different contents"
            yield Cell(f"  {untrusted.key(each.key)}: revision {each.revision} {how}")
    if advice := _advice(found):
        yield Cell(f"→ {advice}")


def _advice(found: Comparison) -> str | None:
    if found.differs:
        return advise(found)
    return (
        None if found.ok else "not every member was compared in full: see `status`, then run `compare` again"
    )


def document(found: Comparison) -> dict[str, object]:
    """Return the same for scripts."""
    return {
        "cluster": found.cluster,
        "ok": found.ok,
        "revision": found.revision or None,
        "groups": [sorted(group) for group in found.groups],
        "majority": sorted(found.majority),
        "odd": list(found.odd),
        "not_compared": dict(found.skipped),
        "differences": [
            {
                "between": [found.groups[0][0], name],
                "key": untrusted.key(each.key),
                "revision": each.revision,
                "missing_on": each.missing_on or None,
            }
            for name, keys in found.keys.items()
            for each in keys
        ],
        "hint": _advice(found),
    }
