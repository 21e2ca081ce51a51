"""A split shows in the logs of stopped members. n1 to n3 have the member IDs 1 to 3."""

from datetime import UTC, datetime

import pytest

from etcdctl_remote.etcd.files.wal import HardState, Tail
from etcdctl_remote.features.backups.surviving_logs import FIRST_FILE, Survivor, forced_apart


@pytest.mark.parametrize(
    ("removed_by_member", "apart"),
    [
        pytest.param({3: {1, 2}}, ["n3"], id="forced"),
        pytest.param({2: {1}, 3: {1}}, [], id="a dead member was removed"),
        pytest.param({1: {1}, 2: {1, 2}, 3: {1, 2}}, [], id="shrunk with their knowledge"),
        pytest.param({3: {8, 9}}, [], id="the others were replaced"),
    ],
)
def test_a_member_is_apart_if_it_has_removed_a_majority_that_does_not_know(removed_by_member, apart):
    def survivor(member):
        removed = frozenset(removed_by_member.get(member, ()))
        tail = Tail(2, 9, HardState(), end=0, crc=0, member=member, removed=removed)
        return Survivor(f"n{member}", tail, FIRST_FILE, datetime.now(UTC), database_bytes=0)

    assert forced_apart({f"n{member}": survivor(member) for member in (1, 2, 3)}) == apart
