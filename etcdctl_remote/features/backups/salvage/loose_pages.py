"""Make a database of whatever pages of a damaged one can be read. The cluster may never have had the resulting state.

Free pages are read too, because without the branches nothing tells them from those in use. In the bucket `key`, an entry's
*name* is its revision, and its *message* has the key and the value. `sent` reports progress, in bytes read.
"""

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import groupby
from pathlib import Path
from typing import BinaryIO

from ....etcd.files.bbolt import (
    LARGEST_PAGE,
    LEAF,
    PAGE,
    PAGE_SIZES,
    Database,
    Malformed,
    entries,
    read_meta_pages,
)
from ....etcd.files.database_check import is_deletion, key_of
from .bbolt_writer import Pair, write_database

_AUTH = (b"auth", b"authUsers", b"authRoles")
_UINT64 = 8
"""Bytes of a log index, and of each of the two numbers in a revision's name: `MAIN_SUB`."""
_FIRST_SUB_REVISION = b"_" + bytes(_UINT64)
_SMALLEST_PAGE = PAGE_SIZES[0]
"""Every page size is a multiple of this, so every page begins at a multiple of it."""
_READ_LIMIT = 8
"""How many times the file's size may be read as leaves. Damaged pages can claim overflows that overlap each other."""
_Buckets = dict[bytes, list[Pair]]


def collect_pages(damaged: Path, into: Path, sent: Callable[[int], None]) -> int:
    """Keep the newest readable value of each key, in a new database at `into`.

    Returns the index of the last log entry that the damaged file had applied; 0 if unknown.
    """
    with damaged.open("rb") as file:
        other_buckets = _other_buckets(file)
        # For each key: the name of its newest revision, and the offset of the leaf that has it.
        newest: dict[bytes, tuple[bytes, int]] = {}
        for offset, leaf in _leaves(file, sent):
            for name, _, key in _revisions(leaf):
                newest[key] = max((name, offset), newest.get(key, (b"", 0)))
        leaf_offsets = dict(sorted(newest.values()))  # by the revision's name, oldest first
        buckets: dict[bytes, Iterable[Pair]] = {
            name: other_buckets.get(name, []) for name in (b"lease", b"cluster")
        }
        if all(name in other_buckets for name in _AUTH):  # without its users, auth would lock everyone out
            buckets |= {name: other_buckets[name] for name in _AUTH}
        buckets[b"key"] = _values(file, leaf_offsets)
        buckets[b"meta"] = _compacted_at(max(leaf_offsets)) if leaf_offsets else []
        write_database(into, buckets)
    meta = dict(other_buckets.get(b"meta", []))
    return int.from_bytes(meta.get(b"consistent_index", b"")[:_UINT64])


def highest_revision(damaged: Path) -> int:
    """Return the highest revision on any readable page; 0 if there is none."""
    with damaged.open("rb") as file:
        names = (name for _, leaf in _leaves(file, lambda size: None) for name, _, _ in _revisions(leaf))
        return int.from_bytes(max(names, default=b"")[:_UINT64])


def _other_buckets(file: BinaryIO) -> _Buckets:
    """Read the buckets of auth, leases and metadata, each from the newest state in which it is whole."""
    buckets: _Buckets = {}
    with suppress(Malformed):
        for state in reversed(read_meta_pages(file)):
            with suppress(Malformed):
                pages = min(state.pages, os.fstat(file.fileno()).st_size // state.page_size)  # if cut short
                buckets |= _whole_buckets(Database(file, state._replace(pages=pages)))
    return buckets


def _whole_buckets(database: Database) -> Iterator[tuple[bytes, list[Pair]]]:
    for name, bucket in database.buckets():
        if name in (*_AUTH, b"lease", b"cluster", b"meta"):
            with suppress(Malformed):
                yield name, sorted({key: value for key, value, _ in bucket}.items())


def _leaves(file: BinaryIO, sent: Callable[[int], None]) -> Iterator[tuple[int, bytes]]:
    """List the leaves with their offsets. Overflow pages are tried too: a free page may claim some that others use now."""
    size = os.fstat(file.fileno()).st_size
    bytes_left = _READ_LIMIT * size
    for offset in range(0, size, _SMALLEST_PAGE):
        sent(_SMALLEST_PAGE)
        if bytes_left > 0 and (leaf := _leaf_at(file, offset)):
            bytes_left -= len(leaf)
            yield offset, leaf


def _leaf_at(file: BinaryIO, offset: int) -> bytes:
    """Read the leaf page at an offset; empty if there is none.

    The page size follows from the offset and the page number in the header, so no meta page is needed.
    """
    number, kind, _, overflow = PAGE.unpack(os.pread(file.fileno(), PAGE.size, offset).ljust(PAGE.size))
    page_size = next((size for size in PAGE_SIZES if number * size == offset), 0)
    length = min((1 + overflow) * page_size, os.fstat(file.fileno()).st_size - offset)
    return os.pread(file.fileno(), length, offset) if kind == LEAF and length <= LARGEST_PAGE else b""


def _revisions(leaf: bytes) -> Iterator[tuple[bytes, bytes, bytes]]:
    """List name, message and key of the entries that are revisions, up to the first damage in the page's table."""
    with suppress(Malformed):
        for name, message, _ in entries(leaf, flags=0, room=0):
            with suppress(Malformed):
                yield name, message, key_of(name, message)


def _values(file: BinaryIO, leaf_offsets: dict[bytes, int]) -> Iterator[Pair]:
    for offset, names in groupby(leaf_offsets, leaf_offsets.__getitem__):
        messages = {name: message for name, message, _ in _revisions(_leaf_at(file, offset))}
        yield from ((name, messages[name]) for name in names if not is_deletion(name))


def _compacted_at(name: bytes) -> list[Pair]:
    """Return the entries of `meta` that mark the history as compacted, because it is not kept."""
    revision = name[:_UINT64] + _FIRST_SUB_REVISION
    return [(b"finishedCompactRev", revision), (b"scheduledCompactRev", revision)]
