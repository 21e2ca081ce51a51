"""`usage`: the parts of a database with their fixes, a tree of prefixes, and single keys.

A `Share` is the space of one key or one prefix: `live` bytes for the current values, and `history` for older revisions.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from ....console.terminal.style import Paint
from ....console.terminal.tables import Cell, Table
from ....desired.layout import CANARY_KEYS
from ....observed.diagnosis.remedies import OURS, Remedy, Wording
from ....values import untrusted
from ....values.quantities import size
from ..usage import Share, Usage

BAR_WIDTH = 12
ADVICE_SHARE = 0.25  # a part gets advice if it takes at least this share of the file
MAX_SHOWN_NAME_BYTES = 44


@dataclass(frozen=True)
class UsageView:
    """The usage of one database, which `title` names. Advice is shown only for a `live` cluster, not for a backup."""

    title: str
    usage: Usage
    live: bool = True
    wording: Wording = OURS  # words the advice for a managed or for an attached cluster
    retention: str = ""  # the member's `auto-compaction-retention`

    def text(self, paint: Paint, width: int | None = None) -> str:
        usage = self.usage
        advice = (
            "\n".join(f"→ {line}" for line in _advice(usage, self.wording, self.retention))
            if self.live
            else ""
        )
        parts = Table(("PART", ">SIZE", ""), tuple(_part_rows(usage)), before=(Cell(self._head, "bold"),))
        tables = (
            parts,
            _prefix_table(usage.tree),
            _key_table("LARGEST KEYS", usage.largest),
            _key_table("MOST REWRITTEN", usage.rewritten),
        )
        sections = [table.text(paint, width) for table in tables if table.rows]
        return "\n\n".join(filter(None, (*sections, _canary_note(usage), advice)))

    @property
    def _head(self) -> str:
        wal = f"; its write-ahead log takes another {size(self.usage.wal.size)}" if self.usage.wal else ""
        return f"{self.title}: {size(self.usage.size)}{wal}"


def _part_rows(usage: Usage) -> Iterator[tuple[Cell | str, ...]]:
    parts = {
        "live keys": usage.live,
        "history": usage.history,
        "free pages": usage.free,
        "etcd's own": usage.other,
    }
    return ((name, size(count), _bar(count, history=0, whole=usage.size)) for name, count in parts.items())


def _canary_note(usage: Usage) -> str:
    """Explain our own test keys (the canary's) if a table shows their prefix. They make up most of a new database."""
    shown_shares = (usage.tree, *usage.tree.below, *usage.largest, *usage.rewritten)
    our_prefix = CANARY_KEYS.removesuffix("canary/").encode()
    if not any(share.size and share.name.startswith(our_prefix) for share in shown_shares):
        return ""
    return (
        f"{CANARY_KEYS} holds the test keys that this program writes during a change, to measure what applications "
        "see. They are deleted afterwards, and count as history until the next compaction."
    )


def _advice(usage: Usage, wording: Wording, retention: str) -> Iterator[str]:
    threshold = max(ADVICE_SHARE * usage.size, 1 << 20)  # no advice for less than 1 MiB
    if usage.live >= threshold:
        yield "live keys: delete those that you do not need; they then count as history"
    if usage.history >= threshold:
        yield f"history: `compact --revision {usage.revision}` turns it into free pages; deleted keys are then gone for good"
        if retention in ("", "0"):
            enable = wording.say(Remedy.SET, settings="auto-compaction-retention: 1h")
            yield f"etcd's automatic compaction is off. Unless a client compacts, as Kubernetes does, {enable}"
    if usage.free >= threshold:
        yield f"free pages: `defrag --size 1 --free {100 * ADVICE_SHARE:.0f}` returns them to the disk"
    if usage.wal and usage.wal.outgrows(usage.size):
        yield f"write-ahead log: {usage.wal.advise_shrinking(wording)}"


def _prefix_table(tree: Share) -> Table:
    headings = ("PREFIX", ">KEYS", ">LIVE", ">HISTORY", "")
    return Table(headings, tuple(_tree_rows(tree, root=tree, level=0)), optional=("",), paths="PREFIX")


def _tree_rows(share: Share, root: Share, level: int, above: bytes = b"") -> Iterator[tuple[Cell | str, ...]]:
    """Yield the row of a prefix, those of the prefixes below it, and one for its other keys. `above` is its parent."""
    name = untrusted.key(share.name.removeprefix(above), MAX_SHOWN_NAME_BYTES) or "all"
    yield _row("· " * level + name, share.keys, share.live, share.history, root)
    for child in share.below:
        yield from _tree_rows(child, root, level + 1, share.name)
    keys = share.keys - sum(child.keys for child in share.below)
    live = share.live - sum(child.live for child in share.below)
    history = share.history - sum(child.history for child in share.below)
    if share.below and live + history:
        yield _row("· " * (level + 1) + "the rest", keys, live, history, root)


def _row(name: str, keys: int, live: int, history: int, root: Share) -> tuple[Cell | str, ...]:
    return name, f"{keys:,}", size(live), size(history), _bar(live, history, root.size)


def _bar(live: int, history: int, whole: int) -> Cell:
    live_cells = round(BAR_WIDTH * live / max(whole, 1))
    all_cells = round(BAR_WIDTH * (live + history) / max(whole, 1))
    return Cell("█" * live_cells + "░" * (all_cells - live_cells), "cyan")


def _key_table(heading: str, keys: Iterable[Share]) -> Table:
    rows = (
        (size(key.live), size(key.history), f"{key.writes:,}", str(key.last), untrusted.key(key.name))
        for key in keys
    )
    headings = (">LIVE", ">HISTORY", ">REVISIONS", ">LAST", heading)
    return Table(headings, tuple(rows), optional=(">LAST", ">HISTORY"), paths=heading)


def document(usage: Usage) -> dict[str, object]:
    """Return the JSON shape of `usage`. Sizes are bytes, and names are written as on the screen."""
    return {
        **{part: getattr(usage, part) for part in ("size", "live", "history", "free", "other", "revision")},
        "wal": usage.wal.size if usage.wal else None,
        "tree": _share_document(usage.tree),
        "largest": list(map(_share_document, usage.largest)),
        "rewritten": list(map(_share_document, usage.rewritten)),
    }


def _share_document(share: Share) -> dict[str, object]:
    return {
        "name": untrusted.key(share.name, len(share.name)),
        "keys": share.keys,
        "live": share.live,
        "history": share.history,
        "revisions": share.writes,
        "last_revision": share.last or None,
        "below": list(map(_share_document, share.below)),
    }
