"""Protobuf's wire format, as far as etcd's messages use it: numbers and bytes. Pure.

A field is a tag, then a number, or a length and that many bytes. `tag >> 3` is the field's number, and `tag & 7` its type.
Tags, numbers and lengths are varints: 7 bits a byte, the lowest first, and the top bit is set in all bytes but the last.
"""

from collections.abc import Iterator, Mapping

_NUMBER = 0
_BYTES = 2


def fields(message: bytes) -> Iterator[tuple[int, int | bytes]]:
    """List the fields of a message by number, up to the first that is neither a number nor bytes."""
    offset = 0
    while offset < len(message):
        tag, offset = _read_varint(message, offset)
        value, offset = _read_varint(message, offset)  # the number itself, or the length of the bytes
        if tag & 7 == _BYTES:
            yield tag >> 3, message[offset : offset + value]
            offset += value
        elif tag & 7 == _NUMBER:
            yield tag >> 3, value
        else:
            return


def by_number(message: bytes) -> dict[int, int | bytes]:
    return dict(fields(message))


def parse_whole(message: bytes) -> dict[int, int | bytes]:
    """Return the last value of each field; ValueError unless the fields fill the message exactly."""
    values: dict[int, int | bytes] = {}
    offset = 0
    while offset + 1 < len(message):  # a field has at least two bytes
        tag, offset = _read_varint(message, offset)
        value, offset = _read_varint(message, offset)
        if tag >> 3 == 0 or tag & 7 not in (_NUMBER, _BYTES):
            raise ValueError("a field is neither a number nor bytes")
        if tag & 7 == _BYTES:
            values[tag >> 3] = message[offset : offset + value]
            offset += value
        else:
            values[tag >> 3] = value
    if offset != len(message):
        raise ValueError("the last field is incomplete")
    return values


def number_at(values: Mapping[int, int | bytes], field: int) -> int:
    """Return a field that should be a number; 0 if it is missing, or is not."""
    value = values.get(field)
    return value if isinstance(value, int) else 0


def bytes_at(values: Mapping[int, int | bytes], field: int) -> bytes:
    """Return a field that should be bytes; empty if it is missing, or is not."""
    value = values.get(field)
    return value if isinstance(value, bytes) else b""


def message(values: Mapping[int, int | bytes]) -> bytes:
    """Write a message from its fields, by number."""
    return b"".join(_field(number, value) for number, value in values.items())


def _field(number: int, value: int | bytes) -> bytes:
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | _BYTES) + varint(len(value)) + value


def _read_varint(data: bytes, offset: int) -> tuple[int, int]:
    """Return a number and the offset behind it. It has ten bytes at most."""
    if offset < len(data) and data[offset] < 0x80:  # a shortcut for one byte
        return data[offset], offset + 1
    value = 0
    for count, byte in enumerate(data[offset : offset + 10]):
        value |= (byte & 0x7F) << (7 * count)
        offset += 1
        if byte < 0x80:
            break
    return value, offset


def varint(value: int) -> bytes:
    written = bytearray()
    while value > 0x7F:
        written.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes((*written, value))
