"""The warnings that `status` shows of members that answer."""

import json
from dataclasses import replace

import pytest

from etcdctl_remote.features.status.log_warnings import MANY, select
from etcdctl_remote.observed.state import ClusterState
from tests.unit.observed.host_states import IDS, hosts_without

NOW = 1000


@pytest.mark.parametrize(
    ("times", "fields", "is_shown"),
    [
        (MANY, {"msg": "clock drift", "remote-peer-id": f"{IDS['n2']:x}"}, True),
        (MANY - 1, {"msg": "clock drift"}, False),
        (MANY, {"msg": "compacted", "level": "info"}, False),
        (MANY, {"msg": "prober detected unhealthy status", "remote-peer-id": f"{IDS['n3']:x}"}, False),
        (MANY, {"msg": "rejected connection on client endpoint", "error": "EOF"}, False),
    ],
)
def test_only_a_frequent_warning_that_nothing_else_explains_is_shown(times, fields, is_shown):
    entry = {"MESSAGE": json.dumps({"level": "warn", **fields}), "__REALTIME_TIMESTAMP": str(NOW * 10**6)}
    state = ClusterState(hosts_without("n3"))
    shown = select([json.dumps(entry)] * times, state, replace(state.hosts["n1"], clock=NOW))
    assert [complaint.count for complaint in shown] == [times] * is_shown
