"""Compare real databases. Each member is a separate etcd on loopback, so that a test controls what it receives.

The three are not one cluster: a test makes them agree by sending each the same commands. `members[0]` is n1. An empty etcd
is at revision 1, and each put or delete adds one. Members are compared by their hashes, or else by downloaded databases.
"""

import os
import re
import shlex
import subprocess
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NamedTuple

import pytest

from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Refused
from etcdctl_remote.etcd.files.wal import Tail
from etcdctl_remote.features.backups.surviving_logs import Survivor, keep_agreeing_logs
from etcdctl_remote.features.compare import stall
from etcdctl_remote.features.compare.compare import compare, compare_for_backup
from etcdctl_remote.features.compare.differences import Difference
from etcdctl_remote.features.compare.refusals import refuse_different
from etcdctl_remote.features.recovery.other_sides import find_sides
from etcdctl_remote.observed.member import etcdctl
from etcdctl_remote.observed.state import ClusterState, Data, HostState
from etcdctl_remote.plan.steps import snapshot
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.lab.archives import FOR_TESTS
from tests.lab.fixture_types import NEWEST
from tests.simulation.fake_hosts import LocalHost, fake_session

pytestmark = [pytest.mark.contract, pytest.mark.slow]


@dataclass
class Member:
    """A running etcd. It also stands for the settings in its unit: the code under test reads the fields from `client` on."""

    name: str
    process: subprocess.Popen
    client: tuple[str, ...]  # the etcdctl command that reaches it
    data: str
    initial_cluster: tuple[str, ...] = ()
    peer_url: str = ""

    def ask(self, *words):
        return subprocess.check_output([*self.client, *words], text=True)

    def stop(self):
        self.process.terminate()
        self.process.wait()

    def overwrite(self, old, new):
        """Replace bytes in the database file.

        A snapshot makes etcd commit first. A pending commit would write the old bytes back from memory.
        """
        if self.process.poll() is None:
            self.ask("snapshot", "save", f"{self.data}.snapshot")
        path = Path(self.data, "member/snap/db")
        assert old in path.read_bytes()
        with path.open("r+b") as file:
            while (at := path.read_bytes().find(old)) >= 0:
                os.pwrite(file.fileno(), new, at)

    def host_state(self):
        if self.process.poll() is not None:
            return HostState(self.name, installed=self, data=Data.MEMBER)
        status = etcdctl.endpoint(self.ask("endpoint", "status", "-w", "json"))
        return HostState(self.name, installed=self, data=Data.MEMBER, endpoint=status, members=())


@pytest.fixture
def version():
    return NEWEST


@pytest.fixture
def members(programs, version, tmp_path, monkeypatch):
    cluster = []
    folder = programs(version)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    with ExitStack() as stack:
        for name in ("n1", "n2", "n3"):
            process, address = stack.enter_context(running_etcd(folder, tmp_path / name))
            assert wait_for_leader(process, address)
            client = (str(folder / "etcdctl"), f"--endpoints={address}")
            cluster.append(Member(name, process, client, str(tmp_path / name)))
        yield cluster


def write(members, *commands):
    """Run these etcdctl commands on each of the members."""
    for member in members:
        for command in commands:
            member.ask(*command.split())


def observe(members):
    session = fake_session(*(LocalHost(member.name) for member in members))
    return session, ClusterState({member.name: member.host_state() for member in members})


def logs(**ids):
    """Describe the raft log of each node. The logs differ only in their member IDs: `n1=7` gives n1 the ID 7."""
    tails = {name: Tail(term=2, index=9, state=None, end=0, crc=0, member=id) for name, id in ids.items()}
    return {
        name: Survivor(name, tail, last_file_name="", written=None, database_bytes=0)
        for name, tail in tails.items()
    }


def compare_members(members, meanwhile=lambda: None):
    """Observe the members, call `meanwhile`, and compare them."""
    session, state = observe(members)
    meanwhile()
    return compare(session, state)


@pytest.mark.parametrize("version", FOR_TESTS)
def test_damage_after_a_compaction_is_found_although_etcd_saved_a_hash(members):
    # An empty etcd is at revision 1, so the second put has revision 3.
    write(members, "put a 1", "put a GOOD", "compact --physical 3")
    assert compare_members(members).ok

    members[2].overwrite(b"GOOD", b"EVIL")
    comparison = compare_members(members)
    assert comparison.minority == ("n3",)
    assert comparison.keys == {"n3": (Difference(b"a", revision=3),)}


