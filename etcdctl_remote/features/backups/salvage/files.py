"""Find a member's files in a folder or a tar archive. Both are untrusted, and are only read."""

import lzma
import os
import re
import tarfile
import zlib
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from ....errors import Damaged, Refused
from ....local import presence
from ....local.spool import refuse_full
from ....values.quantities import size
from ....values.untrusted import line
from ..stored import packed

_NUMBERS = "[0-9a-f]{16}-[0-9a-f]{16}"  # SEQUENCE-INDEX of a log file, TERM-INDEX of a snapshot
_NAME = re.compile(rf"db|[0-9a-f]{{16}}\.snap\.db|{_NUMBERS}\.(wal|snap)(\.broken)?")  # all of etcd's files
_FOLDERS = ("member/snap", "member/wal", "snap", "wal")
_EXPECTED = "give the folder that has `member` in it, or a tar archive of that folder"


@dataclass(frozen=True)
class MemberFiles:
    by_name: Mapping[str, Path]

    @property
    def database(self) -> Path | None:
        return self.by_name.get("db")

    @property
    def received_databases(self) -> list[Path]:
        """The databases that a leader has sent, and that etcd had not put in place yet."""
        return self._with_suffix(".snap.db")

    @property
    def log(self) -> list[Path]:
        return self._with_suffix(".wal")

    @property
    def uncut_log(self) -> list[Path]:
        """The log before etcd last cut it at an unreadable record, keeping the original as `.broken`; else empty."""
        originals = self._with_suffix(".wal.broken")
        if not originals:
            return []
        last_original = originals[-1]
        earlier = [path for path in self.log if path.name < last_original.stem]
        return [*earlier, last_original]

    @property
    def snapshots(self) -> dict[int, Path]:
        """The `.snap` files by their log index. A name is TERM-INDEX, each of 16 hex digits."""
        return {int(path.name[17:33], 16): path for path in self._with_suffix(".snap", ".snap.broken")}

    @property
    def snapshot_index(self) -> int:
        return max(self.snapshots, default=0)

    @property
    def size(self) -> int:
        return sum(path.stat().st_size for path in self.by_name.values())

    def _with_suffix(self, *suffixes: str) -> list[Path]:
        return [path for name, path in sorted(self.by_name.items()) if name.endswith(suffixes)]


def find_member_files(data: Path, wal: Path | None = None) -> MemberFiles:
    """Find the files in a data directory, or in its folder `member`. `wal` is the log's folder, if it is elsewhere."""
    folders = [data / name for name in _FOLDERS]
    if wal:
        folders += [wal, wal / "wal"]
    by_name = {}
    try:
        for folder in filter(presence.is_dir, folders):
            for path in folder.iterdir():
                if _NAME.fullmatch(path.name) and presence.is_file(path):
                    os.close(os.open(path, os.O_RDONLY))  # fail now if the file cannot be read
                    by_name[path.name] = path
    except OSError as error:
        message = f"{error.filename} cannot be read: {error.strerror}"
        raise Refused.unchanged(message, "make a copy that belongs to your user") from error
    return _require_data(MemberFiles(by_name), data)


def unpack_member_files(
    archive: Path, into: Path, sent: Callable[[int], None], folders: Collection[str] = ("snap", "wal")
) -> MemberFiles:
    """Unpack etcd's files from an archive, and return those of its outermost data directory.

    Only files directly in a folder named in `folders` are unpacked, so copies such as `snap.bak` stay out. The archive's
    folder names are never used in a path on this computer. `sent` gets the bytes written, for the progress.
    """
    directories: dict[PurePosixPath, dict[str, Path]] = {}  # each data directory's unpacked files, by name
    try:
        with tarfile.open(archive) as tar:
            for number, entry in enumerate(_check_entries(archive, tar)):
                name = PurePosixPath(entry.name)
                if entry.isfile() and _NAME.fullmatch(name.name) and name.parent.name in folders:
                    path = into / str(number) / name.name
                    _unpack(tar, entry, path, sent)
                    directories.setdefault(_data_directory(name), {})[name.name] = path
    except (OSError, EOFError, ValueError, zlib.error, lzma.LZMAError, tarfile.TarError) as error:
        reason = line(str(error).partition(":\n")[0], 200)  # without tarfile's list of tried formats
        raise Damaged.unchanged(f"{archive} is not a whole tar archive: {reason}", _EXPECTED) from error
    depth = min((len(name.parts) for name in directories), default=0)
    outermost = [name for name in directories if len(name.parts) == depth]
    if len(outermost) > 1:
        names = ", ".join(line(name, 100) for name in outermost[: packed.MAX_NAMES_SHOWN])
        raise _unpack_yourself(archive, f"has etcd's files in several places ({names})")
    return _require_data(MemberFiles(directories[outermost[0]] if outermost else {}), archive)


def _data_directory(file: PurePosixPath) -> PurePosixPath:
    above = file.parent.parent  # the file is in DATA/member/snap, DATA/snap, or the same with `wal`
    return above.parent if above.name == "member" else above


def _check_entries(archive: Path, tar: tarfile.TarFile) -> Iterator[tarfile.TarInfo]:
    total = 0
    for number, entry in enumerate(tar):
        name = PurePosixPath(entry.name)
        total += entry.size
        if name.is_absolute() or ".." in name.parts:
            raise _unpack_yourself(archive, f"has a path that leaves it: {line(name, 100)}")
        if total > packed.MAX_UNPACKED_BYTES:
            raise _unpack_yourself(
                archive, f"unpacks to more than the limit of {size(packed.MAX_UNPACKED_BYTES)}"
            )
        if number >= packed.ENTRIES:
            raise _unpack_yourself(archive, f"holds more than {packed.ENTRIES} files")
        yield entry


def _unpack(tar: tarfile.TarFile, entry: tarfile.TarInfo, path: Path, sent: Callable[[int], None]) -> None:
    path.parent.mkdir(parents=True)
    refuse_full(path.parent, entry.size + packed.SPARE)
    with tarfile.ExFileObject(tar, entry) as content, path.open("wb") as file:
        while piece := content.read(1 << 20):
            sent(file.write(piece))


def _unpack_yourself(archive: Path, message: str) -> Refused:
    return Refused.unchanged(
        f"{archive} {message}", "unpack the data directory yourself, and give that to `--from`"
    )


def _require_data(files: MemberFiles, source: Path) -> MemberFiles:
    if not (files.database or files.log):
        message = (
            f"{source} is no data directory of etcd: it has neither member/snap/db nor a file in member/wal"
        )
        raise Refused.unchanged(message, _EXPECTED)
    return files
