"""Which members may be asked for a hash of their data. Computing it delays their writes, and needs memory."""

from dataclasses import replace
from itertools import count

import pytest

from etcdctl_remote.features.compare import hashes
from etcdctl_remote.features.compare.compare import compare_hashes
from etcdctl_remote.features.compare.stall import Resources, obstacle_to_hash
from tests.unit.observed.host_states import serving_host

GIB = 1 << 30


def obstacle(file=GIB, in_use=GIB, keys=520_000, memory=16 * GIB, cores=1.0):
    """Say why such a member may not be asked; "" if it may. With the defaults, it may."""
    status = serving_host("n1").endpoint
    assert status
    return obstacle_to_hash(replace(status, db_size=file, db_in_use=in_use), keys, Resources(memory, cores))


def test_free_pages_cost_memory_but_no_time():
    assert obstacle(file=8 * GIB) == ""
    assert "of memory" in obstacle(file=8 * GIB, memory=8 * GIB)


@pytest.mark.parametrize(
    "facts",
    [
        pytest.param({"file": 4 * GIB, "in_use": 4 * GIB}, id="size"),
        pytest.param({"keys": 5_000_000}, id="keys"),
        pytest.param({"cores": 0.25}, id="CPU quota"),
    ],
)
def test_size_keys_and_cpu_quota_each_lengthen_the_stall(facts):
    assert "would delay its writes" in obstacle(**facts)


def test_after_a_hash_that_took_too_long_no_other_member_is_asked(make_deployment, monkeypatch):
    deployment = make_deployment()
    # The clock advances by 6 s each time it is read, so the first hash, that of n1, seems to take 6 s.
    monkeypatch.setattr(hashes, "clock", count(step=6).__next__)
    comparison = compare_hashes(deployment.session(), deployment.world.observe())
    assert comparison.spared_from_hash == {"n2", "n3"}  # not asked for a hash
    assert "the hash of n1 took 6 s" in comparison.skipped["n2"]
