"""An upgrade or a downgrade that ended half way: every member serves again, and a rerun leads on."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import CommandFailed, Failed, Problem, Refused, Unreachable
from etcdctl_remote.operations.releases import steps as road
from etcdctl_remote.operations.releases import upgrade as up
from etcdctl_remote.operations.rollout.desired_state import DesiredState
from etcdctl_remote.operations.rollout.safety_checks import refuse_unfit_hosts
from etcdctl_remote.operations.status.versions import looked_up
from etcdctl_remote.plan.steps.node import InstallRelease, RestartEtcd
from etcdctl_remote.plan.steps.release import EnableDowngrade
from tests.unit.operations.certificates.test_store import consent
from tests.unit.operations.lineage import reloaded
from tests.unit.operations.releases.test_upgrade import NEWEST, Found, downgrade, steps, upgrade, whole, world
from tests.unit.operations.rotating import Town, restarts
from tests.unit.operations.world import Crash

OLD, NEW = Version(3, 5, 37), Version(3, 6, 18)
EARLY = Version(3, 7, 3)
"""Needs a checkpoint."""


def cut_off(town: Town, node: str, run: Callable[[], object], kind: type = RestartEtcd) -> None:
    """Kill a run as soon as it has restarted this node, or taken another kind of step there."""
    there = world(town)
    original = there._do

    def do(step: object) -> None:
        original(step)  # type: ignore[arg-type]
        if isinstance(step, kind) and step.host == node:  # type: ignore[attr-defined]
            raise Crash

    there._do = do  # type: ignore[method-assign]
    with pytest.raises(Crash):
        run()
    there._do = original  # type: ignore[method-assign]


def dies_after(town: Town, node: str, other: str) -> None:
    """One node's etcd falls for good once another has restarted."""
    there = world(town)
    original = there._do

    def do(step: object) -> None:
        original(step)  # type: ignore[arg-type]
        if isinstance(step, RestartEtcd) and step.host == other:
            there.stop(node)

    there._do = do  # type: ignore[method-assign]


@pytest.mark.parametrize("node", ["n2", "n3"])
def test_a_member_that_a_killed_run_left_down_is_to_be_replaced(at: Found, node: str) -> None:
    """Later runs touch nothing and name the task; a member that is mended on its host needs none."""
    town = at("3.5.37")
    there = world(town)
    there.broken = {(node, "3.6.18")}
    cut_off(town, node, lambda: upgrade(town, NEW))
    there.done.clear()
    for run in (lambda: upgrade(town, NEW), lambda: downgrade(town, "3.5")):
        with pytest.raises(Refused, match="not every member of demo is healthy") as error:
            run()
        assert f"`replace-node --name {node}`" in error.value.hint
    assert there.done == []
    there.broken = set()
    there.start(node)
    upgrade(town, NEW)
    whole(town, NEW)


def test_the_last_member_is_put_back_and_not_replaced(at: Found) -> None:
    """Its removal would raise the cluster version for good, and its host would get the failing release again."""
    town = at("3.5.37")
    there = world(town)
    there.broken = {("n1", "3.6.18")}
    cut_off(town, "n1", lambda: upgrade(town, NEW))
    with pytest.raises(Failed, match=r"n1 was rolled back to 3\.5\.37 and is healthy\. It did not come back"):
        upgrade(town, NEW)
    downgrade(town, "3.5")
    whole(town, OLD)


@pytest.mark.parametrize("risen", [False, True])
def test_the_last_member_is_replaced_if_the_old_release_cannot_help(at: Found, risen: bool) -> None:
    """It fails with that one too, or the cluster has agreed on the new line."""
    town = at("3.5.37")
    there = world(town)
    there.broken = {("n1", "3.6.18"), ("n1", "3.5.37")}
    cut_off(town, "n1", lambda: upgrade(town, NEW))
    there.agreed = NEW.line if risen else OLD.line
    with pytest.raises(Refused if risen else Failed) as error:
        upgrade(town, NEW)
    assert "`replace-node --name n1`" in error.value.hint


def test_a_release_that_has_cost_the_quorum_is_taken_back(at: Found) -> None:
    """It fails on two of three members after their turns: `replace-node` could only refuse."""
    town = at("3.5.37")
    there = world(town)
    for _ in range(2):
        upgrade(town, NEW, pause=True)
    for name in ("n2", "n3"):
        there.broken.add((name, str(NEW)))
        there.stop(name)
        there.start(name)
    assert not there.has_quorum()
    with pytest.raises(Failed, match=r"n2 was rolled back to 3\.5\.37 and is healthy\. It did not come back"):
        upgrade(town, NEW)
    assert there.has_quorum()


