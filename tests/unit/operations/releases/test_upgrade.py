"""Clusters are brought to another release and back, killed anywhere, and put back where a release fails."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import (
    CommandFailed,
    ConnectionLost,
    Failed,
    Locked,
    Problem,
    Refused,
    Unreachable,
    UsageError,
)
from etcdctl_remote.operations.releases import checkpoint, restarts
from etcdctl_remote.operations.releases import downgrade as down
from etcdctl_remote.operations.releases import upgrade as up
from etcdctl_remote.plan.step import Plan, Stage
from tests.unit.operations.certificates.test_store import consent
from tests.unit.operations.lineage import Lineage, reloaded
from tests.unit.operations.rotating import Town
from tests.unit.operations.world import Crash

NEWEST = Version(3, 7, 5)
EARLY = Version(3, 7, 3)
"""The last release that crashes on log entries of 3.5."""
Found = Callable[..., Town]


def world(town: Town) -> Lineage:
    assert isinstance(town.world, Lineage)
    return town.world


def upgrade(town: Town, target: Version = NEWEST, *, pause: bool = False, dry_run: bool = False) -> Plan:
    agreed = consent(town.shown, dry_run=dry_run, confirm=town.cluster.name)
    return up.upgrade(reloaded(town).session(), agreed, up.Request(target, pause))


def downgrade(town: Town, line: str) -> Plan:
    from etcdctl_remote.desired.etcd.upgrade_path import line_of

    agreed = consent(town.shown, confirm=town.cluster.name)
    return down.downgrade(reloaded(town).session(), agreed, line_of(line))


def whole(town: Town, version: Version) -> None:
    """All run it, with all that was acknowledged; there was a quorum all the time; nothing is left to do."""
    there = world(town)
    assert set(there.runs.values()) == {version}
    assert there.agreed == version.line
    assert there.downgrade == ""
    assert all(machine.ready and machine.log == there.acknowledged for machine in there.machines.values())
    assert there.lowest_alive is None or there.lowest_alive >= len(there.machines) // 2 + 1
    assert f'version: "{version}"' in town.cluster.source.read_text()
    there.done.clear()
    assert not upgrade(town, version)
    assert there.done == []
    assert not reloaded(town).deploy()


def steps(town: Town, word: str) -> list[str]:
    return [host for host, step in town.world.done if word in step]


@pytest.mark.parametrize(
    ("start", "stops"),
    [("3.4.23", 3), ("3.5.16", 3), ("3.5.37", 2), ("3.6.10", 2), ("3.6.18", 1), ("3.7.0", 1)],
)
def test_any_distance_in_one_run(at: Found, start: str, stops: int) -> None:
    """Every release of the way is run by all members, one restart each; what is shown is what is done."""
    town = at(start)
    todo = upgrade(town)
    assert len(town.shown) == 1, "asked once"
    assert len(steps(town, "restart etcd")) == 3 * stops
    assert [str(step) for stage in todo.stages for step in stage.steps] == [
        step for _, step in town.world.done
    ] or len(town.world.done) == todo.changes
    assert len(world(town).snapshots) == 1
    assert world(town).ends == []
    whole(town, NEWEST)


def test_nothing_stops_before_all_is_ready(at: Found) -> None:
    """Releases everywhere, each asked on each host, and a snapshot: before the first restart."""
    town = at("3.4.23")
    upgrade(town)
    done = [step for _, step in town.world.done]
    first = done.index("restart etcd")
    for word, count in (
        ("install etcd", 9),
        ("accepts its settings", 9),
        ("v2 API", 3),
        ("save a snapshot", 1),
    ):
        assert sum(word in step for step in done[:first]) == count
        assert sum(word in step for step in done) == count


def test_a_dry_run_changes_nothing(at: Found) -> None:
    town = at("3.4.23")
    before = town.cluster.source.read_bytes()
    assert upgrade(town, dry_run=True)
    assert (town.world.done, town.cluster.source.read_bytes()) == ([], before)


@pytest.mark.parametrize(("start", "target"), [("3.4.23", NEWEST), ("3.6.18", EARLY)], ids=str)
def test_killed_after_any_step_and_run_again(at: Found, start: str, target: Version) -> None:
    """The same command reaches the same end; the inventory never says what was not so."""
    steps_ = upgrade(at(start), target, dry_run=True).changes
    for budget in range(0, steps_, 4 if start == "3.6.18" else 11):
        town = at(start)
        town.world.forget(budget)
        with pytest.raises(Crash):
            upgrade(town, target)
        town.world.forget()
        runs = set(map(str, world(town).runs.values()))
        assert reloaded(town).cluster.version in world(town).runs.values() or len(runs) == 1
        upgrade(town, target)
        assert world(town).ends == [], budget
        whole(town, target)


@pytest.mark.parametrize(("start", "agreed"), [("3.5.37", "3.4"), ("3.6.18", "3.5")])
def test_killed_before_the_members_agreed(
    at: Found, monkeypatch: pytest.MonkeyPatch, start: str, agreed: str
) -> None:
    """All run a line, or have just given a downgrade up: the next run waits until they say so before it goes on."""
    monkeypatch.setattr(restarts, "AGREEMENT", 5.0)
    town = at(start)
    there = world(town)
    there.agreed, there.slow = agreed, 4
    upgrade(town)
    assert there.ends == []
    whole(town, NEWEST)


def test_members_go_one_a_run_with_a_pause(at: Found) -> None:
    """Each run ends well after one restart; the last one ends the upgrade."""
    town = at("3.5.37")
    for number in range(1, 7):
        upgrade(town, pause=True)
        assert len(steps(town, "restart etcd")) == number
    whole(town, NEWEST)


@pytest.mark.parametrize("node", ["n1", "n2", "n3"])
def test_a_release_that_fails_on_a_node_is_taken_back_there(at: Found, node: str) -> None:
    """It serves as before; the run says so, and the next one goes on."""
    town = at("3.5.37")
    world(town).broken = {(node, "3.6.18")}
    with pytest.raises(
        Failed, match=rf"{node} was rolled back to 3\.5\.37 .* did not come back with etcd 3\.6\.18"
    ) as error:
        upgrade(town)
    assert "run the same command again" in error.value.hint
    assert str(world(town).runs[node]) == "3.5.37"
    assert all(machine.ready for machine in town.world.machines.values())
    assert reloaded(town).cluster.version == Version(3, 5, 37)
    world(town).broken, world(town).ends = set(), []
    upgrade(town)
    whole(town, NEWEST)


def test_a_member_alone_is_put_back_too(at: Found) -> None:
    """Nobody else could tell, and nobody else could have agreed."""
    town = at("3.5.37", size=1)
    world(town).broken = {("n1", "3.6.18")}
    with pytest.raises(Failed, match=r"was rolled back to 3\.5\.37 and is healthy"):
        upgrade(town)
    assert town.world.machines["n1"].ready


def test_a_checkpoint_that_fails_leaves_no_downgrade(at: Found) -> None:
    """Whoever gives up then has a cluster of 3.6, not one on its way to 3.5."""
    town = at("3.6.18")
    world(town).mute = True
    with pytest.raises(CommandFailed, match="no snapshot within 15 s"):
        upgrade(town, EARLY)
    assert (world(town).downgrade, steps(town, "restart etcd")) == ("", [])
    world(town).mute = False
    upgrade(town, EARLY)
    whole(town, EARLY)


@pytest.mark.parametrize(
    ("problem", "tries", "kind"),
    [
        (Locked("n1: the cluster is locked"), 1, Locked),
        (ConnectionLost("n1: lost the SSH connection"), 2, Unreachable),
        (CommandFailed("n1", "wait", 1, "no snapshot"), 2, Failed),
    ],
)
def test_who_cannot_take_a_downgrade_back_says_so(problem: Problem, tries: int, kind: type[Problem]) -> None:
    """By the exit code of what went wrong; nothing is tried where another run has the lock."""
    ran: list[str] = []

    class Broken:
        def execute(self, todo: Plan) -> None:
            ran.append(todo.title)
            raise problem

    with pytest.raises(kind) as caught:
        checkpoint.execute(Broken(), Plan("checkpoint", (Stage("Begin", ()), Stage("End", ()))))  # type: ignore[arg-type]
    assert len(ran) == tries
    assert ("could not be cancelled" in caught.value.message) == (tries == 2)


def test_without_a_checkpoint_an_early_3_7_would_not_start(
    at: Found, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What 3.5 wrote lately is in the log: the fake knows it, and the member is put back."""
    town = at("3.5.37")
    monkeypatch.setattr(checkpoint, "plan", lambda *args: Plan("none"))
    with pytest.raises(Failed, match=r"was rolled back to 3\.6\.18"):
        upgrade(town, EARLY)
    assert [end.partition(" ")[2] for end in world(town).ends] == ["3.7.3: unmarshal should never fail"]


