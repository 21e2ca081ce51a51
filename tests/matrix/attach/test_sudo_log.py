"""Where sudo records the output of commands, no task borrows a member's key through it."""

import re
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from tests.cluster import adopting, attached, drive, secrets
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster

TASKS = ("status", "health", "members", "usage", "compare", "certs", "check", "backup", "adopt")


def test_tasks_name_the_setting_and_work_after_the_printed_fix(lab_factory, tmp_path):
    lab = lab_factory(1)
    (node,) = lab.nodes
    with installed_cluster(lab, replace(INSTALLERS["etcdadm"], nodes=1), tmp_path):
        adopting.attach(lab)
        write(node, "/etc/sudoers.d/record", b"Defaults log_output\n", mode=0o440)

        runs = {task: drive.run(lab, task) for task in TASKS}
        recorded = secrets.sudo_log(secrets.scan_node(node))
        assert b"ActiveState=active" in recorded
        assert not secrets.ANY_PRIVATE_KEY.search(recorded)
        assert [task for task, done in runs.items() if "`log_output`" not in str(done)] == []

        execute(node, re.search("`(sudo sh .*)`", runs["status"].err)[1])
        attached.await_healthy(lab)
