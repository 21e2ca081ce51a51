"""Keep a copy of a small folder in memory."""

import os
import shutil
import stat
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple


class Entry(NamedTuple):
    name: str  # the path below the folder
    mode: int
    content: bytes  # of a link: its target


@dataclass(frozen=True)
class FolderCopy:
    """The directories, files and links of a folder, without their times. A directory comes before its content."""

    entries: tuple[Entry, ...]

    @classmethod
    def of(cls, folder: Path) -> FolderCopy:
        return cls((Entry("", folder.stat().st_mode, b""), *_read(str(folder), prefix="")))

    def write_to(self, folder: Path) -> None:
        """Replace a folder with the copy."""
        if folder.exists():
            shutil.rmtree(folder)
        for name, mode, content in self.entries:
            path = folder / name
            if stat.S_ISLNK(mode):
                path.symlink_to(os.fsdecode(content))
                continue
            if stat.S_ISDIR(mode):
                path.mkdir(parents=True, exist_ok=True)
            else:
                path.write_bytes(content)
            path.chmod(stat.S_IMODE(mode))


def _read(folder: str, prefix: str) -> Iterator[Entry]:
    for found in sorted(os.scandir(folder), key=lambda found: found.name):
        name = prefix + found.name
        mode = found.stat(follow_symlinks=False).st_mode
        if stat.S_ISLNK(mode):
            yield Entry(name, mode, bytes(Path(found).readlink()))
        elif stat.S_ISDIR(mode):
            yield Entry(name, mode, b"")
            yield from _read(found.path, prefix=f"{name}/")
        else:
            yield Entry(name, mode, Path(found).read_bytes())
