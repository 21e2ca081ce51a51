"""Runs that changed members and were cut off: `members` and `plan` advise to finish them."""

from __future__ import annotations

import os
import subprocess
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.operations.deploy.deploy import deploy
from etcdctl_remote.operations.members.remove import plan, remove_node
from etcdctl_remote.operations.members.removed import removal_of
from etcdctl_remote.operations.members.replace import replace_node
from etcdctl_remote.operations.rollout import lost_certificates, membership, stability
from etcdctl_remote.operations.rollout.begun import begun
from etcdctl_remote.operations.rollout.desired_state import Wish
from etcdctl_remote.operations.session import Session, Ways
from etcdctl_remote.operations.status.members import members
from etcdctl_remote.operations.status.status import status
from etcdctl_remote.pki.generation import Due, Generation
from etcdctl_remote.plan.entries import entries
from etcdctl_remote.plan.events import StepDone, StepStarted
from etcdctl_remote.plan.journal import Journal, beside, boot, read
from etcdctl_remote.remote.fleet import Fleet
from tests.unit.operations.carrying import Name
from tests.unit.operations.certificates.test_store import consent
from tests.unit.operations.here import Canned, session
from tests.unit.operations.rollout.test_planner import INVENTORY, wish
from tests.unit.operations.roster import Peopled, founded
from tests.unit.operations.rotating import Worldly

NODES = "n1: 10.0.0.1, n2: 10.0.0.2, n3: 10.0.0.3"
AT = datetime(2026, 11, 22, 3, 40, 12, tzinfo=UTC)
REMOVAL = (
    "`remove-node --name n1` was begun 2026-11-22T03:40:12Z and has not ended well: run it again to finish it"
)


@dataclass
class Past:
    """What was done to a cluster, as its journal has it."""

    path: Path

    def run(self, task: str, *, steps: int = 3, exit: int | None = None, **arguments: Any) -> None:
        """Have a run; without an exit code it was killed."""
        journal = Journal(self.path, lambda: AT)
        journal.start(task, "demo", {"yes": True, "dry_run": False, **arguments})
        for number in range(steps):
            journal(StepStarted("n1", f"step {number}"))
            journal(StepDone("n1", f"step {number}", 0.1))
        if exit is not None:
            journal.end(exit)

    def left(self) -> list[str]:
        return [str(each).split("`")[1] for each in begun(entries(read(self.path)))]


@pytest.fixture
def past(tmp_path: Path) -> Past:
    return Past(beside(tmp_path / "inventory.yaml"))


def by(old: str, new: str) -> dict[str, Any]:
    return {"name": old, "with": new}


@pytest.mark.parametrize("exit", [None, 1, 3, 130])
def test_a_run_that_did_not_end_well_is_left(past: Past, exit: int | None) -> None:
    """Killed, failed, cut off, interrupted: with the words to give again."""
    past.run("remove-node", name="n1", exit=exit)
    past.run("readdress", name="n3", address="10.0.0.33", exit=exit)
    past.run("replace-node", exit=exit, **by("n2", "n4"))
    past.run("replace-node", exit=exit, **by("n5", ""))
    assert past.left() == [
        "remove-node --name n1",
        "readdress --name n3 --address 10.0.0.33",
        "replace-node --name n2 --with n4",
        "replace-node --name n5",
    ]


def test_a_move_of_all_settles_a_move_of_one(past: Past) -> None:
    """Everybody is where the inventory has them; who was to be removed is there still."""
    past.run("remove-node", name="n1")
    past.run("readdress", name="n3", address="10.0.0.33")
    past.run("readdress", exit=1, name="", address="")
    past.run("readdress", exit=0, name="", address="")
    assert past.left() == ["remove-node --name n1"]


def test_one_that_is_at_work_is_not(past: Past) -> None:
    """Its process lives, in this boot of this laptop; once it is gone, the run was cut off."""
    past.run("remove-node", name="n1")
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other:
        text = past.path.read_text().replace(f'"pid": {os.getpid()}', f'"pid": {other.pid}')
        past.path.write_text(text)
        assert past.left() == []
        past.path.write_text(text.replace(boot(), "another boot"))
        assert past.left() == ["remove-node --name n1"]
        past.path.write_text(text + f'{{"run": "{text.split(chr(34))[3]}", "event": "end", "exit": 1}}\n')
        assert past.left() == ["remove-node --name n1"]
    past.path.write_text(text)
    assert past.left() == ["remove-node --name n1"]


