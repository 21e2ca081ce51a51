"""Files that would keep a naive reader busy for ever. `tests/contract/test_keys.py` has real ones."""

from __future__ import annotations

import struct

import pytest

from etcdctl_remote.errors import Damaged
from etcdctl_remote.etcd_files.revisions import Revisions
from tests.unit.observed.bolt import PAGE, database


def with_root(page):
    """Return an empty database whose root, page 3, is replaced."""
    return database()[: 3 * PAGE] + page.ljust(PAGE, b"\0")


def page_header(kind, count, overflow=0):
    """Return the header of page 3. `kind` is 1 for a branch and 2 for a leaf."""
    return struct.pack("<QHHI", 3, kind, count, overflow)


@pytest.mark.parametrize(
    # A branch's entry ends with its child's page. A leaf's entry has flags, offset, key size and value size.
    ("data", "message"),
    [
        (b"", "no valid meta page"),
        (database(), "no bucket for keys"),
        (database()[: 3 * PAGE], "ends before its last page"),
        (with_root(page_header(1, 1) + struct.pack("<IIQ", 0, 0, 3)), "page 3 is used twice"),
        (with_root(page_header(1, 1) + struct.pack("<IIQ", 0, 0, 1 << 60)), "outside the file"),
        (with_root(page_header(2, 0, 0xFFFFFFFF)), "wrong header"),
        (with_root(page_header(2, 0xFFFF)), "more entries than fit"),
        (with_root(page_header(2, 1) + struct.pack("<IIII", 1, 16, 0xFFFFFFFF, 0)), "outside its place"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_malformed_file_is_refused_with_its_fault(tmp_path, data, message):
    (path := tmp_path / "db").write_bytes(data)
    with pytest.raises(Damaged, match=message):
        list(Revisions(path))
