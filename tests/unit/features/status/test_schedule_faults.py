"""Which failed runs of the backup timer `status` reports."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from etcdctl_remote.desired.host import schedule
from etcdctl_remote.features.backups.stored.on_nodes import OnNode
from etcdctl_remote.features.status.schedule import NO_MEMBER, _faults
from tests.simulation.builders import deployed_world, desired_cluster

NOW = datetime(2027, 1, 9, tzinfo=UTC)
SCHEDULE = schedule.Schedule(("n1", "n2", "n3"))


@pytest.mark.parametrize(
    ("line", "minutes_ago", "codes"),
    [
        (f"{NO_MEMBER}: context deadline exceeded", 20, []),
        (f"{NO_MEMBER}: permission denied", 5, ["schedule-failed"]),
        ("/var/backups/etcd-demo is not writable", 20, ["schedule-failed"]),
    ],
)
def test_only_a_run_that_found_no_member_before_its_start_is_no_failure(tmp_path, line, minutes_ago, codes):
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    host = state.hosts["n1"]
    started_10_minutes_ago = replace(host, clock=NOW.timestamp(), unit=replace(host.unit, age=600.0))
    state = replace(state, hosts={**state.hosts, "n1": started_10_minutes_ago})
    at = NOW - timedelta(minutes=minutes_ago)
    node = OnNode("n1", SCHEDULE, timer_is_on=True, result="exit-code", last_line=line, last_line_at=at)
    assert [fault.code for fault in _faults(desired.cluster, state, {"n1": node})] == codes


def test_the_timers_script_has_the_words_that_status_knows(tmp_path):
    script, *_ = schedule.files(desired_cluster(tmp_path).cluster, SCHEDULE, "n1")
    assert f'fail "{NO_MEMBER}: ' in script.data.decode()