@pytest.mark.parametrize(("size", "node"), [(2, "n2"), (2, "n1"), (1, "n1")])
def test_without_a_quorum_to_replace_it_a_later_run_puts_it_back(at: Found, size: int, node: str) -> None:
    """By the same command; `n1` leads, and so is the last."""
    town = at("3.5.37", size=size)
    there = world(town)
    there.broken = {(node, "3.6.18")}
    cut_off(town, node, lambda: upgrade(town, NEW))
    assert not there.machines[node].ready
    assert [str(step) for stage in upgrade(town, NEW, dry_run=True).stages for step in stage.steps]
    with pytest.raises(
        Failed, match=rf"{node} was rolled back to 3\.5\.37 and is healthy\. It did not come back"
    ):
        upgrade(town, NEW)
    assert all(machine.ready for machine in there.machines.values())
    there.broken = set()
    upgrade(town, NEW)
    assert set(there.runs.values()) == {NEW}


@pytest.mark.parametrize("size", [1, 3])
def test_who_was_only_stopped_is_not_put_back(at: Found, size: int) -> None:
    """The cluster may have agreed on the new line since, and nobody is there to tell."""
    town = at("3.5.37", size=size)
    there = world(town)
    cut_off(town, "n1", lambda: upgrade(town, NEW))
    for name in there.machines:
        there.stop(name)
    with pytest.raises(Refused, match="not every member of demo is healthy") as error:
        upgrade(town, NEW)
    assert "run `start` to start stopped members" in error.value.hint
    assert "v3.6.18/" in (there.machines["n1"].paths["/usr/local/bin/etcd"].target or "")
    for name in there.machines:
        there.start(name)
    upgrade(town, NEW)
    assert set(there.runs.values()) == {NEW}


def test_who_comes_up_with_neither_release_keeps_the_new_one(at: Found) -> None:
    """A member alone whose disk is full, say: etcd of the old line would refuse its data for ever."""
    town = at("3.5.37", size=1)
    there = world(town)
    there.broken = {("n1", "3.6.18"), ("n1", "3.5.37")}
    cut_off(town, "n1", lambda: upgrade(town, NEW))
    with pytest.raises(
        Failed, match=r"n1 did not come back with etcd 3\.6\.18: .*; the rollback to 3\.5\.37 failed too: "
    ):
        upgrade(town, NEW)
    assert "v3.6.18/" in (there.machines["n1"].paths["/usr/local/bin/etcd"].target or "")
    there.broken = set()
    there.start("n1")
    upgrade(town, NEW)
    assert set(there.runs.values()) == {NEW}


@pytest.mark.parametrize(("size", "node"), [(2, "n2"), (3, "n2"), (3, "n1")])
@pytest.mark.parametrize(("start", "older"), [("3.7.5", NEW), ("3.6.18", OLD)])
def test_after_a_killed_downgrade_a_later_run_puts_it_back(
    at: Found, size: int, node: str, start: str, older: Version
) -> None:
    """etcd takes no new member then, so none can be replaced; `n1` is the last, and members of 3.5 tell nothing."""
    town = at(start, size=size)
    there = world(town)
    there.broken = {(node, str(older))}
    cut_off(town, node, lambda: downgrade(town, older.line))
    with pytest.raises(
        Failed, match=rf"{node} was rolled back to {start} and is healthy\. It did not come back"
    ):
        downgrade(town, older.line)
    there.broken = set()
    downgrade(town, older.line)
    assert (set(there.runs.values()), there.downgrade) == ({older}, "")


@pytest.mark.parametrize("task", ["upgrade", "downgrade"])
def test_who_dies_between_two_turns_is_told_with_who_runs_what(at: Found, task: str) -> None:
    """It gets no other release out of its turn; something was changed, so exit 1; `start` leads on."""
    town = at("3.5.37" if task == "upgrade" else "3.7.5")
    dies_after(town, "n3", "n2")
    with pytest.raises(Failed) as error:
        upgrade(town, NEW) if task == "upgrade" else downgrade(town, "3.6")
    there = world(town)
    old = str(there.runs["n3"])
    assert not isinstance(error.value, Refused)
    assert "etcd 3.6.18 on n2" in error.value.message
    assert f"etcd {old} on n1 n3" in error.value.message
    assert "nothing was changed" not in error.value.message
    assert "`start`" in error.value.hint
    assert f"v{old}/" in (there.machines["n3"].paths["/usr/local/bin/etcd"].target or "")
    del there._do
    there.start("n3")
    upgrade(town, NEW) if task == "upgrade" else downgrade(town, "3.6")
    whole(town, NEW)


