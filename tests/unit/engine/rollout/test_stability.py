"""A transient state is observed again before any decision is based on it.

Each test replays a list of states, one for each observation. `observe_stable` takes states until one is stable, and the
number of states that are left over shows where it stopped. To be *awaited* is to count as transient.
"""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import pytest

from etcdctl_remote.engine.rollout import stability
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.features.status.status import status
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.fake_hosts import CannedHost, ReplaySession, cluster_spec, fake_session
from tests.simulation.settling import settle_without_sleeping


@pytest.fixture(autouse=True)
def no_sleeping(monkeypatch: pytest.MonkeyPatch) -> None:
    settle_without_sleeping(monkeypatch)


@pytest.fixture
def healthy(tmp_path: Path) -> ClusterState:
    """Three members that serve."""
    return deployed_world(desired_cluster(tmp_path)).observe()


def with_changes(state: ClusterState, *names: str, **changes: object) -> ClusterState:
    """Return the state with these fields changed on each of the named hosts."""
    hosts = {name: replace(state.hosts[name], **changes) for name in names}  # type: ignore[arg-type]
    return replace(state, hosts={**state.hosts, **hosts})


def with_silent(state: ClusterState, *names: str) -> ClusterState:
    """Return the state in which the named members do not answer."""
    return with_changes(state, *names, endpoint=None, members=None)


class Outcome(NamedTuple):
    stable: ClusterState
    unobserved: int  # how many of the replayed states were left over


def observe_until_stable(*states: ClusterState) -> Outcome:
    """Let each observation return the next of these states, until one counts as stable."""
    remaining: Iterator[ClusterState] = iter(states)
    stable = stability.observe_stable(
        ReplaySession(cluster_spec(), Fleet({}), None, UserInterface(), states=remaining)
    )
    return Outcome(stable, len(list(remaining)))


def test_an_answer_an_election_and_a_first_log_are_awaited(healthy: ClusterState) -> None:
    # etcd runs, but has written no log yet.
    starting = with_changes(healthy, "n2", data=Data.ABSENT, marker=None)
    for transient in (with_silent(healthy, "n3"), with_silent(healthy, "n1", "n2", "n3"), starting):
        assert observe_until_stable(transient, healthy, healthy) == Outcome(healthy, unobserved=1)


def test_a_first_start_that_systemd_repeats_is_awaited(healthy: ClusterState) -> None:
    """The disk has room again, so systemd's next attempt may succeed before a plan stops the member."""
    failed = with_changes(
        with_silent(healthy, "n3"), "n3", data=Data.NO_LOG, marker=None, unit=UnitState(active="failed")
    )
    again = with_changes(failed, "n3", unit=UnitState(active="activating", sub="auto-restart"))
    assert observe_until_stable(again, healthy, healthy) == Outcome(healthy, unobserved=1)
    # Systemd has given up, so nothing will change.
    assert observe_until_stable(failed, healthy) == Outcome(failed, unobserved=1)


def test_status_ignores_a_single_late_answer(healthy: ClusterState, monkeypatch: pytest.MonkeyPatch) -> None:
    remaining = [with_silent(healthy, "n1"), healthy]
    monkeypatch.setattr(Session, "observe", lambda self, *words: remaining.pop(0))
    report = status(fake_session(*(CannedHost(name) for name in healthy.hosts)))
    assert report.tolerates == 1
    assert report.advice == ()
    assert remaining == []


def test_pending_restart_is_awaited(healthy: ClusterState) -> None:
    """A run was killed right after it requested a restart. The next run must not request another."""
    # systemd has a job queued.
    queued = with_changes(healthy, "n3", unit=replace(healthy.hosts["n3"].unit, job=77))
    ending = with_changes(
        with_silent(healthy, "n3"), "n3", unit=UnitState(active="deactivating", pid=5, job=77)
    )
    for transient in (queued, ending):
        assert observe_until_stable(transient, healthy, healthy) == Outcome(healthy, unobserved=1)


def test_stable_state_is_accepted_without_waiting(healthy: ClusterState) -> None:
    endpoint = healthy.hosts["n1"].endpoint
    assert endpoint is not None
    # n2 and n3 are stopped. Once n1 reports that it has no leader, the state is stable.
    down = with_changes(with_silent(healthy, "n2", "n3"), "n2", "n3", unit=UnitState())
    alone = with_changes(down, "n1", members=None, endpoint=replace(endpoint, leader=0))
    for settled in (healthy, alone):
        assert observe_until_stable(settled, healthy) == Outcome(settled, unobserved=1)
    # Before that, n1 may be silent, or still report its old leader.
    for transient in (with_silent(down, "n1"), with_changes(down, "n1", members=None)):
        assert observe_until_stable(transient, alone, healthy) == Outcome(alone, unobserved=1)


def test_member_without_etcdctl_is_not_waited_for(healthy: ClusterState) -> None:
    gone = with_changes(with_silent(healthy, "n3"), "n3", missing_files=("/usr/local/bin/etcdctl",))
    assert observe_until_stable(gone, gone) == Outcome(gone, unobserved=1)

    all_gone = with_changes(
        with_silent(healthy, *healthy.hosts), *healthy.hosts, missing_files=("/usr/local/bin/etcdctl",)
    )
    assert observe_until_stable(all_gone, all_gone) == Outcome(all_gone, unobserved=1)


def test_wait_for_a_silent_member_times_out(healthy: ClusterState, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stability, "SETTLE", -1.0)  # the deadline has already passed
    hung = with_silent(healthy, "n3")
    # A doubtful state always gets a second look, but no third.
    assert observe_until_stable(hung, hung, healthy) == Outcome(hung, unobserved=1)


def test_answer_that_took_all_the_time_gets_a_second_look(healthy, monkeypatch):
    monkeypatch.setattr(stability, "SETTLE", -1.0)  # the deadline has already passed
    assert observe_until_stable(with_silent(healthy, "n3"), healthy) == Outcome(healthy, unobserved=0)


def test_member_that_is_frozen_for_a_moment_is_awaited(healthy):
    frozen = with_changes(
        with_silent(healthy, "n3"), "n3", unit=replace(healthy.hosts["n3"].unit, frozen="signal")
    )
    assert observe_until_stable(frozen, healthy, healthy) == Outcome(healthy, unobserved=1)


def test_a_wait_says_its_reason_once_and_a_single_late_answer_says_nothing(healthy):
    def messages_for(*states):
        lines: list[str] = []
        ui = UserInterface(tell=lines.append)
        stability.observe_stable(ReplaySession(cluster_spec(), Fleet({}), None, ui, states=iter(states)))
        return lines

    late = with_silent(healthy, "n3")
    assert messages_for(late, healthy) == []
    assert messages_for(late, late, late, healthy) == [
        "waiting up to 10 s: etcd runs on n3, but does not serve yet"
    ]
