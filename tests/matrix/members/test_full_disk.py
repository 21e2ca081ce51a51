"""A learner whose disk fills up keeps running, and the leader sends it the database for ever."""

from __future__ import annotations

import pytest

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.plan.journal import beside
from tests.cluster import drive
from tests.cluster.matrix_tasks import named, only_base
from tests.cluster.slow_learner import LOG_MADE, deploy_with_short_log, without_snapshot
from tests.cluster.status_queries import DATA
from tests.lab import faults
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_a_learner_with_a_full_disk_ends_the_wait_and_joins_once_there_is_room(lab_factory):
    lab = lab_factory(4, disks={DATA: 600})
    fourth = lab.node("n4")
    only_base(lab)
    deploy_with_short_log(lab)
    named(lab, "n4")

    adding = drive.start(lab, "add-node", "-y")
    until(lambda: '"title": "Install on n4"' in beside(lab.inventory).read_text("utf-8"))
    with without_snapshot(fourth):
        until(lambda: execute(fourth, LOG_MADE))
        faults.fill(fourth, DATA)
    done = drive.finish(adding)
    assert done.code == 1, done
    drive.assert_line(done, f"the disk {DATA} on n4 is full")

    faults.free(fourth, DATA)
    drive.must(lab, "start", "-y")
    drive.must(lab, "add-node", "-y")
    drive.assert_converged(lab)
