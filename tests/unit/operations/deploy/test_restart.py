"""Restart: one member at a time, the leader last; cut off, the next run goes on and restarts nobody twice."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import CommandFailed, Refused, TimedOut, UsageError
from etcdctl_remote.observed.state import ClusterState, Data, UnitState, quorum
from etcdctl_remote.operations.deploy import restart as operation
from etcdctl_remote.operations.deploy.restart import RECENT, Now, cut_off, plan
from etcdctl_remote.operations.rollout import stability
from etcdctl_remote.plan.entries import entries
from etcdctl_remote.plan.may import Risk
from etcdctl_remote.plan.permit import risks
from etcdctl_remote.plan.step import Plan
from tests.unit.operations.certificates.test_store import consent
from tests.unit.operations.deploy.test_start_stop import seeing
from tests.unit.operations.rollout.test_planner import deployed, restarts, wish
from tests.unit.operations.world import Crash, run

AGO = 60.0
"""Seconds since the run began that was cut off."""


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_everybody_restarts_the_leader_last(tmp_path: Path, size: int) -> None:
    """Each once, and of three or more never more than one is away."""
    want = wish(tmp_path, size)
    world = deployed(want)
    world.forget()
    before = {name: machine.starts for name, machine in world.machines.items()}
    leader = world.leader
    todo = plan(want, world.observe(), ())
    run(todo, world)
    assert restarts(todo)[-1] == leader
    assert {n: m.starts - before[n] for n, m in world.machines.items()} == dict.fromkeys(before, 1)
    assert world.lowest_alive == (size - 1 if size > 2 else 0)
    assert world.machines["n1"].log == world.acknowledged


def test_a_leader_that_cannot_hand_over_is_not_restarted(tmp_path: Path) -> None:
    """The others have restarted by then; it leads and serves on, and what etcd said is told."""
    want = wish(tmp_path)
    world = deployed(want)
    before = {name: machine.starts for name, machine in world.machines.items()}
    world.clings = True
    with pytest.raises(CommandFailed, match="context deadline exceeded"):
        run(plan(want, world.observe(), ()), world)
    assert {n: m.starts - before[n] for n, m in world.machines.items()} == {"n1": 0, "n2": 1, "n3": 1}
    assert world.leader == "n1"


def test_only_those_that_are_named(tmp_path: Path) -> None:
    """In the order that does least harm, not in the one they are given in."""
    want = wish(tmp_path, 5)
    assert restarts(plan(want, deployed(want).observe(), ("n4", "n2"))) == ["n2", "n4"]


@pytest.mark.parametrize(
    ("size", "found"), [(1, (Risk.OUTAGE,)), (2, (Risk.OUTAGE,)), (3, (Risk.SPARE,)), (5, ())]
)
def test_what_it_may_cost(tmp_path: Path, size: int, found: tuple[Risk, ...]) -> None:
    """One or two members have none to spare, three just one."""
    want = wish(tmp_path, size)
    assert risks(plan(want, deployed(want).observe(), ())) == found


def changed(now: ClusterState, node: str, **what: Any) -> ClusterState:
    return replace(now, hosts={**now.hosts, node: replace(now.hosts[node], **what)})


@pytest.mark.parametrize(
    ("what", "said"),
    [
        ({"data": Data.EMPTY}, "is empty: it would not come back"),
        ({"missing": ("/usr/local/bin/etcd",)}, "/usr/local/bin/etcd is missing there"),
    ],
)
def test_who_would_not_come_back_is_not_restarted(tmp_path: Path, what: dict[str, Any], said: str) -> None:
    """All of them are named, and nothing is planned."""
    want = wish(tmp_path)
    now = deployed(want).observe()
    for node in ("n1", "n3"):
        now = changed(now, node, **what)
    with pytest.raises(Refused) as caught:
        plan(want, now, ())
    assert set(caught.value.hosts) == {"n1", "n3"}
    assert said in caught.value.hosts["n1"]


def test_who_is_down_is_for_start(tmp_path: Path) -> None:
    """It is said, and nothing is touched."""
    want = wish(tmp_path)
    world = deployed(want)
    world.machines["n2"].running = False
    with pytest.raises(Refused) as caught:
        plan(want, world.observe(), ())
    assert "`start`" in caught.value.hosts["n2"]


def test_nobody_restarts_where_nobody_could_serve(tmp_path: Path) -> None:
    """It would be waited for in vain. One that hangs, where enough others run, is restarted: that may help."""
    want = wish(tmp_path)
    world = deployed(want)
    world.machines["n2"].running = world.machines["n3"].running = False
    world.settle()
    with pytest.raises(Refused, match="has no quorum, and n2, n3 must run for one") as caught:
        plan(want, world.observe(), ("n1",))
    assert "`start`" in (caught.value.hint or "")
    now = deployed(want).observe()
    for name in now.hosts:
        now = changed(now, name, endpoint=None, members=None)
    assert restarts(plan(want, now, ("n1",))) == ["n1"]


def test_the_gate_stops_it_when_another_goes_meanwhile(tmp_path: Path) -> None:
    """The plan was made of three members that serve; one is gone when its first turn comes."""
    want = wish(tmp_path)
    world = deployed(want)
    todo = plan(want, world.observe(), ())
    before = {name: machine.starts for name, machine in world.machines.items()}
    world.machines["n3"].running = False
    world.settle()
    with pytest.raises(Refused, match=f"only 1 of 3 voters would serve, {quorum(3)} are needed"):
        run(todo, world)
    assert {name: machine.starts for name, machine in world.machines.items()} == before


def test_killed_after_each_step_the_rest_is_restarted(tmp_path: Path) -> None:
    """Whose process is younger than the run that was cut off is left alone; nobody restarts twice."""
    want = wish(tmp_path)
    steps = plan(want, deployed(want).observe(), ()).changes
    for cut in range(steps):
        world = deployed(want)
        before = {name: machine.starts for name, machine in world.machines.items()}
        world.budget = cut
        with pytest.raises(Crash):
            run(plan(want, world.observe(), ()), world)
        world.budget = None
        world.settle()
        now = aged(world.observe(), {n: m.starts > before[n] for n, m in world.machines.items()})
        todo = plan(want, now, (), AGO)
        run(todo, world)
        assert {n: m.starts - before[n] for n, m in world.machines.items()} == dict.fromkeys(before, 1), cut


def aged(now: ClusterState, young: dict[str, bool]) -> ClusterState:
    """Let processes be older than the run that was cut off, or younger."""
    for name, fresh in young.items():
        host = now.hosts[name]
        unit = replace(host.unit, age=10.0 if fresh else 4000.0)
        now = changed(now, name, unit=unit)
    return now


def test_how_old_a_process_is_may_be_untold(tmp_path: Path) -> None:
    """Then it restarts: once more does no harm, and too little would."""
    want = wish(tmp_path)
    assert len(restarts(plan(want, deployed(want).observe(), (), AGO))) == 3


def line(run: str, event: str, **fields: object) -> str:
    return json.dumps({"run": run, "at": "2026-11-21T12:00:00+00:00", "event": event, **fields})


def begin(run: str, clock: float = 1000, task: str = "restart", boot: str = "b1", **arguments: object) -> str:
    return line(run, "start", task=task, clock=clock, boot=boot, arguments={"node": [], **arguments})


STEP = line("a", "step")


@pytest.mark.parametrize(
    ("lines", "found"),
    [
        ([], None),
        ([begin("a"), STEP], AGO),
        ([begin("a"), STEP, "torn {"], AGO),
        ([begin("a")], None),
        ([begin("a"), STEP, line("a", "end", exit=0)], None),
        ([begin("a"), STEP, line("a", "end", exit=4)], AGO),
        ([begin("a"), STEP, begin("b", 1030), line("b", "step"), line("b", "end", exit=130)], AGO),
        ([begin("a"), STEP, begin("b", 1030), line("b", "step"), line("b", "end", exit=0)], None),
        ([begin("a", node=["n1"]), STEP], None),
        ([begin("a", dry_run=True), STEP], None),
        ([begin("a", task="deploy"), STEP], None),
        ([begin("a", 1000 - RECENT), STEP], None),
        ([begin("mine"), line("mine", "step")], None),
        ([begin("a", boot="b0"), STEP], None),
        ([begin("a", 2000), STEP], None),
        ([begin("a", boot=""), STEP], None),
    ],
)
def test_which_run_is_gone_on_with(lines: list[str], found: float | None) -> None:
    """The first of those that did something and have not ended well since, minutes ago, on the same nodes.

    By a clock that nobody sets, within one boot of the laptop: else nobody knows how long ago that was.
    """
    assert cut_off(entries(lines), "mine", (), Now(1060, "b1")) == found


def test_the_plan_says_whom_it_leaves_alone(tmp_path: Path) -> None:
    """And how to restart them all the same."""
    want = wish(tmp_path)
    todo: Plan = plan(want, aged(deployed(want).observe(), {"n2": True}), (), AGO)
    assert restarts(todo) == ["n3", "n1"]
    assert any("n2: restarted already" in note and "--again" in note for note in todo.notes)


def test_who_restarted_and_does_not_serve_is_waited_for(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is not restarted again, nor is it called done: that comes once it serves, or an error."""
    monkeypatch.setattr(stability, "INTERVAL", 0.0)
    want = wish(tmp_path)
    well = aged(deployed(want).observe(), {"n2": True})
    silent = changed(well, "n2", endpoint=None, members=None)

    def come_back(*states: ClusterState) -> ClusterState:
        found = iter(states)
        monkeypatch.setattr(operation, "seen", lambda *_, **__: next(found))
        return operation.come_back(seeing(want), want, silent, (), AGO)

    assert come_back(silent, silent, well) is well
    with pytest.raises(Refused, match="not every member can be restarted") as caught:
        come_back(silent, changed(silent, "n2", unit=UnitState()))
    assert caught.value.hosts == {"n2": "etcd does not run there: `start`"}
    monkeypatch.setattr(operation, "RESTART_DEADLINE", 0.0)
    with pytest.raises(TimedOut, match="the run before this one restarted n2, but within 0 s: n2"):
        come_back(*[silent] * 9)


def test_who_was_waited_for_is_not_restarted_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """By then its process is older than that run was when this one began: the wait counts, too."""
    want = wish(tmp_path)
    first = aged(deployed(want).observe(), {"n1": False, "n2": True, "n3": False})
    unit = first.hosts["n2"].unit
    late = changed(first, "n2", unit=replace(unit, age=AGO + 80))
    looks = iter([changed(first, "n2", endpoint=None, members=None), late])
    times = iter([1000.0, 1090.0])
    for name, instead in {
        "seen": lambda *_, **__: next(looks),
        "clock": lambda: next(times),
        "_cut_off": lambda *_: AGO,
        "resolved": lambda cluster: cluster,
        "kept": lambda _: want.generation,
    }.items():
        monkeypatch.setattr(operation, name, instead)
    shown: list[Plan] = []
    with pytest.raises(UsageError):
        operation.restart(seeing(want), replace(consent(shown), yes=False), ())
    assert restarts(shown[0]) == ["n3", "n1"]
