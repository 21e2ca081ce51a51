"""What a member gets that does not come up with another release: what it had, or what the inventory says by now."""

from __future__ import annotations

import hashlib
from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.operations.releases import upgrade as up
from etcdctl_remote.plan.steps.node import RestartEtcd
from tests.unit.operations.certificates.test_store import consent
from tests.unit.operations.lineage import reloaded
from tests.unit.operations.releases.test_interrupted import NEW, OLD, cut_off
from tests.unit.operations.releases.test_upgrade import Found, downgrade, steps, upgrade, whole, world
from tests.unit.operations.rotating import Town

HEAVY = "max-concurrent-streams: 7"
"""A setting that was never deployed, and with which no etcd comes up."""


def edit(town: Town, old: str, new: str) -> None:
    """Somebody edits the inventory, and deploys nothing."""
    source = town.cluster.source
    text = source.read_text()
    assert old in text
    source.write_text(text.replace(old, new))


def heavy(town: Town, node: str) -> None:
    """One node gets a setting with which its etcd ends at once."""
    address = f"{node}: 10.0.0.{node[1:]}"
    edit(town, address, f"{node}: {{address: 10.0.0.{node[1:]}, settings: {{{HEAVY}}}}}")
    world(town).poison = f"--{HEAVY.replace(': ', '=')}"


@pytest.mark.parametrize("node", ["n2", "n3", "n1"])
def test_what_was_never_deployed_is_not_put_back(at: Found, node: str) -> None:
    """The member serves again with the files it had; the mended inventory comes with its next turn."""
    town = at("3.5.37")
    heavy(town, node)
    with pytest.raises(
        Failed, match=rf"{node} was rolled back to 3\.5\.37 and is healthy\. It did not come back"
    ):
        upgrade(town, NEW)
    assert all(machine.ready for machine in town.world.machines.values())
    edit(town, HEAVY, "max-concurrent-streams: 900")
    upgrade(town, NEW)
    whole(town, NEW)


@pytest.mark.parametrize("task", ["upgrade", "downgrade"])
def test_a_mended_inventory_reaches_a_member_of_two(at: Found, task: str) -> None:
    """A killed run has overwritten its files: it stays down until the inventory is mended."""
    town = at("3.5.37", size=2)
    heavy(town, "n2")
    cut_off(town, "n2", lambda: upgrade(town, NEW))
    with pytest.raises(Failed, match=r"the rollback to 3\.5\.37 failed too") as first:
        upgrade(town, NEW)
    assert "fix the inventory. Then run the same command again" in first.value.hint
    edit(town, HEAVY, "max-concurrent-streams: 900")
    run = (lambda: upgrade(town, NEW)) if task == "upgrade" else (lambda: downgrade(town, "3.5"))
    with pytest.raises(Failed, match=r"was rolled back to 3\.5\.37 and is healthy"):
        run()
    run()
    assert set(world(town).runs.values()) == {NEW if task == "upgrade" else OLD}


@pytest.mark.parametrize("target", [OLD, NEW], ids=str)
def test_a_release_written_in_advance_is_not_gone_to_by_putting_back(at: Found, target: Version) -> None:
    """It would start without the stop-over, the checks and the snapshot that come before it."""
    town = at("3.5.16", size=1)
    there = world(town)
    there.machines["n1"].releases.add(str(NEW))
    edit(town, "3.5.16", str(NEW))
    there.broken = {("n1", "3.5.16")}
    there.stop("n1")
    there.start("n1")
    with pytest.raises(Refused, match="not every member"):
        upgrade(town, target)
    assert there.done == []


def test_who_was_stopped_gets_nothing_new(at: Found) -> None:
    """`start` starts it with what it served with; what was edited since comes with its turn."""
    town = at("3.5.37")
    edit(town, "settings: {}", "settings: {max-concurrent-streams: 900}")
    town.world.stop("n2")
    with pytest.raises(Refused, match="not every member") as error:
        upgrade(town, NEW)
    assert "run `start` to start stopped members" in error.value.hint
    assert not steps(town, "write")
    town.world.start("n2")
    upgrade(town, NEW)
    whole(town, NEW)


def raised(town: Town) -> None:
    """The member alone comes up with the new line, agrees with itself on it, and falls before anybody looks."""
    there = world(town)
    original = there.start

    def start(name: str) -> None:
        original(name)
        if there.runs[name] == NEW:
            there.agreed, there.start = NEW.line, original  # type: ignore[method-assign]
            there.broken = {(name, str(NEW))}
            there.stop(name)
            original(name)

    there.start = start  # type: ignore[method-assign]


