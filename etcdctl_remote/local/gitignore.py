"""Keep a folder with keys, passwords or snapshots out of git, whenever `git init` is run above it."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path

from . import durable, safe_write

FILE = ".gitignore"
EVERYTHING = ("*",)
BACKUPS = ("*-[0-9]*T[0-9]*Z.db*",)
CLIENT_FILES = ("[0-9a-f]" * 16, "current", "loaded")


def ignore(folder: Path, ours: Sequence[str] = EVERYTHING) -> None:
    """Give a folder a .gitignore, unless it has one. If the operator keeps other files there, it lists only `ours`.

    A folder that cannot take the file must not stop a backup or a repair.
    """
    with suppress(OSError), safe_write.opened(folder.absolute()) as opened:
        names = os.listdir(opened)  # noqa: PTH208 (by descriptor)
        if FILE in names:
            if os.lstat(FILE, dir_fd=opened).st_size:
                return
            os.unlink(FILE, dir_fd=opened)  # a killed run left it empty
        only_ours = all(any(fnmatchcase(name, each) for each in (*ours, FILE)) for name in names)
        lines = EVERYTHING if only_ours else [f"/{each}" for each in ours]
        mode = os.fstat(opened).st_mode & 0o644  # git ignores a list that it cannot read
        with durable.new_file(FILE, mode, opened) as file:
            file.writelines(f"{line}\n".encode() for line in lines)
