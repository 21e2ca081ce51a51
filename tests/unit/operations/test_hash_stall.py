"""Which members may compute a hash."""

from __future__ import annotations

from dataclasses import replace

import pytest

from etcdctl_remote.operations.compare.stall import Resources, obstacle_to_hash
from tests.unit.observed.host_states import serving_host

GIB = 1 << 30


def obstacle(file=GIB, in_use=GIB, keys=520_000, memory=16 * GIB, cores=1.0):
    status = serving_host("n1").endpoint
    assert status
    return obstacle_to_hash(replace(status, db_size=file, db_in_use=in_use), keys, Resources(memory, cores))


def test_free_pages_cost_memory_but_no_time():
    assert obstacle(file=8 * GIB) == ""
    assert "of memory" in obstacle(file=8 * GIB, memory=8 * GIB)


@pytest.mark.parametrize(
    "facts", [{"file": 4 * GIB, "in_use": 4 * GIB}, {"keys": 5_000_000}, {"cores": 0.25}]
)
def test_size_keys_and_cpu_quota_each_lengthen_the_stall(facts):
    assert "would delay its writes" in obstacle(**facts)
