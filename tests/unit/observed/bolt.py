"""Minimal databases and write-ahead logs in etcd's formats."""

import struct

PAGE = 4096
# The types of a database's pages.
_LEAF_PAGE = 2
_META_PAGE = 4
_FREE_LIST_PAGE = 0x10
# The types of a log's records.
METADATA, ENTRY, VOTE, CHECKSUM, SNAPSHOT = range(1, 6)
_RECORD_BYTES = {CHECKSUM: 4, METADATA: 31}
"""The sizes of etcd's records, by type. A snapshot or a vote takes 14 bytes."""


def database(size: int = 4 * PAGE) -> bytes:
    """An empty database as bolt makes it: two meta pages, a free list, and a leaf."""
    pages = [
        _meta(transaction=0, root=3),
        _meta(transaction=1, root=3),
        _page_header(2, _FREE_LIST_PAGE),
        _page_header(3, _LEAF_PAGE),
    ]
    return b"".join(page.ljust(PAGE, b"\0") for page in pages).ljust(size, b"\0")


def _page_header(number: int, kind: int) -> bytes:
    """Return the header of a page without entries or overflow pages."""
    return struct.pack("<QHHI", number, kind, 0, 0)


def _meta(transaction: int, root: int) -> bytes:
    # Magic, version, page size, flags, root page, sequence, free list's page, page count, transaction.
    body = struct.pack("<4I6Q", 0xED0CDAED, 2, PAGE, 0, root, 0, 2, root + 1, transaction, 0)[:-8]
    sum_ = 0xCBF29CE484222325  # the checksum is FNV-1a
    for byte in body:
        sum_ = (sum_ ^ byte) * 0x100000001B3 & 0xFFFFFFFFFFFFFFFF
    return _page_header(transaction % 2, _META_PAGE) + body + struct.pack("<Q", sum_)


def log(*kinds: int, size: int = 4096) -> bytes:
    """Return a log's first segment with records of these types."""
    records = b""
    for kind in kinds:
        record = bytes((8, kind, 16, 0)).ljust(_RECORD_BYTES.get(kind, 14), b"\1")
        padding = -len(record) % 8
        # A record's length field has the number of padding bytes in its top byte.
        records += struct.pack("<Q", (0x80 | padding) << 56 | len(record)) + record + bytes(padding)
    return records.ljust(size, b"\0")
