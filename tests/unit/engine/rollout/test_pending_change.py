"""An interrupted removal or replacement is recorded on a host, so the advice to finish it appears on any laptop.

That record is the *note*, a file that the task writes before it changes the member list, and deletes at its end. A
*world* simulates the hosts, and raises `Crash` after `steps_until_kill` steps.
`run_and_end_note` runs a task and then deletes its note. `plan_replacement` plans only the steps, so the note stays; with
`by=""` the new member gets the same host.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.desired.inventory import editing, reader
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout import lost_certificates, pending_change
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.features.deploy import destroy
from etcdctl_remote.features.deploy.deploy import deploy
from etcdctl_remote.features.members.members import members
from etcdctl_remote.features.members.remove import remove_node
from etcdctl_remote.features.members.replace import replace_node
from etcdctl_remote.features.status.status import status
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import Crash, World, run
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import SimulatedSession
from tests.simulation.execution import FileDeletingHost
from tests.simulation.fake_hosts import CannedHost, fake_session
from tests.simulation.machine import Machine
from tests.simulation.membership import lose_data, membership_world
from tests.unit.features.members.inventories import THREE_NODES
from tests.unit.features.members.replacement_plans import plan_replacement, run_and_end_note

FINISH_REMOVAL = "`remove-node --name n3` has not finished; run it again before you do anything else to n3"

STEPS_UNTIL_UNLISTED = 3
"""The number of steps until a removed follower is off the list: the note, the handover, the removal."""


@pytest.fixture
def desired(tmp_path: Path) -> DesiredState:
    """Three nodes, with their inventory and their certificates on disk."""
    three_nodes = desired_cluster(tmp_path)
    three_nodes.cluster.source.write_text(THREE_NODES)
    # Move the store to certs/CLUSTER, where a session looks for it.
    (tmp_path / "certs").rename(tmp_path / "kept")
    (tmp_path / "certs").mkdir()
    (tmp_path / "kept").rename(Store.beside(three_nodes.cluster).root)
    return three_nodes


def open_session(desired: DesiredState, world: World) -> SimulatedSession:
    """Open a session on the inventory as it is now, without a journal."""
    cluster = reader.load(desired.cluster.source)
    fleet = Fleet({node.name: FileDeletingHost(node.name, world) for node in cluster.nodes})
    return SimulatedSession(cluster, fleet, journal=None, ui=UserInterface(), world=world)


def remove(desired: DesiredState, world: World, name: str) -> Plan:
    """Run the whole task `remove-node`, and return its plan, which is false if there was nothing to do."""
    return run_and_end_note(
        remove_node, open_session(desired, world), unattended_consent(shown=[], confirm="demo"), name
    )


def half_removed_world(desired: DesiredState) -> World:
    """Return a world in which `remove-node --name n3` was killed once n3 was off the member list."""
    world = membership_world(desired)
    world.steps_until_kill = STEPS_UNTIL_UNLISTED
    with pytest.raises(Crash):
        remove(desired, world, "n3")
    world.steps_until_kill = None
    assert world.membership.entry("n3") is None
    return world


def pending_commands(world: World) -> list[str]:
    """List the commands that the notes on all hosts ask to run again."""
    return [change.command for change in pending_change.read(world.observe())]


def test_members_and_deploy_advise_to_finish_a_removal(desired: DesiredState) -> None:
    """The node is in the inventory but no longer in the member list, so the usual advice would add it again."""
    world = half_removed_world(desired)
    assert [row.fix for row in members(open_session(desired, world)).rows] == ["", "", FINISH_REMOVAL]
    with pytest.raises(Refused) as caught:
        deploy(open_session(desired, world), unattended_consent(shown=[], dry_run=True))
    assert list(caught.value.hosts) == ["n3"]
    assert caught.value.hosts["n3"] == FINISH_REMOVAL


def test_status_advises_only_to_finish_the_removal(
    desired: DesiredState, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = half_removed_world(desired)
    monkeypatch.setattr(Session, "observe", lambda self, *arguments: world.observe(*arguments))
    monkeypatch.setattr(lost_certificates, "store_is_lost", lambda session: False)
    assert status(fake_session(*map(CannedHost, world.machines), spec=desired.cluster)).advice == (
        FINISH_REMOVAL,
    )


def test_the_note_goes_when_the_removal_is_done(desired: DesiredState) -> None:
    world = half_removed_world(desired)
    remove_node(open_session(desired, world), unattended_consent(shown=[], dry_run=True), "n3")
    assert pending_commands(world) == ["remove-node --name n3"]

    assert remove(desired, world, "n3")
    assert pending_commands(world) == []

    # A repeated removal or replacement has nothing to do.
    del world.machines["n3"]
    again = remove(desired, world, "n3")
    assert not again
    assert "n3 was already removed" in again.note_texts[0]
    # Replace n3 with n2.
    assert not replace_node(open_session(desired, world), unattended_consent(shown=[]), "n3", "n2")

    # A name that never existed is still a mistake.
    with pytest.raises(UsageError, match="no node or member is named n9"):
        remove(desired, world, "n9")
    with pytest.raises(UsageError, match="no node or member is named n9"):
        replace_node(open_session(desired, world), unattended_consent(shown=[]), "n9", "n2")


def test_replacing_an_already_removed_node_is_refused(desired: DesiredState) -> None:
    """The task would only add a member, and the member that the operator meant to replace would stay."""
    world = membership_world(desired)
    remove(desired, world, "n3")
    desired.cluster.source.write_text(THREE_NODES.replace("n3: 10.0.0.3", "n4: 10.0.0.4"))
    del world.machines["n3"]
    world.machines["n4"] = Machine("n4", "https://10.0.0.4:2380")
    with pytest.raises(UsageError, match="n3 is no longer a node or a member") as caught:
        replace_node(open_session(desired, world), unattended_consent(shown=[], dry_run=True), "n3", "n4")
    assert "`add-node --name n4`" in caught.value.hint


def test_replacing_a_removed_node_keeps_another_replacements_note(desired: DesiredState) -> None:
    """Without its note, the next run would replace the new member once more."""
    world = membership_world(desired)
    # Replace n2 and save its note. The note is put back after n3's removal, as if that replacement were unfinished.
    run(plan_replacement(desired, world.observe(), "n2", by=""), world)
    noted = {Layout.PENDING_CHANGE: world.machines["n2"].paths[Layout.PENDING_CHANGE]}
    remove(desired, world, "n3")
    del world.machines["n3"]
    world.machines["n2"].paths.update(noted)
    with pytest.raises(UsageError, match="n3 is no longer a node or a member") as caught:
        replace_node(open_session(desired, world), unattended_consent(shown=[]), "n3", "n2")
    assert caught.value.hint.startswith("another change of n2 has not finished")
    assert pending_commands(world) == ["replace-node --name n2"]


def test_the_note_stays_while_the_node_is_in_the_inventory(
    desired: DesiredState, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without the note, `members` would advise to add the node again."""
    world = half_removed_world(desired)
    drop_node = editing.drop_node

    def fail_on_full_disk(path: Path, name: str, *, trial: bool = False) -> None:
        if not trial:
            raise Failed("no space left on device")

    monkeypatch.setattr(editing, "drop_node", fail_on_full_disk)
    with pytest.raises(Failed, match="no space"):
        remove(desired, world, "n3")
    assert members(open_session(desired, world)).rows[-1].fix == FINISH_REMOVAL

    # The operator edits the inventory. Only a real run then deletes the note.
    monkeypatch.setattr(editing, "drop_node", drop_node)
    editing.drop_node(desired.cluster.source, "n3")
    del world.machines["n3"]
    remove_node(open_session(desired, world), unattended_consent(shown=[], dry_run=True), "n3")
    assert pending_commands(world) == ["remove-node --name n3"]
    remove(desired, world, "n3")
    assert pending_commands(world) == []


