"""Read a bbolt file, etcd's database, page by page. The file is untrusted.

A file has two meta pages, and trees of branch and leaf pages. The leaves of the root's tree name the buckets; a small
bucket lies inside that entry. Source: etcd-io/bbolt, internal/common (file version 2, in etcd 3.4 to 3.7).

No page is read twice and no two entries may overlap, so the time grows only with the size of the file.
"""

from __future__ import annotations

import os
import struct
from collections.abc import Iterator
from typing import BinaryIO

MAGIC, VERSION = 0xED0CDAED, 2
LARGEST_PAGE = 128 << 20
"""Bytes of a page with its overflow. bbolt leaves up to four values in one, and etcd advises against more than 10 MiB."""
_BRANCH, _LEAF, _BUCKET = 1, 2, 1
_PAGE = struct.Struct("<QHHI")
"""Its own number, flags, count of elements, count of overflow pages."""
_META = struct.Struct("<III4xQ8x8xQQQ")
"""Magic, version, page size, root page, count of pages, transaction, checksum."""
_CHILD = struct.Struct("<8xQ")
_ENTRY = struct.Struct("<IIII")
"""Flags, offset from this element, size of the key, size of the value."""
_BUCKET_HEAD = struct.Struct("<Q8x")
_PAGE_SIZES = (4096, 8192, 16384, 32768, 65536)

Entry = tuple[bytes, bytes, int]
"""Key, value, and its share of its page's bytes."""


class Malformed(ValueError):
    """The file is not what bbolt writes."""


class Database:
    """An open file. Each bucket can be read once."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file.fileno()
        self._page_size, self._root, pages = self._newest_meta()
        if pages * self._page_size > os.fstat(self._file).st_size:
            raise Malformed("it ends before its last page")
        self._seen = bytearray(pages)
        self.used = 2 * self._page_size
        """Bytes of the pages read so far. Once all buckets are read, the other pages are free."""

    def buckets(self) -> Iterator[tuple[bytes, Iterator[Entry]]]:
        """List the buckets by name, each with its entries in the order of their keys."""
        for name, value, _ in self._tree(self._root, _BUCKET):
            if len(value) < _BUCKET_HEAD.size:
                raise Malformed("a bucket has no header")
            (root,) = _BUCKET_HEAD.unpack_from(value)
            yield name, self._tree(root) if root else _entries(value[_BUCKET_HEAD.size :], 0, 0)

    def _newest_meta(self) -> tuple[int, int, int]:
        """Return page size, root page and count of pages. A crash may have torn one of the two meta pages."""
        sound = []
        for offset in (0, *_PAGE_SIZES):
            data = os.pread(self._file, _META.size, offset + _PAGE.size).ljust(_META.size, b"\0")
            magic, version, size, root, pages, transaction, checksum = _META.unpack(data)
            placed = size in _PAGE_SIZES and offset in (0, size)
            if placed and (magic, version, checksum) == (MAGIC, VERSION, _fnv(data[:-8])):
                sound.append((transaction, size, root, pages))
        if not sound:
            raise Malformed("it has no valid meta page")
        return max(sound)[1:]

    def _tree(self, root: int, flags: int = 0) -> Iterator[Entry]:
        waiting = [root]
        while waiting:
            page = self._page(waiting.pop())
            _, kind, count, _ = _PAGE.unpack_from(page)
            if kind != _BRANCH:
                yield from _entries(page, flags, len(page))
                continue
            waiting += reversed([child for (child,) in _CHILD.iter_unpack(_elements(page, count))])
            if len(waiting) > len(self._seen):
                raise Malformed("its branches name more pages than it has")

    def _page(self, number: int) -> bytes:
        if not 2 <= number < len(self._seen):
            raise Malformed(f"page {number} lies outside the file")
        page = os.pread(self._file, self._page_size, number * self._page_size)
        own, _, _, overflow = _PAGE.unpack_from(page)
        end, size = number + 1 + overflow, (1 + overflow) * self._page_size
        if own != number or end > len(self._seen) or size > LARGEST_PAGE:
            raise Malformed(f"page {number} has a wrong header")
        if any(self._seen[number:end]):
            raise Malformed(f"page {number} is used twice")
        self._seen[number:end] = b"\1" * (1 + overflow)
        self.used += size
        return os.pread(self._file, size, number * self._page_size) if overflow else page


def _entries(page: bytes, flags: int, room: int) -> Iterator[Entry]:
    """List a leaf's entries, which must have these flags, and divide `room` among them by their sizes."""
    _, kind, count, _ = _PAGE.unpack_from(page.ljust(_PAGE.size))
    if kind != _LEAF:
        raise Malformed("a page is neither a branch nor a leaf")
    elements = list(_ENTRY.iter_unpack(_elements(page, count)))
    filled = sum(_ENTRY.size + key + value for _, _, key, value in elements)
    end = _PAGE.size + count * _ENTRY.size
    for number, (own_flags, offset, key, value) in enumerate(elements):
        start = _PAGE.size + number * _ENTRY.size + offset
        if own_flags != flags or start < end or start + key + value > len(page):
            raise Malformed("an entry lies outside its place")
        end, size = start + key + value, _ENTRY.size + key + value
        yield page[start : start + key], page[start + key : end], round(size * (room or filled) / filled)


def _elements(page: bytes, count: int) -> bytes:
    """Return the table behind a page's header. Its rows have 16 bytes in both kinds of page."""
    table = page[_PAGE.size : _PAGE.size + count * _ENTRY.size]
    if len(table) < count * _ENTRY.size:
        raise Malformed("a page has more entries than fit into it")
    return table


def _fnv(data: bytes) -> int:
    """FNV-1a with 64 bits."""
    value = 0xCBF29CE484222325
    for byte in data:
        value = (value ^ byte) * 0x100000001B3 & 0xFFFFFFFFFFFFFFFF
    return value
