"""Find where a member's log ends, from its last file, whether etcd runs or not. Pure.

etcd's `--force-new-cluster` drops all entries beyond the commit index on disk, and a follower writes that index late.
So an acknowledged write could be lost although it is in the log. `Tail.commit_records` are records that commit the whole
log, as raft would if that member were elected. They also make the member a voter: a learner would exit with
"removed all voters", and for a voter this changes nothing.
Format: server/storage/wal/{encoder,decoder}.go, the same in 3.4 to 3.7. Each frame has a length, a record (type, running
CRC-32C, data), and padding to eight bytes.
"""

import re
import struct
from dataclasses import dataclass, field, replace

import google_crc32c

from ..api import protobuf
from ..api.protobuf import by_number, bytes_at, number_at

METADATA = 1  # this and the next four are the types of a record
ENTRY = 2
STATE = 3
CRC = 4
SNAPSHOT = 5
RESTORED_TERM = 1
"""The term of a log that comes from a snapshot. The first election starts the next term."""
RECORD_TYPE = 1  # this and the next two are the fields of a record
RECORD_CHECKSUM = 2
RECORD_DATA = 3
MEMBER_CHANGE = 1  # the type of an entry
REMOVAL = 1  # the type of a member change
_MEMBER_CHANGE_BEGINS = b"\x08\x01\x10"  # that type, and the tag of the term
_FRAME = 8  # bytes of the length with which each frame begins
_SIZE_BITS = (1 << 56) - 1
"""The bits of a frame's length that are the size of its record. The top byte holds the size of any padding."""
_TYPE_BYTE = 1
"""The offset of a record's type: it follows the one-byte tag of the first field."""
_SECTOR = 512
MAX_FILE_BYTES = 1 << 28
"""The most bytes to read of one file. etcd starts a new one after 64 MiB, so a much longer file is not valid."""
FILE_NAME = re.compile(r"[0-9a-f-]{1,40}\.wal")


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
    """The id of the log's member."""
    has_entries: bool = True
    """Whether the file has entries. If not, it was just started, and the previous file shows where the log ends."""
    cluster: int = 0
    """The id of the log's cluster. Terms and indexes of different clusters cannot be compared."""
    restored: bool = False
    """Whether the file records a snapshot from before the first election, which only a restore makes."""
    removed: frozenset[int] = frozenset()
    """The ids of the members that the file's entries remove."""

    def after(self, before: Tail) -> Tail:
        """Return where the log ends, given `before`, the tail of the previous file: at the later of the two ends."""
        index, term = max((self.index, self.term), (before.index, before.term))
        return replace(self, index=index, term=term)

    @property
    def commit_records(self) -> bytes:
        """The records to write at `end`. They make this member a voter, commit all entries, and end the log."""
        term = max(self.term, self.state.term)
        index = self.index + 1
        context = b'{"id":%d,"isPromote":true}' % self.member
        # The fields of a ConfChange: 3 is the member, 4 the context.
        promotion = protobuf.message({3: self.member, 4: context})
        # The fields of an Entry: 1 is the type (1: a ConfChange), 2 the term, 3 the index, 4 the data.
        promoting_entry = protobuf.message({1: 1, 2: term, 3: index, 4: promotion})
        entry, crc = encode_record(ENTRY, promoting_entry, self.crc)
        # The fields of a HardState: 1 is the term, 2 the vote, 3 the commit index.
        hard_state = protobuf.message({1: term, 2: self.state.vote, 3: index})
        state, _ = encode_record(STATE, hard_state, crc)
        return entry + state + bytes(_FRAME)


