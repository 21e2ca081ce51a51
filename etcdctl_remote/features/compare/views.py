"""`compare`: which members hold the same data, and the first keys that differ. It never shows a value."""

from collections.abc import Iterator

from ...console.terminal.tables import Cell, Table
from ...values import untrusted
from .comparison import Comparison, advise


def table(comparison: Comparison) -> Table:
    """Show one row for each member, then the verdict."""
    details = {**comparison.evidence, **comparison.skipped}  # by node: what it was judged by, or why not
    rows = tuple((name, _verdict(comparison, name), details[name]) for name in sorted(details))
    return Table(("NODE", "DATA", "SEEN"), rows, after=tuple(_conclusion(comparison)))


def _verdict(comparison: Comparison, name: str) -> Cell:
    if name in comparison.skipped or len(comparison.compared) < 2:
        return Cell("not compared", "yellow")
    if name in comparison.majority or not comparison.has_mismatch:
        return Cell("agrees", "green")
    return Cell("differs" if comparison.majority else "disputed", "red")


def _conclusion(comparison: Comparison) -> Iterator[Cell]:
    if comparison.ok:
        yield Cell(comparison.summary, "green")
    else:
        yield Cell(comparison.summary, "red" if comparison.has_mismatch else "yellow")
    for name, keys in comparison.keys.items():  # one node of each group that differs from the largest
        pair = f"{_reference_member(comparison)} and {name}"
        if keys:
            yield Cell(f"the first keys that differ between {pair}:")
        else:
            yield Cell(f"only the hashes of {pair} differ")
        for difference in keys:
            missing_on = difference.missing_on
            how = f"is missing on {missing_on}" if missing_on else "has different contents"
            yield Cell(f"  {untrusted.key(difference.key)}: revision {difference.revision} {how}")
    if advice := _advice(comparison):
        yield Cell(f"→ {advice}")


def _advice(comparison: Comparison) -> str | None:
    if comparison.has_mismatch:
        return advise(comparison)
    if comparison.ok:
        return None
    return "not every member was compared in full: see `status`, then run `compare` again"


def _reference_member(comparison: Comparison) -> str:
    largest_agreeing_group = comparison.groups[0]
    return largest_agreeing_group[0]


def document(comparison: Comparison) -> dict[str, object]:
    return {
        "cluster": comparison.cluster,
        "ok": comparison.ok,
        "revision": comparison.revision or None,
        "groups": [sorted(group) for group in comparison.groups],
        "majority": sorted(comparison.majority),
        "odd": list(comparison.minority),
        "not_compared": dict(comparison.skipped),
        "differences": [
            {
                "between": [_reference_member(comparison), name],
                "key": untrusted.key(difference.key),
                "revision": difference.revision,
                "missing_on": difference.missing_on or None,
            }
            for name, keys in comparison.keys.items()
            for difference in keys
        ],
        "hint": _advice(comparison),
    }
