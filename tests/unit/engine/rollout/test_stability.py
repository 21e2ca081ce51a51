"""A transient state is observed again before any decision is based on it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout import stability
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.operations.status.status import status
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.fake_hosts import CannedHost, ReplaySession, cluster_spec, fake_session
from tests.simulation.settling import settle_without_sleeping


@pytest.fixture(autouse=True)
def patient(monkeypatch: pytest.MonkeyPatch) -> None:
    settle_without_sleeping(monkeypatch)


@pytest.fixture
def now(tmp_path: Path) -> ClusterState:
    """Three members that serve."""
    return deployed_world(desired_cluster(tmp_path)).observe()


def changed(now: ClusterState, *names: str, **changes: object) -> ClusterState:
    hosts = {name: replace(now.hosts[name], **changes) for name in names}  # type: ignore[arg-type]
    return replace(now, hosts={**now.hosts, **hosts})


def silent(now: ClusterState, *names: str) -> ClusterState:
    return changed(now, *names, endpoint=None, members=None)


def looks(*states: ClusterState) -> tuple[ClusterState, int]:
    """Replay these states. Return the one that counts as stable, and how many were not used."""
    left: Iterator[ClusterState] = iter(states)
    found = stability.observe_stable(
        ReplaySession(cluster_spec(), Fleet({}), None, UserInterface(), states=left)
    )
    return found, len(list(left))


def test_an_answer_an_election_and_a_first_log_are_awaited(now: ClusterState) -> None:
    starting = changed(now, "n2", data=Data.ABSENT, marker=None)
    for moving in (silent(now, "n3"), silent(now, "n1", "n2", "n3"), starting):
        assert looks(moving, now, now) == (now, 1)


def test_a_first_start_that_systemd_repeats_is_awaited(now: ClusterState) -> None:
    """Its disk has room again, so systemd's next attempt would overtake a plan to stop it."""
    failed = changed(silent(now, "n3"), "n3", data=Data.NO_LOG, marker=None, unit=UnitState(active="failed"))
    again = changed(failed, "n3", unit=UnitState(active="activating", sub="auto-restart"))
    assert looks(again, now, now) == (now, 1)
    assert looks(failed, now) == (failed, 1)


def test_status_ignores_a_single_late_answer(now: ClusterState, monkeypatch: pytest.MonkeyPatch) -> None:
    left = [silent(now, "n1"), now]
    monkeypatch.setattr(Session, "observe", lambda self, *words: left.pop(0))
    found = status(fake_session(*(CannedHost(name) for name in now.hosts)))
    assert (found.tolerates, found.advice, left) == (1, (), [])


def test_pending_restart_is_awaited(now: ClusterState) -> None:
    """A run was killed right after it requested a restart. The next run must not request another."""
    queued = changed(now, "n3", unit=replace(now.hosts["n3"].unit, job=77))
    ending = changed(silent(now, "n3"), "n3", unit=UnitState(active="deactivating", pid=5, job=77))
    for moving in (queued, ending):
        assert looks(moving, now, now) == (now, 1)


def test_stable_state_is_accepted_without_waiting(now: ClusterState) -> None:
    endpoint = now.hosts["n1"].endpoint
    assert endpoint is not None
    down = changed(silent(now, "n2", "n3"), "n2", "n3", unit=UnitState())
    alone = changed(down, "n1", members=None, endpoint=replace(endpoint, leader=0))
    for still in (now, alone):
        assert looks(still, now) == (still, 1)
    for moving in (silent(down, "n1"), changed(down, "n1", members=None)):
        assert looks(moving, alone, now) == (alone, 1)


def test_member_without_etcdctl_is_not_waited_for(now: ClusterState) -> None:
    gone = changed(silent(now, "n3"), "n3", missing=("/usr/local/bin/etcdctl",))
    assert looks(gone, gone) == (gone, 1)
    all_gone = changed(silent(now, *now.hosts), *now.hosts, missing=("/usr/local/bin/etcdctl",))
    assert looks(all_gone, all_gone) == (all_gone, 1)


def test_wait_for_a_silent_member_times_out(now: ClusterState, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stability, "SETTLE", -1.0)
    hung = silent(now, "n3")
    assert looks(hung, hung, now) == (hung, 1)


def test_answer_that_took_all_the_time_gets_a_second_look(now, monkeypatch):
    monkeypatch.setattr(stability, "SETTLE", -1.0)
    assert looks(silent(now, "n3"), now) == (now, 0)


def test_member_that_is_frozen_for_a_moment_is_awaited(now):
    frozen = changed(silent(now, "n3"), "n3", unit=replace(now.hosts["n3"].unit, frozen="signal"))
    assert looks(frozen, now, now) == (now, 1)


def test_a_wait_says_its_reason_once_and_a_single_late_answer_says_nothing(now):
    def told(*states):
        lines: list[str] = []
        ui = UserInterface(tell=lines.append)
        stability.observe_stable(ReplaySession(cluster_spec(), Fleet({}), None, ui, states=iter(states)))
        return lines

    late = silent(now, "n3")
    assert told(late, now) == []
    assert told(late, late, late, now) == ["waiting up to 10 s: etcd runs on n3, but does not serve yet"]