@dataclass
class Reading:
    """Reads a log file piece by piece. It decodes only the last records, member changes, and what may be torn."""

    ended: bool = False
    """Whether the rest of the file can be ignored."""
    _unread: bytearray = field(default_factory=bytearray)
    _last: bytes = b""
    """The last record, which may not have reached the disk completely."""
    _before_last: bytes = b""
    _begins: int = 0
    """Where the last record begins, with its frame."""
    _ends: int = 0
    """Where the last record ends, with its padding."""
    _last_by_type: dict[int, bytes] = field(default_factory=dict)
    """The last record of each type, not counting `_last`."""
    _restored: bool = False
    _removed: set[int] = field(default_factory=set)

    def take(self, data: bytes) -> None:
        self._unread += data
        offset = 0
        while offset + _FRAME <= len(self._unread):
            (length,) = struct.unpack_from("<q", self._unread, offset)
            size = length & _SIZE_BITS
            frame_size = _FRAME + size + _padding(length)
            if self._ends + frame_size > MAX_FILE_BYTES:
                self.ended = True
                break
            if length and offset + frame_size > len(self._unread):  # wait for the rest of this frame
                break
            record = bytes(self._unread[offset + _FRAME : offset + _FRAME + size])
            if size < 2 or self._is_torn(record):  # the zeros after the last record have size 0
                self.ended = True
                break
            is_snapshot = record[_TYPE_BYTE] == SNAPSHOT
            if is_snapshot and number_at(_data_fields(record), 2) == RESTORED_TERM:  # field 2 is its term
                self._restored = True
            if record[_TYPE_BYTE] == ENTRY and _MEMBER_CHANGE_BEGINS in record:
                self._note_removal(_data_fields(record))
            if self._last:
                self._last_by_type[self._last[_TYPE_BYTE]] = self._last
            self._before_last = self._last
            self._last = record
            self._begins = self._ends
            self._ends = self._ends + frame_size
            offset += frame_size
        del self._unread[:offset]

    def _note_removal(self, entry: dict[int, int | bytes]) -> None:
        change = by_number(bytes_at(entry, 4)) if number_at(entry, 1) == MEMBER_CHANGE else {}
        if number_at(change, 2) == REMOVAL:  # field 2 is its type, and 3 the member
            self._removed.add(number_at(change, 3))

    def _is_torn(self, record: bytes) -> bool:
        """Whether the next record was only partly written: it has a sector of zeros, and a wrong checksum."""
        return _has_zero_sector(record, self._ends + _FRAME) and not _follows(record, self._last)

    @property
    def tail(self) -> Tail:
        """Return where the log ends. Like etcd, ignore a partly written record and everything after it."""
        last = self._last
        end = self._ends
        last_by_type = dict(self._last_by_type)
        if last and _follows(last, self._before_last):
            last_by_type[last[_TYPE_BYTE]] = last
        elif last:  # it is incomplete, so the log ends one record earlier
            last = self._before_last
            end = self._begins
        entry = _data_fields(last_by_type.get(ENTRY, b""))
        state = _data_fields(last_by_type.get(STATE, b""))
        snapshot = _data_fields(last_by_type.get(SNAPSHOT, b""))
        metadata = _data_fields(last_by_type.get(METADATA, b""))
        end_of_entries = (number_at(entry, 3), number_at(entry, 2))  # index and term
        end_of_snapshot = (number_at(snapshot, 1), number_at(snapshot, 2))  # index and term
        index, term = max(end_of_entries, end_of_snapshot)
        return Tail(
            term=term,
            index=index,
            state=HardState(term=number_at(state, 1), vote=number_at(state, 2), commit=number_at(state, 3)),
            end=end,
            crc=_checksum(last),
            member=number_at(metadata, 1),
            has_entries=ENTRY in last_by_type,
            cluster=number_at(metadata, 2),
            restored=self._restored,
            removed=frozenset(self._removed),
        )


def read_ids(head: bytes) -> tuple[int, int] | None:
    """Read the cluster id and member id at the start of a log file."""
    offset = 0
    while offset + _FRAME <= len(head):
        (length,) = struct.unpack_from("<q", head, offset)
        end = offset + _FRAME + (length & _SIZE_BITS)
        record = by_number(head[offset + _FRAME : end])
        if record.get(RECORD_TYPE) == METADATA and isinstance(data := record.get(RECORD_DATA), bytes):
            metadata = by_number(data)
            member_id = number_at(metadata, 1)
            cluster_id = number_at(metadata, 2)
            return cluster_id, member_id
        offset = end + _padding(length)
    return None


def _padding(frame_length: int) -> int:
    return (frame_length >> 56) & 7 if frame_length < 0 else 0  # the top bit is set if there is padding


def _has_zero_sector(record: bytes, offset: int) -> bool:
    """Whether a sector of a record is all zeros, as after a power failure during the write."""
    sector_starts = range(-offset % _SECTOR, len(record), _SECTOR)  # `offset` is its place in the file
    return any(not any(record[start : start + _SECTOR]) for start in sector_starts)


def _follows(record: bytes, before: bytes) -> bool:
    """Whether a record is complete: its checksum continues that of the previous one."""
    return record[_TYPE_BYTE] == CRC or crc32c(_data(record), _checksum(before)) == _checksum(record)


def _checksum(record: bytes) -> int:
    return number_at(by_number(record), RECORD_CHECKSUM)


def _data(record: bytes) -> bytes:
    return bytes_at(by_number(record), RECORD_DATA)


def _data_fields(record: bytes) -> dict[int, int | bytes]:
    return by_number(_data(record))


def encode_record(kind: int, data: bytes, before: int) -> tuple[bytes, int]:
    """Encode the record that follows the checksum `before`; return it with its own checksum."""
    checksum = crc32c(data, before)
    record = protobuf.message({RECORD_TYPE: kind, RECORD_CHECKSUM: checksum, RECORD_DATA: data})
    padding = -len(record) % 8  # the length's top byte has the padding, and a set top bit if there is any
    length = len(record) | ((0x80 | padding) << 56 if padding else 0)
    return struct.pack("<Q", length) + record + bytes(padding), checksum


def crc32c(data: bytes, before: int = 0) -> int:
    """Continue a CRC-32 with Castagnoli's polynomial, as Go's `crc32.Update` does."""
    return int(google_crc32c.extend(before, data))
