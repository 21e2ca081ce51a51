"""What a database says about its cluster, read without etcd (server/storage/schema/bucket.go)."""

import re
from dataclasses import dataclass
from pathlib import Path

from .bbolt import BUCKET_HEAD, Database, Malformed, entries

_BUCKETS = (b"members", b"cluster", b"auth", b"alarm")
_PEER_URL = re.compile(rb'"peerURLs":\["([!#-~]{1,300})"')
"""The first peer URL in a member's JSON: printable ASCII without spaces or quotes."""
_NOSPACE = b"\x10\x01"
"""How the key of that alarm ends: field 2 of the message `AlarmMember` is 1."""
_MINOR = re.compile(rb"3\.([0-9]{1,3})")


@dataclass(frozen=True)
class StoredCluster:
    """What a database says about its cluster. The defaults stand for a file that cannot be read."""

    peer_urls: frozenset[str] = frozenset()
    """The first peer URL of each member."""
    minor: int = 0
    """The minor version that the members had agreed on: 6 for etcd 3.6."""
    auth: bool = False
    has_alarm: bool = False


def stored_cluster(path: Path) -> StoredCluster:
    """Read a snapshot or a database file."""
    try:
        with path.open("rb") as file:
            buckets = {
                name: {key: value for key, value, _ in content}
                for name, content in Database(file).buckets()
                if name in _BUCKETS
            }
    except Malformed:
        return StoredCluster()
    members, cluster, auth, alarms = (buckets.get(name, {}) for name in _BUCKETS)
    minor = _MINOR.match(cluster.get(b"clusterVersion", b""))
    return StoredCluster(
        peer_urls=frozenset(url[1].decode() for url in map(_PEER_URL.search, members.values()) if url),
        minor=int(minor[1]) if minor else 0,
        auth=auth.get(b"authEnabled") == b"\x01",
        has_alarm=bool(alarms),
    )


def has_nospace(bucket: bytes) -> bool:
    """Whether a bucket, given as its name and its entry, is that of the alarms and has NOSPACE."""
    try:
        alarms = entries(bucket[len(b"alarm") + BUCKET_HEAD.size :], flags=0, room=0)
        return bucket.startswith(b"alarm") and any(key.endswith(_NOSPACE) for key, _, _ in alarms)
    except Malformed:
        return False
