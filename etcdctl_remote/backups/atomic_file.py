"""A file that is there whole or not at all: written beside, brought to the disk, then given its name."""

from __future__ import annotations

import errno
import os
import re
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from io import BufferedRandom
from pathlib import Path

from ..errors import Failed, Refused
from ..pki import disk

PIECE = 1 << 20
"""Bytes that are read and written at a time."""
PART = ".part"
ABANDONED = 86400.0
"""Seconds after which no run writes any more to a half file that has not changed."""
FORBIDDEN = (errno.EACCES, errno.EPERM, errno.EROFS)
_HALF = re.compile(r"\..+-[0-9]{8}T[0-9]{6}Z\.db.*\.part")
"""What a half written backup is called, or its manifest: nothing else that ends so is ours."""


def is_abandoned(name: str, changed: float) -> bool:
    """Whether a file is the half of a backup that a killed run left; `changed` is in seconds since 1970."""
    return _HALF.fullmatch(name) is not None and changed < time.time() - ABANDONED


@contextmanager
def writing(path: Path) -> Iterator[BufferedRandom]:
    """Open a new file for its owner only; it gets its name when the block ends well, and never another's.

    Refused if something has that name; Failed if the disk does not take it: then nothing has.
    """
    try:
        number, name = tempfile.mkstemp(PART, f".{path.name}.", path.parent)
        part = Path(name)
        with os.fdopen(number, "r+b") as file:
            try:
                yield file
                file.flush()
                os.fsync(file.fileno())
                _name(part, path)
            finally:
                part.unlink(missing_ok=True)
        disk.sync(path.parent)
    except FileExistsError as error:
        raise taken(str(path.parent), path.name) from error
    except OSError as error:
        raise failed(path, error) from error


@contextmanager
def explain_errors(what: str, way: str = "") -> Iterator[None]:
    """Say of a place that gives an error what was tried there; Refused where it does not allow it."""
    try:
        yield
    except OSError as error:
        kind = Refused if error.errno in FORBIDDEN else Failed
        raise kind(f"{what}: {error.strerror or error}", way) from error


def piece_writer(file: BufferedRandom, path: Path, sent: Callable[[int], None]) -> Callable[[bytes], None]:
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
    """Say that a name stands for something else."""
    return Refused(f"{where}: {name} is there already, and is another file; it was left as it is")


def sweep(folder: Path) -> None:
    """Remove what killed runs left half written."""
    for each in folder.iterdir():
        with suppress(OSError):
            if is_abandoned(each.name, each.lstat().st_mtime):
                each.unlink()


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
