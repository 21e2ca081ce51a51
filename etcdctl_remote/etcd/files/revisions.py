"""Read the keys in a snapshot on this computer, without etcd.

The bucket `key` has an entry for each revision of a key, oldest first. Its name is the revision, with a `t` appended
for a deletion, and its value a `KeyValue` message (server/storage/mvcc/revision.go, api/mvccpb/kv.proto).
"""

import sys
from array import array
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from ...errors import Damaged
from ...values import untrusted
from ..api import protobuf
from .bbolt import Database, Entry, Malformed

_KEY = 1  # this and the next two are fields of `KeyValue`
_VALUE = 5
_LEASE = 6
_LEASE_BYTES = 11
"""The greatest length of the lease's field: its tag, and a number."""
_CHOOSE_ANOTHER = "choose another backup from `backup.list`"
_COMPACTED = (b"meta", b"scheduledCompactRev")
"""The bucket and the entry with the revision of the last compaction."""
_NAME_BYTES = 17
"""Bytes of an entry's name without the `t`."""


class Revision(NamedTuple):
    """One write of a key."""

    key: bytes
    deleted: bool
    size: int
    """Bytes in the file, with its share of the unused rest of its page."""
    number: int
    encoded: bytes

    @property
    def leased(self) -> bool:
        """Whether the key has a lease. The lease is the last field, so most messages need no parsing."""
        if _LEASE << 3 not in self.encoded[-_LEASE_BYTES:]:  # the field's tag
            return False
        return bool(protobuf.by_number(self.encoded).get(_LEASE))

    def content(self) -> tuple[bytes, bool]:
        """Return the key's value, and whether it has a lease. Raise Damaged unless etcd would have written these bytes."""
        fields = protobuf.by_number(self.encoded)
        value = fields.get(_VALUE, b"")
        if not isinstance(value, bytes) or protobuf.message(fields) != self.encoded:
            message = f"the backup's entry for {untrusted.key(self.key)} is damaged"
            raise Damaged.unchanged(message, _CHOOSE_ANOTHER)
        return value, bool(fields.get(_LEASE))


class KeyCounter:
    """Counts the keys that exist after the added revisions. It keeps 8 bytes a revision; a set would need ten times that."""

    def __init__(self) -> None:
        self._parts = [array("q") for _ in range(256)]
        """Each revision's key hash, or `~hash` for a deletion. A key stays in one part, so `total` needs only small sets."""

    def add(self, revision: Revision) -> None:
        key_hash = hash(revision.key) & sys.maxsize  # not negative, so `~key_hash` always is
        self._parts[key_hash % len(self._parts)].append(~key_hash if revision.deleted else key_hash)

    def total(self) -> int:
        return sum(map(_count_existing, self._parts))


def _count_existing(key_hashes: Iterable[int]) -> int:
    existing: set[int] = set()
    for key_hash in key_hashes:
        if key_hash < 0:
            existing.discard(~key_hash)
        else:
            existing.add(key_hash)
    return len(existing)


class Revisions:
    """All revisions in a snapshot, oldest first. Iterating raises Damaged for a damaged file."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self.free = 0
        """Bytes of free pages, once all revisions are read."""
        self.last = 0
        """The number of the last revision, once all are read."""
        self.compacted = 0
        """The revision of the last compaction, once all are read."""
        self.current = 1
        """The revision that etcd reports, once all are read. It exceeds `last` if the last deletions are compacted."""

    def __iter__(self) -> Iterator[Revision]:
        try:
            with self._path.open("rb") as file:
                yield from self._read(Database(file))
        except Malformed as error:
            message = f"{self._path.name} is not a sound database of etcd: {error}"
            raise Damaged.unchanged(message, _CHOOSE_ANOTHER) from error

    def count_keys(self, but_prefix: bytes) -> int:
        """Read all revisions, and count the keys that exist at the last."""
        counter = KeyCounter()
        for revision in self:
            if not revision.key.startswith(but_prefix):
                counter.add(revision)
        return counter.total()

    def _read(self, database: Database) -> Iterator[Revision]:
        has_keys = False
        for bucket, entries in database.buckets():
            has_keys |= bucket == b"key"
            previous_name = b""
            for entry in entries:  # of the other buckets too, so that their pages count as used
                entry_name, value, _ = entry
                if bucket == b"key":
                    if value:  # a restore raises the revision by an empty entry
                        yield _revision(entry, previous_name)
                    previous_name = entry_name
                elif (bucket, entry_name) == _COMPACTED:
                    self.compacted = int.from_bytes(value[:8])
            self.last = max(self.last, int.from_bytes(previous_name[:8]))
        if not has_keys:
            raise Malformed("it has no bucket for keys")
        self.current = max(self.current, self.compacted, self.last)
        self.free = self._path.stat().st_size - database.used


def _revision(entry: Entry, previous_name: bytes) -> Revision:
    name, message, size = entry
    first_field, key = next(protobuf.fields(message), (0, b""))
    is_revision_name = name[8:9] == b"_" and len(name) >= _NAME_BYTES and name[_NAME_BYTES:] in (b"", b"t")
    if name <= previous_name or not is_revision_name:
        raise Malformed("a revision is out of order")
    if first_field != _KEY or not isinstance(key, bytes):
        raise Malformed("a revision has no key")
    deleted = len(name) > _NAME_BYTES
    return Revision(key, deleted, size, number=int.from_bytes(name[:8]), encoded=message)
