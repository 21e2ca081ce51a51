"""Try whether a new certificate store can be saved, so that a first deploy does not fail after the operator's yes."""

import os
import tempfile
from pathlib import Path

from ..errors import Refused
from ..local import disk

_HINT = (
    "the store needs a folder that you may write to, with symbolic links and file modes; a Windows drive or a USB stick "
    "has neither. Mend that folder, or move the inventory into another one, then run the task again"
)


def refuse_unsuitable_folder(root: Path) -> None:
    """Write a key and a link as the store does, in the nearest folder that exists. Nothing is left behind."""
    root = root.absolute()
    folder = next(path for path in (root, *root.parents) if os.path.lexists(path))
    try:
        fault = _try_writing(folder)
    except OSError as error:
        fault = error.strerror or str(error)
    if fault:
        raise Refused.unchanged(f"the new certificates cannot be saved in {folder}: {fault}", _HINT)


def _try_writing(folder: Path) -> str:
    with tempfile.TemporaryDirectory(prefix=disk.PARTIAL, dir=folder) as trial:
        key = Path(trial, "key")
        disk.put(key, b"trial")
        disk.link(Path(trial, "current"), key.name)
        mode = key.stat().st_mode & 0o777
    return f"other users could read the keys, because files there get mode {mode:04o}" if mode & 0o077 else ""