def test_member_that_lost_its_last_write_differs(members):
    write(members, "put a 1")
    write(members[1:], "put b 2")
    comparison = compare_members(members)
    assert comparison.minority == ("n1",)
    assert comparison.keys == {"n1": (Difference(b"b", revision=3, missing_on="n1"),)}


def test_large_databases_are_compared_by_snapshots_of_different_moments(members, monkeypatch):
    """With both limits at 0, every database counts as too large for a hash, so snapshots are compared."""
    monkeypatch.setattr(stall, "SMALL", 0)
    monkeypatch.setattr(stall, "LONGEST_STALL", 0)
    write(members, "put kept GOOD", "put a 1", "put a 2", "put gone 1", "del gone")
    write(members[1:2], "compact --physical 6")

    # n3 is written to and compacted between the observation and the comparison.
    put, compact = "put a 3", "compact --physical 7"
    comparison = compare_members(members, meanwhile=lambda: write(members[2:], put, compact))
    assert (comparison.ok, comparison.evidence["n3"]) == (True, "snapshot at revision 7")

    # The others catch up, and n1 is damaged.
    write(members[:2], put)
    members[0].overwrite(b"GOOD", b"EVIL")
    comparison = compare_members(members)
    assert comparison.minority == ("n1",)
    assert comparison.keys == {"n1": (Difference(b"kept", revision=2),)}


class BackupComparison(NamedTuple):
    majority: tuple[str, ...]
    differing: tuple[str, ...]
    downloaded: list[str]
    """The members whose database was downloaded."""


def compare_as_backup_does(members, spared):
    """Compare the members as a backup does that has just saved a snapshot of n3.

    The members in `spared` seem too large to be asked for a hash. n1 counts as the leader, so it is downloaded last.
    """
    session, state = observe(members)
    for name in spared:
        too_large = replace(state.endpoints[name], db_in_use=1 << 40)
        state = ClusterState({**state.hosts, name: replace(state.hosts[name], endpoint=too_large)})
    saved = Path(f"{members[2].data}.snapshot")
    members[2].ask("snapshot", "save", str(saved))
    messages: list[str] = []
    comparison = compare_for_backup(
        replace(session, ui=UserInterface(tell=messages.append)), state, "n3", saved
    )
    assert saved.exists()
    return BackupComparison(
        comparison.majority,
        comparison.minority,
        re.findall(r"downloading the database of (\w+)", "\n".join(messages)),
    )


def test_backup_downloads_databases_only_until_a_majority_agrees(members, monkeypatch):
    monkeypatch.setattr(stall, "SMALL", 0)
    everyone = ("n1", "n2", "n3")
    write(members, "put a GOOD", f"put b {'x' * 2000}")
    assert compare_as_backup_does(members, spared=()) == BackupComparison(
        majority=everyone, differing=(), downloaded=[]
    )
    assert compare_as_backup_does(members, spared=["n1"]) == BackupComparison(
        majority=("n2", "n3"), differing=(), downloaded=[]
    )
    assert compare_as_backup_does(members, spared=everyone) == BackupComparison(
        majority=("n2", "n3"), differing=(), downloaded=["n2"]
    )

    members[2].overwrite(b"GOOD", b"EVIL")
    # The snapshot of n3 is now wrong, so a majority needs both n1 and n2.
    assert compare_as_backup_does(members, spared=["n3"]) == BackupComparison(
        majority=("n1", "n2"), differing=("n3",), downloaded=["n2"]
    )
    assert compare_as_backup_does(members, spared=["n1"]) == BackupComparison(
        majority=("n1", "n2"), differing=("n3",), downloaded=["n2", "n1"]
    )
    assert compare_as_backup_does(members, spared=everyone) == BackupComparison(
        majority=("n1", "n2"), differing=("n3",), downloaded=["n2", "n1"]
    )


def test_backup_reads_a_member_whose_hash_fails_although_a_majority_agrees(members):
    write(members, "put a 1")
    write(members[1:], "put b 2")
    assert compare_as_backup_does(members, spared=()) == BackupComparison(
        majority=("n2", "n3"), differing=("n1",), downloaded=["n1"]
    )


