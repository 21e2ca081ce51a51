"""Which stops of a member are a finding. Times are seconds, and the host's clock shows 1000.

A *loop* is a series of stops that still goes on: three at equal intervals, or six at any. A *direct* signal is one that
did not come through systemd.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.status.log_events import EventKind, Log, LogEvent
from etcdctl_remote.features.status.signal_rules import Kubelet, StopEvidence, told_to_stop
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.remote.runners import KUBEADM_ETCD, OUR_UNIT, Container


def signals(*times):
    return [LogEvent(at, EventKind.SIGNAL) for at in times]


def restarts(*times):
    """Return the events of restarts. systemd may log its line after etcd's."""
    return [*signals(*times), *(LogEvent(at + 0.1, EventKind.STOPPING) for at in times)]


def exit_event(at, status):
    return LogEvent(at, EventKind.EXITED, f"Main process exited, code=exited, status={status}")


def stop_symptom(events, runner=OUR_UNIT, pid=7, **fields):
    """Return the finding's text, or nothing. `pid=0` means that etcd is down, and `fields` go to `StopEvidence`."""
    host = HostState("n1", unit=UnitState(pid=pid), clock=1000)
    finding = told_to_stop(StopEvidence(host, runner, Log(tuple(events)), **fields))
    return finding.description if finding else ""


@pytest.mark.parametrize(
    "events",
    [
        pytest.param(signals(990), id="one signal"),
        pytest.param(signals(900, 920, 940), id="the loop has ended"),
        pytest.param(restarts(900, 975, 990), id="irregular restarts by hand"),
        pytest.param([*signals(950, 970), exit_event(990, 1)], id="a crash since"),
    ],
)
def test_a_running_member_without_a_loop_is_no_finding(events):
    assert stop_symptom(events) == ""


def test_a_task_of_ours_excuses_restarts_but_no_direct_signals():
    assert "3 times in the last 50 s, through systemd" in stop_symptom(restarts(950, 970, 990))
    # Until `excused_until`, a stop may come from a task of ours.
    assert stop_symptom(restarts(950, 970, 990), excused_until=995) == ""
    assert "3 times" in stop_symptom(signals(950, 970, 990), excused_until=995)


def test_one_direct_signal_explains_a_member_that_is_down():
    assert "1 time" in stop_symptom([*signals(500), exit_event(501, 143)], pid=0)  # 143: ended by SIGTERM
    assert stop_symptom(restarts(500), pid=0) == ""


def test_a_container_needs_a_loop():
    container = Container("podman", "etcd")
    assert "3 times" in stop_symptom(signals(950, 970, 990), container)
    assert stop_symptom(signals(970, 990), container) == ""


def test_a_pod_needs_a_short_run_and_earlier_restarts():
    run = [LogEvent(970, EventKind.SERVER_STARTS), *signals(990)]
    often = Kubelet(restarts=5)
    assert "running for 20 s, and was restarted 5 times" in stop_symptom(run, KUBEADM_ETCD, kubelet=often)
    assert stop_symptom(run, KUBEADM_ETCD, kubelet=Kubelet(restarts=1)) == ""
    assert stop_symptom(signals(990), KUBEADM_ETCD, kubelet=often) == ""  # no start is logged
    assert stop_symptom(run, KUBEADM_ETCD, kubelet=often, excused_until=995) == ""
    assert stop_symptom(run, replace(KUBEADM_ETCD, stopped=True), kubelet=often) == ""
