"""Real data directories with a recorded history, and ways to damage them."""

import base64
import http.client
import json
import os
import subprocess
from contextlib import closing, contextmanager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from random import Random
from typing import Any

from etcdctl_remote.etcd.api import protobuf
from etcdctl_remote.etcd.files.bbolt import Database, DatabaseState, read_meta_pages
from etcdctl_remote.etcd.files.revisions import Revisions
from etcdctl_remote.etcd.files.wal_records import read_records
from etcdctl_remote.features.backups.salvage.files import find_member_files
from etcdctl_remote.features.backups.salvage.findings import add_backup, examine
from etcdctl_remote.features.backups.salvage.method import Outcome
from etcdctl_remote.features.backups.salvage.salvage import TemporaryEtcd, salvage
from tests.contract.plain_member import running_etcd, wait_for_leader

# The kinds of history: plain, with auth on, restored by hand, and with the first log file deleted.
KINDS = ("new", "auth", "restored", "purged")
DATABASE = "member/snap/db"
# With these flags etcd does not commit its database, so new writes are only in the log.
NO_COMMITS = ("--backend-batch-interval=1h", "--backend-batch-limit=100000")
FLAGS = ("--snapshot-count=50", "--bcrypt-cost=4")
# The numbers of these fields in etcd's protobuf message KeyValue.
MOD_REVISION = 3
VALUE = 5
LEASE = 6


def no_progress(count=0):
    pass


def to_base64(value):
    return base64.b64encode(value).decode()


def copy(source, target):
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)
    return target


@dataclass
class Past:
    """One member's history. `data` is the data directory after a kill, and `earlier` is a copy from halfway."""

    programs: Path
    folder: Path
    random: Random
    states: dict = field(default_factory=lambda: {1: {}})  # an empty etcd is at revision 1
    """By revision: each key's value, last revision and lease, as etcd reported them."""
    leases: list = field(default_factory=list)
    auth: bool = False

    @property
    def data(self):
        return self.folder / "data"

    @property
    def earlier(self):
        return self.folder / "earlier"

    @property
    def revision(self):
        return max(self.states)

    @contextmanager
    def running(self, *flags, killed=False):
        with running_etcd(self.programs, self.data, *FLAGS, *flags) as (process, client):
            assert wait_for_leader(process, client)
            with closing(http.client.HTTPConnection(client, timeout=120)) as self.connection:
                self.headers = {}
                self.log_in()
                yield
            if not killed:
                process.terminate()
                process.wait()

    def ask(self, path: str, **body: object) -> Any:
        self.connection.request("POST", f"/v3/{path}", json.dumps(body), self.headers)
        response = self.connection.getresponse()
        answer = json.load(response)
        assert response.status == 200, answer
        return answer

    def log_in(self):
        if self.auth:
            self.headers = {
                "Authorization": self.ask("auth/authenticate", name="root", password="secret")["token"]
            }

    def enable_auth(self):
        self.ask("auth/user/add", name="root", password="secret")
        self.ask("auth/role/add", name="root")
        self.ask("auth/user/grant", user="root", role="root")
        self.ask("auth/enable")
        self.auth = True
        self.log_in()

    def put(self, key: bytes = b"", **fields: object) -> dict[str, object]:
        """Return the body of a put with a random value, by default to one of 60 keys. Nothing is sent."""
        key = key or b"/key/%02d" % self.random.randrange(60)
        value = self.random.randbytes(self.random.choice((20, 300, 500, 500, 3000))).hex().encode()
        return {"key": to_base64(key), "value": to_base64(value), **fields}

    def write(self, count):
        for _ in range(count):
            self.write_once()
            self.record()

    def write_once(self):
        kind = self.random.choice(["put"] * 5 + ["transaction", "transaction", "delete", "lease", "revoke"])
        if kind == "transaction":
            compare = {
                "key": self.put()["key"],
                "target": "MOD",
                "result": "LESS",
                "mod_revision": self.revision - 20,
            }
            both = [{"request_put": self.put()}, {"request_put": self.put(b"/counter")}]
            self.ask("kv/txn", compare=[compare], success=both, failure=[{"request_put": self.put()}])
        elif kind == "delete":
            first = self.random.randrange(60)
            self.ask(
                "kv/deleterange",
                key=to_base64(b"/key/%02d" % first),
                range_end=to_base64(b"/key/%02d" % (first + 3)),
            )
        elif kind == "lease":
            self.leases.append(int(self.ask("lease/grant", TTL=3600)["ID"]))
            self.ask("kv/put", **self.put(lease=self.leases[-1]))
        elif kind == "revoke" and len(self.leases) > 1:
            self.ask("lease/revoke", ID=self.leases.pop(0))
        else:
            self.ask("kv/put", **self.put())

    def record(self):
        """Store all current keys in `states`, under the current revision."""
        answer = self.ask("kv/range", key=to_base64(b"\0"), range_end=to_base64(b"\0"))
        self.states[int(answer["header"]["revision"])] = {
            base64.b64decode(kv["key"]): (
                base64.b64decode(kv["value"]),
                int(kv["mod_revision"]),
                int(kv.get("lease", 0)),
            )
            for kv in answer.get("kvs", ())
        }

    def fill_log_file(self):
        """Fill the log with transactions whose unused branch is large. That branch never reaches the database."""
        unused = {"request_put": {"key": to_base64(b"/unused"), "value": to_base64(b"x" * 1_000_000)}}
        for _ in range(65):  # 65 MB, just over the 64 MB at which etcd begins a new log file
            self.ask("kv/txn", failure=[unused])

    def restore(self):
        """Restore the database as an operator would by hand. With the same token, the member keeps its ID."""
        before = self.data.rename(self.folder / "before-restore")
        tool = next(path for path in (self.programs / "etcdutl", self.programs / "etcdctl") if path.exists())
        member = ("--name=n1", "--initial-cluster=n1=http://127.0.0.1:1", "--initial-cluster-token=t")
        flags = (
            "--initial-advertise-peer-urls=http://127.0.0.1:1",
            f"--data-dir={self.data}",
            "--skip-hash-check",
        )
        subprocess.run(
            [tool, "snapshot", "restore", before / DATABASE, *member, *flags], check=True, capture_output=True
        )


