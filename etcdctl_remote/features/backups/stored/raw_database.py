"""A copy of a member's database file. It is not a snapshot, but sometimes it is all that is left.

etcd restores it once its SHA-256 is appended, as in a snapshot. We compute that checksum here, so it proves nothing. A
file copied while etcd ran may have inconsistent pages; only the test restore shows that.
"""

import hashlib
import os
import struct
from pathlib import Path

from ....etcd.files.bbolt import MAGIC

_MAGIC = struct.pack("<I", MAGIC)
"""bbolt's magic number, which follows the 16-byte header of the first page."""
_MAGIC_OFFSET = 16
_SECTOR = 512  # a database's size is a multiple of this; a snapshot has 32 bytes more


def has_magic(head: bytes) -> bool:
    """Whether these are the first bytes of a bbolt database, or of a snapshot."""
    return head.startswith(_MAGIC, _MAGIC_OFFSET)


def is_database(path: Path) -> bool:
    """Whether a file is a bbolt database without an appended checksum."""
    with path.open("rb") as file:
        return path.stat().st_size % _SECTOR == 0 and has_magic(file.read(_SECTOR))


def append_checksum(path: Path) -> None:
    """Turn a database file into a snapshot, by appending its SHA-256."""
    with path.open("r+b") as file:
        checksum = hashlib.file_digest(file, "sha256").digest()
        file.seek(0, os.SEEK_END)
        file.write(checksum)
