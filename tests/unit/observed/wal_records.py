"""Write etcd's write-ahead log from its format, independently of the code that reads it."""

import struct
from collections.abc import Iterator
from dataclasses import dataclass

METADATA, ENTRY, STATE, CRC, SNAPSHOT = range(1, 6)
MEMBER = 0xA1B2C3D4E5F60718


def crc32c(data: bytes, before: int = 0) -> int:
    """Continue a CRC-32C checksum, bit by bit."""
    checksum = before ^ 0xFFFFFFFF
    for byte in data:
        checksum ^= byte
        for _ in range(8):
            checksum = checksum >> 1 ^ (0x82F63B78 if checksum & 1 else 0)
    return checksum ^ 0xFFFFFFFF


def number(value: int) -> bytes:
    """Write a protobuf varint."""
    groups = [value >> shift & 0x7F for shift in range(0, max(value.bit_length(), 1), 7)]
    return bytes([each | 0x80 for each in groups[:-1]] + groups[-1:])


def message(*fields: int | bytes) -> bytes:
    """Write a protobuf message of fields 1, 2, …."""
    encoded = b""
    for name, value in enumerate(fields, 1):
        if isinstance(value, int):
            encoded += number(name << 3) + number(value)
        else:
            encoded += number(name << 3 | 2) + number(len(value)) + value
    return encoded


def records(text: bytes) -> Iterator[tuple[int, bytes, int]]:
    """List the records of a file: type, data, and where each ends."""
    at = 0
    # A record has 8 bytes for its length and padding, then a protobuf message: type, checksum, data.
    while size := struct.unpack_from("<I", text, at)[0]:
        kind = text[at + 9]
        begins = at + 11
        end = at + 8 + size
        while text[begins] & 0x80:  # the checksum
            begins += 1
        begins += 2
        while begins < end and text[begins] & 0x80:  # the length of the data
            begins += 1
        at = end + (text[at + 7] & 7)
        yield kind, text[begins + 1 : end], at


@dataclass
class Log:
    """One file of a log. `crc` is the checksum of the previous file."""

    crc: int = 0
    metadata: bytes = message(MEMBER, 1 << 63)  # the IDs of the member and of the cluster
    text: bytes = b""

    def __post_init__(self) -> None:
        self.add(CRC, b"")
        self.add(METADATA, self.metadata)

    def add(self, kind: int, data: bytes) -> Log:
        self.crc = self.crc if kind == CRC else crc32c(data, self.crc)
        record = message(kind, self.crc, *([data] if data else []))
        padding = -len(record) % 8
        head = struct.pack("<I3xB", len(record), 0x80 | padding if padding else 0)
        self.text += head + record + bytes(padding)
        return self

    def entry(self, term: int, index: int, data: bytes = b"put") -> Log:
        return self.add(ENTRY, message(0, term, index, data))  # 0: a normal entry

    def promotion(self, term: int, index: int) -> Log:
        """Append the entry that promotes this member to a voter."""
        context = b'{"id":%d,"isPromote":true}' % MEMBER
        # A ConfChange: field 3 is the member, and field 4 the context.
        change = number(3 << 3) + number(MEMBER) + number(4 << 3 | 2) + number(len(context)) + context
        return self.add(ENTRY, message(1, term, index, change))

    def state(self, term: int, vote: int, commit: int) -> Log:
        return self.add(STATE, message(term, vote, commit))

    def snapshot(self, index: int, term: int) -> Log:
        return self.add(SNAPSHOT, message(index, term, b"voters"))

    @property
    def file(self) -> bytes:
        """Return the content, followed by zeros as in etcd's preallocated files."""
        return self.text + bytes(4096)
