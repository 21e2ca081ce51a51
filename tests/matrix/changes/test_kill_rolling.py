"""Kill a rolling change in the middle of a step. The next run completes, and no write is lost.

This file kills it while a step runs. The fault matrix (`faults/`) kills it right after each step.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from tests.cluster import drive
from tests.cluster.killing import (
    KillPoint,
    assert_converges,
    assert_kill_is_named,
    check_each,
    kill_deploy_at,
    kill_points,
    last_run,
)
from tests.cluster.traffic import traffic

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

SLOW_STOP = """
mkdir -p /etc/systemd/system/etcd.service.d
printf '[Service]\nExecStop=/bin/sleep 2\n' >/etc/systemd/system/etcd.service.d/slow.conf
"""
"""Makes the old process linger, so that an observation right after the restart request still finds it."""


@pytest.mark.timeout(900)
def test_rolling_change_killed_in_any_step_is_finished_by_a_rerun(lab3: Lab) -> None:
    execute(lab3.nodes[0], SLOW_STOP)
    drive.deploy(lab3)
    # Make one undisturbed rolling change, to read its steps from the journal. A *cut* is a point halfway through a step.
    drive.edit(lab3, settings="{heartbeat-interval: 101}")
    drive.deploy(lab3)
    first_host_cuts = [cut for cut in kill_points(last_run(lab3), "during") if cut.host == lab3.nodes[0].name]
    assert len(first_host_cuts) == 3  # the first host has three steps

    def check(cut: KillPoint) -> None:
        interval = 102 + first_host_cuts.index(cut)  # a new value for each kill point
        drive.edit(lab3, settings=f"{{heartbeat-interval: {interval}}}")
        before = drive.start_counts(lab3)
        kill_deploy_at(lab3, cut)
        assert_kill_is_named(lab3, "deploy")
        assert_converges(lab3)
        restarts = {name: count - before[name] for name, count in drive.start_counts(lab3).items()}
        assert restarts == dict.fromkeys(before, 1)  # both runs together restart each member once

    with traffic(lab3, lab3.nodes[1]) as client:
        check_each(first_host_cuts, check)
    assert client.acknowledged > 5 * len(first_host_cuts)  # the client has really been writing
