"""Find out what fills a database, from a snapshot. The cluster gets no range request, and no value is kept.

SQLite groups the revisions by key in a temporary file, so memory does not grow with the number of keys.
"""

import heapq
import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

from ...errors import Failed
from ...etcd.files.revisions import Revisions
from ...observed.data.wal_size import WalSize

BRANCHES = 10
"""How many prefixes the tree keeps below each prefix. It keeps the largest."""
TOP = 5
"""The length of the lists of the largest and the most rewritten keys."""

_BY_KEY = """
CREATE TABLE keys AS
SELECT key, max(rowid), number, NOT deleted AS alive, size * (NOT deleted) AS live, sum(size) AS whole, count(*) AS writes
FROM revisions GROUP BY key ORDER BY key
"""
"""Sum up each key. `max(rowid)` makes SQLite take the plain columns from the key's last revision. `whole`: all revisions."""
_SELECT = "SELECT key, alive, live, whole - live, writes, number FROM keys"  # the fields of `Share`


class Share(NamedTuple):
    """What one key takes, or all keys with a prefix. Sizes are bytes of the file.

    It is a tuple because millions are created.
    """

    name: bytes
    keys: int
    """The number of keys that exist now. `live` is the size of their present values, `history` that of all others."""
    live: int
    history: int
    writes: int
    """The number of revisions that are kept."""
    last: int = 0
    """For a single key, the revision of its last write or its deletion."""
    below: tuple[Share, ...] = ()  # the largest prefixes on the next level

    @property
    def size(self) -> int:
        return self.live + self.history


@dataclass(frozen=True)
class Usage:
    """A database file by its parts. The tree and the lists are limited to the chosen prefix."""

    size: int
    live: int
    history: int
    free: int
    revision: int
    tree: Share
    largest: tuple[Share, ...]
    rewritten: tuple[Share, ...]
    wal: WalSize | None = None
    """The log beside the database; None for a backup, or if it was not seen."""

    @property
    def other(self) -> int:
        """etcd's own data: the index of revisions, leases, users and members."""
        return max(0, self.size - self.live - self.history - self.free)


def usage(path: Path, prefix: bytes = b"", depth: int = 2) -> Usage:
    """Measure a snapshot, with a tree of `depth` levels below `prefix`."""
    try:
        with closing(sqlite3.connect("")) as table:  # "": a temporary file
            return _measure(table, path, prefix, depth)
    except sqlite3.OperationalError as error:
        hint = "free some space in the temporary folder, or set TMPDIR to another"
        raise Failed(f"the keys cannot be sorted on this computer: {error}", hint) from error


def _measure(table: sqlite3.Connection, path: Path, prefix: bytes, depth: int) -> Usage:
    revisions = Revisions(path)
    table.executescript("PRAGMA journal_mode = OFF; PRAGMA cache_size = -32768")  # a cache of 32 MiB
    table.execute("CREATE TABLE revisions (key BLOB, deleted, size, number)")
    table.executemany("INSERT INTO revisions VALUES (?, ?, ?, ?)", (row[:4] for row in revisions))
    table.execute(_BY_KEY)
    live, whole = map(int, table.execute("SELECT total(live), total(whole) FROM keys").fetchone())

    def keys(clauses: str) -> Iterator[Share]:
        rows = table.execute(f"{_SELECT} WHERE substr(key, 1, ?) = ? {clauses}", (len(prefix), prefix))
        return (Share(*row) for row in rows)

    return Usage(
        size=path.stat().st_size,
        live=live,
        history=whole - live,
        free=revisions.free,
        revision=revisions.current,
        tree=tree(prefix, keys("ORDER BY rowid"), depth),
        largest=tuple(keys(f"AND alive ORDER BY live DESC LIMIT {TOP}")),
        rewritten=tuple(keys(f"AND writes > 1 ORDER BY writes DESC LIMIT {TOP}")),
    )


def tree(prefix: bytes, keys: Iterable[Share], depth: int) -> Share:
    """Add up sorted keys that have this prefix, and keep the largest prefixes below it."""
    count = 0
    live = 0
    history = 0
    writes = 0
    largest: list[tuple[int, bytes, Share]] = []  # a heap of at most `BRANCHES`, the smallest on top
    groups = groupby(keys, lambda key: _next_level(prefix, key.name)) if depth else [(None, keys)]
    for sub_prefix, group in groups:  # None for keys that have no further level
        parts = group if sub_prefix is None else [tree(sub_prefix, group, depth - 1)]
        for part in parts:
            count += part.keys
            live += part.live
            history += part.history
            writes += part.writes
            if sub_prefix is not None:
                keep = heapq.heappush if len(largest) < BRANCHES else heapq.heappushpop
                keep(largest, (part.size, sub_prefix, part))
    below = tuple(share for _, _, share in sorted(largest, reverse=True)) if largest else ()
    return Share(name=prefix, keys=count, live=live, history=history, writes=writes, last=0, below=below)


def _next_level(prefix: bytes, key: bytes) -> bytes | None:
    """Return the key up to its next slash (/a/b/ for /a/b/c below /a/); None if it has none. A leading slash is no level."""
    end = key.find(b"/", max(len(prefix), 1))
    return None if end < 0 else key[: end + 1]
