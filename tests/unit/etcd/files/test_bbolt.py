"""Malformed databases are refused, even those that would keep a naive reader busy for ever.

etcd's database is a bbolt file: a tree of pages, each with a header and entries. A branch entry points to a child page,
and a leaf entry to a key and its value. `database()` is a valid empty file, whose last page is its root.
`tests/contract/test_keys.py` reads real files.
"""

import struct

import pytest

from etcdctl_remote.errors import Damaged
from etcdctl_remote.etcd.files.revisions import Revisions
from tests.unit.observed.bolt import PAGE, database

ROOT_PAGE = 3
# The kinds of pages.
BRANCH = 1
LEAF = 2


def with_root(page):
    """Return an empty database whose root page is replaced."""
    return database()[: ROOT_PAGE * PAGE] + page.ljust(PAGE, b"\0")


def page_header(kind, entries, overflow=0):
    """Return the header of the root page. `overflow` is the number of further pages that belong to it."""
    return struct.pack("<QHHI", ROOT_PAGE, kind, entries, overflow)


def branch_entry(child_page):
    """Return an entry with an empty key: the key's offset and size, and the child's page number."""
    return struct.pack("<IIQ", 0, 0, child_page)


def leaf_entry(flags, offset, key_size, value_size):
    """Return an entry whose key lies `offset` bytes after its start. The flag 1 marks a bucket."""
    return struct.pack("<IIII", flags, offset, key_size, value_size)


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"", "no valid meta page"),
        (database(), "no bucket for keys"),
        (database()[: ROOT_PAGE * PAGE], "ends before its last page"),
        (
            with_root(page_header(BRANCH, entries=1) + branch_entry(child_page=ROOT_PAGE)),
            "page 3 is used twice",
        ),
        (with_root(page_header(BRANCH, entries=1) + branch_entry(child_page=1 << 60)), "outside the file"),
        (with_root(page_header(LEAF, entries=0, overflow=0xFFFFFFFF)), "wrong header"),
        (with_root(page_header(LEAF, entries=0xFFFF)), "more entries than fit"),
        (
            with_root(
                page_header(LEAF, entries=1)
                + leaf_entry(flags=1, offset=16, key_size=0xFFFFFFFF, value_size=0)
            ),
            "outside its place",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_malformed_file_is_refused_with_its_fault(tmp_path, data, message):
    (path := tmp_path / "db").write_bytes(data)
    with pytest.raises(Damaged, match=message):
        list(Revisions(path))
