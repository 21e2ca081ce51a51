"""A member runs without its identity file, as after a reboot between `member add` and the writing of that file.

n1 to n3 are the members (`list_only_base`), and n4 is added. `PROGRAM_KILLED_AT` is our program with three more arguments
before the task. They say where it is killed: on which hosts, at which step, and when. `plan` succeeds only if nothing is
left to do.
"""

import time

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import drive
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.cluster.matrix_tasks import add_to_inventory, list_only_base
from tests.cluster.slow_learner import LOG_MADE, deploy_with_short_log, without_snapshot
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


IDENTITY = "/etc/etcd/identity"


def _add_without_identity(lab, *words) -> str:
    """Kill the task after `member add`, and delete the identity file, as a reboot would. Return its content."""
    fourth = lab.node("n4")
    add_to_inventory(lab, "n4")
    step = "add n4 *"
    # Kill the run after this step.
    assert drive.run(lab, "all", step, "after", *words, program=PROGRAM_KILLED_AT).code == KILLED
    return execute(fourth, f"cat {IDENTITY}; rm {IDENTITY}")


@pytest.mark.parametrize("task", ["add-node", "replace-node --name n3 --with n4"])
def test_a_learner_that_started_without_its_identity_joins_at_the_next_run(lab_factory, task):
    lab = lab_factory(nodes=4)
    fourth = lab.node("n4")
    words = (*task.split(), "-y")
    list_only_base(lab)
    drive.deploy(lab)
    identity = _add_without_identity(lab, *words)
    execute(fourth, "systemctl start etcd")

    drive.must(lab, *words)
    assert execute(fourth, f"cat {IDENTITY}") == identity
    drive.must(lab, "plan")


def test_a_learner_without_identity_that_waits_for_its_database_joins_too(lab_factory):
    lab = lab_factory(nodes=4)
    fourth = lab.node("n4")
    list_only_base(lab)
    deploy_with_short_log(lab)  # so a new member needs the leader's snapshot
    identity = _add_without_identity(lab, "add-node", "-y")
    with without_snapshot(fourth):
        execute(fourth, "systemctl start --no-block etcd")
        until(lambda: execute(fourth, LOG_MADE))  # the learner has allocated its log
        adding = drive.start(lab, "add-node", "-y")
        # Skip the journal's first two runs: the deploy, and the killed `add-node`.
        drive.await_event(lab, adding, "stage", "Start n4", runs=2)
        time.sleep(5)  # time for the task to observe the learner
    done = drive.finish(adding)

    assert done.code == 0, done
    assert execute(fourth, f"cat {IDENTITY}") == identity
    drive.must(lab, "plan")


def test_deploy_writes_the_lost_identity_of_a_voter_without_a_restart(lab3):
    third = lab3.node("n3")
    show_pid = "systemctl show -P MainPID etcd"
    drive.deploy(lab3)
    before = execute(third, f"{show_pid}; cat {IDENTITY}; rm {IDENTITY}")
    drive.deploy(lab3)
    assert execute(third, f"{show_pid}; cat {IDENTITY}") == before
    drive.assert_converged(lab3)
