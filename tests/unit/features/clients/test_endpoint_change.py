"""How long a member keeps its old endpoint, so that Patroni can first learn the new endpoint of another member.

Patroni reads the member list when its member has started, and then at an interval. So it knows each member that has run
as long as its own, or for longer than the interval.
"""

import pytest

from etcdctl_remote.features.clients.endpoint_change import seconds_until_others_known


@pytest.mark.parametrize(
    ("own", "others", "seconds"),
    [
        pytest.param(9000, [20, 5], 300, id="the oldest other is surely known only in 320 - 20 s"),
        pytest.param(9000, [321, 5], 0, id="another has run for longer than the interval"),
        pytest.param(61, [60, 5], 0, id="another started at about the same time"),
        pytest.param(10, [60], 0, id="the other has run for longer"),
    ],
)
def test_an_endpoint_stays_until_patroni_must_know_another(own, others, seconds):
    """`own` is the uptime in seconds of the member that moves, and `others` that of the rest. The interval is 320 s."""
    assert seconds_until_others_known(own, others, refresh=320) == seconds
