"""The steps that change the member list."""

import json

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.plan.steps.membership import MoveMember
from tests.simulation.fake_hosts import CannedHost, command_result
from tests.unit.plan.steps.stub_hosts import ignore_progress


def test_a_refused_move_does_not_deny_the_changes_of_earlier_steps():
    learner = {"ID": 2, "name": "n2", "peerURLs": ["https://10.0.0.2:2380"], "isLearner": True}
    answer = json.dumps({"header": {"cluster_id": 1, "member_id": 1}, "members": [learner]})
    host = CannedHost("n1", {"read the member list": command_result(answer)})
    with pytest.raises(Refused, match="n2 is a learner") as refused:
        MoveMember("n1", "n2", 2, "https://10.0.0.9:2380", ("etcdctl",)).run(host, ignore_progress)
    assert "nothing was changed" not in refused.value.message