@pytest.mark.parametrize(("target", "checkpoints"), [(EARLY, 1), (Version(3, 7, 4), 0), (NEWEST, 0)])
def test_only_an_early_3_7_gets_a_checkpoint(at: Found, target: Version, checkpoints: int) -> None:
    town = at("3.5.37")
    upgrade(town, target)
    assert (len(steps(town, "start a downgrade to 3.5")), world(town).ends) == (checkpoints, [])
    whole(town, target)


def back_to_early(town: Town, *, pause: bool = False) -> Plan:
    agreed = consent(town.shown, confirm=town.cluster.name)
    return up.upgrade(reloaded(town).session(), agreed, up.Request(EARLY, pause, older_patch=True))


def test_going_back_to_an_early_3_7_makes_the_skipped_checkpoint_once(at: Found) -> None:
    """The entries of 3.5 are still in the log."""
    town = at("3.5.37")
    upgrade(town)
    back_to_early(town, pause=True)
    back_to_early(town)
    assert (len(steps(town, "start a downgrade to 3.6")), world(town).ends) == (1, [])
    whole(town, EARLY)


def test_a_half_done_upgrade_is_finished_before_going_back_to_an_early_3_7(at: Found) -> None:
    """No checkpoint is possible while members run two minor versions."""
    town = at("3.6.18")
    upgrade(town, pause=True)
    town.world.done.clear()
    with pytest.raises(Refused, match=r"`upgrade --to 3\.7\.5`, then run `downgrade --to 3\.7\.3`"):
        back_to_early(town)
    assert town.world.done == []
    upgrade(town)
    back_to_early(town)
    whole(town, EARLY)


