"""List the records of one log file that have a valid checksum, also after damage. `wal.py` describes the format.

Each record is checked against the checksum that is stored in the one before. So changed bytes spoil one record, and a lost
sector also spoils the first record after it.
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO, NamedTuple

from ..api.protobuf import by_number, bytes_at, number_at
from .wal import CRC, MAX_FILE_BYTES, RECORD_CHECKSUM, RECORD_DATA, crc32c

DAMAGE = 0
"""The kind of a record that stands for bytes which cannot be read."""
_FRAME = 8  # bytes of the length before each record; records are padded to a multiple of it
_BLOCK = 1 << 16
_START = re.compile(rb"\x08[\x01-\x05](?:\x10[\x80-\xff]{0,4}[\0-\x7f])?(?:\x1a([\x80-\xff]{0,4}[\0-\x7f]))?")
"""A record up to its data. Three fields, each behind its tag: type (1 to 5), checksum, and the data's size (captured)."""


class LogRecord(NamedTuple):
    kind: int
    offset: int
    """The offset of the record's frame in the file."""
    data: bytes = b""
    checksum: int = 0


def read_records(path: Path) -> Iterator[LogRecord]:
    """Yield the records of a file, and DAMAGE for what cannot be read. Unused zeros at its end are no damage."""
    content, used = _written_part(path)
    offset = 0
    previous: LogRecord | None = None
    while offset < used:
        record, end = _record_at(content, offset)
        if record is None:
            yield LogRecord(DAMAGE, offset)
            offset = _next_record(content, offset + _FRAME)
        else:
            follows = previous and crc32c(record.data, previous.checksum) == record.checksum
            begins_file = record.kind == CRC and offset == 0
            yield record if follows or begins_file else LogRecord(DAMAGE, offset)
            offset = end
        previous = record


def read_data(file: BinaryIO, offset: int) -> bytes:
    """Read the data of a record that `read_records` has listed."""
    file.seek(offset)
    size = int.from_bytes(file.read(_FRAME)[:7], "little")  # the eighth byte is about the padding
    return bytes_at(by_number(file.read(min(size, MAX_FILE_BYTES))), RECORD_DATA)


def has_unused_end(path: Path) -> bool:
    """Whether etcd was still writing to this file. It cuts off the unused zeros when it begins the next one."""
    with path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - 2 * _FRAME))
        return file.read() == bytes(2 * _FRAME)


def _written_part(path: Path) -> tuple[bytes, int]:
    """Return the file up to at least one block into its trailing zeros, and the offset at which those zeros begin."""
    with path.open("rb") as file:
        for start in reversed(range(0, min(path.stat().st_size, MAX_FILE_BYTES), _BLOCK)):
            block = os.pread(file.fileno(), _BLOCK, start)
            if block != bytes(len(block)):
                return file.read(start + 2 * _BLOCK), start + len(block.rstrip(b"\0"))
    return b"", 0


def _record_at(content: bytes, offset: int) -> tuple[LogRecord | None, int]:
    """Return a record whose sizes agree with its frame, and where the next one begins."""
    start = offset + _FRAME
    size = int.from_bytes(content[offset : start - 1], "little")  # without the byte about the padding
    end = start + size
    head = _START.match(content, start, end) if end <= len(content) else None
    if head is None:
        return None, offset
    data_size = sum((byte & 0x7F) << 7 * place for place, byte in enumerate(head[1] or b""))  # a varint
    if head.end() + data_size != end:
        return None, offset
    checksum = number_at(by_number(head[0]), RECORD_CHECKSUM) & 0xFFFFFFFF
    kind = content[start + 1]  # behind the first tag
    padding = -size % _FRAME
    return LogRecord(kind, offset, content[head.end() : end], checksum), end + padding


def _next_record(content: bytes, offset: int) -> int:
    for head in _START.finditer(content, offset + _FRAME):
        frame = head.start() - _FRAME
        if frame % _FRAME == 0:
            record, _ = _record_at(content, frame)
            if record:
                return frame
    return len(content)
