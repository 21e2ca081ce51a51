"""A file that is there whole or not at all: written beside, brought to the disk, then given its name."""

from __future__ import annotations

import errno
import fcntl
import hashlib
import os
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from io import BufferedRandom
from pathlib import Path

from ..errors import Failed, Refused

PIECE = 1 << 20
"""Bytes that are read and written at a time."""
PART = ".part"
FORBIDDEN = (errno.EACCES, errno.EPERM, errno.EROFS)
_HALF = re.compile(r"\..+-[0-9]{8}T[0-9]{6}Z\.db.*\.part")
"""What a half written backup is called, or its manifest: nothing else that ends so is ours."""


def part_of(name: str) -> str:
    """Name the half of a file: hidden, and beside it."""
    return f".{name}{PART}"


def is_half(name: str) -> bool:
    """Whether a name is that of a half written backup."""
    return _HALF.fullmatch(name) is not None


@contextmanager
def writing(path: Path) -> Iterator[BufferedRandom]:
    """Open a new file for its owner only; it gets its name when the block ends well, and never another's.

    Refused if something has that name; Failed if the disk does not take it: then nothing has.
    """
    part = path.with_name(part_of(path.name))
    try:
        with _begun(part) as file:
            try:
                yield file
                file.flush()
                os.fsync(file.fileno())
                _name(part, path)
            finally:
                part.unlink(missing_ok=True)
        sync(path.parent)
    except FileExistsError as error:
        raise taken(str(path.parent), path.name) from error
    except OSError as error:
        raise failed(path, error) from error


@contextmanager
def told(what: str, way: str = "") -> Iterator[None]:
    """Say of a place that gives an error what was tried there; Refused where it does not allow it."""
    try:
        yield
    except OSError as error:
        kind = Refused if error.errno in FORBIDDEN else Failed
        raise kind(f"{what}: {error.strerror or error}", way) from error


def taking(file: BufferedRandom, path: Path, sent: Callable[[int], None]) -> Callable[[bytes], None]:
    """Return what writes a piece; an error of this disk is told as one, wherever the piece comes from."""

    def take(piece: bytes) -> None:
        try:
            file.write(piece)
        except OSError as error:
            raise failed(path, error) from error
        sent(len(piece))

    return take


def failed(path: Path, error: OSError) -> Failed:
    """Say why a file could not be written."""
    way = f"see that {path.parent} is there, and yours"
    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        way = "make room there, then run it again"
    return Failed(f"{path}: cannot be written: {error.strerror or error}; nothing has that name", way)


def taken(where: str, name: str) -> Refused:
    """Say that a file has that name."""
    return Refused(f"{where}: {name} is there already; it was left as it is")


def sha256_of(path: Path) -> str:
    """Return the SHA-256 of a file, in hex."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def sweep(folder: Path) -> None:
    """Remove what killed runs left half written; whoever writes just now holds a lock on it."""
    for part in [each for each in folder.iterdir() if is_half(each.name)]:
        with suppress(OSError), part.open("r+b") as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            part.unlink()


def sync(folder: Path) -> None:
    """Bring the entries of a directory to the disk."""
    number = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(number)
    finally:
        os.close(number)


def _begun(part: Path) -> BufferedRandom:
    """Begin a half, or begin anew the one of a killed run."""
    while True:
        number = os.open(part, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
        file = os.fdopen(number, "r+b")
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            file.close()
            raise Refused(
                f"{part.parent}: another run is writing {part.name} just now", "let it end"
            ) from None
        except OSError:  # a file system without locks: names carry a second, so hardly anybody meets there
            pass
        if os.fstat(number).st_nlink:  # else somebody swept it before we had the lock
            os.fchmod(number, 0o600)
            file.truncate()
            return file
        file.close()


def _name(part: Path, path: Path) -> None:
    """Give a file its name; FileExistsError if that is taken."""
    try:
        os.link(part, path)
    except FileExistsError:
        raise
    except OSError:  # no hard links there, as on a USB stick: look, then rename
        if os.path.lexists(path):
            raise FileExistsError(errno.EEXIST, "File exists", str(path)) from None
        part.rename(path)
