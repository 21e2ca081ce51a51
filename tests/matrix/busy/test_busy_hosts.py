"""Tasks finish on overloaded hosts, and no write is lost.

`faults.busy` gives each node half a core, and runs eight busy loops on it.
"""

import pytest

from tests.cluster import adopting, clients, drive, saved_cluster
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.cluster.matrix_tasks import leave_free_pages
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.alone]

CLIENT_PACE = {"pause": 0.5, "wait": 5.0}
"""A busy member has a twentieth of a core, so its clients write slowly, and wait as long as etcdctl does."""


def finish_on_busy_hosts(lab, *words):
    with faults.busy(lab.nodes):
        done = drive.finish(drive.start(lab, *words, "--confirm", lab.name), timeout=900)
    assert done.code == 0, done
    return done


@pytest.mark.preinstalled
@pytest.mark.parametrize(
    "task",
    ["restart", "defrag --size 1 --free 1", "replace-node --name n2"],
    ids=lambda task: task.split()[0],
)
def test_task_finishes_on_busy_hosts(lab3, tmp_path, task):
    saved_cluster.restore(lab3)
    leave_free_pages(lab3)  # so that `defrag` has something to do
    clients.equip(lab3, tmp_path)
    with clients.writing(lab3, tmp_path, retry=True, **CLIENT_PACE) as writes:
        done = finish_on_busy_hosts(lab3, *task.split(), "-o", "json")
    assert done.json()["changes"] > 0
    assert all(client.acked for client in writes.values())
    assert clients.lost_writes(lab3, writes) == []
    drive.assert_converged(lab3)


def test_adopt_finishes_on_busy_hosts(lab3, tmp_path):
    installer = INSTALLERS["kubespray"]
    with installed_cluster(lab3, installer, tmp_path):
        with faults.busy(lab3.nodes):
            adopting.write_inventory(lab3)
        with adopting.traffic(lab3, installer, tmp_path, **CLIENT_PACE):
            finish_on_busy_hosts(lab3, "adopt")
        assert adopting.managers(lab3, installer) == ["ours"] * 3  # our unit runs every member
        drive.assert_converged(lab3)


@pytest.mark.preinstalled
def test_a_busy_cluster_is_stopped_and_started(lab3):
    saved_cluster.restore(lab3)
    finish_on_busy_hosts(lab3, "stop")
    assert not any(drive.pids(lab3).values())
    with faults.busy(lab3.nodes):
        drive.must(lab3, "start", "-y")
    drive.must(lab3, "health")


@pytest.mark.preinstalled
def test_busy_members_with_auth_are_restarted(lab3):
    drive.edit(lab3, auth="true")
    drive.must(lab3, "deploy", "--confirm", lab3.name)
    before = drive.pids(lab3)
    finish_on_busy_hosts(lab3, "restart")
    assert not before.items() & drive.pids(lab3).items()  # every member has a new process
