"""A deploy is killed twice, and a second operator runs a task during another one."""

from __future__ import annotations

import signal

import pytest

from etcdctl_remote.lab.model import Lab
from tests.cluster import drive
from tests.cluster.killing import CUT, KILLED, converges, killed_once_all_did, last_plan, restarts_in

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_killed_deploy_is_finished_by_the_next_run(lab3: Lab) -> None:
    first_start(lab3)
    rolling_change(lab3)
    one_at_a_time(lab3)


def first_start(lab: Lab) -> None:
    """No member that serves by then is started again."""
    killed_once_all_did(lab, "start etcd")
    converges(lab)
    assert set(drive.started(lab).values()) == {1}


def rolling_change(lab: Lab) -> None:
    """A member that has restarted already is not restarted again."""
    drive.edit(lab, settings="{heartbeat-interval: 150}")
    before = drive.started(lab)
    first = restarts_in(drive.run(lab, "plan", "-o", "json").json()["stages"])[0]
    done = drive.run(lab, first, "2", "after", "deploy", "-y", program=CUT)
    assert done.code == KILLED, done
    assert drive.started(lab)[first] == before[first] + 1
    converges(lab)
    assert first not in restarts_in(last_plan(lab))
    assert drive.started(lab) == {name: count + 1 for name, count in before.items()}


def one_at_a_time(lab: Lab) -> None:
    """The second operator is told who holds the lock. Then the first one presses Ctrl-C."""
    drive.edit(lab, settings="{heartbeat-interval: 160}")
    runs = len(drive.document(lab, "audit")["runs"])
    working = drive.start(lab, "deploy", "-y", program=drive.FIRST)
    drive.await_event(lab, working, "step", "restart etcd", runs=runs)
    drive.suspend(working)  # otherwise it might finish first
    drive.fails(lab, 4, "the cluster is locked", "has been running deploy since")
    working.send_signal(signal.SIGCONT)
    done = drive.interrupt(working)
    assert done.code == 130, done
    converges(lab)
