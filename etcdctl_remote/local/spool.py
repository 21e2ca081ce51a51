"""A temporary folder on this computer, where a run tests, compares and encrypts its snapshot."""

import fcntl
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from ..errors import Failed
from ..values.quantities import size
from . import disk

PREFIX = "run."
_LOCK_FILE = "held"


@contextmanager
def spool(place: Path) -> Iterator[Path]:
    """Create a private folder below `place`, and remove it afterwards. Folders of killed runs are removed first.

    A run locks the file `held` in its folder while it lives. The file is locked as `begun` and then renamed, so that
    another run never finds an unlocked `held` in a folder that is in use.
    """
    try:
        place.mkdir(mode=0o700, parents=True, exist_ok=True)
        _sweep(place)
        folder = Path(tempfile.mkdtemp(prefix=PREFIX, dir=place))
    except OSError as error:
        raise Failed.unchanged(
            f"{place}: cannot create a temporary folder for the snapshot: {error.strerror}",
            "make sure that you can write there, or set XDG_CACHE_HOME to another directory",
        ) from error
    with (folder / "begun").open("w") as lock_file:
        fcntl.flock(lock_file, fcntl.LOCK_EX)
        (folder / "begun").rename(folder / _LOCK_FILE)
        try:
            yield folder
        finally:
            shutil.rmtree(folder, ignore_errors=True)


def _sweep(place: Path) -> None:
    """Remove the folders whose lock file no run holds any more."""
    for folder in place.glob(f"{PREFIX}*"):
        try:
            with (folder / _LOCK_FILE).open("r+") as lock_file:
                fcntl.flock(lock_file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                shutil.rmtree(folder, ignore_errors=True)
        except OSError:  # another run uses this folder, or is just starting
            continue


def refuse_full(folder: Path, need: int) -> None:
    """Refuse to start if the file system has less than `need` bytes free."""
    free = shutil.disk_usage(folder).free
    if free < need:
        raise Failed.unchanged(
            f"{folder}: {size(free)} are free, but {size(need)} are needed",
            "free some space there, or set XDG_CACHE_HOME to another directory",
        )


def write(path: Path, content: bytes) -> Path:
    """Write a small file for its owner only."""
    disk.write_new_file(path, content)
    return path
