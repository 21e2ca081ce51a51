"""A new host that reboots after `member add` starts its etcd before the task has recorded its ids."""

from __future__ import annotations

import pytest

from etcdctl_remote.lab.hosts import execute
from tests.cluster import drive
from tests.cluster.killing import CUT, KILLED
from tests.cluster.matrix_tasks import named, only_base

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


@pytest.mark.parametrize("task", ["add-node", "replace-node --name n3 --with n4"])
def test_a_learner_that_started_without_its_identity_joins_at_the_next_run(lab_factory, task):
    lab = lab_factory(4)
    fourth, words = lab.node("n4"), (*task.split(), "-y")
    only_base(lab)
    drive.deploy(lab)
    named(lab, "n4")
    added = f"add n4 (https://{fourth.address}:2380) to the member list as a learner"
    assert drive.run(lab, "all", added, "after", *words, program=CUT).code == KILLED
    recorded = execute(fourth, "cat /etc/etcd/identity; rm /etc/etcd/identity; systemctl start etcd")

    drive.must(lab, *words)
    assert execute(fourth, "cat /etc/etcd/identity") == recorded
    drive.must(lab, "plan")
