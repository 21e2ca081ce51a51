"""How long a member keeps its old endpoint, so that Patroni can first learn the new endpoint of another member."""

from __future__ import annotations

import pytest

from etcdctl_remote.operations.clients.endpoint_change import seconds_until_others_known


@pytest.mark.parametrize(
    ("own", "others", "seconds"),
    [
        pytest.param(9000, [20, 5], 300, id="the others have just moved"),
        pytest.param(9000, [321, 5], 0, id="one is in every list by now"),
        pytest.param(61, [60, 5], 0, id="one started with it"),
        pytest.param(10, [60], 0, id="it is the newest"),
    ],
)
def test_an_endpoint_stays_until_patroni_must_know_another(own, others, seconds):
    """`own` and `others` are the seconds for which members have run. Patroni reads the member list every 320 s."""
    assert seconds_until_others_known(own, others, refresh=320) == seconds
