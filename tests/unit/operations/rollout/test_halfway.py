"""A restore that was cut off: who has what in place is told, and nobody is sent the wrong way."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.state import ClusterState, PathState
from etcdctl_remote.observed.wal import State, Tail
from etcdctl_remote.operations.ownership import kept_path
from etcdctl_remote.operations.recovery.surviving_logs import Survivor
from etcdctl_remote.operations.rollout import halfway
from etcdctl_remote.operations.rollout.restore_state import Past, last
from etcdctl_remote.operations.session import Session
from etcdctl_remote.operations.status.status import status
from etcdctl_remote.plan.step import Plan
from tests.unit.operations.here import Canned, session
from tests.unit.operations.rotating import Town, town

PAST = Past("20261121T050000", ("n1", "n2", "n3"), done=False)


@pytest.fixture
def found(tmp_path: Path) -> Town:
    """A cluster whose last restore was cut off."""
    cluster = town(tmp_path)
    for machine in cluster.world.machines.values():
        machine.paths[kept_path(cluster.cluster)] = PathState("file", text=f"{PAST.stamp}\n")
    return cluster


def seen(found: Town) -> ClusterState:
    return found.world.observe(dict.fromkeys(found.world.machines, (kept_path(found.cluster),)))


def test_notes(found: Town) -> None:
    """An earlier release named no task; whoever says that it is done knows it; what is no note is none."""
    path, machines = kept_path(found.cluster), found.world.machines
    assert last(found.cluster, seen(found)) == PAST
    machines["n2"].paths[path] = PathState("file", text=f"{PAST.stamp} recover done\n")
    past = last(found.cluster, seen(found))
    assert past == replace(PAST, done=True, task="recover")
    assert str(past).startswith("the recovery that began on 2026-11-21")
    for text in ("restore done\n", "20269999T999999 restore\n", ""):
        for machine in machines.values():
            machine.paths[path] = PathState("file", text=text)
        assert last(found.cluster, seen(found)) is None


def test_who_was_used_for_weeks_was_not_cut_off(found: Town) -> None:
    """All members were stopped since, so nobody serves: the logs tell. Else an undo would go back weeks."""
    found.world.stop_all()
    now = seen(found)

    def done(hours: float, term: int = 2) -> bool:
        log = Survivor(
            "n1", Tail(term, 9, State(term, 0, 1), 100, 0, 7), "0.wal", PAST.began + timedelta(hours=hours), 1
        )
        after = halfway.used_since(found.cluster, now, PAST.began + timedelta(days=14), lambda: {"n1": log})
        past = last(found.cluster, after)
        return past is not None and past.done

    assert done(24)
    assert not done(0.5), "its members had only just begun to serve"
    assert not done(24, term=1), "nobody was ever elected"


def test_half_of_it_beside_a_quorum(found: Town, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a reboot the more of them serve. `deploy` and `start` say whom they left behind, and how he comes back."""
    now = seen(found)
    other = now.hosts["n3"]
    assert other.marker
    other = replace(other, marker=replace(other.marker, cluster_id=0xBAD), members=None)
    assert other.endpoint
    other = replace(other, endpoint=replace(other.endpoint, cluster_id=0xBAD))
    now = replace(now, hosts={**now.hosts, "n3": other})
    with pytest.raises(Refused, match="has not reached every host") as caught:
        halfway.refuse_apart(found.cluster, now)
    assert caught.value.hosts["n3"] == "has a member of cluster bad"
    assert caught.value.hint.startswith("`replace-node --name n3` joins those that serve; `restore` again")
    monkeypatch.setattr(Session, "observe", lambda self, *asked: now)
    monkeypatch.setattr("etcdctl_remote.operations.status.status.GLANCE", -1.0)  # nothing will change
    advice = status(session(*map(Canned, now.hosts), spec=found.cluster)).advice
    assert "`replace-node --name n3`" in advice[0]


def test_a_start_says_what_it_brings_up(found: Town) -> None:
    """The backup, or what was there before: that is never left to be guessed."""
    start = Plan("start demo", ())
    nothing = halfway.ended_by(found.session(), seen(found), start)
    assert "had changed nothing: what was there before it is brought up" in nothing.notes[0]
    assert "remove" in str(nothing.stages[0].steps[0])
    for machine in found.world.machines.values():
        machine.paths[f"/var/lib/etcd/moved-aside.{PAST.stamp}/whole"] = PathState("file")
    brought = halfway.ended_by(found.session(), seen(found), start)
    assert brought.notes[0].startswith("on n1, n2, n3 lies what the restore that began on 2026-11-21")
    assert "`restore --undo --confirm demo`" in brought.notes[0]
    assert "that it is done" in str(brought.stages[0].steps[0])
