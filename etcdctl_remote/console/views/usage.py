"""`usage`: the parts of a database with their fixes, a tree of prefixes, and single keys."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from ...observed.data.wal_size import advise_shrinking
from ...observed.diagnosis.remedies import OURS, Wording
from ...operations.diagnose.usage import Share, Usage
from ...operations.rollout.canary import PREFIX
from ...values import untrusted
from ...values.quantities import size
from ..terminal.style import Paint
from ..terminal.tables import Cell, Table

BAR = 12
SHARE = 0.25
"""Of the file, from which a part gets advice."""
NAME = 44
"""Bytes of a name that a table shows."""


@dataclass(frozen=True)
class UsageView:
    """`title` says whose database it is. Only that of a `live` cluster gets advice."""

    title: str
    usage: Usage
    live: bool = True
    wording: Wording = OURS

    def text(self, paint: Paint, width: int | None = None) -> str:
        found = self.usage
        advice = "\n".join(f"→ {line}" for line in _advice(found, self.wording)) if self.live else ""
        tables = (
            Table(("PART", ">SIZE", ""), tuple(_parts(found)), (Cell(self._head, "bold"),)),
            Table(("PREFIX", ">KEYS", ">LIVE", ">HISTORY", ""), tuple(_branch(found.tree, found.tree, 0))),
            _keys("LARGEST KEYS", found.largest),
            _keys("MOST REWRITTEN", found.rewritten),
        )
        return "\n\n".join(
            filter(
                None, (*(table.text(paint, width) for table in tables if table.rows), _canary(found), advice)
            )
        )

    @property
    def _head(self) -> str:
        wal = f"; its write-ahead log takes another {size(self.usage.wal.size)}" if self.usage.wal else ""
        return f"{self.title}: {size(self.usage.size)}{wal}"


def _parts(found: Usage) -> Iterator[tuple[Cell | str, ...]]:
    parts = {
        "live keys": found.live,
        "history": found.history,
        "free pages": found.free,
        "etcd's own": found.other,
    }
    return ((name, size(count), _bar(count, 0, found.size)) for name, count in parts.items())


def _canary(found: Usage) -> str:
    """Explain our own keys if a table shows them. They are most of a new database."""
    shown = (found.tree, *found.tree.below, *found.largest, *found.rewritten)
    ours = PREFIX.removesuffix("canary/").encode()
    if not any(share.size and share.name.startswith(ours) for share in shown):
        return ""
    return (
        f"{PREFIX} holds the test keys that this program writes during a change, to measure what applications "
        "see. They are deleted afterwards, and count as history until the next compaction."
    )


def _advice(found: Usage, wording: Wording) -> Iterator[str]:
    much = max(SHARE * found.size, 1 << 20)
    if found.live >= much:
        yield "live keys: delete those that you do not need; they then count as history"
    if found.history >= much:
        yield f"history: `compact --revision {found.revision}` turns it into free pages; deleted keys are then gone for good"
    if found.free >= much:
        yield f"free pages: `defrag --size 1 --free {100 * SHARE:.0f}` returns them to the disk"
    if found.wal and found.wal.outgrows(found.size):
        yield f"write-ahead log: {advise_shrinking(wording)}"


def _branch(share: Share, root: Share, level: int, above: bytes = b"") -> Iterator[tuple[Cell | str, ...]]:
    """A prefix, those below it, and one row for what they leave."""
    name = untrusted.key(share.name.removeprefix(above), NAME) or "all"
    yield _row("· " * level + name, share.keys, share.live, share.history, root)
    for each in share.below:
        yield from _branch(each, root, level + 1, share.name)
    parts = ("keys", "live", "history")
    keys, live, history = (
        getattr(share, part) - sum(getattr(e, part) for e in share.below) for part in parts
    )
    if share.below and live + history:
        yield _row("· " * (level + 1) + "the rest", keys, live, history, root)


def _row(name: str, keys: int, live: int, history: int, root: Share) -> tuple[Cell | str, ...]:
    return name, f"{keys:,}", size(live), size(history), _bar(live, history, root.size)


def _bar(live: int, history: int, whole: int) -> Cell:
    full, both = (round(BAR * count / max(whole, 1)) for count in (live, live + history))
    return Cell("█" * full + "░" * (both - full), "cyan")


def _keys(heading: str, keys: Iterable[Share]) -> Table:
    rows = (
        (size(key.live), size(key.history), f"{key.writes:,}", str(key.last), untrusted.key(key.name))
        for key in keys
    )
    return Table(
        (">LIVE", ">HISTORY", ">REVISIONS", ">LAST", heading), tuple(rows), optional=(">LAST", ">HISTORY")
    )


def document(found: Usage) -> dict[str, object]:
    """Return the JSON shape of `usage`. Sizes are bytes, and names are written as on the screen."""
    return {
        **{part: getattr(found, part) for part in ("size", "live", "history", "free", "other", "revision")},
        "wal": found.wal.size if found.wal else None,
        "tree": _share(found.tree),
        "largest": list(map(_share, found.largest)),
        "rewritten": list(map(_share, found.rewritten)),
    }


def _share(share: Share) -> dict[str, object]:
    return {
        "name": untrusted.key(share.name, len(share.name)),
        "keys": share.keys,
        "live": share.live,
        "history": share.history,
        "revisions": share.writes,
        "last_revision": share.last or None,
        "below": list(map(_share, share.below)),
    }
