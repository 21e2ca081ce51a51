"""Read one state of a database whole, and prove as far as possible that it is sound.

Only bbolt's meta pages have a checksum. So this checks that pages fit their branches, that entries are in order, and that
no revision is missing, and it looks for sectors of zeros. Other changed bytes inside a key or a value cannot be seen.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import islice
from operator import itemgetter
from pathlib import Path
from typing import BinaryIO

from ..api import protobuf
from .bbolt import (
    CHILD,
    ELEMENT,
    PAGE,
    Database,
    DatabaseState,
    Entry,
    Malformed,
    elements,
    entries,
    is_branch,
)

REVISION = re.compile(rb".{8}_.{8}t?", re.DOTALL)
"""The name of an entry in the bucket `key`: `MAIN_SUB`, two numbers of 8 bytes. A deletion's name ends with `t`."""
_SECTOR = 512
_ZERO_SECTOR = bytes(_SECTOR)
_END_OF_REVISION = b"_" + bytes(8)
"""A revision `MAIN_0` ends in 8 zeros, which are no damage. In etcd 3.4 the root page ends with that of a compaction."""
_FEW_ZEROS = bytes(64)
"""Python finds a short run of zeros much faster than a whole sector."""
_ZEROS = re.compile(rb"\0*")
_KEY = 1  # this and the next two are fields of etcd's message `KeyValue`
_MODIFIED = 3
_VALUE = 5
_PUT_NAME = 17
"""Bytes of the name of a put. A deletion's name has a `t` after them."""
_NUMBER = rb"[\x80-\xff]{0,9}[\0-\x7f]"  # a varint of protobuf
_AFTER_KEY = re.compile(rb"\x10%b\x18(%b)\x20%b\x2a(%b)" % (4 * (_NUMBER,)))
"""A put's fields behind its key, each a tag and a varint: create_revision, (mod_revision), version, (the value's size)."""
_varint = lru_cache(maxsize=10_000)(protobuf.varint)
_SMALL_BUCKETS = (b"meta", b"members", b"cluster")
_MINOR = re.compile(rb"3\.([0-9]{1,3})")
_MEMBER_ID = re.compile(rb"[0-9a-f]{1,16}")


@dataclass(frozen=True)
class AppliedPosition:
    """How much of the log a sound state contains."""

    index: int
    term: int = 0
    """0 if the term is not stored, as in etcd 3.4."""
    members: frozenset[int] = frozenset()
    minor: int = 0
    """The minor version that the members had agreed on; 0 if unknown."""
    revision: int = 1
    last_put: tuple[bytes, bytes] = field(default=(b"", b""), repr=False)
    """The key and value that were put last."""
    ends_with_put: bool = False
    """Whether `last_put` is the last revision, and no compaction can have removed a later one."""


def check_state(path: Path, state: DatabaseState, sent: Callable[[int], None]) -> AppliedPosition:
    """Raise Malformed unless the state is sound. `sent` reports progress: it gets the size of each page."""
    history = _History()
    small_buckets: dict[bytes, dict[bytes, bytes]] = {name: {} for name in _SMALL_BUCKETS}
    with path.open("rb") as file:
        for name, bucket in _CheckedDatabase(file, state, sent).buckets():
            ordered = _require_order(bucket)
            if name == b"key":
                history.read(ordered)
            elif name in small_buckets:
                # The limits bound the memory. We need only the first bytes of a value, such as a number or a version.
                small_buckets[name] = {key: value[:20] for key, value, _ in islice(ordered, 1000)}
            for _ in ordered:  # reading the rest of a bucket checks it
                pass
    meta = {key: int.from_bytes(value[:8]) for key, value in small_buckets[b"meta"].items()}
    if not (history.exists and meta.get(b"consistent_index")):
        raise Malformed("it is empty")
    compacted = meta.get(b"scheduledCompactRev", 0)
    if history.last_missing > compacted:
        raise Malformed(f"revision {history.last_missing} is missing")
    minor = _MINOR.match(small_buckets[b"cluster"].get(b"clusterVersion", b""))
    last_put = protobuf.parse_whole(history.last_put)
    put_is_last_revision = protobuf.number_at(last_put, _MODIFIED) == history.revision
    return AppliedPosition(
        index=meta[b"consistent_index"],
        term=meta.get(b"term", 0),
        members=frozenset(int(id, 16) for id in small_buckets[b"members"] if _MEMBER_ID.fullmatch(id)),
        minor=int(minor[1]) if minor else 0,
        revision=max(history.revision, compacted, 1),
        last_put=(protobuf.bytes_at(last_put, _KEY), protobuf.bytes_at(last_put, _VALUE)),
        ends_with_put=put_is_last_revision and history.revision > compacted,
    )


def key_of(name: bytes, message: bytes) -> bytes:
    """Return the key of an entry in the bucket `key`; Malformed unless etcd can read the entry."""
    try:
        fields = protobuf.parse_whole(message)
    except ValueError as error:
        raise Malformed("a key cannot be decoded") from error
    key = fields.get(_KEY)
    if not (isinstance(key, bytes) and REVISION.fullmatch(name)):
        raise Malformed("a revision has no key")
    if not is_deletion(name) and fields.get(_MODIFIED) != int.from_bytes(name[:8]):
        raise Malformed("a key is stored under another revision than its own")
    return key


