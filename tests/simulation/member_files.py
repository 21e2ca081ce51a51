"""The database and the log of a simulated member, in etcd's formats. Each write puts one new key."""

import io
import tarfile
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from etcdctl_remote.etcd.api.protobuf import message
from etcdctl_remote.etcd.files import wal
from etcdctl_remote.etcd.files.requests import written_keys
from etcdctl_remote.etcd.files.revisions import Revisions
from etcdctl_remote.etcd.files.wal_entries import MemberLog
from etcdctl_remote.features.backups.salvage import replay
from etcdctl_remote.features.backups.salvage.bbolt_writer import write_database
from etcdctl_remote.features.backups.salvage.files import MemberFiles

LOG_NAME = "0000000000000000-0000000000000000.wal"
TERM = 2
ADD = 0  # this and the next are Raft's types of a member change
REMOVE = 1
REQUEST = 0  # this and the next are Raft's types of a log entry
MEMBER_CHANGE = 1


def put(key):
    """Return the entry's type and data. Numbers in `message` are protobuf fields: 4 is a put, with key and value."""
    return REQUEST, message({4: message({1: key.encode(), 2: b"v"})})


def revoke_lease():
    return REQUEST, message({9: message({1: 7})})  # field 9 revokes a lease, here lease 7


def change_member(kind, member):
    described = b'{"name": "n%d", "peerURLs": ["https://10.0.0.%d:2380"]}' % (member, member)
    return MEMBER_CHANGE, message({2: kind, 3: member, 4: described})  # type, member ID, context


def publish(request_id):
    """Return the request with which a member publishes its name once there is a leader."""
    return REQUEST, message({100: message({1: request_id}), 1301: b"name"})  # header, member attributes


@dataclass(frozen=True)
class MemberData:
    """One member's data. Its database lacks the last key, because etcd writes the database later than the log."""

    keys: tuple[str, ...] = ()
    member: int = 1
    founders: tuple[int, ...] = (1, 2, 3)
    cluster: int = 0xC1
    birth: int = 1
    """The ID of the first request after the founding, which tells clusters with equal IDs apart; 0 if it had no leader."""
    later: tuple[tuple[int, bytes], ...] = ()
    """The log entries that follow the writes of the keys."""
    uncommitted: int = 0  # how many entries at the log's end are not marked as committed
    lost: str = ""
    """The file that is lost: the `database` is zeros, or the `log` is missing."""
    restored: tuple[str, ...] = ()
    """The keys that a restore has put into the database. They come before `keys`, and are not in the log."""

    @property
    def entries(self):
        """List the term, the type and the data of each entry."""
        founding = [(1, *change_member(ADD, member)) for member in self.founders]
        after_election = [publish(self.birth), *map(put, self.keys), *self.later] if self.birth else []
        return founding + [(TERM, *entry) for entry in after_election]

    def log(self):
        """Return the content of the write-ahead log. The numbers in `message` are protobuf fields."""
        records = [(wal.CRC, b""), (wal.METADATA, message({1: self.member, 2: self.cluster}))]
        for index, (term, kind, data) in enumerate(self.entries, 1):
            records.append((wal.ENTRY, message({1: kind, 2: term, 3: index, 4: data})))
            if self.restored and index == len(self.founders):
                records.append((wal.SNAPSHOT, message({1: index, 2: wal.RESTORED_TERM})))
        # Field 3 is the commit index.
        records.append((wal.STATE, message({1: term, 3: index - self.uncommitted})))
        content = b""
        checksum = 0
        for kind, data in records:
            record, checksum = wal.encode_record(kind, data, checksum)
            content += record
        return content + bytes(512)

    def database(self):
        if self.lost == "database":
            return bytes(4 * 4096)
        applied = self.keys[:-1]
        # The last applied entry: founding entries, the publish request, then the writes.
        index = len(self.founders) + bool(self.birth) + len(applied)
        buckets = {
            # The first write gets revision 2.
            b"key": [
                _revision(number, key) for number, key in enumerate((*self.restored, *applied), start=2)
            ],
            b"members": sorted((b"%x" % member, b"{}") for member in self.founders),
            b"meta": [(b"consistent_index", index.to_bytes(8))],
        }
        with TemporaryDirectory() as folder:
            write_database(Path(folder, "db"), buckets)
            return Path(folder, "db").read_bytes()

    def files(self):
        return {"db": self.database()} | ({} if self.lost == "log" else {LOG_NAME: self.log()})

    def archive(self):
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as tar:
            for name, content in self.files().items():
                entry = tarfile.TarInfo(name)
                entry.size = len(content)
                tar.addfile(entry, io.BytesIO(content))
        return buffer.getvalue()

    def write(self, folder):
        folder.mkdir()
        for name, content in self.files().items():
            (folder / name).write_bytes(content)
        return MemberFiles({path.name: path for path in folder.iterdir()})


def replayed_keys(folder):
    """Return the keys that etcd would have after the replay which is prepared in this folder."""
    requests = MemberLog([folder / replay.LOG]).requests(after=0)
    in_base = [revision.key for revision in Revisions(folder / replay.BASE)]
    in_log = [key for request in requests for key in written_keys(request)]
    return [key.decode() for key in in_base + in_log]


def _revision(number, key):
    # Key, create revision, mod revision, version, value.
    value = message({1: key.encode(), 2: number, 3: number, 4: 1, 5: b"v"})
    return number.to_bytes(8) + b"_" + bytes(8), value  # the row's key is the revision, as MAIN_SUB
