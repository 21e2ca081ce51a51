"""Our readers of etcd's database agree with a real etcd on loopback, after each change that a task can make to it."""

import json
import shutil
import subprocess
from base64 import b64decode
from contextlib import ExitStack
from itertools import count

import pytest

from etcdctl_remote.etcd.files.stored_cluster import stored_cluster
from etcdctl_remote.features.backups.stored.raw_database import append_checksum
from etcdctl_remote.features.compare.differences import History, differences
from etcdctl_remote.features.patroni import old_keys
from etcdctl_remote.features.patroni.steps import EditSnapshot
from etcdctl_remote.features.recovery.key_source import keys_in_backup
from etcdctl_remote.features.status.usage import usage
from etcdctl_remote.plan.step import ignore_progress
from etcdctl_remote.values.secret import Login, Secret
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.contract.tls_member import ETCDCTL_TIMEOUTS
from tests.lab.archives import FOR_TESTS
from tests.simulation.fake_hosts import LocalHost
from tests.waiting import PATIENCE, until

# No peer ever connects to a cluster of one, so the port does not matter.
PEER = "http://127.0.0.1:1"
RAISE_REVISION = ("--bump-revision=1000000000", "--mark-compacted")


class Member:
    """A cluster of one that is stopped, restored and started again.

    `programs` returns the folder with a version's binaries, and `stack` ends the started processes after the test.
    """

    def __init__(self, programs, folder, stack):
        self.programs = programs
        self.folder = folder
        self.stack = stack
        self.data = folder / "data"
        self.numbers = count()  # for unique names of keys and files
        self.login = ()  # etcdctl's flags while auth is on

    def start(self, version, *flags):
        self.release = self.programs(version)
        self.process, self.client = self.stack.enter_context(running_etcd(self.release, self.data, *flags))
        assert wait_for_leader(self.process, self.client), (self.folder / "log").read_text()[-3000:]

    def stop(self):
        self.process.terminate()
        self.process.wait(PATIENCE)

    def run(self, program, *words, check=True):
        argv = [self.release / program, *map(str, words)]
        done = subprocess.run(argv, env=ETCDCTL_TIMEOUTS, capture_output=True, timeout=PATIENCE, check=False)
        assert done.returncode == 0 or not check, done.stderr
        return done.stdout.decode()

    def etcdctl(self, *words, check=True):
        return self.run("etcdctl", f"--endpoints={self.client}", *self.login, *words, check=check)

    def all_keys(self):
        return json.loads(self.etcdctl("get", "/", "--prefix", "-w", "json"))

    def write(self):
        """Write a new key, an existing key, and an empty key with a lease. The last write is a deletion."""
        number = next(self.numbers)
        self.etcdctl("put", f"/new/{number}", "x" * 9000)
        self.etcdctl("put", "/again", number)
        self.etcdctl("put", "/lock", "", "--lease", self.etcdctl("lease", "grant", 3600).split()[1])
        self.etcdctl("put", "/gone", number)
        self.etcdctl("del", "/gone")

    def compact(self):
        self.etcdctl("compact", "--physical", self.all_keys()["header"]["revision"])

    def restore(self, version, snapshot):
        self.stop()
        self.data.rename(self.folder / f"moved-aside.{next(self.numbers)}")
        is_3_4 = version.startswith("3.4")
        tool = "etcdctl" if is_3_4 else "etcdutl"
        revision_flags = () if is_3_4 else RAISE_REVISION
        member_flags = ("--name=n1", f"--initial-cluster=n1={PEER}", f"--initial-advertise-peer-urls={PEER}")
        self.run(
            tool, "snapshot", "restore", snapshot, f"--data-dir={self.data}", *member_flags, *revision_flags
        )
        self.start(version)

    def checked_snapshot(self):
        """Save a snapshot, assert that our readers agree with etcd about it, and return its path."""
        path = self.folder / f"{next(self.numbers)}.db"
        self.etcdctl("snapshot", "save", path)
        assert_readers_agree(path, self.all_keys())
        return path

    def checked_snapshot_after_upkeep(self):
        """Write, compact and defragment, with a checked snapshot around each. Return the last one."""
        self.checked_snapshot()
        self.write()
        before = History.read("before", self.checked_snapshot())
        self.compact()
        self.checked_snapshot()
        self.etcdctl("defrag")
        after = self.checked_snapshot()
        assert list(differences(before, History.read("after", after))) == []
        return after


def assert_readers_agree(path, answer):
    """Compare what our readers find in the database at `path` with `answer`, the JSON of `Member.all_keys`."""
    revision = answer["header"]["revision"]
    # For each key: its value, and whether it has a lease.
    expected = {
        b64decode(entry["key"]): (b64decode(entry.get("value", "")), "lease" in entry)
        for entry in answer.get("kvs", ())
    }
    keys = keys_in_backup(path, lambda key: True)
    assert {entry.key: (entry.value, entry.leased) for entry in keys} == expected
    key_usage = usage(path)
    patroni_view = old_keys.read_from_file(path)
    assert (key_usage.tree.keys, patroni_view.key_count) == (len(expected), len(expected))
    assert patroni_view.leased == {key for key, (_, leased) in expected.items() if leased}
    assert (key_usage.revision, History.read("n1", path).last) == (revision, revision)