@pytest.mark.parametrize("task", ["upgrade", "downgrade"])
def test_what_does_not_last_ends_the_run(at: Found, task: str) -> None:
    """Somebody changes a directory back each time: no run goes on for ever, holding the lock."""
    town = at("3.5.37" if task == "upgrade" else "3.7.5")
    there = world(town)
    original = there.settle

    def settle() -> None:
        original()
        for machine in there.machines.values():
            machine.paths["/etc/etcd"] = replace(machine.paths["/etc/etcd"], mode=0o2750)

    there.settle = settle  # type: ignore[method-assign]
    there.forget(150)
    with pytest.raises(Failed, match="were reverted right after they were made") as error:
        upgrade(town, NEW) if task == "upgrade" else downgrade(town, "3.6")
    assert set(error.value.hosts) == {"n1", "n2", "n3"}
    assert len(steps(town, "restart etcd")) == 3


@pytest.mark.parametrize(("start", "target"), [("3.7.5", "3.7.5"), ("3.6.18", "3.6.18")])
def test_a_downgrade_that_restarted_nobody_is_given_up(at: Found, start: str, target: str) -> None:
    """One that was announced, or the checkpoint before 3.7: all run what is asked for, and yet something is to be done."""
    town = at(start)
    run = (lambda: downgrade(town, "3.6")) if start == "3.7.5" else (lambda: upgrade(town, EARLY))
    cut_off(town, "n1", run, EnableDowngrade)
    assert world(town).downgrade
    (way,) = [line for line in looked_up(town.session()).way if "in progress" in line]
    assert f"`upgrade --to {target}`" in way
    todo = reloaded(town).deploy()
    assert (bool(todo), todo.notes[-1]) == (False, way)
    upgrade(town, Version.parse(target))
    assert steps(town, "restart etcd") == []
    whole(town, Version.parse(target))


@pytest.mark.parametrize(
    ("start", "target"), [("3.5.37", NEW), ("3.4.45", OLD), ("3.6.12", NEWEST), ("3.6.20", NEWEST)]
)
def test_an_upgrade_is_given_up_while_the_cluster_is_of_the_old_line(
    at: Found, start: str, target: Version
) -> None:
    """By what `deploy` names: nothing has to be announced, and who was not touched stays as it is."""
    town = at(start)
    upgrade(town, target, pause=True)
    with pytest.raises(Refused) as error:
        town.deploy()
    assert f"`downgrade --to {start[:3]}`" in str(error.value)
    before = town.starts()
    downgrade(town, start[:3])
    assert not steps(town, "enable the downgrade")
    assert sum(restarts(town, before).values()) == 1
    whole(town, Version.parse(start))


def test_a_deploy_amid_a_checkpoint_does_its_work_and_tells_of_it(at: Found) -> None:
    """All run one release: it may have to mend the very member for which `upgrade` would not go on."""
    town = at("3.6.18")
    cut_off(town, "n1", lambda: upgrade(town, EARLY), EnableDowngrade)
    source = town.cluster.source
    source.write_text(source.read_text().replace("settings: {}", "settings: {snapshot-count: 5000}"))
    world(town).stop("n2")
    before = town.starts()
    todo = reloaded(town).deploy()
    assert any("a downgrade to 3.5 is in progress" in note for note in todo.notes)
    assert set(restarts(town, before).values()) == {1}
    upgrade(town)
    whole(town, NEWEST)


def test_no_member_is_replaced_during_a_downgrade(at: Found) -> None:
    """etcd would let the old member go and reject the new one; after the cancellation nothing is refused."""
    town = at("3.7.5")
    cut_off(town, "n1", lambda: downgrade(town, "3.6"), EnableDowngrade)
    want = DesiredState(town.cluster, town.held, {})
    with pytest.raises(Refused) as error:
        refuse_unfit_hosts(want, town.world.observe(), ["n2"])
    assert "cancel it with `upgrade --to 3.7.5`" in error.value.hosts["n2"]
    upgrade(town)
    refuse_unfit_hosts(want, town.world.observe(), ["n2"])


