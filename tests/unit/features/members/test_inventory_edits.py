"""Member tasks edit the inventory only if the edit is possible and confirmed, and matches the cluster by then."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.session.consent import Consent, Declined
from etcdctl_remote.engine.session.local_certificates import LocalCertificates
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.members.leave import remove_from_inventory
from etcdctl_remote.features.members.readdress_to_address import readdress_to_address
from etcdctl_remote.features.members.remove import remove_node
from etcdctl_remote.features.members.replace import replace_node
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import World
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, SimulatedSession
from tests.simulation.execution import FileDeletingHost
from tests.simulation.membership import membership_world
from tests.simulation.parts.membership import MemberEntry
from tests.unit.features.members.inventories import HEAD, THREE_NODES

# Inventories in which n2 cannot be edited: it defines an anchor that n3 uses, or its address is folded.
WITH_ANCHOR = (
    HEAD + "  n1: 10.0.0.1\n  n2: {address: 10.0.0.2, settings: &own {heartbeat-interval: 100}}\n"
    "  n3: {address: 10.0.0.3, settings: *own}\n"
)
WITH_FOLDED_ADDRESS = HEAD + "  n1: 10.0.0.1\n  n2: >-\n    10.0.0.2\n  n3: 10.0.0.3\n"


@dataclass(frozen=True, kw_only=True)
class InventorySession(SimulatedSession):
    """A simulated session that keeps its certificates in memory, and records whose ports it tests."""

    generation: Generation
    dialled: list[tuple[str, ...]] = field(default_factory=list)
    """For each observation, the nodes whose ports were tested with new connections."""

    def observe(
        self, paths: Mapping[str, Sequence[str]] | None = None, dials: Collection[str] = ()
    ) -> ClusterState:
        self.dialled.append(tuple(dials))
        return super().observe(paths, dials)

    @property
    def certs(self):
        return HeldCertificates(**vars(super().certs), generation=self.generation)


@dataclass(frozen=True)
class HeldCertificates(LocalCertificates):
    """A certificate store that always returns `generation`."""

    generation: Generation

    def load(self) -> Generation:
        return self.generation

    def save(self, generation: Generation) -> None:
        """Do not save anything."""


@dataclass
class DecliningOperator:
    """An operator at a terminal who answers no."""

    asked: list[str] = field(default_factory=list)

    def confirm(self, question: str) -> bool:
        self.asked.append(question)
        return False

    def confirm_by_name(self, cluster: str, cost: str) -> bool:
        raise AssertionError(cost)


def open_session(desired: DesiredState, world: World, *lost: str) -> InventorySession:
    hosts: dict[str, Any] = {
        name: FileDeletingHost(name, world) for name in world.machines if name not in lost
    }
    return InventorySession(
        desired.cluster, Fleet(hosts), None, UserInterface(), world=world, generation=desired.generation
    )


@pytest.mark.parametrize(
    ("text", "task", "arguments"),
    [
        pytest.param(WITH_ANCHOR, remove_node, ("n2",), id="remove"),
        pytest.param(WITH_ANCHOR, replace_node, ("n2", "n3"), id="replace"),
        pytest.param(WITH_FOLDED_ADDRESS, readdress_to_address, ("n2", "10.0.0.9"), id="readdress"),
    ],
)
def test_an_edit_that_cannot_be_made_is_refused_first(
    make_deployment: Callable[..., Deployment],
    text: str,
    task: Callable[..., Plan],
    arguments: tuple[str, ...],
) -> None:
    deployment = make_deployment()
    deployment.cluster.source.write_text(text)
    step_count = len(deployment.world.done)
    # The task would have to edit the inventory at its end. Line 5 is that of n2.
    with pytest.raises(Refused, match=r"at the end, and cannot: .*inventory\.yaml:5.*nothing was changed"):
        task(deployment.session(), unattended_consent([], confirm="demo"), *arguments)
    assert len(deployment.world.done) == step_count
    assert deployment.cluster.source.read_text() == text


def test_a_node_that_is_no_member_leaves_the_inventory_only_if_agreed_to(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    desired.cluster.source.write_text(THREE_NODES)
    # n1 and n2 are members, and n3 is a blank host.
    world = membership_world(desired_cluster(tmp_path, size=2), extra=[desired])
    asker = DecliningOperator()
    with pytest.raises(Declined):
        remove_node(open_session(desired, world), Consent(lambda plan: None, asker), "n3")
    assert asker.asked == ["Continue as the notes describe?"]
    assert desired.cluster.source.read_text() == THREE_NODES

    # Now the operator agrees.
    remove_node(open_session(desired, world), unattended_consent([]), "n3")
    assert [node.name for node in reader.load(desired.cluster.source).nodes] == ["n1", "n2"]


def test_a_member_that_is_gone_leaves_the_inventory(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    desired.cluster.source.write_text(THREE_NODES)
    world = membership_world(desired)
    assert remove_node(open_session(desired, world), unattended_consent([], confirm="demo"), "n2")
    assert desired.cluster.source.read_text() == THREE_NODES.replace("  n2: 10.0.0.2\n", "")
    assert sorted(entry.name for entry in world.membership.roster.values()) == ["n1", "n3"]


def test_removed_nodes_certificates_are_dropped_from_the_store(
    make_deployment: Callable[..., Deployment],
) -> None:
    """Then they can be revoked, and a node that later joins under that name does not get them."""
    deployment = make_deployment()
    deployment.cluster.source.write_text(THREE_NODES)
    before = deployment.session().certs.load()
    state = deployment.session().observe()
    # Build the state after n2's removal: its host is not observed, and no member lists it.
    remaining = {name: host for name, host in state.hosts.items() if name != "n2"}
    after_removal = {
        name: replace(host, members=tuple(member for member in host.members or () if member.name != "n2"))
        for name, host in remaining.items()
    }

    remove_from_inventory(
        deployment.session(), replace(state, hosts=after_removal), deployment.cluster.node("n2")
    )

    after = deployment.session().certs.load()
    assert before
    assert after
    assert {node for node, _ in before.credentials} == {"n1", "n2", "n3"}
    assert {node for node, _ in after.credentials} == {"n1", "n3"}


def test_remove_node_checks_peer_links_while_planning(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path, size=5)
    desired.cluster.source.write_text(THREE_NODES + "  n4: 10.0.0.4\n  n5: 10.0.0.5\n")
    world = membership_world(desired)
    session = open_session(desired, world)
    remove_node(session, unattended_consent([], dry_run=True), "n5")
    assert session.dialled == [("n1", "n2", "n3", "n4", "n5")]


def test_node_stays_in_the_inventory_while_a_member_has_its_name(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    desired.cluster.source.write_text(THREE_NODES)
    world = membership_world(desired_cluster(tmp_path, size=2), extra=[desired])
    # n3's host is blank, but the member list has a member of that name at another address.
    world.membership.roster[0x77] = MemberEntry(0x77, "n3", "https://10.9.9.9:2380")
    with pytest.raises(Failed, match=r"n3 stays in inventory\.yaml: .*member 77 at https://10\.9\.9\.9:2380"):
        remove_from_inventory(open_session(desired, world), world.observe(), desired.cluster.node("n3"))
    assert desired.cluster.source.read_text() == THREE_NODES
