"""A deploy is killed twice, and a second operator tries to deploy while the first holds the lock."""

import signal

import pytest

from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes
from tests.cluster import drive
from tests.cluster.killing import (
    KILLED,
    PROGRAM_KILLED_AT,
    assert_converges,
    kill_deploy_when_all_did,
    last_plan,
    restarts_in,
)

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_killed_deploy_is_finished_by_the_next_run(lab3: Lab) -> None:
    kill_first_start(lab3)
    kill_rolling_change(lab3)
    deploy_while_locked(lab3)


def kill_first_start(lab: Lab) -> None:
    """Kill the first deploy once it has started all members. The next run must not restart any of them."""
    kill_deploy_when_all_did(lab, "start etcd")
    assert_converges(lab)
    assert set(drive.start_counts(lab).values()) == {1}


def kill_rolling_change(lab: Lab) -> None:
    """Kill a rolling change after its first restart. The next run must restart only the other members."""
    drive.edit(lab, settings="{heartbeat-interval: 150}")
    before = drive.start_counts(lab)
    first = restarts_in(drive.run(lab, "plan", "-o", "json").json()["stages"])[0]
    kill_point = (first, "2", "after")  # after this host's third step, which is its restart
    done = drive.run(lab, *kill_point, "deploy", "-y", program=PROGRAM_KILLED_AT)
    assert done.code == KILLED, done
    assert drive.start_counts(lab)[first] == before[first] + 1
    assert_converges(lab)
    assert first not in restarts_in(last_plan(lab))
    assert drive.start_counts(lab) == {name: count + 1 for name, count in before.items()}


def deploy_while_locked(lab: Lab) -> None:
    """The second operator is told who holds the lock. Then the first one presses Ctrl-C."""
    drive.edit(lab, settings="{heartbeat-interval: 160}")
    runs = len(drive.document(lab, "audit")["runs"])  # the earlier runs, which `await_event` skips
    process = drive.start(lab, "deploy", "-y", program=drive.HIGH_PRIORITY)
    drive.await_event(lab, process, "step", "restart etcd", runs=runs)
    drive.suspend(process)  # otherwise it might finish first
    refused = drive.ends(lab, exit_codes.REFUSED, "restart", "-y", codes="locked")
    assert "deploy" in refused.json()["error"]
    process.send_signal(signal.SIGCONT)
    done = drive.interrupt(process)
    assert done.code == exit_codes.INTERRUPTED, done
    assert_converges(lab)