def test_one_that_changed_nothing_is_not(past: Past) -> None:
    """Refused, declined, tried: there is nothing to finish."""
    past.run("remove-node", name="n1", steps=0, exit=4)
    past.run("remove-node", name="n1", steps=0)
    past.run("remove-node", name="n1", exit=0)
    past.run("restart", node=["n1"])
    past.path.write_text(f'{past.path.read_text()}{{"run": "x", "eve')
    assert past.left() == []


@pytest.mark.parametrize(
    ("task", "arguments", "settled"),
    [
        ("remove-node", {"name": "n1"}, True),
        ("replace-node", {"name": "n1", "with": ""}, True),
        ("replace-node", {"name": "n2", "with": "n1"}, True),
        ("add-node", {"name": ["n1"]}, True),
        ("add-node", {"name": []}, True),
        ("deploy", {}, True),
        ("remove-node", {"name": "n2"}, False),
        ("add-node", {"name": ["n4"]}, False),
        ("restart", {"node": []}, False),
        ("deploy", {"dry_run": True}, False),
    ],
)
def test_a_later_run_settles_it(past: Past, task: str, arguments: dict[str, Any], settled: bool) -> None:
    """One about the same node, whichever way, or one that found all members in order; if it ended well."""
    past.run("remove-node", name="n1")
    past.run(task, steps=0, exit=4, **arguments)
    assert past.left() == ["remove-node --name n1"]
    past.run(task, exit=0, **arguments)
    assert past.left() == ([] if settled else ["remove-node --name n1"])


@dataclass(frozen=True, kw_only=True)
class Held(Worldly):
    """A session that holds these certificates."""

    generation: Generation

    def prepare(self, due: Due | None = None, *, replacing: bool = False, moving: bool = False) -> Generation:
        return self.generation

    def held(self) -> Generation:
        return self.generation


def opened(want: Wish, world: Peopled) -> Held:
    fleet = Fleet({name: Name(name) for name in world.machines})  # type: ignore[misc]
    return Held(want.cluster, fleet, None, Ways(), world=world, generation=want.generation)


def test_a_removal_that_was_cut_off_is_finished_not_undone(tmp_path: Path, past: Past) -> None:
    """Its node is off the list and in the inventory; to add it again is the other way."""
    want = wish(tmp_path)
    world = founded(want)
    del world.roster[world.who.pop("n1")]
    world.stop("n1")
    session = opened(want, world)
    before = {row.node: row.fix for row in members(session).rows}
    assert before["n1"] == "`replace-node --name n1`", "its old data lies there"
    with pytest.raises(Refused) as alone:
        deploy(session, consent([], dry_run=True))
    past.run("remove-node", name="n1")
    after = {row.node: row.fix for row in members(session).rows}
    assert after == {**before, "n1": f"{REMOVAL}. Otherwise: `replace-node --name n1`"}
    with pytest.raises(Refused) as caught:
        deploy(session, consent([], dry_run=True))
    assert caught.value.hosts == {"n1": f"{REMOVAL}. Otherwise: {alone.value.hosts['n1']}"}


def test_status_says_the_same_first(tmp_path: Path, past: Past, monkeypatch: pytest.MonkeyPatch) -> None:
    """Whoever does what its first line says ends what was wished; nothing is said of one that left no trace."""
    want = wish(tmp_path)
    world = founded(want)
    monkeypatch.setattr(Session, "observe", lambda self, *asked: world.observe())
    monkeypatch.setattr("etcdctl_remote.operations.status.status.GLANCE", -1.0)  # nothing will change
    monkeypatch.setattr(lost_certificates, "gone", lambda session: False)
    looking = session(*map(Canned, world.machines), spec=want.cluster)
    past.run("remove-node", name="n1")
    assert not [line for line in status(looking).advice if "remove-node" in line]
    del world.roster[world.who.pop("n1")]
    world.stop("n1")
    other = "n1 is in the inventory but not in the member list: `replace-node --name n1` adds it"
    first, *rest = status(looking).advice
    assert first == REMOVAL
    assert other in rest