def _is_plain_put(message: bytes, revision: int) -> bool:
    """Recognise a sound put with a short key and no lease, several times faster than `key_of` decodes it."""
    has_short_key = b"\x0a\x00" < message[:2] < b"\x0a\x80"  # the key's tag, then a length of one byte
    fields = _AFTER_KEY.match(message, 2 + message[1]) if has_short_key else None  # behind the key
    return fields is not None and fields.groups() == (_varint(revision), _varint(len(message) - fields.end()))


def is_deletion(name: bytes) -> bool:
    return name[_PUT_NAME:] == b"t"


class _History:
    """The bucket `key`. Only a compaction leaves gaps between its revisions."""

    exists = False
    revision = 1
    last_missing = 0  # the highest revision that the bucket skips
    last_put = b""

    def read(self, bucket: Iterable[Entry]) -> None:
        self.exists = True
        for name, message, _ in bucket:
            revision = int.from_bytes(name[:8])
            if revision > self.revision + 1:
                self.last_missing = revision - 1
            self.revision = revision
            if len(name) == _PUT_NAME and _is_plain_put(message, revision):
                self.last_put = message
            elif message:  # a restore raises the revision by an empty entry
                key_of(name, message)  # raises Malformed
                if not is_deletion(name):
                    self.last_put = message


def _require_order(bucket: Iterable[Entry]) -> Iterator[Entry]:
    previous_key = b""
    for entry in bucket:
        key, _, _ = entry
        if key <= previous_key:
            raise Malformed("its entries are out of order")
        previous_key = key
        yield entry


class _CheckedDatabase(Database):
    """A reader that checks that each page starts with the key that its parent branch lists for it.

    A page that belongs to another state of the database seldom passes this check.
    """

    def __init__(self, file: BinaryIO, state: DatabaseState, sent: Callable[[int], None]) -> None:
        super().__init__(file, state)
        self._sent = sent

    def tree(self, root: int, flags: int = 0) -> Iterator[Entry]:
        first_keys: dict[int, bytes] = {}  # what branches list for their children, by page
        zeros = _ZeroRuns()
        for number, page in self.pages(root):
            self._sent(len(page))
            try:
                if is_branch(page):
                    children = _children(page)
                    first_keys |= children
                    first_key = next(iter(children.values()))
                else:
                    leaf = list(entries(page, flags, room=0))
                    first_key, _, _ = leaf[0] if leaf else (b"", b"", 0)
                    zeros.note_leaf(number, page, leaf)
                    yield from leaf
            except Malformed as error:
                raise Malformed(f"page {number}: {error}") from error
            if first_keys.pop(number, first_key) != first_key:
                raise Malformed(f"page {number} does not fit its branch")
        zeros.refuse_lost_sector()


def _children(branch: bytes) -> dict[int, bytes]:
    """Return the first key of each child, by its page."""
    children = {}
    end = 0
    for row, (offset, size, child) in enumerate(CHILD.iter_unpack(elements(branch))):
        start = PAGE.size + row * ELEMENT.size + offset
        if start < end:
            raise Malformed("a key lies outside its place")
        end = start + size
        children[child] = branch[start:end]
    if not children:
        raise Malformed("a branch is empty")
    return children


class _ZeroRuns:
    """Tells a lost sector from zeros that a client has written: a lost one begins or ends at a sector's border.

    A run of zeros at a border counts as damage only if it is longer than every run that touches no border.
    """

    def __init__(self) -> None:
        self._longest_written = 0
        self._longest_on_border = 0
        self._page = 0

    def note_leaf(self, number: int, page: bytes, leaf: Sequence[Entry]) -> None:
        entry_sizes = map(itemgetter(2), leaf)
        filled = page[: PAGE.size + sum(entry_sizes)]
        if not leaf or (filled[-1] and _FEW_ZEROS not in filled):  # a shortcut: no run is possible
            return
        for start, end in _zero_runs(filled.removesuffix(_END_OF_REVISION)):
            length = min(end - start, _SECTOR)
            on_border = start % _SECTOR == 0 or (end % _SECTOR == 0 and end < len(filled))
            if not on_border:
                self._longest_written = max(self._longest_written, length)
            elif length > self._longest_on_border:
                self._longest_on_border = length
                self._page = number

    def refuse_lost_sector(self) -> None:
        if self._longest_on_border > self._longest_written:
            raise Malformed(f"page {self._page} has a sector of zeros")


def _zero_runs(data: bytes) -> Iterator[tuple[int, int]]:
    """List the start and end of each run of zeros that is as long as a sector, or ends the data."""
    end = 0
    while (start := data.find(_ZERO_SECTOR, end)) >= 0 and (run := _ZEROS.match(data, start)):
        end = run.end()
        yield start, end
    if end < len(data) and data.endswith(b"\0"):
        yield len(data.rstrip(b"\0")), len(data)
