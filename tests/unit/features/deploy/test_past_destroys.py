"""Which moved-aside data counts as left by a `destroy`.

A destroy moves the data aside on all hosts under one date. Replacing a member also moves data aside, but on one host.
Dates are compared as text, so single digits stand for them here.
"""

import pytest

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.features.deploy.past_destroys import destroys
from etcdctl_remote.observed.state import ClusterState
from tests.simulation.fake_hosts import cluster_spec


@pytest.mark.parametrize(
    ("dates", "chosen"),
    [
        pytest.param(
            [["5"], ["5"], ["1", "5"]],
            {"n1": "5", "n2": "5", "n3": "5"},
            id="n3 also has older data of a replaced member",
        ),
        pytest.param(
            [["5"], ["5"], ["6"]],
            {"n1": "5", "n2": "5", "n3": "6"},
            id="a second run finished the destroy on n3",
        ),
        pytest.param(
            [["5"], ["5"], ["1"]], {"n1": "5", "n2": "5"}, id="n3 has only the data of a replaced member"
        ),
        pytest.param([["1"], ["2"], ["3"]], None, id="each member was replaced on another date"),
    ],
)
def test_only_the_date_of_a_majority_counts(dates, chosen):
    """`dates` has the dates of the moved-aside folders on n1, n2 and n3. `chosen` has those of the last destroy, if any."""
    moved = {
        f"n{number}": dict.fromkeys(
            host_dates, Identity("demo", cluster_id="c", member_id="1", name=f"n{number}")
        )
        for number, host_dates in enumerate(dates, 1)
    }
    last = next(destroys(cluster_spec(), ClusterState({}), moved), None)
    found = {name: date for name, (date, _) in last.aside.items()} if last else None
    assert found == chosen