@pytest.fixture
def member(programs, tmp_path):
    with ExitStack() as stack:
        yield Member(programs, tmp_path, stack)


@pytest.mark.parametrize("version", FOR_TESTS)
def test_a_database_is_read_after_two_restores_an_undo_and_a_recovery(member, version, tmp_path):
    member.start(version)
    first = member.checked_snapshot_after_upkeep()
    member.restore(version, first)
    member.restore(version, member.checked_snapshot())
    member.checked_snapshot_after_upkeep()

    # An undo and a recovery both restore the snapshot of a temporary etcd. For an undo it runs on the oldest data that
    # was moved aside, and for a recovery (None) on the data of the killed member.
    for data in (min(tmp_path.glob("moved-aside.*")), None):
        member.write()
        member.process.kill()
        member.stop()
        member.data = data or member.data
        member.start(version, "--force-new-cluster")
        member.restore(version, member.checked_snapshot())
        member.checked_snapshot_after_upkeep()


@pytest.mark.parametrize("version", FOR_TESTS)
def test_a_database_is_read_with_an_alarm_with_auth_and_as_a_members_file(member, version, tmp_path):
    member.start(version, "--quota-backend-bytes=1000000", "--bcrypt-cost=4")

    # With an alarm.
    member.write()
    until(lambda: not member.etcdctl("put", "/large", "x" * 100_000, check=False))  # until a write fails
    assert "NOSPACE" in member.etcdctl("alarm", "list")
    assert stored_cluster(member.checked_snapshot()).has_alarm

    # With auth.
    member.compact()
    for words in ("defrag", "alarm disarm", "user add root:x", "user grant-role root root", "auth enable"):
        member.etcdctl(*words.split())
    member.login = ("--user=root:x",)
    stored = stored_cluster(member.checked_snapshot_after_upkeep())
    assert (stored.auth, stored.minor) == (True, int(version.split(".")[1]))
    assert not stored.has_alarm
    member.etcdctl("auth", "disable")
    member.login = ()

    # As the file of a stopped member.
    answer = member.all_keys()
    member.stop()
    raw = shutil.copy(member.data / "member/snap/db", tmp_path / "raw.db")
    append_checksum(raw)
    assert_readers_agree(raw, answer)
    member.restore(version, raw)
    stored = stored_cluster(member.checked_snapshot())
    assert (stored.auth, stored.peer_urls) == (False, {PEER})


@pytest.mark.parametrize("version", FOR_TESTS)
@pytest.mark.parametrize("user", ["known", "new"])
def test_a_snapshot_whose_passwords_are_lost_gets_our_login(member, version, user, tmp_path):
    member.start(version, "--bcrypt-cost=4")
    member.write()
    for words in ("user add known:x", "user add root:x", "user grant-role root root", "auth enable"):
        member.etcdctl(*words.split())
    member.login = ("--user=root:x",)
    edited = tmp_path / "edited.db"
    tool = max(member.release.glob("etcd?tl"))  # etcdutl, or etcdctl on 3.4, which lacks that
    # The step adds the login `user` with the password "y" to a copy of the snapshot, without knowing any password.
    step = EditSnapshot(
        host="n1",
        title="edit",
        snapshot=member.checked_snapshot(),
        into=edited,
        requests=lambda _: (),
        data=str(member.data),
        user="root",
        tool=str(tool),
        login=Login(user, Secret(b"y")),
    )

    step.run(LocalHost("n1"), ignore_progress)
    member.restore(version, edited)
    member.login = (f"--user={user}:y",)
    assert "known" in member.etcdctl("user", "list")


def test_a_restored_database_is_read_after_each_upgrade_and_downgrade(member):
    def status():
        return json.loads(member.etcdctl("endpoint", "status", "-w", "json"))[0]["Status"]

    def wait_for_storage(version):
        # Releases before 3.6 report no storage version. `[:3]` is the minor version.
        until(lambda: status().get("storageVersion", "3.5")[:3] == version[:3], status)

    oldest, *newer = sorted(FOR_TESTS)
    member.start(oldest)
    member.checked_snapshot_after_upkeep()
    for version in newer:
        member.stop()
        member.start(version)
        wait_for_storage(version)
        member.restore(version, member.checked_snapshot_after_upkeep())
        member.write()
    for version in reversed(newer[:-1]):  # 3.6 and then 3.5: there is no downgrade to 3.4
        member.etcdctl("downgrade", "enable", version[:3])
        wait_for_storage(version)
        member.checked_snapshot()
        member.stop()
        member.start(version)
        member.checked_snapshot_after_upkeep()
        until(lambda: not status().get("downgradeInfo", {}).get("enabled"), status)