def test_a_member_alone_keeps_a_line_it_has_agreed_on(at: Found) -> None:
    """With the old one it never comes up again: it gets the new one back, and says who serves truthfully."""
    town = at("3.5.37", size=1)
    raised(town)
    with pytest.raises(
        Failed, match=r"n1 did not come back with etcd 3\.6\.18: .*; the rollback to 3\.5\.37 failed too: "
    ) as error:
        upgrade(town, NEW)
    assert "`logs --node n1`" in error.value.hint
    assert "v3.6.18/" in (world(town).machines["n1"].paths["/usr/local/bin/etcd"].target or "")
    world(town).broken = set()
    with pytest.raises(Failed, match=r"it is now healthy on 3\.6\.18"):
        upgrade(town, NEW)
    upgrade(town, NEW)
    assert set(world(town).runs.values()) == {NEW}


def patch(town: Town, version: Version) -> None:
    """`downgrade --to` an older patch."""
    up.upgrade(
        reloaded(town).session(), consent(town.shown, confirm="demo"), up.Request(version, older_patch=True)
    )


@pytest.mark.parametrize("size", [1, 2])
@pytest.mark.parametrize("ahead", [False, True])
def test_a_killed_step_to_an_older_patch_is_taken_back(at: Found, size: int, ahead: bool) -> None:
    """To the inventory's release; if that was changed meanwhile, the refusal says what belongs there."""
    town, older = at("3.6.18", size=size), Version(3, 6, 13)
    there = world(town)
    there.broken = {("n1", "3.6.13")}
    cut_off(town, "n1", lambda: patch(town, older))
    if ahead:
        edit(town, "3.6.18", "3.6.13")
        with pytest.raises(Refused) as error:
            patch(town, older)
        assert "must be the last version that all members ran" in error.value.hint
        edit(town, "3.6.13", "3.6.18")
    with pytest.raises(
        Failed, match=r"n1 was rolled back to 3\.6\.18 .* did not come back with etcd 3\.6\.13"
    ):
        patch(town, older)
    assert there.machines["n1"].ready
    there.broken = set()
    patch(town, older)
    assert set(there.runs.values()) == {older}


def test_who_falls_after_an_upgrade_has_ended_keeps_its_release(at: Found) -> None:
    """What was before is no way on: members are not mixed again, and the next upgrade has a snapshot of its own."""
    town = at("3.5.32")
    upgrade(town, OLD)
    there = world(town)
    there.broken = {("n2", str(OLD))}
    there.stop("n2")
    there.start("n2")
    with pytest.raises(Refused, match="not every member"):
        upgrade(town, NEW)
    assert there.runs["n2"] == OLD
    there.broken = set()
    there.start("n2")
    saved = len(there.snapshots)
    upgrade(town, NEW)
    assert len(there.snapshots) == saved + 1
    whole(town, NEW)


def test_a_unit_that_no_etcd_was_started_with_is_not_put_back(at: Found) -> None:
    """Somebody edited it and restarted nobody: it has our digest, and a flag that was never tried."""
    town = at("3.5.37")
    there = world(town)
    unit = there.machines["n2"].paths[Layout.UNIT]
    edited = (unit.text or "").replace("  --name=n2", "  --name=n2 \\\n  --max-concurrent-streams=7")
    assert edited != unit.text
    there.machines["n2"].paths[Layout.UNIT] = replace(
        unit, text=edited, sha256=hashlib.sha256(edited.encode()).hexdigest()
    )
    there.broken, there.poison = {("n2", str(NEW))}, "--max-concurrent-streams=7"
    with pytest.raises(Failed, match=r"n2 was rolled back to 3\.5\.37 and is healthy\. It did not come back"):
        upgrade(town, NEW)
    assert there.machines["n2"].ready


@pytest.mark.parametrize("halting", ["reboot", ""], ids=["announced", "unannounced"])
def test_a_host_that_goes_down_in_its_restart(at: Found, halting: str) -> None:
    """It is seen once more, without its etcd, and then no more: the run ends with a message, and the next goes on."""
    town = at("3.5.37")
    there = world(town)
    do, observe, looks = there._do, there.observe, []

    def going_down(*asked):
        now = observe(*asked)
        looks.append(now)
        hosts = {**now.hosts, "n2": replace(now.hosts["n2"], halting=halting)}
        if len(looks) > 1:
            del hosts["n2"]
        return replace(now, hosts=hosts)

    def refused(step):
        if isinstance(step, RestartEtcd) and step.host == "n2":
            there.stop("n2")
            there.observe = going_down
            raise Failed("n2: the transaction is destructive")
        do(step)

    there._do = refused
    with pytest.raises(Failed, match="the transaction is destructive"):
        upgrade(town, NEW)
    assert any("rolling it back" in line for line in town.told) != bool(halting)
    there._do, there.observe = do, observe
    there.start("n2")
    upgrade(town, NEW)
    whole(town, NEW)