def test_who_was_removed_is_not_unknown(past: Past) -> None:
    """By a run that ended well; one that was refused, cut off or tried removed nobody."""
    past.run("remove-node", name="n1", steps=0, exit=4)
    past.run("remove-node", name="n1", exit=0, dry_run=True)
    past.run("remove-node", name="n1", exit=1)
    assert removal_of(entries(read(past.path)), "n1").run == ""
    past.run("remove-node", name="n1", exit=0)
    last = read(past.path)[-1].split('"')[3]
    past.run("remove-node", name="n2", exit=0)
    past.run("remove-node", name="n1", steps=0, exit=0)
    assert removal_of(entries(read(past.path)), "n1").run == last


def test_a_removal_that_is_done_is_done(tmp_path: Path, past: Past) -> None:
    """A script may ask twice; somebody nobody has heard of is still a mistake."""
    want = wish(tmp_path)
    want.cluster.source.write_text(INVENTORY.format(nodes=NODES, settings=""))
    session = opened(want, founded(want))
    with pytest.raises(UsageError, match="no node and no member n9"):
        remove_node(session, consent([]), "n9")
    past.run("remove-node", name="n9", exit=0)
    todo = remove_node(session, consent([]), "n9")
    assert not todo
    assert "n9 was removed already, by run" in todo.notes[0]
    past.run("remove-node", name="n2")
    assert remove_node(session, consent([], dry_run=True), "n2"), "one that is there still is removed"


def test_a_replacement_that_is_done_is_done(tmp_path: Path, past: Past) -> None:
    """Its old node is in no inventory any more; a name that nobody ever replaced is a mistake."""
    want = wish(tmp_path)
    want.cluster.source.write_text(INVENTORY.format(nodes=NODES, settings=""))
    session = opened(want, founded(want))
    past.run("replace-node", exit=0, **by("n8", "n2"))
    with pytest.raises(UsageError, match="no node and no member n9"):
        replace_node(session, consent([]), "n9", "n2")
    past.run("replace-node", exit=0, **by("n9", "n2"))
    assert not replace_node(session, consent([]), "n9", "n2")


@pytest.mark.parametrize("cleaned", [False, True])
def test_who_is_only_off_the_list_is_not_removed(
    tmp_path: Path, past: Past, cleaned: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its etcd may run on: it counts as removed only once its host is known to be clean."""
    monkeypatch.setattr(stability, "SETTLE", 0.0)
    want = wish(tmp_path)
    want.cluster.source.write_text(INVENTORY.format(nodes=NODES, settings=""))
    world = founded(want)
    session = opened(want, world)
    target = membership.find(want.cluster, world.observe(), "n1")
    todo = plan(want.cluster, world.observe(), target, want.generation.token, AT)
    journal = Journal(past.path, lambda: AT)
    journal.start("remove-node", "demo", {"name": "n1", "dry_run": False})
    journal.plan(todo)
    steps = [step for stage in todo.stages[: None if cleaned else -2] for step in stage.steps]
    for step in steps:
        journal(StepStarted(step.host, str(step), removes=getattr(step, "member_id", None)))
        journal(StepDone(step.host, str(step), 0.1))
    journal.end(1)
    del world.roster[world.who.pop("n1")]
    gone = replace(session, cluster=replace(want.cluster, nodes=want.cluster.nodes[1:]))
    if cleaned:
        assert (
            f"n1 was removed already, by run {journal.run}" in remove_node(gone, consent([]), "n1").notes[0]
        )
        return
    with pytest.raises(
        UsageError, match=r"n1 is off the list of members .* its host was never cleaned"
    ) as seen:
        remove_node(gone, consent([]), "n1")
    assert "put n1 back into" in seen.value.hint
    assert past.left() == ["remove-node --name n1"]


def test_a_move_that_was_cut_off_is_finished_not_undone(tmp_path: Path, past: Past) -> None:
    """The list has the new address, the inventory the old one."""
    want = wish(tmp_path)
    world = founded(want)
    world.roster[world.who["n3"]].peer = world.machines["n3"].peer = "https://10.0.0.33:2380"
    past.run("readdress", name="n3", address="10.0.0.33")
    fixes = {row.node: row.fix for row in members(opened(want, world)).rows}
    assert fixes["n3"].startswith("`readdress --name n3 --address 10.0.0.33` was begun")
    assert fixes["n3"].endswith("`readdress` takes the members to where the inventory has them")
    assert (fixes["n1"], fixes["n2"]) == ("", "")