def test_a_bad_patch_is_taken_back(at: Found) -> None:
    """By what `deploy`, `versions` and `upgrade` name."""
    town, good = at("3.6.18"), Version(3, 6, 13)
    source = town.cluster.source
    source.write_text(source.read_text().replace("3.6.18", "3.6.13"))
    reloaded(town)
    with pytest.raises(Refused) as refused:
        town.deploy()
    with pytest.raises(Refused) as older:
        upgrade(town, good)
    for said in (str(refused.value), str(older.value), looked_up(town.session()).way[0]):
        assert "`downgrade --to 3.6.13`" in said
    agreed = consent(town.shown, confirm="demo")
    todo = up.upgrade(town.session(), agreed, up.Request(good, older_patch=True))
    assert todo.title == "downgrade demo: 3.6.18 → 3.6.13"
    whole(town, good)
    with pytest.raises(Refused, match="is an upgrade"):
        up.upgrade(town.session(), agreed, up.Request(NEW, older_patch=True))


def fails_at(town: Town, node: str, kind: type, problem: Problem) -> None:
    """One kind of step fails on one node."""
    there = world(town)
    original = there._do

    def do(step: object) -> None:
        if isinstance(step, kind) and step.host == node:  # type: ignore[attr-defined]
            raise problem
        original(step)  # type: ignore[arg-type]

    there._do = do  # type: ignore[method-assign]


def test_a_command_that_fails_in_the_middle_says_who_runs_what_and_how_to_go_on(at: Found) -> None:
    """systemd refuses a restart: the host is about to reboot."""
    town = at("3.5.37")
    refused = CommandFailed("n3", "restart etcd.service", 4, "Transaction is destructive.")
    fails_at(town, "n3", RestartEtcd, refused)
    with pytest.raises(Failed) as caught:
        upgrade(town, NEW)
    assert str(caught.value) == (
        "n3: restart etcd.service: exit 4: Transaction is destructive.; "
        "current state: etcd 3.5.37 on n1 n3, etcd 3.6.18 on n2\n"
        "  → run the same command again: it continues where it stopped"
    )


def test_a_host_lost_between_two_restarts_is_not_told_as_no_change(at: Found) -> None:
    """One member runs the new release by then."""
    town = at("3.5.37")
    there = world(town)
    original = there._do

    def do(step: object) -> None:
        original(step)  # type: ignore[arg-type]
        if isinstance(step, RestartEtcd):
            town.lose("n3")

    there._do = do  # type: ignore[method-assign]
    with pytest.raises(Unreachable) as caught:
        upgrade(town, NEW)
    assert caught.value.message == (
        "not every host could be checked; current state: etcd 3.5.37 on n1, etcd 3.6.18 on n2, n3 is unreachable"
    )


def test_a_downgrade_that_was_announced_is_named_though_all_run_what_they_ran(at: Found) -> None:
    """The members take no newer release until it is over, or given up."""
    town = at("3.7.5")
    fails_at(town, "n2", RestartEtcd, CommandFailed("n2", "restart etcd.service", 1, "no"))
    with pytest.raises(
        Failed, match=r"current state: etcd 3.7.5 on n1 n2 n3, and a downgrade to 3.6\S* is in progress"
    ):
        downgrade(town, "3.6")


def test_what_ends_before_anything_was_changed_is_told_as_it_is(at: Found) -> None:
    """A gate that closes at the first stage: exit 4, nothing to go on from."""
    town = at("3.5.37")
    refused = Refused("n1: no", "mend it")
    fails_at(town, "n1", InstallRelease, refused)
    with pytest.raises(Refused) as caught:
        upgrade(town, NEW)
    assert caught.value.message == "n1: no"


def test_taking_a_downgrade_back_restarts_nobody(at: Found, monkeypatch: pytest.MonkeyPatch) -> None:
    """So nobody is refused for links that a restart would cut."""
    asked: list[frozenset[str]] = []
    monkeypatch.setattr(road, "refuse_unreachable_peers", lambda *given: asked.append(frozenset(given[-1])))
    town = at("3.6.18")
    cut_off(town, "n1", lambda: upgrade(town, EARLY), EnableDowngrade)
    upgrade(town, NEW)
    assert world(town).downgrade == ""
    upgrade(town)
    assert asked == [{"n1", "n2", "n3"}, set(), {"n1", "n2", "n3"}]
