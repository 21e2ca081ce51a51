"""Write whole directories on this machine atomically: after a crash, a directory is complete or absent.

Only the owner can read what is written, whatever the umask.
"""

import fcntl
import os
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from ..errors import Failed, Refused
from . import durable, presence
from .background import in_parallel

PARTIAL = ".partial-"
"""The prefix of unfinished files and directories. Readers ignore them."""
_WRITERS = 4
"""Files written in parallel: nearly all of the time is spent waiting for the disk."""


def make_directory(path: Path) -> None:
    """Create a directory and its parents with mode 0700, unless it exists."""
    if presence.is_dir(path):
        return
    make_directory(path.parent)
    path.mkdir(mode=0o700, exist_ok=True)
    path.chmod(0o700)
    durable.sync_folder(path.parent)


def write_tree(path: Path, files: Mapping[str, bytes]) -> None:
    """Create the directory `path` with all of `files` (relative names), durably, in one rename."""
    partial = path.with_name(f"{PARTIAL}{path.name}")
    shutil.rmtree(partial, ignore_errors=True)
    folders = list(dict.fromkeys([partial, *(partial / Path(name).parent for name in files)]))  # each once
    for folder in folders:
        folder.mkdir(mode=0o700)
        folder.chmod(0o700)
    in_parallel(lambda name: write_new_file(partial / name, files[name]), files, _WRITERS)
    for folder in reversed(folders):
        durable.sync_folder(folder)
    partial.rename(path)
    durable.sync_folder(path.parent)


def write_new_file(path: Path, content: bytes) -> None:
    """Write a new file of mode 0600 and sync it."""
    with durable.new_file(path) as new:
        new.write(content)


def put(path: Path, content: bytes) -> None:
    """Write a file of mode 0600 durably, in one rename. An existing file is replaced."""
    partial = path.with_name(f"{PARTIAL}{path.name}")
    partial.unlink(missing_ok=True)
    with durable.atomic(path, partial=partial) as new:
        new.write(content)


def delete_key(path: Path) -> None:
    """Delete a file, durably; nothing to do if there is none."""
    if presence.exists(path):
        path.unlink()
        durable.sync_folder(path.parent)


def link(path: Path, target: str) -> None:
    """Point the symbolic link `path` at `target` in one rename."""
    partial = path.with_name(f"{PARTIAL}{path.name}")
    partial.unlink(missing_ok=True)
    partial.symlink_to(target)
    partial.replace(path)
    durable.sync_folder(path.parent)


def remove(path: Path) -> None:
    """Delete a directory. It is renamed first, so that a half-deleted one is never taken for complete."""
    if not path.name.startswith(PARTIAL):
        path = path.rename(path.with_name(f"{PARTIAL}old-{path.name}"))
    shutil.rmtree(path)


@contextmanager
def explain_write_errors(what: str, place: Path, hint: str) -> Iterator[None]:
    """Turn an error of the disk into Failed, with the file, the cause and `hint`."""
    try:
        yield
    except OSError as error:
        raise Failed(f"{error.filename or place}: writing {what} failed: {error.strerror}", hint) from error


@contextmanager
def hold_lock(path: Path) -> Iterator[None]:
    """Hold the lock file `path`; the kernel drops the lock when its holder dies."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        os.fchmod(descriptor, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError as error:
            raise Refused(
                f"{path.parent}: another process is changing these certificates",
                "wait until it has finished, then run the task again",
            ) from error
        yield
    finally:
        os.close(descriptor)


@contextmanager
def one_at_a_time(folder: Path) -> Iterator[None]:
    """Wait until no other process is in this block for that folder. Two cron jobs may start in the same second."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        with suppress(OSError):  # NFS locks no directory
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)
