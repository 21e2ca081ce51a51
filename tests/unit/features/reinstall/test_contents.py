"""What a member's files must show before its installation is replaced.

An installation may be replaced only if nobody has used it. `sign_of_use` says what shows a use, or why one cannot be
ruled out; it is empty for an unused member. `MemberData` writes the real files of a member of n1 to n3, and `later` has
further entries for its log. `message` encodes protobuf fields by their numbers.
"""

from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.etcd.api.protobuf import message
from etcdctl_remote.features.backups.salvage.bbolt_writer import write_database
from etcdctl_remote.features.backups.salvage.files import MemberFiles
from etcdctl_remote.features.reinstall.contents import read_contents
from tests.simulation.member_files import (
    ADD,
    LOG_NAME,
    MEMBER_CHANGE,
    REMOVE,
    REQUEST,
    MemberData,
    change_member,
    publish,
    put,
    revoke_lease,
)


def v2_request(method, path):
    """Return a log entry with a request of the v2 API. Its protobuf fields are the ID, the method and the path."""
    return REQUEST, message({1: 7, 2: method, 3: path})


# Log entries that a cluster writes even if nobody uses it.
HARMLESS = (
    publish(9),  # a member announces its name and URLs
    revoke_lease(),
    v2_request(b"PUT", b"/0/members/1/attributes"),
    v2_request(b"QGET", b""),
    (REQUEST, message({10: message({1: 0})})),  # the list of alarms, which `status` asks for
    (REQUEST, b""),
)
# Log entries that prove that somebody has used the cluster.
USES = (
    put("key"),
    v2_request(b"PUT", b"/1/key"),
    # The key is inside the request's txn (6), its failure branch (3), and a put (2).
    (REQUEST, message({6: message({3: message({2: message({1: b"in a transaction"})})})})),
    (REQUEST, message({1100: message({1: b"root"})})),  # adds the user root
)


def contents(data):
    with TemporaryDirectory() as folder:
        return read_contents(data.write(Path(folder, "member")))


@given(st.lists(st.sampled_from(HARMLESS + USES), max_size=6), st.integers(0, 6))
def test_a_log_shows_use_exactly_if_an_entry_has_a_key_or_a_user(entries, uncommitted):
    data = MemberData(later=tuple(entries), uncommitted=min(uncommitted, len(entries)))
    assert bool(contents(data).sign_of_use) == any(entry in USES for entry in entries)


@given(st.data())
def test_no_damage_to_the_log_hides_its_only_key(choices):
    data = MemberData(later=(put("key"), publish(9)))
    log = bytearray(data.log())
    # Change any byte before the log's padding of zeros.
    position = choices.draw(st.integers(0, len(log.rstrip(b"\0")) - 1))
    log[position] ^= choices.draw(st.integers(1, 255))
    with TemporaryDirectory() as folder:
        files = data.write(Path(folder, "member"))
        files.by_name[LOG_NAME].write_bytes(log)
        assert read_contents(files).sign_of_use


@pytest.mark.parametrize(
    ("buckets", "use"),
    [
        ({b"key": [], b"authUsers": [], b"meta": [(b"consistent_index", (9).to_bytes(8))]}, ""),
        # A new cluster is at revision 1, so only a compaction at a later revision proves a write.
        ({b"key": [], b"meta": [(b"finishedCompactRev", (1).to_bytes(8) + b"_")]}, ""),
        ({b"key": [], b"meta": [(b"finishedCompactRev", (3).to_bytes(8) + b"_")]}, "keys were written to it"),
        ({b"key": [], b"authUsers": [(b"root", b"x")]}, "it has the user root"),
    ],
)
def test_a_database_without_a_log_is_judged_by_itself(tmp_path, buckets, use):
    """`buckets` is the content of the database, and `use` the expected sign of use."""
    write_database(tmp_path / "db", buckets)
    assert read_contents(MemberFiles({"db": tmp_path / "db"})).sign_of_use == use


@pytest.mark.parametrize(
    ("data", "use"),
    [
        (MemberData(keys=("restored", "lost"), lost="log"), "the key restored was written to it"),
        (MemberData(lost="database"), "its database cannot be read"),
    ],
)
def test_a_lost_file_proves_nothing(data, use):
    """A lost file is no proof that the member was unused: the other file is read, or the loss itself is reported."""
    assert contents(data).sign_of_use.startswith(use)


def test_a_log_that_ends_before_the_last_snapshot_proves_nothing(tmp_path):
    """The snapshot may have keys of the v2 API."""
    files = MemberData().write(tmp_path / "member")
    name = f"{2:016x}-{900:016x}.snap"  # TERM-INDEX, beyond the end of the log
    snapshot = {name: tmp_path / name}
    assert "does not reach back" in read_contents(MemberFiles({**files.by_name, **snapshot})).sign_of_use


def test_an_empty_directory_was_never_used():
    assert read_contents(MemberFiles({})).sign_of_use == ""


def test_members_come_from_the_changes_in_the_log():
    described = b'{"name": "far", "peerURLs": ["https://10.0.0.9:2380"]}'
    later = (
        # The protobuf fields are the kind of change, the member's ID, and its description.
        (MEMBER_CHANGE, message({2: ADD, 3: 9, 4: described})),
        (MEMBER_CHANGE, message({2: ADD, 3: 10, 4: b"[not a member]"})),
        change_member(REMOVE, 2),
    )
    members = contents(MemberData(later=later)).members
    assert list(map(str, members)) == [
        "n1 at https://10.0.0.1:2380",
        "n3 at https://10.0.0.3:2380",
        "far at https://10.0.0.9:2380",
        "a",  # member 10 has no valid description, so it is shown by its ID in hex
    ]
