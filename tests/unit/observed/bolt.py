"""Minimal databases and write-ahead logs in etcd's formats."""

from __future__ import annotations

import struct

PAGE = 4096
_BYTES = {4: 4, 1: 31}
"""The sizes of etcd's checksum and metadata records, by type. A snapshot or a vote takes 14 bytes."""


def database(size: int = 4 * PAGE) -> bytes:
    """An empty database as bolt makes it: two meta pages, a free list, and a leaf."""
    # A page's header has its number, its type (0x10 a free list, 2 a leaf, 4 meta), its entries, and its overflow pages.
    pages = [_meta(0, 3), _meta(1, 3), struct.pack("<QHHI", 2, 0x10, 0, 0), struct.pack("<QHHI", 3, 2, 0, 0)]
    return b"".join(page.ljust(PAGE, b"\0") for page in pages).ljust(size, b"\0")


def _meta(transaction: int, root: int) -> bytes:
    # Magic, version, page size, flags, root page, sequence, free list's page, page count, transaction.
    body = struct.pack("<4I6Q", 0xED0CDAED, 2, PAGE, 0, root, 0, 2, root + 1, transaction, 0)[:-8]
    sum_ = 0xCBF29CE484222325  # the checksum is FNV-1a
    for byte in body:
        sum_ = (sum_ ^ byte) * 0x100000001B3 & 0xFFFFFFFFFFFFFFFF
    return struct.pack("<QHHI", transaction % 2, 4, 0, 0) + body + struct.pack("<Q", sum_)


def log(*kinds: int, size: int = 4096) -> bytes:
    """Return a log's first segment with records of these types: 4 is a checksum, 1 metadata, 5 a snapshot, 2 an entry."""
    records = b""
    for kind in kinds:
        record = bytes((8, kind, 16, 0)).ljust(_BYTES.get(kind, 14), b"\1")
        padding = -len(record) % 8
        # A record's length field has the number of padding bytes in its top byte.
        records += struct.pack("<Q", (0x80 | padding) << 56 | len(record)) + record + bytes(padding)
    return records.ljust(size, b"\0")
