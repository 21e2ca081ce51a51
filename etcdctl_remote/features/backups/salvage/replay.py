"""Have a real etcd apply a member's log to a base: a sound state of its database, or an empty one.

The base is restored as one of two members, and gets a new log that has the old requests as committed entries. Without the
other member there is never a leader, so no lease expires and nothing is added. The last entry removes the member: etcd
then writes its database, and exits. No `.snap` file, certificate or password of the damaged member is needed.

We replay instead of repairing files, because each kind of damage would need a repair of its own, for each version of
etcd. An entry that cannot be read is never skipped: later transactions could then decide differently.
"""

import os
import shutil
import tarfile
from collections.abc import Iterable, Iterator
from itertools import chain
from pathlib import Path

from .... import scripts
from ....desired.host.identity import cluster_id, member_id
from ....desired.layout import Layout
from ....errors import Failed
from ....etcd.api import protobuf
from ....etcd.files import wal
from ....etcd.files.bbolt import Database, Malformed
from ....local.spool import spool
from ....plan.steps.restore import MARGIN, restore_timeout
from ....plan.steps.snapshot import main_error_line
from ....remote.exchange import ErrorTail
from ....remote.host import Command, Host
from ....remote.this_computer import run_guarded
from ..stored.raw_database import append_checksum
from .bbolt_writer import write_database
from .method import Base

BASE = "base.db"
LOG = "new.wal"
RESULT = "salvaged.db"
"""The files in the folder of a replay. The replay scripts must use these names, and the peer URLs and token below."""
_REPLAYING_MEMBER = member_id(["unix://peer:0"], "salvage")
_ABSENT_MEMBER = member_id(["unix://absent:0"], "salvage")
_MEMBERS = (_REPLAYING_MEMBER, _ABSENT_MEMBER)
_TERM = 1
_REQUEST = 0  # the type of a raft entry


def write_base(base: Base, folder: Path) -> None:
    """Write the base's database into `folder`. Both its meta pages get the chosen state, so etcd can use no other."""
    if base.place is None:  # the empty base: only etcd's two essential buckets
        write_database(folder / BASE, {b"key": (), b"meta": ()})
        return
    path, state = base.place
    shutil.copyfile(path, folder / BASE)
    with (folder / BASE).open("r+b") as file:
        file.write(state.meta_pages())
        file.truncate(state.pages * state.page_size)


def write_log(requests: Iterable[bytes], folder: Path) -> None:
    checksum = 0
    with (folder / LOG).open("wb") as file:
        for kind, data in _records(requests):
            record, checksum = wal.encode_record(kind, data, checksum)
            file.write(record)


def _records(requests: Iterable[bytes]) -> Iterator[tuple[int, bytes]]:
    """Yield the kind and data of each record of the new log. The numbers are fields of protobuf."""
    # A restore writes one entry for each member, and then a snapshot at that index.
    index = len(_MEMBERS)
    voters = b"".join(protobuf.message({1: member}) for member in sorted(_MEMBERS))
    yield wal.CRC, b""
    yield wal.METADATA, protobuf.message({1: _REPLAYING_MEMBER, 2: cluster_id(_MEMBERS)})
    yield wal.SNAPSHOT, protobuf.message({1: index, 2: _TERM, 3: voters})  # index, term, members
    removal = (wal.MEMBER_CHANGE, protobuf.message({1: 0, 2: wal.REMOVAL, 3: _REPLAYING_MEMBER}))
    entries = ((_REQUEST, request) for request in requests)
    for kind, data in chain(entries, [removal]):
        index += 1
        yield wal.ENTRY, protobuf.message({1: kind, 2: _TERM, 3: index, 4: data})  # type, term, index, data
    yield wal.STATE, protobuf.message({1: _TERM, 2: 0, 3: index})  # term, vote, commit index


def replay_here(programs: Path, folder: Path) -> None:
    """Replay the log in `folder` on this computer, with the etcd in `programs`. The result still lacks its checksum."""
    seconds = restore_timeout((folder / BASE).stat().st_size + (folder / LOG).stat().st_size)
    command = Command(
        scripts.load("backups/replay"), (str(programs.absolute()),), "replay the log", timeout=seconds
    )
    with spool(folder) as scratch:  # a private folder that is removed afterwards
        for name in (BASE, LOG):
            (folder / name).rename(scratch / name)
        answer = run_guarded(command, scratch)
        errors = answer.stderr.decode(errors="replace")
        if answer.exit:
            raise _failure("this computer", main_error_line(errors))
        (scratch / "data/member/snap/db").rename(folder / RESULT)
    _finish(folder / RESULT, errors)


def replay_on_host(host: Host, programs: str, folder: Path) -> None:
    """Replay the log on a host, for a computer that cannot run etcd. The result gets the checksum of a snapshot."""
    upload = folder / "upload.tar"
    with tarfile.open(upload, "w") as tar:
        for name in (BASE, LOG):
            tar.add(folder / name, name)
            (folder / name).unlink()
    need = 2 * upload.stat().st_size + MARGIN
    words = (programs, f"{Layout.OWN}/salvage.new", str(need >> 10))  # the needed room in KiB
    command = Command(
        scripts.load("backups/salvage/replay"), words, "replay the log", timeout=restore_timeout(need)
    )
    errors = ErrorTail()
    with upload.open("rb") as stdin, (folder / RESULT).open("wb") as result:

        def take(piece: bytes) -> None:
            if result.tell() > 2 * need:
                raise _failure(host.name, "the result is far larger than the data")
            result.write(piece)

        if host.stream(command, stdin, take, errors.take):  # the exit code
            raise _failure(host.name, main_error_line(str(errors)))
    upload.unlink()
    _finish(folder / RESULT, str(errors))
    append_checksum(folder / RESULT)


def _finish(result: Path, errors: str) -> None:
    """Prove that etcd has applied the last entry, which removes the member, and cut off the unused end of its database."""
    try:
        with result.open("rb") as file:
            database = Database(file)
            buckets = dict(database.buckets())
            removed = [key for key, _, _ in buckets.get(b"members_removed", ())]
    except Malformed as damage:
        raise _failure(result.name, str(damage)) from damage
    if b"%x" % _REPLAYING_MEMBER not in removed:
        raise _failure(result.name, f"it stopped before the last entry: {main_error_line(errors)}")
    os.truncate(result, database.state.pages * database.state.page_size)


def _failure(where: str, reason: str) -> Failed:
    return Failed.unchanged(
        f"{where}: etcd could not replay the log: {reason}",
        "keep the member's files. Check that this etcd has the member's version, and enough memory and disk space",
    )
