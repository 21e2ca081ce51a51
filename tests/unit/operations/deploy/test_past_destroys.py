"""Which moved-aside data counts as left by a `destroy`."""

from __future__ import annotations

import pytest

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.operations.deploy.past_destroys import destroys
from tests.simulation.fake_hosts import cluster_spec


@pytest.mark.parametrize(
    ("dates", "chosen"),
    [
        ([["5"], ["5"], ["1", "5"]], {"n1": "5", "n2": "5", "n3": "5"}),
        ([["5"], ["5"], ["6"]], {"n1": "5", "n2": "5", "n3": "6"}),
        ([["5"], ["5"], ["1"]], {"n1": "5", "n2": "5"}),
        ([["1"], ["2"], ["3"]], None),
    ],
    ids=[
        "beside a replaced member's",
        "finished by a second run",
        "only a replaced member's",
        "all replaced",
    ],
)
def test_only_the_date_of_a_majority_counts(dates, chosen):
    """`dates` has the dates of the moved-aside folders on n1, n2 and n3."""
    moved = {
        f"n{number}": dict.fromkeys(
            host_dates, Identity("demo", cluster_id="c", member_id="1", name=f"n{number}")
        )
        for number, host_dates in enumerate(dates, 1)
    }
    last = next(destroys(cluster_spec(), ClusterState({}), moved), None)
    assert (last and {name: date for name, (date, _) in last.aside.items()}) == chosen
