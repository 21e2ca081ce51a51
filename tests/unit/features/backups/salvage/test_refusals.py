"""Input that `salvage` refuses, and the decisions that real data directories seldom reach."""

import shutil
import tarfile
from contextlib import nullcontext
from dataclasses import replace

import pytest

from etcdctl_remote.errors import Problem
from etcdctl_remote.etcd.api.protobuf import message
from etcdctl_remote.etcd.files import wal
from etcdctl_remote.etcd.files.bbolt import Malformed
from etcdctl_remote.etcd.files.database_check import check_state
from etcdctl_remote.etcd.files.wal_entries import MemberLog
from etcdctl_remote.features.backups.salvage.bbolt_writer import write_database
from etcdctl_remote.features.backups.stored import packed
from etcdctl_remote.features.recovery.salvage_copy import CopyRequest, salvage_copy

CONSISTENT_INDEX = 9


def ignore_progress(done):
    pass


def database(path, values):
    """Write a database with one key. `values` maps each revision to the key's value."""
    keys = [
        # etcd stores each change under `REVISION_SUBREVISION`, two numbers of 8 bytes.
        # The fields of etcd's KeyValue: 1 is the key, 3 the revision of its last change, 5 the value.
        (revision.to_bytes(8) + b"_" + bytes(8), message({1: b"/key", 3: revision, 5: value}))
        for revision, value in values.items()
    ]
    return write_database(
        path, {b"key": keys, b"meta": [(b"consistent_index", CONSISTENT_INDEX.to_bytes(8))]}
    )


@pytest.fixture
def refusal(tmp_path, monkeypatch):
    """Return a function that salvages with a changed request, and returns the message of the refusal."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    (tmp_path / "data/member/snap").mkdir(parents=True)
    database(tmp_path / "data/member/snap/db", {2: b"value"})
    request = CopyRequest(tmp_path / "data", tmp_path / "saved.db", etcd=tmp_path)

    def refuse(**changes):
        with pytest.raises(Problem) as caught:
            # The lambda stands in for a progress bar. It yields `int` as a callback that does nothing.
            salvage_copy(replace(request, **changes), lambda *stage: nullcontext(int), print)
        assert not request.out.exists()
        return caught.value.message

    return refuse


def archive(folder, *names):
    """Return a tar archive that has the database under each of these names."""
    with tarfile.open(folder / "data.tar", "w") as tar:
        for name in names:
            tar.add(folder / "data/member/snap/db", name)
    return folder / "data.tar"


def test_wrong_paths(refusal, tmp_path):
    assert "is no data directory" in refusal(source=tmp_path / "data/member/snap")
    assert "not a whole tar archive" in refusal(source=tmp_path / "data/member/snap/db")
    assert "no such file or folder" in refusal(source=tmp_path / "missing")
    assert "exists already" in refusal(out=tmp_path / "data/member/snap/db")
    assert "lies in the damaged data" in refusal(out=tmp_path / "data/saved.db")


def test_wrong_archives(refusal, tmp_path, monkeypatch):
    assert "a path that leaves it" in refusal(source=archive(tmp_path, "../member/snap/db"))
    assert "in several places" in refusal(source=archive(tmp_path, "a/member/snap/db", "b/member/snap/db"))
    assert "is no data directory" in refusal(source=archive(tmp_path, "db", "member/snap.bak/db"))
    monkeypatch.setattr(packed, "MAX_UNPACKED_BYTES", 1000)
    assert "more than the limit" in refusal(source=archive(tmp_path, "member/snap/db"))


def test_too_little_room(refusal, tmp_path, monkeypatch):
    full = shutil.disk_usage(tmp_path)._replace(free=1000)
    monkeypatch.setattr(shutil, "disk_usage", lambda path: full)
    assert "are needed" in refusal(source=archive(tmp_path, "member/snap/db"))


def test_a_computer_that_cannot_run_etcd(refusal):
    # The unchanged request is valid, but its folder `etcd` has no binaries.
    assert "cannot run etcd" in refusal()


@pytest.mark.parametrize(
    "ending", [bytes(2000), bytes(8), b'\x1a\0"\0'], ids=["zeros", "a counter", "Kubernetes"]
)
def test_zeros_that_clients_wrote_are_no_damage(tmp_path, ending):
    """Each value is one byte longer than the last, so the endings fall at many different places in a disk sector."""
    state = database(
        tmp_path / "db", {revision: b"x" * (2000 + revision) + ending for revision in range(2, 700)}
    )
    assert check_state(tmp_path / "db", state, ignore_progress).index == CONSISTENT_INDEX


def test_a_sector_of_zeros_in_a_value_and_a_missing_revision_are_damage(tmp_path):
    path = tmp_path / "db"
    with pytest.raises(Malformed, match="revision 3 is missing"):
        check_state(path, database(path, {2: b"a", 4: b"b"}), ignore_progress)

    state = database(path, {2: b"x" * 3000})
    with path.open("r+b") as file:
        file.seek(2 * 4096 + 1024)  # inside the value, on page 2
        file.write(bytes(512))
    with pytest.raises(Malformed, match="page 2 has a sector of zeros"):
        check_state(path, state, ignore_progress)


def entry(term, index, data=b""):
    """Return the log record of a raft entry. The keys are protobuf fields; field 1 is the type, and 0 a normal entry."""
    return wal.ENTRY, message({1: 0, 2: term, 3: index, 4: data})


def hard_state(term, commit):
    """Return the log record that marks the entries up to the index `commit` as committed."""
    return wal.STATE, message({1: term, 3: commit})


def extent_of(path, *records):
    """Write a log of these records, and return its extent: what is known about the entries that can be used.

    A record that contains `spoil` is changed after its checksum was computed, and so is damaged.
    """
    content = b""
    checksum = 0
    for kind, data in ((wal.CRC, b""), *records):
        frame, checksum = wal.encode_record(kind, data, checksum)
        content += frame
    path.write_bytes(content.replace(b"spoil", b"SPOIL") + bytes(100))
    return MemberLog([path]).extent


def test_an_entry_that_a_new_leader_may_have_replaced_in_damaged_records_is_not_used(tmp_path):
    committed = (entry(term=1, index=1), entry(term=2, index=2), hard_state(term=2, commit=2))
    extent = extent_of(
        tmp_path / "wal",
        *committed,
        entry(term=2, index=3),
        entry(term=3, index=3, data=b"spoil"),
        entry(term=3, index=4),
    )
    assert extent.stretches == (range(1, 3), range(4, 5))  # the indexes of the usable entries: all but 3


def test_a_damaged_record_before_the_first_election_may_be_that_of_a_restore(tmp_path):
    committed = (entry(term=1, index=1), hard_state(term=1, commit=1))
    # `began_empty`: the log proves that the cluster had no data before entry 1, and so was not restored.
    assert extent_of(tmp_path / "wal", *committed, entry(term=2, index=2)).began_empty
    assert not extent_of(
        tmp_path / "wal", *committed, (wal.SNAPSHOT, b"spoil"), entry(term=2, index=2)
    ).began_empty
