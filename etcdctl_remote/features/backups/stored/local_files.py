"""Write a backup's files on this computer: never over another file, and with errors that say what to do."""

import errno
import os
import re
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from io import BufferedRandom
from pathlib import Path

from ....errors import Failed, Refused
from ....local import durable
from ..locations.store import Check, Sent

PIECE = 1 << 20
"""Bytes that are read and written at a time."""
ABANDONED_AFTER_SECONDS = 86400.0
FORBIDDEN = (errno.EACCES, errno.EPERM, errno.EROFS)
_PARTIAL = re.compile(r"\..+-[0-9]{8}T[0-9]{6}Z\.db.*\.part")
"""The name of a partial backup or manifest, such as `.prod-20260131T020000Z.db.part`. Other `.part` files are not ours."""


def is_abandoned(name: str, changed: float) -> bool:
    """Whether a file is a partial backup that a killed run left; `changed` is in seconds since 1970."""
    return _PARTIAL.fullmatch(name) is not None and changed < time.time() - ABANDONED_AFTER_SECONDS


@contextmanager
def open_new_file(path: Path) -> Iterator[BufferedRandom]:
    """Open a new private file. It gets its name when the block succeeds, and never replaces another file.

    Refused if the name is taken. Failed if the write fails: then no file has that name.
    """
    try:
        with durable.atomic(path, rename=_give_free_name) as file:
            yield file
    except FileExistsError as error:
        raise name_taken_error(str(path.parent), path.name) from error
    except OSError as error:
        raise write_error(path, error) from error


@contextmanager
def explain_errors(failure: str, fix: str = "") -> Iterator[None]:
    """Turn an OSError into a message that says what was tried; Refused if permission is denied."""
    try:
        yield
    except OSError as error:
        kind = Refused if error.errno in FORBIDDEN else Failed
        raise kind(f"{failure}: {error.strerror or error}", fix) from error


def piece_writer(
    file: BufferedRandom, path: Path, sent: Sent, check: Check | None
) -> Callable[[bytes], None]:
    """Return a function that writes a piece, and tells `check` and `sent`. It blames a write error on the local `path`."""

    def take(piece: bytes) -> None:
        try:
            file.write(piece)
        except OSError as error:
            raise write_error(path, error) from error
        if check:
            check(piece)
        sent(len(piece))

    return take


def write_error(path: Path, error: OSError) -> Failed:
    fix = f"check that {path.parent} exists and that you can write to it"
    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        fix = "free some space there, then run the task again"
    return Failed(f"{path} cannot be written: {error.strerror or error}; the file was not created", fix)


def name_taken_error(where: str, name: str) -> Refused:
    return Refused(f"{where}: a different file named {name} already exists; it was not overwritten")


def sweep(folder: Path) -> None:
    """Remove what killed runs left half written."""
    for path in folder.iterdir():
        with suppress(OSError):
            if is_abandoned(path.name, path.lstat().st_mtime):
                path.unlink()


def _give_free_name(part: Path, path: Path) -> None:
    """Give the finished file `part` the name `path`. Unlike a rename, a link fails (FileExistsError) if that is taken."""
    try:
        os.link(part, path)
    except FileExistsError:
        raise
    except OSError:  # no hard links there, as on a USB stick: check, then rename
        if os.path.lexists(path):
            raise FileExistsError(errno.EEXIST, "File exists", str(path)) from None
        part.rename(path)
