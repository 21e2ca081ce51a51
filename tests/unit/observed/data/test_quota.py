"""A database's fullness is measured against the quota that its member runs with."""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory.model import NodeSpec
from etcdctl_remote.observed.data.quota import (
    MAX_WRITE_BYTES,
    is_filled_by_free_pages,
    is_full,
    parse_quota,
    running_quota,
    used_share,
)
from etcdctl_remote.observed.host.unit_state import UnitState
from tests.unit.observed.host_states import serving_host

GIB = 1 << 30
NODE = NodeSpec("n1", "h1", settings={"quota-backend-bytes": str(4 * GIB)})


def test_quota_setting_maps_to_default_value_or_no_limit() -> None:
    """0 or no value means etcd's default, and a negative value means no limit."""
    assert parse_quota("0") == 2 * GIB
    assert parse_quota("8589934592") == 8 * GIB
    assert parse_quota("-1") is None
    assert parse_quota("?") is None


def test_quota_of_the_running_process_wins_over_the_inventory() -> None:
    host = serving_host("n1")
    assert running_quota(NODE, host) == 4 * GIB  # its flags are unknown, so the inventory counts
    with_flag = replace(host, unit=UnitState(flags=("--name=n1", f"--quota-backend-bytes={GIB}")))
    assert running_quota(NODE, with_flag) == GIB
    # Etcd's default.
    assert running_quota(NODE, replace(host, unit=UnitState(flags=("--name=n1",)))) == 2 * GIB


@pytest.mark.parametrize(
    # Sizes are GiB, and the quota is 4. `only_free_pages`: the database is nearly full only because of its free pages.
    ("size", "used", "share", "only_free_pages"),
    [(4, 3, 1.0, True), (3, 1, 0.75, False), (4, 4, 1.0, False), (5, 1, 1.25, True)],
)
def test_free_pages_count_towards_the_quota(
    size: int, used: int, share: float, only_free_pages: bool
) -> None:
    host = serving_host("n1", db_size=size * GIB, db_in_use=used * GIB)
    assert (used_share(NODE, host), is_filled_by_free_pages(NODE, host)) == (share, only_free_pages)


def test_database_is_full_if_the_largest_request_does_not_fit() -> None:
    assert is_full(NODE, serving_host("n1", db_size=4 * GIB - MAX_WRITE_BYTES))
    assert not is_full(NODE, serving_host("n1", db_size=4 * GIB - MAX_WRITE_BYTES - 1))
