"""One slow answer does not make a member count as down."""

import time

import pytest

from etcdctl_remote.engine.rollout.stability import SETTLE
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.plan.journal_entries import journal_path
from tests import journals
from tests.cluster import adopting, drive, saved_cluster
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.lab import faults
from tests.waiting import until

pytestmark = pytest.mark.cluster

# If a member misses a direct request, the task asks it again with etcdctl on its host. This script waits until that
# etcdctl has started and given up, and then wakes the frozen etcd.
WAKE_AFTER_ONE_MISS = """until pgrep -x etcdctl; do sleep 0.05; done; sleep 0.5
while pgrep -x etcdctl; do sleep 0.05; done; systemctl kill -s CONT etcd"""


def runs_so_far(lab):
    """Count the runs in the journal, so that `await_event` can skip them."""
    return len(journals.runs(journals.read(journal_path(lab.inventory))))


def miss_one_answer(node):
    faults.freeze(node, "etcd.service")
    execute(node, 'systemd-run -q --collect -p RuntimeMaxSec=60 sh -c "$1"', WAKE_AFTER_ONE_MISS)


@pytest.mark.preinstalled
@pytest.mark.parametrize("task", ["members", "alarms", "usage", "backup"])
def test_task_succeeds_although_every_member_misses_one_answer(lab3, task):
    saved_cluster.restore(lab3)
    for node in lab3.nodes:
        miss_one_answer(node)
    drive.must(lab3, task)


def test_adopt_waits_for_an_adopted_member_that_falls_silent_during_the_run(lab3, tmp_path):
    installer = INSTALLERS["kubespray"]
    with installed_cluster(lab3, installer, tmp_path):
        adopting.write_inventory(lab3)
        step = f"move the old {installer.unit} aside, and restart etcd from our unit"  # a step's title
        # Kill the run after this step, when the first member has been taken over.
        kill_point = ("all", step, "after")
        assert drive.run(lab3, *kill_point, "adopt", "-y", program=PROGRAM_KILLED_AT).code == KILLED
        # `managers` tells for each node whose unit runs etcd: "ours" or "theirs".
        until(lambda: "ours" in adopting.managers(lab3, installer))
        adopted = lab3.nodes[adopting.managers(lab3, installer).index("ours")]
        execute(adopted, "systemctl start etcd")  # returns once it is ready
        pid = drive.pids(lab3)[adopted.name]

        # The adopted member freezes during the next run.
        runs = runs_so_far(lab3)
        process = drive.start(lab3, "adopt", "-y")
        drive.await_event(lab3, process, "stage", "Store the backup", runs=runs)  # a step's title
        with faults.frozen(adopted, "etcd.service"):
            # The task observes twice before the next member's turn, and each time waits up to SETTLE seconds.
            time.sleep(2.5 * SETTLE)
        done = drive.finish(process)
        assert done.code == 0, done
        assert drive.pids(lab3)[adopted.name] == pid, done
        assert adopting.managers(lab3, installer) == ["ours"] * 3

        # Nor does a later plan take a silent member over again.
        with faults.frozen(adopted, "etcd.service"):
            dry_run = drive.run(lab3, "adopt", "--dry-run")
        assert step not in dry_run.out + dry_run.err, dry_run
