"""Write files on this computer so that they survive a crash or a power failure: whole, or not at all."""

import errno
import fcntl
import os
import secrets
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from io import BufferedRandom
from pathlib import Path

PART = ".part"
_UNSUPPORTED = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY, errno.ENODEV)


@contextmanager
def atomic(
    path: Path,
    mode: int = 0o600,
    *,
    partial: Path | None = None,
    rename: Callable[[Path, Path], object] = Path.replace,
    lasting: bool = True,
) -> Iterator[BufferedRandom]:
    """Open a file under the name `partial`. If the block succeeds, sync it and rename it to `path`.

    With `lasting`, the file's folder is synced too, and so must be readable. `partial` is by default a hidden name.
    """
    partial = partial or path.with_name(f".{path.name}.{secrets.token_hex(4)}{PART}")
    with ExitStack() as cleanup:
        with new_file(partial, mode) as file:
            cleanup.callback(_discard, partial)  # does nothing after the rename
            yield file
        rename(partial, path)
    if lasting:
        sync_folder(path.parent)


def _discard(partial: Path) -> None:
    with suppress(OSError):
        partial.unlink()


@contextmanager
def new_file(path: Path | str, mode: int = 0o600, folder: int | None = None) -> Iterator[BufferedRandom]:
    """Create a file with this mode, whatever the umask, and sync it after the block. `folder` is `os.open`'s `dir_fd`."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW, 0o600, dir_fd=folder)
    with os.fdopen(descriptor, "r+b") as file:
        lacking_bits = mode & ~os.fstat(descriptor).st_mode
        if lacking_bits:  # change the mode only if needed: a USB stick may refuse any change
            os.fchmod(descriptor, mode)
        yield file
        file.flush()
        sync(descriptor)


def sync_folder(folder: Path) -> None:
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY)
    try:
        sync(descriptor)
    finally:
        os.close(descriptor)


def sync(descriptor: int) -> None:
    """Sync a file or a directory. On macOS, `fsync` leaves the data in the drive's cache; `F_FULLFSYNC` does not."""
    if hasattr(fcntl, "F_FULLFSYNC"):
        try:
            fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
        except OSError as error:
            if error.errno not in _UNSUPPORTED:  # network shares have only `fsync`
                raise
        else:
            return
    os.fsync(descriptor)
