"""Read a bbolt file, etcd's database, page by page. The file is untrusted.

A file has two meta pages, and trees of branch and leaf pages. The leaves of the root's tree name the buckets; a small
bucket lies inside that entry. Source: etcd-io/bbolt, internal/common (file version 2, in etcd 3.4 to 3.7).

No page is read twice and no two entries may overlap, so the time grows only with the size of the file.

We read snapshots ourselves, because a range over all keys would load the cluster, and not every computer can run etcd.
etcd's API also shows neither history nor pages.
"""

import os
import struct
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO, NamedTuple

MAGIC = 0xED0CDAED
VERSION = 2
LARGEST_PAGE = 128 << 20
"""The most bytes that are accepted for a page with its overflow.

bbolt keeps up to four large values in one page, and etcd advises against values of more than 10 MiB.
"""
BRANCH = 1  # this and the next are the kinds of page
LEAF = 2
BUCKET = 1
"""The flag of an entry that is a bucket."""
PAGE = struct.Struct("<QHHI")
"""A page's header: its own number, flags, count of elements, count of overflow pages."""
_META = struct.Struct("<III4xQ8xQQQQ")
"""A meta page: magic, version, page size, root page, page of the free list, count of pages, transaction, checksum."""
_META_PAGE = 4  # the kind of a meta page
_NO_FREE_LIST = (1 << 64) - 1
CHILD = struct.Struct("<IIQ")
"""An element of a branch: offset of the key from this element, size of the key, page."""
ELEMENT = struct.Struct("<IIII")
"""An element of a leaf: flags, offset from this element, size of the key, size of the value."""
BUCKET_HEAD = struct.Struct("<Q8x")  # begins a bucket's entry: its root page, or 0 for a small bucket
PAGE_SIZES = (4096, 8192, 16384, 32768, 65536)

Entry = tuple[bytes, bytes, int]
"""An entry's key, its value, and the bytes that it takes up. Those may include a share of its page's unused space."""


class Malformed(ValueError):
    """The file is not what bbolt writes."""


class DatabaseState(NamedTuple):
    """What one meta page describes. bbolt keeps the last two states, and they share most of their pages."""

    transaction: int
    page_size: int
    root: int
    pages: int

    def meta_pages(self) -> bytes:
        """Return the first two pages of a file that has only this state. bbolt finds the free pages itself."""
        fields = (MAGIC, VERSION, self.page_size, self.root, _NO_FREE_LIST, self.pages, self.transaction)
        without_checksum = _META.pack(*fields, 0)[:-8]  # the checksum is the last 8 bytes
        meta = _META.pack(*fields, _fnv(without_checksum))
        pages = (PAGE.pack(number, _META_PAGE, 0, 0) + meta for number in (0, 1))
        return b"".join(page.ljust(self.page_size, b"\0") for page in pages)


def read_meta_pages(file: BinaryIO) -> list[DatabaseState]:
    """Return the states of a file, the newest first. A crash may have torn one of the two meta pages."""
    states = []
    for offset in (0, *PAGE_SIZES):  # the second meta page follows the first, whose size is not known yet
        data = os.pread(file.fileno(), _META.size, offset + PAGE.size).ljust(_META.size, b"\0")
        magic, version, page_size, root, _, pages, transaction, checksum = _META.unpack(data)
        is_at_its_place = page_size in PAGE_SIZES and offset in (0, page_size)
        if is_at_its_place and (magic, version, checksum) == (MAGIC, VERSION, _fnv(data[:-8])):
            states.append(DatabaseState(transaction, page_size, root, pages))
    if not states:
        raise Malformed("it has no valid meta page")
    return sorted(states, reverse=True)


def size_for_quota(path: Path) -> int:
    """Return the bytes that etcd's quota counts. A member's own file has up to 16 MiB more, which bbolt has reserved."""
    with path.open("rb") as file, suppress(Malformed):
        newest = read_meta_pages(file)[0]
        return newest.pages * newest.page_size
    return path.stat().st_size


