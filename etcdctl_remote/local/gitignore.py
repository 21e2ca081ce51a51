"""Keep a folder with keys, passwords or snapshots out of git, even if `git init` is run above it later."""

import os
from collections.abc import Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from pathlib import Path

from . import durable, shared_files

FILE = ".gitignore"
EVERYTHING = ("*",)
BACKUPS = ("*-[0-9]*T[0-9]*Z.db*",)  # a backup's name has its time in UTC
CLIENT_FILES = ("[0-9a-f]" * 16, "current", "loaded")  # a folder named by a hash, and two links


def ignore(folder: Path, ours: Sequence[str] = EVERYTHING) -> None:
    """Give a folder a .gitignore, unless it has one that is not empty.

    `ours` are patterns for the files that we write there. If the folder has other files too, only ours are ignored.
    Errors are ignored: a failure to write the file must not stop a backup or a repair.
    """
    with suppress(OSError), shared_files.open_folder(folder.absolute()) as descriptor:
        names = os.listdir(descriptor)  # noqa: PTH208 (by descriptor)
        if FILE in names:
            if os.lstat(FILE, dir_fd=descriptor).st_size:
                return
            os.unlink(FILE, dir_fd=descriptor)  # a killed run left it empty
        only_ours = all(any(fnmatchcase(name, pattern) for pattern in (*ours, FILE)) for name in names)
        lines = EVERYTHING if only_ours else [f"/{pattern}" for pattern in ours]
        mode = os.fstat(descriptor).st_mode & 0o644  # git ignores a list that it cannot read
        with durable.new_file(FILE, mode, descriptor) as file:
            file.writelines(f"{line}\n".encode() for line in lines)
