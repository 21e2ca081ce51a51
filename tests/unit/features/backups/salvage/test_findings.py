"""What a member's files say about its revision, its cluster's members, and the writes that it may lack.

A member's log has the writes of `keys`, followed by the entries `later`. `lost` names the file that is destroyed.
"""

from itertools import count

import pytest

from etcdctl_remote.etcd.files.wal_entries import MemberLog
from etcdctl_remote.features.backups.damaged_members import has_every_write
from etcdctl_remote.features.backups.salvage.findings import examine
from tests.simulation.member_files import ADD, REMOVE, MemberData, change_member, publish, revoke_lease
from tests.unit.observed.wal_records import ENTRY, Log, message

KEYS = ("a", "b", "c")


@pytest.fixture
def examine_member(tmp_path):
    """Return a function that writes a member's files and examines them. It takes the fields of `MemberData`."""
    folders = (tmp_path / str(number) for number in count())
    return lambda keys=KEYS, **fields: examine(
        MemberData(keys, **fields).write(next(folders)), lambda size: None
    )


def test_the_end_of_a_lease_may_raise_the_revision(examine_member):
    """If the revocation were not counted, an older backup could seem newer than the member."""
    # The revision starts at 1, and each of the three keys adds one.
    # `publish` is the request, here with the ID 9, by which a member announces its name. It changes no key.
    assert examine_member(later=(publish(9),)).highest_revision() == 4
    assert examine_member(later=(revoke_lease(),)).highest_revision() == 5


@pytest.mark.parametrize("lost", ["", "database"])
@pytest.mark.parametrize(
    # The cluster begins with the members 1, 2 and 3. `uncommitted` counts the entries at the end of the log.
    ("change", "uncommitted", "members"),
    [((ADD, 4), 1, {1, 2, 3, 4}), ((REMOVE, 3), 1, {1, 2, 3}), ((REMOVE, 3), 0, {1, 2})],
)
def test_a_member_counts_from_its_addition_until_its_removal_is_committed(
    examine_member, lost, change, uncommitted, members
):
    examined = examine_member(later=(change_member(*change),), uncommitted=uncommitted, lost=lost)
    assert examined.members() == members


def test_a_removal_that_a_later_leader_has_overwritten_does_not_count(tmp_path):
    kind, removal = change_member(REMOVE, 2)
    # The removal is entry 8 of term 2. The leader of term 3 writes another entry 8, and commits it.
    log = (
        Log().add(ENTRY, message(kind, 2, 8, removal)).entry(term=3, index=8).state(term=3, vote=0, commit=8)
    )
    (tmp_path / "0.wal").write_bytes(log.file)
    assert MemberLog([tmp_path / "0.wal"]).members_after(index=7, members=frozenset({1, 2})) == {1, 2}


@pytest.mark.parametrize(
    # `other` is how the second member differs. It is a witness if its whole log is a beginning of the chosen member's.
    # `birth` is the ID of the cluster's first request, which is 1 for the chosen member. 0: there never was a leader.
    ("other", "is_witness"),
    [
        pytest.param({"keys": KEYS[:1]}, True, id="behind"),
        pytest.param({"keys": (*KEYS, "d")}, False, id="ahead"),
        pytest.param({"keys": (), "birth": 0}, False, id="started empty"),
        pytest.param({"keys": (), "birth": 2}, False, id="elected anew"),
        pytest.param({"lost": "log"}, False, id="no log"),
        pytest.param({"cluster": 0xC2}, False, id="another cluster"),
        pytest.param({"member": 1}, False, id="a clone"),
    ],
)
def test_no_write_is_lost_only_if_a_second_member_has_a_beginning_of_the_log(
    examine_member, other, is_witness
):
    chosen = examine_member(lost="database")
    second = examine_member(**{"member": 2, **other})
    assert has_every_write(chosen, {"n1": chosen, "n2": second}) is is_witness