def record_history(programs, folder, kind):
    """Run a member through a history of this kind.

    Each has transactions, range deletions, leases and a compaction. The last writes are only in the log.
    """
    past = Past(programs, folder, Random(kind))  # noqa: S311
    with past.running():
        past.write(40)
        if kind == "auth":
            past.enable_auth()
        if kind == "purged":
            past.fill_log_file()
    if kind == "restored":
        past.restore()
    with past.running():
        past.write(60)
    if kind == "purged":
        min(past.data.glob("member/wal/*.wal")).unlink()
    copy(past.data, past.earlier)
    with past.running():
        past.write(30)
        past.ask("kv/compaction", revision=past.revision - 50, physical=True)
        past.write(60)
    with past.running(*NO_COMMITS, killed=True):
        for number in range(8):
            past.ask("kv/put", **past.put(b"/last/%d" % number))
            past.record()
    return past


def salvage_data(past, data, folder, *, partial=False, backups=()):
    """Salvage a data directory. Return the result, or None if nothing can be salvaged."""
    findings = examine(find_member_files(data), no_progress)
    for backup in backups:
        add_backup(findings, backup, no_progress)
    method = findings.method(partial=partial)
    print(*findings.lines, findings.extent, method, sep="\n")
    if method.outcome is Outcome.NOTHING:
        return None
    folder.mkdir()
    return salvage(
        findings, method, TemporaryEtcd.here(past.programs), folder, lambda *stage: nullcontext(no_progress)
    )


def keys_in(snapshot):
    keys = {}
    for revision in Revisions(snapshot):
        fields = dict(protobuf.fields(revision.encoded))
        keys[revision.key] = (fields.get(VALUE), fields.get(MOD_REVISION), fields.get(LEASE, 0))
        if revision.deleted:
            del keys[revision.key]
    return keys


def assert_true_state(past, result):
    """Assert that the salvaged snapshot has exactly the keys that the member had at the snapshot's revision."""
    recorded = past.states[result.proof.content.revision]
    assert keys_in(result.path) == recorded
    assert result.proof.content.keys == len(recorded)


def assert_everything(past, result):
    """Assert that the salvage has kept all writes, the leases and the auth setting."""
    assert (result.outcome, result.proof.content.revision) == (Outcome.EVERYTHING, past.revision)
    assert_true_state(past, result)
    assert (result.proof.auth, result.is_lossless) == (past.auth, True)
    with result.path.open("rb") as file:
        leases = [int.from_bytes(id) for id, _, _ in dict(Database(file).buckets())[b"lease"]]
    assert leases == sorted(past.leases)


def overwrite(path: Path, offset: int, content: bytes) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


def newest_state(data: Path) -> DatabaseState:
    with (data / DATABASE).open("rb") as file:
        return read_meta_pages(file)[0]


def last_log(data):
    return max(data.glob("member/wal/*.wal"))


def damage_at_random(past, data, random):
    """Damage the used part of one file. Return the kind of file and the kind of damage."""
    used = {
        "database": (data / DATABASE, newest_state(past.data).pages * 4096),
        "log": (last_log(data), max(record.offset for record in read_records(last_log(past.data)))),
    }
    if snaps := sorted(data.glob("member/snap/*.snap")):
        used["snap"] = (snaps[-1], snaps[-1].stat().st_size)
    which = random.choice([*used, "database", "log"])
    path, size = used[which]
    how = random.choice(("zeroed page", "zeroed sector", "cut", "old", "missing"))
    earlier = past.earlier / path.relative_to(data)
    if how.startswith("zeroed"):
        unit = 4096 if how == "zeroed page" else 512
        overwrite(path, random.randrange(0, size, unit), bytes(unit))
    elif how == "cut":
        os.truncate(path, random.randrange(size))
    else:
        path.unlink()
        if how == "old" and earlier.exists():
            copy(earlier, path)
    return which, how
