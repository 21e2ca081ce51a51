"""How full a database is: by the quota that its member runs with."""

from __future__ import annotations

from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory.model import NodeSpec
from etcdctl_remote.observed.data.quota import LARGEST, filled, full, quota, quota_of, wasted
from etcdctl_remote.observed.host.unit_state import UnitState
from tests.unit.observed.host_states import serving_host

GIB = 1 << 30
NODE = NodeSpec("n1", "h1", settings={"quota-backend-bytes": str(4 * GIB)})


def test_quota_setting_maps_to_default_value_or_no_limit() -> None:
    """0 and none are etcd's default, a negative one is no limit."""
    assert [quota("0"), quota("8589934592"), quota("-1"), quota("?")] == [2 * GIB, 8 * GIB, None, None]


def test_quota_of_the_running_process_wins_over_the_inventory() -> None:
    seen = serving_host("n1")
    assert quota_of(NODE, seen) == 4 * GIB
    runs = replace(seen, unit=UnitState(flags=("--name=n1", f"--quota-backend-bytes={GIB}")))
    assert quota_of(NODE, runs) == GIB
    assert quota_of(NODE, replace(seen, unit=UnitState(flags=("--name=n1",)))) == 2 * GIB


@pytest.mark.parametrize(
    ("size", "used", "share", "free"),
    [(4, 3, 1.0, True), (3, 1, 0.75, False), (4, 4, 1.0, False), (5, 1, 1.25, True)],
)
def test_free_pages_count_towards_the_quota(size: int, used: int, share: float, free: bool) -> None:
    seen = serving_host("n1", db_size=size * GIB, db_in_use=used * GIB)
    assert (filled(NODE, seen), wasted(NODE, seen)) == (share, free)


def test_database_is_full_if_the_largest_request_does_not_fit() -> None:
    assert full(NODE, serving_host("n1", db_size=4 * GIB - LARGEST))
    assert not full(NODE, serving_host("n1", db_size=4 * GIB - LARGEST - 1))
