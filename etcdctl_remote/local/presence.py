"""Ask whether a path on this computer exists. Each question raises OSError if that cannot be seen.

pathlib's own methods answer False for any error. A stale mount or a denied folder would then look like an empty backup
location, a member without a log, or a store without keys.
"""

import errno
import stat
from collections.abc import Callable
from pathlib import Path

_ABSENT = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG)
"""The errors that prove that a name leads to no file."""


def exists(path: Path) -> bool:
    return _mode(path) != 0


def is_file(path: Path) -> bool:
    return stat.S_ISREG(_mode(path))


def is_dir(path: Path) -> bool:
    return stat.S_ISDIR(_mode(path))


def is_symlink(path: Path) -> bool:
    return stat.S_ISLNK(_mode(path, follow_symlinks=False))


def matching(folder: Path, pattern: str) -> list[Path]:
    """List the paths that `folder.glob(pattern)` yields, in order. The pattern has no `**`."""
    paths = [folder]
    for part in pattern.split("/"):
        paths = [path for parent in filter(is_dir, paths) for path in parent.iterdir() if path.match(part)]
    return sorted(paths)


def surely(question: Callable[[Path], bool], path: Path) -> bool:
    """Ask a question such as `exists`, and take "cannot be seen" for a no. For hints, and to tell a name from a path."""
    try:
        return question(path)
    except OSError:
        return False


def _mode(path: Path, *, follow_symlinks: bool = True) -> int:
    """Return a file's type and permissions; 0 if there is no such file."""
    try:
        return path.stat(follow_symlinks=follow_symlinks).st_mode
    except ValueError:  # a name with a NUL
        return 0
    except OSError as error:
        if error.errno in _ABSENT:
            return 0
        raise