def test_members_are_listed_anew_before_3_6_reads_them(at: Found, monkeypatch: pytest.MonkeyPatch) -> None:
    """Once, when all run the newest 3.5; without it the first member would not come back."""
    town = at("3.5.16")
    upgrade(town, Version(3, 6, 18))
    done = [step for _, step in town.world.done]
    (anew,) = [number for number, step in enumerate(done) if "refresh the member list" in step]
    assert done[:anew].count("restart etcd") == 3
    whole(town, Version(3, 6, 18))
    town = at("3.5.37")
    monkeypatch.setattr(up, "_listing_anew", lambda now: Plan("none"))
    with pytest.raises(Failed, match=r"was rolled back to 3\.5\.37"):
        upgrade(town)
    assert [end.partition(" ")[2] for end in world(town).ends] == [
        "3.6.18: too many learner members in cluster"
    ]


def test_v2_data_is_refused_before_anybody_stops(at: Found) -> None:
    town = at("3.4.23")
    world(town).v2 = {"n3"}
    with pytest.raises(Refused, match="n3: detected custom v2 content"):
        upgrade(town)
    assert not steps(town, "restart etcd")


def test_settings_are_refused_before_anything(at: Found) -> None:
    """All of them, with their lines."""
    town = at("3.4.23", settings="enable-v2: false, debug: true")
    with pytest.raises(UsageError) as error:
        upgrade(town)
    assert {"`enable-v2`", "`debug`"} <= set(str(error.value).replace(":", " ").split())
    assert town.world.done == []


