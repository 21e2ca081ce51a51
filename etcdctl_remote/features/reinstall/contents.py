"""Read from a copy of a member's database and log whether it was ever used, and who its members are.

Whatever cannot be read counts as use. So does a log (WAL) that does not reach back to its first entry: once a key of
the v2 API is deleted, only the log shows that it existed.
"""

import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from ...etcd.files.bbolt import Database, Malformed
from ...etcd.files.database_check import key_of
from ...etcd.files.requests import adds_user, written_keys
from ...etcd.files.wal_entries import MemberLog
from ...observed.connectivity.setup import Url, urls_in
from ...values import untrusted
from ..backups.salvage.files import MemberFiles

_COMPACTIONS = (b"scheduledCompactRev", b"finishedCompactRev")
_FIRST_REVISION = 1
"""The revision of an etcd that has never had a key."""


@dataclass(frozen=True)
class ListedMember:
    """A member, as a log or the setting `initial-cluster` lists it."""

    name: str
    urls: tuple[Url, ...]
    id: int = 0

    def __str__(self) -> str:
        return " at ".join(filter(None, (self.name, ",".join(map(str, self.urls))))) or f"{self.id:x}"


@dataclass(frozen=True)
class MemberContents:
    sign_of_use: str = ""
    """Why it may have been used; empty if it never was."""
    member_id: int = 0
    members: tuple[ListedMember, ...] = ()
    """Empty if it has no log."""
    had_leader: bool = False
    has_files: bool = True


def read_contents(files: MemberFiles) -> MemberContents:
    log = MemberLog(files.log)
    signs = (*_in_database(files.database), *_in_log(log), *_gaps(files, log))
    return MemberContents(next(iter(signs), ""), log.member_id, tuple(_members(log)), log.had_leader)


def _in_database(path: Path | None) -> Iterator[str]:
    if path is None or not path.stat().st_size:
        return
    try:
        with path.open("rb") as file:
            for bucket, entries in Database(file).buckets():
                signs = (_sign_in_entry(bucket, name, value) for name, value, _ in entries)
                if sign := next(filter(None, signs), ""):
                    yield sign
    except Malformed as error:
        yield f"its database cannot be read ({error})"


def _sign_in_entry(bucket: bytes, name: bytes, value: bytes) -> str:
    if bucket == b"key":
        return _describe_key(key_of(name, value) if value else b"")
    if bucket == b"authUsers":
        return f"it has the user {untrusted.key(name)}"
    # The first 8 bytes are the revision of a compaction. That shows earlier writes even after all keys were deleted.
    if bucket == b"meta" and name in _COMPACTIONS and int.from_bytes(value[:8]) > _FIRST_REVISION:
        return _describe_key(b"")
    return ""


def _describe_key(key: bytes) -> str:
    return f"the key {untrusted.key(key)} was written to it" if key else "keys were written to it"


def _in_log(log: MemberLog) -> Iterator[str]:
    """Find writes in the log. Entries that are not committed count too: another member may have committed them."""
    if log.last_v2_write:
        yield "a key of the v2 API was written to it"
    for request in log.requests(after=0):
        yield from map(_describe_key, written_keys(request))
        if adds_user(request):
            yield "it has a user"


def _gaps(files: MemberFiles, log: MemberLog) -> Iterator[str]:
    extent = log.extent
    if log.first_damaged or files.uncut_log or (files.log and not log.member_id):
        yield "its log is damaged"
    # Entries are missing if a peer has sent a snapshot, or if the unbroken run from entry 0 ends before the last known one.
    if files.received_databases or extent.end_after(0) < max(extent.highest_index, files.snapshot_index):
        yield "its log does not reach back to its first entry"
    if extent.highest_index and not (files.database and files.database.stat().st_size):
        yield "it has a log, but no database"


def _members(log: MemberLog) -> Iterator[ListedMember]:
    for member_id in sorted(log.members_after(0, frozenset())):
        name = ""
        urls: tuple[Url, ...] = ()
        for description in log.member_descriptions(member_id):  # JSON from each change of this member
            with suppress(ValueError, TypeError, AttributeError, RecursionError):
                described = json.loads(description)
                name = untrusted.line(described.get("name") or name, 64)
                urls = urls_in(*described.get("peerURLs") or ()) or urls
        yield ListedMember(name, urls, member_id)
