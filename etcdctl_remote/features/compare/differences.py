"""Find the keys in which the databases of two members differ, on this computer and without etcd.

The files are from different moments, so one may have newer revisions, and one may be compacted further. Neither is a
difference. etcd's bucket `key` has one entry for each put or deletion: its *name* encodes the revision, and its *message*
is a protobuf `KeyValue`. Both files are read side by side, in the order of these names. Memory is needed only for the keys
whose old revisions one file has compacted and the other has not.
"""

import heapq
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import groupby
from operator import itemgetter
from pathlib import Path

from ...etcd.api import protobuf
from ...etcd.files.bbolt import Database, Entry, Malformed

_COMPACTIONS = (b"scheduledCompactRev", b"finishedCompactRev")
"""The entries of the bucket `meta` that say how far the history is compacted."""
_PUT_NAME_BYTES = 17
"""The length in bytes of a put's name in the bucket `key`. A deletion's name is longer."""


@dataclass(frozen=True)
class Difference:
    """A revision of a key that two members do not share."""

    key: bytes
    revision: int
    missing_on: str = ""
    """The node that lacks the revision; empty if both have it, with different contents."""


@dataclass(frozen=True)
class History:
    """A member's database in a file, and the revisions that it covers."""

    node: str
    path: Path
    compacted: int  # the revision up to which the history is compacted
    last: int  # the newest revision

    @classmethod
    def read(cls, node: str, path: Path) -> History:
        """Read the whole file once. Raises Malformed if its structure is damaged."""
        compactions = (value for name, value, _ in _read_bucket(path, b"meta") if name in _COMPACTIONS)
        compacted = max(map(_revision_number, compactions), default=0)
        last = b""
        for name, _, _ in _read_bucket(path, b"key"):
            if name <= last:
                raise Malformed("a revision is out of order")
            last = name
        return cls(node, path, compacted, max(compacted, _revision_number(last), 1))  # an empty etcd is at 1


def differences(first: History, second: History, reached: int = 0) -> Iterator[Difference]:
    """List the revisions that differ, up to the last one that both files have.

    `reached` is a revision that both members are known to have. If it is later, the comparison goes on to that one.
    """
    end = max(reached, min(first.last, second.last))
    # A compaction drops only revisions that were overwritten or deleted before it. So an old revision that one file
    # lacks is suspect, until a later revision of its key shows that the compaction was right to drop it.
    suspects: dict[bytes, Difference] = {}
    compacted = {history.node: history.compacted for history in (first, second)}
    for name, messages in _side_by_side(first, second):
        revision = _revision_number(name)
        if revision > max(end, first.compacted, second.compacted):  # past `end`, only to clear suspects
            break
        same = messages.get(first.node) == messages.get(second.node)
        if same and not suspects:
            continue
        # Take the shorter of the two keys: with a damaged length, a key would include a part of its value.
        key = min(filter(None, map(_key, messages.values())), key=len, default=b"")
        if key in suspects and revision <= compacted[suspects[key].missing_on]:
            del suspects[key]  # it was overwritten before the compaction, so it was rightly dropped
        if same or revision > end:
            continue
        if first.node in messages and second.node in messages:
            yield Difference(key, revision)
            continue
        holder, lacking = (first, second) if first.node in messages else (second, first)
        if revision > lacking.compacted:
            yield Difference(key, revision, lacking.node)
        # `lacking` may have compacted this put away. That can be judged only if `holder` goes up to that compaction.
        elif key and len(name) == _PUT_NAME_BYTES and holder.last >= lacking.compacted:
            suspects[key] = Difference(key, revision, lacking.node)
    yield from suspects.values()


def _side_by_side(*histories: History) -> Iterator[tuple[bytes, dict[str, bytes]]]:
    """Yield each name that is in any file, with {node: message} for the files that have it."""
    merged = heapq.merge(*map(_revisions, histories), key=itemgetter(0))
    for name, entries in groupby(merged, itemgetter(0)):
        yield name, {node: message for _, node, message in entries}


def _revisions(history: History) -> Iterator[tuple[bytes, str, bytes]]:
    return ((name, history.node, message) for name, message, _ in _read_bucket(history.path, b"key"))


def _read_bucket(path: Path, name: bytes) -> Iterator[Entry]:
    with path.open("rb") as file:
        entries = dict(Database(file).buckets()).get(name)
        if entries is None:
            raise Malformed(f"it has no bucket named {name.decode()}")
        yield from entries


def _revision_number(name: bytes) -> int:
    return int.from_bytes(name[:8])  # a name begins with its revision, in 8 big-endian bytes


def _key(message: bytes) -> bytes:
    """Return the key (field 1) of a `KeyValue`; empty if it is damaged, or is a restore's entry that raises the revision."""
    field, key = next(protobuf.fields(message), (0, b""))
    return key if field == 1 and isinstance(key, bytes) else b""