def test_key_that_is_missing_below_the_compaction_is_found(members):
    write(members[:2], "put a 1", "put b 1", "put b 2")
    write(members[2:], "put b 0", "put b 1", "put b 2", "compact --physical 4")
    assert Difference(b"a", revision=2, missing_on="n3") in compare_members(members).keys["n3"]


@pytest.mark.parametrize(("damaged_value", "differing"), [(b"EARLY", ("n2",)), (b"LATER", ())])
def test_stopped_member_decides_a_tie_only_if_it_has_the_revision(members, damaged_value, differing):
    """n2 is damaged, and disagrees with n3. n1 has only the early write, so it cannot say who is right about the later."""
    write(members, "put a EARLY")
    write(members[1:], "put b LATER")
    for member in members:
        member.stop()
    members[1].overwrite(damaged_value, b"WRONG")
    comparison = compare_members(members)
    assert (comparison.has_mismatch, comparison.minority) == (True, differing)


def test_database_with_a_damaged_structure_differs(members):
    write(members, "put a 1", "put b 2")
    members[0].stop()
    # The database stores a revision as 8 bytes and an underscore. Turn revision 3 into 1.
    members[0].overwrite((3).to_bytes(8) + b"_", (1).to_bytes(8) + b"_")
    comparison = compare_members(members)
    assert comparison.minority == ("n1",)
    assert comparison.evidence["n1"] == "its database is damaged: a revision is out of order"

    assert list(keep_agreeing_logs(*observe(members), logs(n1=1, n2=2, n3=3))) == ["n2", "n3"]
    # n2 has a copy of n3's directory, and so its ID. The two have one vote together, which is no majority.
    with pytest.raises(Refused):
        keep_agreeing_logs(*observe(members), logs(n1=1, n2=3, n3=3))


def test_member_that_cannot_be_compared_may_only_leave(members):
    session, state = observe(members)
    members[0].client = ("false",)  # n1 can be neither asked nor read
    members[0].data = "/nonexistent"
    with pytest.raises(Refused, match="could not be compared") as refused:
        refuse_different(session, state, leaving="n2")
    assert list(refused.value.hosts) == ["n1"]
    assert refuse_different(session, state, leaving="n1").majority == ("n2", "n3")


def test_database_file_that_changes_while_it_is_read_is_read_again(tmp_path):
    database = tmp_path / "member/snap/db"
    database.parent.mkdir(parents=True)
    database.write_bytes(bytes(4096))

    class WrittenOnce(LocalHost):
        """Sends `x` in place of each zero at the first read, as if etcd had written to the file meanwhile."""

        reads = 0

        def stream(self, command, stdin, out, err):
            self.reads += 1
            changed = b"x" if self.reads == 1 else b"\0"
            return super().stream(command, stdin, lambda data: out(data.replace(b"\0", changed)), err)

    host = WrittenOnce("n1")
    snapshot.fetch_file(host, str(tmp_path), tmp_path / "copy", lambda size: None)
    # The copy ends with a checksum of 32 bytes.
    assert (host.reads, (tmp_path / "copy").read_bytes()[:-32]) == (2, bytes(4096))


def sides_of(members, **ids):
    """Stop all members, and describe the *sides*: the members whose history differs from n1's, with what n1 lacks."""
    for member in members:
        member.stop()
    session, state = observe(members)
    sides = find_sides(session, state, logs(**ids), chosen="n1")
    return {side.node: side.describe(session.cluster, "n1") for side in sides}


def test_the_keys_of_another_side_are_counted_and_covered_by_prefixes(members):
    write(members, "put /app/shared 1")
    write(members[1:2], "put /app/b 1", "put /app/shared 2", "put it's 1", "put gone 1", "del gone")
    sides = sides_of(members, n1=1, n2=1, n3=1)
    assert sides["n2"].startswith("n2 has 2 keys that n1 lacks or has deleted, and 1 with another value")
    advised_command = sides["n2"].split("`")[1]
    assert shlex.split(advised_command)[3:] == ["--prefix", "/app/", "--prefix", "it's"]
    assert sides["n3"].startswith("n3 had no v3 key that n1 lacks")
