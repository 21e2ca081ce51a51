"""New hosts become a cluster, and the cluster gets another setting."""

import time
from itertools import pairwise

import pytest

from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes
from tests.cluster import drive, invariants
from tests.cluster.killing import last_plan, restarts_in

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_new_hosts_are_deployed_and_a_setting_is_rolled_out(lab3: Lab) -> None:
    drive.must(lab3, "check")
    assert drive.run(lab3, "plan").code == exit_codes.CHANGES  # the plan is not empty
    drive.deploy(lab3)
    assert drive.leftovers(lab3) == []
    assert drive.document(lab3, "status")["tolerates"] == 1  # one member may fail
    roll_out_setting(lab3)
    try_invalid_setting(lab3)


def roll_out_setting(lab: Lab) -> None:
    """Change a setting. Each member stops only once the previous one serves, and no write is lost."""
    drive.edit(lab, settings="{heartbeat-interval: 150}")
    since = time.time()
    canary = drive.document(lab, "deploy", "-y")["canary"]  # the task's own client, which writes meanwhile
    assert canary["acknowledged"] > 0
    assert canary["lost"] == 0

    stops = invariants.stops(lab, since)
    # The members stopped in the planned order, each once, and no two stops overlap.
    assert [stop.node for stop in stops] == restarts_in(last_plan(lab))
    assert sorted(stop.node for stop in stops) == ["n1", "n2", "n3"]
    assert all(earlier.began + earlier.seconds <= later.began for earlier, later in pairwise(stops))
    drive.assert_converged(lab)


def try_invalid_setting(lab: Lab) -> None:
    """A setting that etcd rejects in a trial start is refused before any member stops."""
    drive.edit(lab, settings="{cipher-suites: [FOO]}")
    processes = drive.pids(lab)
    drive.ends(lab, exit_codes.REFUSED, "deploy", "-y", naming=['"FOO"'])
    assert drive.pids(lab) == processes