class Database:
    """One state of an open file, by default the newest. Each bucket can be read once."""

    def __init__(self, file: BinaryIO, state: DatabaseState | None = None) -> None:
        self._descriptor = file.fileno()
        self.state = state or read_meta_pages(file)[0]
        if self.state.pages * self.state.page_size > os.fstat(self._descriptor).st_size:
            raise Malformed("it ends before its last page")
        self._page_is_read = bytearray(self.state.pages)
        self.used = 2 * self.state.page_size  # the two meta pages
        """Bytes of the pages read so far. Once all buckets are read, the other pages are free."""

    def buckets(self) -> Iterator[tuple[bytes, Iterator[Entry]]]:
        """List the buckets by name, each with its entries in the order of their keys."""
        for name, value, _ in self.tree(self.state.root, flags=BUCKET):
            if len(value) < BUCKET_HEAD.size:
                raise Malformed("a bucket has no header")
            (root,) = BUCKET_HEAD.unpack_from(value)
            if root:
                yield name, self.tree(root)
            else:  # a small bucket has its only leaf inside this entry
                yield name, entries(value[BUCKET_HEAD.size :], flags=0, room=0)

    def tree(self, root: int, flags: int = 0) -> Iterator[Entry]:
        for _, page in self.pages(root):
            if not is_branch(page):
                yield from entries(page, flags, room=len(page))

    def pages(self, root: int) -> Iterator[tuple[int, bytes]]:
        """List the pages of a tree with their numbers, each branch before its children."""
        waiting = [root]
        while waiting:
            number = waiting.pop()
            page = self._page(number)
            yield number, page
            if is_branch(page):
                waiting += reversed([child for _, _, child in CHILD.iter_unpack(elements(page))])
                if len(waiting) > len(self._page_is_read):
                    raise Malformed("its branches name more pages than it has")

    def _page(self, number: int) -> bytes:
        if not 2 <= number < len(self._page_is_read):  # 0 and 1 are the meta pages
            raise Malformed(f"page {number} lies outside the file")
        page_size = self.state.page_size
        page = os.pread(self._descriptor, page_size, number * page_size)
        stored_number, _, _, overflow = PAGE.unpack_from(page)
        end = number + 1 + overflow
        size = (1 + overflow) * page_size
        if stored_number != number or end > len(self._page_is_read) or size > LARGEST_PAGE:
            raise Malformed(f"page {number} has a wrong header")
        if any(self._page_is_read[number:end]):
            raise Malformed(f"page {number} is used twice")
        self._page_is_read[number:end] = b"\1" * (1 + overflow)
        self.used += size
        return os.pread(self._descriptor, size, number * page_size) if overflow else page


def is_branch(page: bytes) -> bool:
    _, kind, _, _ = PAGE.unpack_from(page)
    return bool(kind == BRANCH)


def entries(page: bytes, flags: int, room: int) -> Iterator[Entry]:
    """List a leaf's entries, which must have these flags.

    Each entry's share is its part of `room` bytes, in proportion to its size. With `room=0` it is just its own size.
    """
    _, kind, count, _ = PAGE.unpack_from(page.ljust(PAGE.size))
    if kind != LEAF:
        raise Malformed("a page is neither a branch nor a leaf")
    table = list(ELEMENT.iter_unpack(elements(page)))
    filled = sum(ELEMENT.size + key_size + value_size for _, _, key_size, value_size in table) if room else 0
    end = PAGE.size + count * ELEMENT.size  # of the table, and later of the previous entry
    for number, (entry_flags, offset, key_size, value_size) in enumerate(table):
        start = PAGE.size + number * ELEMENT.size + offset
        if entry_flags != flags or start < end or start + key_size + value_size > len(page):
            raise Malformed("an entry lies outside its place")
        end = start + key_size + value_size
        size = ELEMENT.size + key_size + value_size
        share = round(size * room / filled) if room else size
        yield page[start : start + key_size], page[start + key_size : end], share


def elements(page: bytes) -> bytes:
    """Return the table behind a page's header. Its rows have 16 bytes in both kinds of page."""
    _, _, count, _ = PAGE.unpack_from(page.ljust(PAGE.size))
    size = count * ELEMENT.size
    table = page[PAGE.size : PAGE.size + size]
    if len(table) < size:
        raise Malformed("a page has more entries than fit into it")
    return table


def _fnv(data: bytes) -> int:
    """FNV-1a with 64 bits."""
    value = 0xCBF29CE484222325
    for byte in data:
        value = (value ^ byte) * 0x100000001B3 & 0xFFFFFFFFFFFFFFFF
    return value
