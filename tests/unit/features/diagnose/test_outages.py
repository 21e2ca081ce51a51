"""How members that do not serve are ranked among the findings."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.diagnose.outages import with_outages
from etcdctl_remote.features.diagnose.rules import FoundCause
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.values.finding import Finding
from tests.unit.observed.host_states import (
    HANGING_HOST,
    cluster_spec,
    healthy_hosts,
    serving_host,
    stopped_host,
)


def findings(*causes, **changed_hosts):
    """Return the code and node of each finding, most urgent first.

    `causes` are the causes of slowness that were found. The hosts n1 to n3 are healthy, except those in `changed_hosts`.
    """
    hosts = {**healthy_hosts(), **changed_hosts}
    return [
        (each.finding.code, each.finding.node)
        for each in with_outages(cluster_spec(*hosts), ClusterState(hosts), causes)
    ]


def test_outage_comes_first_and_a_symptom_after_what_may_explain_it():
    """n2 is down. n3 hangs, which its slow disk may explain. The pause of n1 is over, so it comes last."""
    ongoing = FoundCause("", Finding("slow-disk", "").on("n3"))
    ended = FoundCause("", Finding("paused", "").on("n1"), ended_at=5.0)
    assert findings(ongoing, ended, n2=stopped_host("n2"), n3=HANGING_HOST) == [
        ("stopped", "n2"),
        ("slow-disk", "n3"),
        ("no-response", "n3"),
        ("paused", "n1"),
    ]


def test_node_that_has_not_joined_yet_is_no_finding():
    assert findings(n4=HostState("n4")) == []


def test_member_between_two_crashes_is_found_but_old_crashes_are_not():
    """`age` is the number of seconds for which the current process has run."""
    host = serving_host("n3")
    assert findings(n3=replace(host, unit=replace(host.unit, crashes=4, age=2))) == [("crashing", "n3")]
    assert findings(n3=replace(host, unit=replace(host.unit, crashes=4, age=900))) == []


def test_alarm_is_a_finding():
    host = serving_host("n3")
    endpoint = replace(host.endpoint, errors=(f"memberID:{host.member_id} alarm:NOSPACE ",))
    assert findings(n3=replace(host, endpoint=endpoint)) == [("alarm", "n3")]


@pytest.mark.parametrize(
    ("code", "leads_back"), [("no-writes", False), ("memory-limit", False), ("slow-disk", True)]
)
def test_an_outage_does_not_lead_back_to_status_where_status_has_led_here(code, leads_back):
    state = ClusterState({**healthy_hosts(), "n3": HANGING_HOST})
    causes = with_outages(cluster_spec(), state, [FoundCause("", Finding(code, "").on("n3"))])
    assert any(cause.finding.fix.has_task("status") for cause in causes) == leads_back
