"""Heartbeat and election timeout against the round trips between members.

etcd's tuning guide asks for a heartbeat interval of 0.5 to 1.5 round trips, and an election timeout of at least ten.
The defaults are 100 ms and 1000 ms. The check allows for a measurement that is off by a tenth.
"""

from dataclasses import replace
from ipaddress import ip_address

import pytest

from etcdctl_remote.engine.preflight.latency import latency, round_trips
from etcdctl_remote.observed.host.findings import CheckResult, Grade

from .host_facts import cluster

# `ss -Hnti` of iproute2 4.20 (Debian 10) and 6.1.
SS_OUTPUT = """\
0      0      10.0.0.11:40512              10.0.0.12:2380
\t cubic wscale:7,7 rto:352 rtt:151.103/75.5 ato:40 mss:1448 pmtu:1500 cwnd:10 bytes_acked:1 minrtt:150.2
0      0      10.0.0.11:40514              10.0.0.12:2380                  \n\t cubic rto:404 rtt:190.1/12 minrtt:150.9
0      0      [::ffff:10.0.0.11]:40513     [::ffff:10.0.0.13]:2380
\t cubic wscale:7,7 rto:204 rtt:0.311/0.1 mss:1448
0      0      [fd00::11]:40513             [fd00::13]:2380
"""


def latency_findings(ms: float, **settings: str) -> list[CheckResult]:
    """Judge a cluster with these etcd settings, whose longest round trip, from n1 to n3, takes `ms`."""
    nodes = tuple(replace(node, settings=settings) for node in cluster().nodes)
    trips = {("n1", "n2"): 0.2, ("n1", "n3"): ms, ("n2", "n3"): ms / 2}
    return list(latency(replace(cluster(), nodes=nodes), trips))


def test_fastest_round_trip_is_read_per_address() -> None:
    """The minimum counts, because on an idle connection the average includes the other end's delays."""
    assert round_trips(SS_OUTPUT.splitlines()) == {
        ip_address("10.0.0.12"): 150.2,
        ip_address("10.0.0.13"): 0.311,
    }
    assert round_trips(["sh: 1: ss: not found", "rtt:12"]) == {}


def test_high_latency_warns_with_suggested_timeouts() -> None:
    (finding,) = latency_findings(150.3)
    assert (finding.node, finding.check, finding.result) == ("n1", "latency", Grade.WARN)
    assert (
        "a round trip to n3 takes 150 ms: with heartbeat-interval 100 and election-timeout 1000"
        in finding.message
    )
    assert finding.lines == ("settings:", "  heartbeat-interval: 200", "  election-timeout: 2000")


@pytest.mark.parametrize("ms", [0.1, 20, 100, 105])
def test_moderate_latency_gives_no_finding(ms: float) -> None:
    assert latency_findings(ms) == []


@pytest.mark.parametrize("ms", [115, 150, 200, 333, 700, 2000])
def test_suggested_timeouts_follow_the_etcd_guide_and_end_the_warning(ms: float) -> None:
    (finding,) = latency_findings(ms)
    # The lines are `settings:`, `heartbeat-interval: N` and `election-timeout: N`.
    beat, election = (line.split()[1] for line in finding.lines[1:])
    assert 0.5 * ms <= int(beat) <= 1.5 * ms
    assert int(election) >= 10 * ms
    assert latency_findings(ms * 1.1, **{"heartbeat-interval": beat, "election-timeout": election}) == []


def test_custom_timeouts_that_follow_the_etcd_guide_give_no_warning() -> None:
    assert latency_findings(151.2, **{"heartbeat-interval": "150", "election-timeout": "1500"}) == []
    # A heartbeat interval of less than half the round trip does give a warning.
    assert latency_findings(151.2, **{"heartbeat-interval": "50", "election-timeout": "1500"})


def test_missing_measurement_gives_no_finding() -> None:
    assert list(latency(cluster(), {})) == []