def test_settings_change_their_names_on_the_way(at: Found) -> None:
    """Each release gets the name it knows, and only `version` changes in the inventory."""
    town = at(
        "3.5.37", settings="experimental-corrupt-check-time: 5m, experimental-enable-lease-checkpoint: true"
    )
    before = town.cluster.source.read_text()
    upgrade(town)
    assert town.cluster.source.read_text() == before.replace("3.5.37", "3.7.5")
    unit = town.world.machines["n1"].unit
    assert "--corrupt-check-time=5m" in unit
    assert "LeaseCheckpoint=true" in unit
    whole(town, NEWEST)


def test_going_back_is_not_an_upgrade(at: Found) -> None:
    town = at("3.6.18")
    with pytest.raises(Refused, match="is older"):
        upgrade(town, Version(3, 5, 37))
    assert town.world.done == []


def test_a_member_that_does_not_serve_is_mended_first(at: Found) -> None:
    town = at("3.5.37")
    town.world.stop("n2")
    with pytest.raises(Refused, match="not every member"):
        upgrade(town)
    assert town.world.done == []


def test_line_by_line_back(at: Found) -> None:
    """3.7 to 3.6 to 3.5, and no further."""
    town = at("3.7.5")
    for line, version in (("3.6", Version(3, 6, 18)), ("3.5", Version(3, 5, 37))):
        downgrade(town, line)
        whole(town, version)
        assert not downgrade(town, line)
    with pytest.raises(Refused, match=r"from 3\.5 to 3\.4 is not supported"):
        downgrade(town, "3.4")
    upgrade(town)
    whole(town, NEWEST)


def test_a_downgrade_that_was_killed_goes_on(at: Found) -> None:
    """After any step."""
    for budget in range(0, 60, 3):
        town = at("3.7.5")
        town.world.forget(budget)
        try:
            downgrade(town, "3.6")
        except Crash:
            town.world.forget()
            downgrade(town, "3.6")
        else:
            assert budget > 10
            return
        whole(town, Version(3, 6, 18))


def test_an_upgrade_takes_a_downgrade_back(at: Found) -> None:
    """Also one that is half done."""
    town = at("3.7.5")
    town.world.forget(14)
    with pytest.raises(Crash):
        downgrade(town, "3.6")
    assert world(town).downgrade == "3.6"
    town.world.forget()
    upgrade(town)
    whole(town, NEWEST)


@pytest.mark.parametrize("size", [1, 2, 5])
def test_any_size(at: Found, size: int) -> None:
    """One or two members stop answering for a moment, and it was agreed to by name."""
    town = at("3.5.37", size=size)
    upgrade(town)
    assert set(world(town).runs.values()) == {NEWEST}
    assert town.world.machines["n1"].log == town.world.acknowledged


def test_too_late_to_put_back(at: Found) -> None:
    """Once the cluster has agreed on the new line the old release is not tried: the way out is said."""
    town = at("3.5.37")
    there = world(town)
    there.broken = {("n3", "3.6.18")}
    there.unread = set()
    original = there.settle

    def settle_and_agree() -> None:
        original()
        if Version(3, 6, 18) in there.runs.values():
            there.agreed = "3.6"

    there.settle = settle_and_agree  # type: ignore[method-assign]
    with pytest.raises(
        Failed, match=r"cannot be rolled back to 3\.5\.37: the cluster version is already 3\.6\.0"
    ) as error:
        upgrade(town)
    assert "`replace-node --name n3`" in error.value.hint
    assert not any("3.5.37" in end for end in there.ends)