def test_a_removal_that_was_given_up_is_not_advised_during_a_replacement(desired: DesiredState) -> None:
    """That removal was killed before it removed the member. Following its note would remove the node for good."""
    world = membership_world(desired)
    world.leader = "n3"
    world.steps_until_kill = 1  # only the note is written
    with pytest.raises(Crash):
        remove(desired, world, "n2")
    world.steps_until_kill = None
    plan = plan_replacement(desired, world.observe(), "n2", by="")
    run(replace(plan, stages=plan.stages[:3]), world)  # up to the removal of the old member
    assert world.membership.entry("n2") is None
    assert pending_change.advice(desired.cluster, world.observe())["n2"].problem.startswith(
        "`replace-node --name n2`"
    )


def test_unfinished_removal_of_a_node_not_in_the_inventory_is_refused(desired: DesiredState) -> None:
    """The node was taken out of the inventory by hand, and its etcd may still run."""
    world = half_removed_world(desired)
    desired.cluster.source.write_text(THREE_NODES.replace("  n3: 10.0.0.3 # third\n", ""))
    with pytest.raises(UsageError, match="its removal has not finished") as caught:
        remove(desired, world, "n3")
    assert "put n3 back into" in caught.value.hint


def test_a_replacement_that_did_all_its_steps_only_deletes_its_note(desired: DesiredState) -> None:
    world = membership_world(desired)
    run(plan_replacement(desired, world.observe(), "n2", by=""), world)
    new_id = world.membership.member_id_on["n2"]
    assert pending_commands(world) == ["replace-node --name n2"]
    assert not run_and_end_note(
        replace_node, open_session(desired, world), unattended_consent(shown=[], confirm="demo"), "n2", "n2"
    )
    assert world.membership.member_id_on["n2"] == new_id
    assert pending_commands(world) == []


