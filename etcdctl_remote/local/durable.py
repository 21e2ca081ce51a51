"""Make what was written on this computer survive a power failure."""

from __future__ import annotations

import errno
import fcntl
import os

_UNSUPPORTED = (errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL, errno.ENOTTY, errno.ENODEV)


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
