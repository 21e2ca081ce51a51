"""Unpack a snapshot that another tool has stored with gzip, zip or tar. The file is untrusted.

Formats and snapshots are known by their first bytes, since k3s and RKE give a snapshot no suffix. An archive's other
files, such as RKE's state with its private keys, are left out. No name from an archive becomes a path.
"""

import gzip
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import islice
from pathlib import Path
from typing import IO, NamedTuple

from ....errors import Damaged, Refused
from ....local.spool import refuse_full
from ....values.quantities import size
from ....values.untrusted import line
from ..locations.store import Sent
from .raw_database import has_magic

MAX_UNPACKED_BYTES = 16 << 30
"""Bytes after unpacking: twice the largest database that etcd recommends."""
ENTRIES = 10_000  # the most files and folders in an archive
MAX_NAMES_SHOWN = 5
SPARE = 64 << 20  # bytes that stay free on this computer
_GZIP_MAGIC = b"\x1f\x8b"
_ZIP_MAGICS = (b"PK\3\4", b"PK\5\6")
_TAR_MAGIC = b"ustar"
_TAR_MAGIC_OFFSET = 257
_HEAD_BYTES = 512  # bytes that are read to recognise a format
_UNSUPPORTED = {
    b"\xfd7zXZ\0": "xz",
    b"BZh": "bzip2",
    b"\x28\xb5\x2f\xfd": "zstd",
    b"\x04\x22\x4d\x18": "lz4",
    b"\x78\x9c": "zlib",
    b"\x1f\x9d": "compress",
    b"7z\xbc\xaf": "7-Zip",
    b"Rar!": "RAR",
}
_ZIP_ENCRYPTED_FLAG = 1
_ERRORS = (OSError, EOFError, ValueError, RuntimeError, zlib.error, zipfile.BadZipFile, tarfile.TarError)


class _File(NamedTuple):
    name: str
    open: Callable[[], IO[bytes]]


def unpack(path: Path, sent: Sent) -> None:
    """Replace a packed file by the one snapshot in it; any other file stays. `sent` is told the bytes that are written."""
    for magic, program in _UNSUPPORTED.items():
        if _head(path).startswith(magic):
            raise _unreadable(path, f"is packed with {program}, but only gzip, zip and tar are read")
    try:
        is_gzip = _head(path).startswith(_GZIP_MAGIC)
        if is_gzip:
            with gzip.open(path) as content:
                _replace_file(path, content, sent)
        head = _head(path)
        if has_magic(head):  # a plain snapshot
            return
        if head.startswith(_ZIP_MAGICS):
            _unzip(path, sent)
        elif head.startswith(_TAR_MAGIC, _TAR_MAGIC_OFFSET):
            _untar(path, sent)
        elif is_gzip:
            raise _unreadable(path, "is packed with gzip, but its content is not a snapshot of etcd")
    except _ERRORS as error:
        message = f"{path.name} cannot be unpacked: {line(error, 200)}"
        hint = "the file may be damaged or truncated: copy it again, or choose another backup"
        raise Damaged.unchanged(message, hint) from error


def _unzip(path: Path, sent: Sent) -> None:
    with zipfile.ZipFile(path) as archive:
        files = _list_within_limit(path, archive.infolist())
        if any(entry.flag_bits & _ZIP_ENCRYPTED_FLAG for entry in files):
            raise _unreadable(path, "is a zip file with a password")
        # With other methods, Python does not limit the memory of one read.
        if any(entry.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED) for entry in files):
            raise _unreadable(path, "is a zip file with another method than Deflate")
        _take_snapshot(path, [_File(entry.filename, partial(archive.open, entry)) for entry in files], sent)


def _untar(path: Path, sent: Sent) -> None:
    with tarfile.open(path, "r:") as archive:
        files = [entry for entry in _list_within_limit(path, archive) if entry.isfile()]
        extract = partial(tarfile.ExFileObject, archive)  # opens one entry for reading
        _take_snapshot(path, [_File(entry.name, partial(extract, entry)) for entry in files], sent)


def _list_within_limit[T](path: Path, entries: Iterable[T]) -> list[T]:
    first_entries = list(islice(entries, ENTRIES + 1))
    if len(first_entries) > ENTRIES:
        raise _unreadable(path, f"holds more than {ENTRIES} files")
    return first_entries


def _take_snapshot(path: Path, files: Sequence[_File], sent: Sent) -> None:
    snapshots = list(filter(_is_snapshot, files))
    if not snapshots:
        raise _unreadable(
            path, f"holds no plain snapshot of etcd (its files: {_first_names(files) or 'none'})"
        )
    if len(snapshots) > 1:
        raise _unreadable(path, f"holds {len(snapshots)} snapshots ({_first_names(snapshots)})")
    with snapshots[0].open() as content:
        _replace_file(path, content, sent)


def _is_snapshot(file: _File) -> bool:
    with file.open() as content:
        return has_magic(content.read(_HEAD_BYTES))


def _replace_file(path: Path, content: IO[bytes] | gzip.GzipFile, sent: Sent) -> None:
    """Replace the packed file by `content`, which is read from that file while it is still open.

    The limit applies to the bytes that are written, because the sizes in an archive's headers may be false.
    """
    path.unlink()  # the open `content` can still read it
    path.touch(0o600)
    with path.open("wb") as file:
        while piece := content.read(1 << 20):
            if file.tell() + len(piece) > MAX_UNPACKED_BYTES:
                raise _unreadable(path, f"unpacks to more than the limit of {size(MAX_UNPACKED_BYTES)}")
            refuse_full(path.parent, SPARE)
            sent(file.write(piece))


def _head(path: Path) -> bytes:
    with path.open("rb") as file:
        return file.read(_HEAD_BYTES)


def _first_names(files: Sequence[_File]) -> str:
    names = ", ".join(line(file.name, 100) for file in files[:MAX_NAMES_SHOWN])
    return f"{names}, …" if len(files) > MAX_NAMES_SHOWN else names


def _unreadable(path: Path, why: str) -> Refused:
    return Refused.unchanged(f"{path.name} {why}", "unpack it yourself, and give one snapshot to `--from`")