def test_the_advice_names_both_nodes_of_a_replacement(tmp_path: Path) -> None:
    """Otherwise the new node would be added, and the old one stay."""
    wider = desired_cluster(tmp_path, size=4)
    world = membership_world(desired_cluster(tmp_path), extra=[wider])
    lose_data(world, "n3")
    plan = plan_replacement(wider, world.observe(), "n3", by="n4")
    run(replace(plan, stages=plan.stages[:3]), world)  # the binaries, the note, the removal
    advice = pending_change.advice(wider.cluster, world.observe())
    assert list(advice) == ["n3", "n4"]
    assert all(each.problem.startswith("`replace-node --name n3 --with n4`") for each in advice.values())


@pytest.mark.parametrize(
    "text",
    [
        # A note is `TASK NAME MEMBER_ID` and a newline. The first three are stale: n2 is a voter, and n9 is no node.
        # The others are damaged.
        "remove-node n2 77\n",
        "replace-node n2 77\n",
        "remove-node n9 77\n",
        "destroy n3 77\n",
        "remove-node n3`;x 77\n",
        "remove-node n3 77\nmore\n",
        "remove-node n3",
        "",
    ],
)
def test_a_note_that_is_stale_or_damaged_gives_no_advice(desired: DesiredState, text: str) -> None:
    world = half_removed_world(desired)
    world.write_files("n1", [FileSpec(Layout.PENDING_CHANGE, text.encode())])
    assert pending_change.advice(desired.cluster, world.observe()) == {}


def test_a_repair_of_the_host_with_a_removals_note_keeps_that_note(tmp_path: Path) -> None:
    """n1 holds the note about n5's removal. Replacing n1 adds its own note to that file."""
    five = desired_cluster(tmp_path, size=5)
    world = membership_world(five)
    world.write_files("n1", [FileSpec(Layout.PENDING_CHANGE, b"remove-node n5 77\n")])
    run(plan_replacement(five, world.observe(), "n1", by=""), world)
    assert pending_commands(world) == ["remove-node --name n5", "replace-node --name n1"]


def test_destroy_deletes_the_pending_change_note(desired: DesiredState) -> None:
    world = half_removed_world(desired)
    state = world.observe(destroy.installed_paths(desired.cluster))
    run(
        destroy.plan(
            desired.cluster,
            state,
            dict.fromkeys(state.hosts, "20261121T060000"),
            token=desired.generation.token,
            delete_data=False,
        ),
        world,
    )
    assert pending_commands(world) == []
