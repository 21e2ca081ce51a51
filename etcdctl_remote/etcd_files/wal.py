"""Find where a member's log ends, from its last file, whether etcd runs or not. Pure.

etcd's `--force-new-cluster` drops all entries beyond the commit index on disk, and a follower writes that index late.
So an acknowledged write could be lost although it is in the log. `Tail.committing` are records that commit the whole
log, as raft would if that member were elected. They also make the member a voter: a learner would exit with
"removed all voters", and for a voter this changes nothing.
Format: server/storage/wal/{encoder,decoder}.go, the same in 3.4 to 3.7. Each frame has a length, a record (type, running
CRC-32C, data), and padding to eight bytes.
"""

from __future__ import annotations

import re
import struct
from dataclasses import dataclass, field, replace

import google_crc32c

from ..etcd_api import protobuf
from ..etcd_api.protobuf import bytes_at, number_at

METADATA = 1
ENTRY = 2
STATE = 3
CRC = 4
SNAPSHOT = 5
_FRAME = 8
_SECTOR = 512
LONGEST = 1 << 28
"""The most bytes to read of one file. etcd starts a new one after 64 MiB, so a much longer file is not valid."""


NAMED = re.compile(r"[0-9a-f-]{1,40}\.wal")
"""The name of a log file."""


@dataclass(frozen=True)
class HardState:
    """The state that raft stores next to the entries."""

    term: int = 0
    vote: int = 0
    commit: int = 0


@dataclass(frozen=True)
class Tail:
    """Where a log ends."""

    term: int
    """The term of the last entry, or of a snapshot received in its place; 0 if the file has neither."""
    index: int
    state: HardState
    end: int
    """Bytes of the file up to the end of the last whole record."""
    crc: int
    """The running checksum, from which the next record continues."""
    member: int
    """Its id."""
    entries: bool = True
    """Whether the file has entries. If not, it was just started, and the previous file shows where the log ends."""
    cluster: int = 0
    """The id of the log's cluster. Terms and indexes of different clusters cannot be compared."""

    def after(self, before: Tail) -> Tail:
        """Return where the log ends, given the tail of the previous file."""
        index, term = max((self.index, self.term), (before.index, before.term))
        return replace(self, index=index, term=term)

    @property
    def committing(self) -> bytes:
        """The records to write at `end`. They make this member a voter, commit all entries, and end the log."""
        term = max(self.term, self.state.term)
        index = self.index + 1
        context = b'{"id":%d,"isPromote":true}' % self.member
        promoted = protobuf.message(
            {1: 1, 2: term, 3: index, 4: protobuf.message({3: self.member, 4: context})}
        )
        entry, crc = encode_record(ENTRY, promoted, self.crc)
        state, _ = encode_record(STATE, protobuf.message({1: term, 2: self.state.vote, 3: index}), crc)
        return entry + state + bytes(_FRAME)


@dataclass
class Reading:
    """Reads a log file piece by piece. Only the last records, and those with a hole, are decoded."""

    ended: bool = False
    """Whether the rest of the file can be ignored."""
    _held: bytearray = field(default_factory=bytearray)
    _last: bytes = b""
    """The last record, which may not have reached the disk completely."""
    _before: bytes = b""
    _begins: int = 0
    """Where the last record begins, with its frame."""
    _ends: int = 0
    _of: dict[int, bytes] = field(default_factory=dict)
    """The last record of each type, not counting `_last`."""

    def take(self, data: bytes) -> None:
        """Read the next piece."""
        self._held += data
        at = 0
        while at + _FRAME <= len(self._held):
            (length,) = struct.unpack_from("<q", self._held, at)
            size = length & (1 << 56) - 1
            whole = _FRAME + size + (length >> 56 & 7 if length < 0 else 0)
            if self._ends + whole > LONGEST:
                self.ended = True
                break
            if length and at + whole > len(self._held):
                break
            record = bytes(self._held[at + _FRAME : at + _FRAME + size])
            if size < 2 or (_zeroed(record, self._ends + _FRAME) and not _follows(record, self._last)):
                self.ended = True
                break
            if self._last:
                self._of[self._last[1]] = self._last
            self._before = self._last
            self._last = record
            self._begins = self._ends
            self._ends = self._ends + whole
            at += whole
        del self._held[:at]

    @property
    def tail(self) -> Tail:
        """Return where the log ends. Like etcd, ignore a partly written record and everything after it."""
        last = self._last
        end = self._ends
        of = dict(self._of)
        if last and _follows(last, self._before):
            of[last[1]] = last
        elif last:
            last = self._before
            end = self._begins
        entry, state, snapshot, metadata = (
            dict(protobuf.fields(_data(of.get(type_, b"")))) for type_ in (ENTRY, STATE, SNAPSHOT, METADATA)
        )
        index, term = max(
            (number_at(entry, 3), number_at(entry, 2)), (number_at(snapshot, 1), number_at(snapshot, 2))
        )
        known = HardState(*(number_at(state, name) for name in (1, 2, 3)))
        return Tail(
            term, index, known, end, _sum(last), number_at(metadata, 1), ENTRY in of, number_at(metadata, 2)
        )


def read_ids(head: bytes) -> tuple[int, int] | None:
    """Read the cluster id and member id at the start of a log file."""
    at = 0
    while at + _FRAME <= len(head):
        (length,) = struct.unpack_from("<q", head, at)
        end = at + _FRAME + (length & (1 << 56) - 1)
        record = dict(protobuf.fields(head[at + _FRAME : end]))
        if record.get(1) == METADATA and isinstance(data := record.get(3), bytes):
            ids = dict(protobuf.fields(data))
            return number_at(ids, 2), number_at(ids, 1)
        at = end + (length >> 56 & 7 if length < 0 else 0)
    return None


def _zeroed(record: bytes, at: int) -> bool:
    """Whether a sector of a record is all zeros, as after a power failure during the write."""
    return any(
        not any(record[begin : begin + _SECTOR]) for begin in range(-at % _SECTOR, len(record), _SECTOR)
    )


def _follows(record: bytes, before: bytes) -> bool:
    """Whether a record is complete: its checksum continues that of the previous one."""
    return record[1] == CRC or crc32c(_data(record), _sum(before)) == _sum(record)


def _sum(record: bytes) -> int:
    return number_at(dict(protobuf.fields(record)), 2)


def _data(record: bytes) -> bytes:
    return bytes_at(dict(protobuf.fields(record)), 3)


def encode_record(kind: int, data: bytes, before: int) -> tuple[bytes, int]:
    """Encode the record that follows the checksum `before`; return it with its own checksum."""
    sum_ = crc32c(data, before)
    record = protobuf.message({1: kind, 2: sum_, 3: data})
    padding = -len(record) % 8
    length = len(record) | ((0x80 | padding) << 56 if padding else 0)
    return struct.pack("<Q", length) + record + bytes(padding), sum_


def crc32c(data: bytes, before: int = 0) -> int:
    """Continue a CRC-32 with Castagnoli's polynomial, as Go's `crc32.Update` does."""
    return int(google_crc32c.extend(before, data))
