"""The inventory has new addresses. The members move one at a time, and `deploy` names the task for that.

`plan` is the planner of `deploy`, which `readdress` shares. It moves only the nodes in `desired.moving`; for `deploy`
that set is empty. `follow_inventory` is the whole `readdress`, for one node or, with an empty name, for all.

The `world` is a simulated cluster, and `run` executes a plan in it. `world.membership.roster` is etcd's member list by ID,
and `world.membership.member_id_on` has the ID of each host's member. A plan without steps is false.
"""

import itertools
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.rollout import apply, readiness
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.engine.session.local_certificates import StoreAccess
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.deploy.start_stop import plan_start
from etcdctl_remote.features.members import readdress_rolling, readdress_to_address, ssh_address
from etcdctl_remote.features.members.readdress import follow_inventory
from etcdctl_remote.features.members.readdress_rolling import keep_running_address
from etcdctl_remote.features.recovery.lost_quorum import refuse_startable
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import Crash, Machine, World, run
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import SimulatedSession
from tests.simulation.execution import NamedHost
from tests.simulation.kills import killed_runs
from tests.simulation.membership import lose_data, membership_world
from tests.unit.features.members.inventories import THREE_NODES
from tests.unit.features.members.replacement_plans import plan_replacement
from tests.unit.features.plan_steps import moves_and_restarts


def before_move(tmp_path: Path, size: int = 3, **addresses: str) -> tuple[DesiredState, World]:
    """Return the desired state with these new addresses, and a cluster that serves on the old ones."""
    desired = desired_cluster(tmp_path, size)
    world = membership_world(desired)
    world.fewest_serving = None  # forget the first start, when few members served
    return with_addresses(desired, **addresses), world


def with_addresses(desired: DesiredState, **addresses: str) -> DesiredState:
    nodes = tuple(
        replace(node, address=addresses.get(node.name, node.address)) for node in desired.cluster.nodes
    )
    return replace(desired, cluster=replace(desired.cluster, nodes=nodes), moving=frozenset(addresses))


def copy_store_beside_inventory(folder: Path, desired: DesiredState) -> None:
    """Put the certificates that `desired_cluster` has made where a session looks for them."""
    shutil.copytree(folder / "certs", folder / "kept", symlinks=True)
    shutil.copytree(folder / "kept", Store.beside(desired.cluster).root, symlinks=True)


def open_session(desired: DesiredState, world: World) -> SimulatedSession:
    fleet = Fleet({name: NamedHost(name) for name in world.machines})  # type: ignore[misc]
    return SimulatedSession(
        desired.cluster, fleet, None, UserInterface(), access=StoreAccess(proven_by_host=True), world=world
    )


ALL_MOVED = {"n1": "10.1.0.1", "n2": "10.1.0.2", "n3": "10.1.0.3"}


@pytest.mark.parametrize("moving", [ALL_MOVED, {"n2": "10.1.0.2"}, {"n1": "fd00::1", "n3": "fd00::3"}])
def test_each_moving_member_is_updated_in_the_list_and_then_restarted(
    tmp_path: Path, moving: dict[str, str]
) -> None:
    desired, world = before_move(tmp_path, **moving)
    move = plan(desired, world.observe())
    restart_order = [host for step_name, host in moves_and_restarts(move) if step_name == "RestartEtcd"]
    assert set(restart_order) == set(moving)
    assert moves_and_restarts(move) == [
        (step_name, host) for host in restart_order for step_name in ("MoveMember", "RestartEtcd")
    ]
    run(move, world)
    assert not plan(desired, world.observe())
    urls = {entry.name: entry.peer for entry in world.membership.roster.values()}
    assert urls == {node.name: desired.cluster.peer_url(node) for node in desired.cluster.nodes}
    assert (world.fewest_serving or 0) >= 2  # the fewest members that served at any time


@pytest.mark.parametrize("moving", [{"n3": "10.1.0.3"}, ALL_MOVED])
def test_blank_host_must_be_replaced_before_members_move(tmp_path: Path, moving: dict[str, str]) -> None:
    desired, world = before_move(tmp_path, **moving)
    lose_data(world, "n3", all_of_it=True)
    world.machines["n3"].peer = desired.cluster.peer_url(desired.cluster.node("n3"))
    for variant in (desired, replace(desired, moving=frozenset())):  # as `readdress`, and as `deploy`
        with pytest.raises(Refused) as caught:
            plan(variant, world.observe())
        reason = caught.value.hosts["n3"]
        assert reason.startswith(
            f"was member {world.membership.member_id_on['n3']:x}, but /var/lib/etcd does not exist"
        )
        assert reason.split("`")[1] == "replace-node --name n3"  # the first command that it names
    run(plan_replacement(desired, world.observe(), "n3", by=""), world)  # on the same host
    run(plan(desired, world.observe()), world)
    assert not plan(desired, world.observe())
    assert all(machine.log == world.acknowledged for machine in world.machines.values())


def test_member_moves_from_an_ip_address_to_a_dns_name_and_back(tmp_path: Path) -> None:
    plain, world = before_move(tmp_path, n3="10.0.0.3")  # n3 may move, but keeps its address for now
    node = replace(plain.cluster.node("n3"), advertise="n3.example.net")
    with_dns_name = replace(plain, cluster=replace(plain.cluster, nodes=(*plain.cluster.nodes[:2], node)))
    for desired, url in ((with_dns_name, "https://n3.example.net:2380"), (plain, "https://10.0.0.3:2380")):
        run(plan(desired, world.observe()), world)
        assert not plan(desired, world.observe())
        assert world.membership.roster[world.membership.member_id_on["n3"]].peer == url


@pytest.mark.slow
def test_killed_after_each_step_a_second_run_finishes(tmp_path: Path) -> None:
    desired, start = before_move(tmp_path, **ALL_MOVED)
    for kill_step, world in enumerate(killed_runs(start, lambda world: plan(desired, world.observe()))):
        world.write("between")
        run(plan(desired, world.observe()), world)
        assert not plan(desired, world.observe()), f"not converged after a kill at step {kill_step}"
        assert all(machine.log == world.acknowledged for machine in world.machines.values())


def test_two_members_can_swap_addresses(tmp_path: Path) -> None:
    """etcd lists no address twice, so a member whose address another takes gets a dummy URL until its own turn."""
    desired, world = before_move(tmp_path, size=5, n1="10.0.0.2", n2="10.0.0.1")
    world.stop("n1")
    world.stop("n2")
    run(plan(desired, world.observe()), world)
    assert not plan(desired, world.observe())
    urls = {entry.name: entry.peer for entry in world.membership.roster.values()}
    assert (urls["n1"], urls["n2"]) == ("https://10.0.0.2:2380", "https://10.0.0.1:2380")
    assert world.machines["n1"].log == world.acknowledged


def test_deploy_advises_readdress_before_adding_nodes(tmp_path: Path) -> None:
    desired, world = before_move(tmp_path, size=1, n1="10.1.0.1")
    # The inventory also gets two new nodes, on blank hosts.
    three = desired_cluster(tmp_path, size=3)
    nodes = (*desired.cluster.nodes, *three.cluster.nodes[1:])
    for node in nodes[1:]:
        world.machines[node.name] = Machine(node.name, desired.cluster.peer_url(node))
    with pytest.raises(Refused) as caught:
        plan(
            replace(desired, cluster=replace(desired.cluster, nodes=nodes), moving=frozenset()),
            world.observe(),
        )
    assert list(caught.value.hosts) == ["n1"]
    assert (
        "run `readdress` to move the members to their addresses in the inventory" in caught.value.hosts["n1"]
    )


def test_loopback_error_in_the_inventory_advises_readdress(tmp_path: Path) -> None:
    text = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 127.0.0.1, n2: 10.0.0.2}\n'
    with pytest.raises(UsageError, match="To move a member that is already running, use `readdress`"):
        reader.parse(text, tmp_path / "inventory.yaml")


def test_without_a_quorum_deploy_start_and_recover_advise_readdress(tmp_path: Path) -> None:
    desired, world = before_move(tmp_path, **ALL_MOVED)
    state = world.observe()
    # The members answer, but have no leader.
    hosts = {
        name: replace(
            host, members=None, endpoint=replace(host.endpoint, leader=0) if host.endpoint else None
        )
        for name, host in state.hosts.items()
    }
    state = replace(state, hosts=hosts)
    for refusing in (
        lambda: plan(desired, state),
        lambda: plan_start(desired.cluster, state),
        lambda: refuse_startable(desired.cluster, state),
    ):
        with pytest.raises(Refused) as caught:
            refusing()
        assert caught.value.hint.startswith("run `readdress`")


def test_address_that_the_hosts_certificate_does_not_name_is_refused(tmp_path: Path) -> None:
    """`keep_running_address` takes n2's address from its running process, and believes it only if it is certified."""
    desired, world = before_move(tmp_path, n1="10.1.0.1", n2="10.1.0.2")
    cluster = keep_running_address(desired.cluster, world.observe(), "n2", desired.generation)
    assert cluster.node("n2").bind_address == "10.0.0.2"
    world.machines["n2"].flags = tuple(
        flag.replace("10.0.0.2", "10.0.0.3") for flag in world.machines["n2"].flags or ()
    )
    with pytest.raises(
        Refused, match=r"n2 reports the address 10\.0\.0\.3, which its certificate does not name"
    ):
        keep_running_address(desired.cluster, world.observe(), "n2", desired.generation)


@pytest.mark.parametrize("name", ["", "n1", "n3"])
def test_readdress_advises_replace_node_for_a_blank_host(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    monkeypatch.setattr(readdress_rolling, "read_source_addresses", lambda *args: {})
    desired, world = before_move(tmp_path, **ALL_MOVED)
    copy_store_beside_inventory(tmp_path, desired)
    lose_data(world, "n3", all_of_it=True)
    session = open_session(desired, world)
    with pytest.raises(Refused) as caught:
        follow_inventory(session, unattended_consent([]), tmp_path, name)
    assert "`replace-node --name n3`" in str(caught.value), str(caught.value)


def test_certificates_name_the_old_address_until_all_is_done(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # Skip the checks that need real hosts.
    for module, name in (
        (readiness, "refuse_unready"),
        (apply, "refuse_rejected_leaves"),
        (readdress_rolling, "read_source_addresses"),
    ):
        monkeypatch.setattr(module, name, lambda *args, **kwargs: {})
    monkeypatch.setattr(readdress_rolling, "with_package_warnings", lambda move, *args: move)
    desired, world = before_move(tmp_path, n2="10.1.0.2")
    copy_store_beside_inventory(tmp_path, desired)
    shown: list[Plan] = []
    session = open_session(desired, world)

    move = follow_inventory(session, unattended_consent(shown), tmp_path, name="")

    assert [move.title] == [plan.title for plan in shown] == ["move n2 to 10.1.0.2"]
    assert world.membership.roster[world.membership.member_id_on["n2"]].peer == "https://10.1.0.2:2380"
    generation = session.certs.load()
    assert generation
    names = generation.leaf("n2", Kind.PEER).names
    assert "10.1.0.2" in names
    assert "10.0.0.2" not in names
    assert world.failed_reconnections == []  # after every step, all members could have reconnected

    again = follow_inventory(session, unattended_consent(shown), tmp_path, name="")
    assert not again
    assert "every member already has the address given in inventory.yaml" in again.note_texts


@pytest.mark.slow
def test_a_new_address_is_in_the_inventory_before_the_first_step(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A dry run does not write the address. After a kill at any step, `readdress` without arguments finishes the move."""
    # Skip the checks that need real hosts.
    for module, name in (
        (readiness, "refuse_unready"),
        (apply, "refuse_rejected_leaves"),
        (readdress_rolling, "read_source_addresses"),
        (readdress_to_address, "_refuse_absent"),
        (ssh_address, "refuse_out_of_reach"),
    ):
        monkeypatch.setattr(module, name, lambda *args, **kwargs: {})
    monkeypatch.setattr(readdress_rolling, "with_package_warnings", lambda move, *args: move)
    for kill_step in itertools.count():
        (tmp_path / str(kill_step)).mkdir()
        session, world = deployed_on_disk(tmp_path / str(kill_step))
        source = session.cluster.source
        move = readdress_to_address.readdress_to_address(
            session, unattended_consent([], dry_run=True), "n2", "10.1.0.2"
        )
        assert source.read_text() == THREE_NODES
        if kill_step == move.changes:  # every step has had its kill
            break

        world.steps_until_kill = kill_step
        with pytest.raises(Crash):
            readdress_to_address.readdress_to_address(session, unattended_consent([]), "n2", "10.1.0.2")
        assert source.read_text() == THREE_NODES.replace("10.0.0.2", "10.1.0.2")

        world.steps_until_kill = None
        again = replace(session, cluster=reader.load(source))
        follow_inventory(again, unattended_consent([]), tmp_path, name="")
        assert world.membership.roster[world.membership.member_id_on["n2"]].peer == "https://10.1.0.2:2380"
        assert not plan(DesiredState(again.cluster, again.certs.prepare(), {}), world.observe()), kill_step


def test_the_inventory_stays_until_the_certificates_are_signed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An external CA may take days. With the new address in the inventory, `deploy` and `upgrade` would refuse meanwhile."""
    # Skip the checks that need real hosts.
    for module, name in (
        (readiness, "refuse_unready"),
        (readdress_rolling, "read_source_addresses"),
        (readdress_to_address, "_refuse_absent"),
        (ssh_address, "refuse_out_of_reach"),
    ):
        monkeypatch.setattr(module, name, lambda *args, **kwargs: {})
    monkeypatch.setattr(readdress_rolling, "with_package_warnings", lambda move, *args: move)

    def refuse(*args: object) -> None:
        raise Refused("no certificates; nothing was changed")

    monkeypatch.setattr(apply, "refuse_rejected_leaves", lambda *args: None)
    monkeypatch.setattr(apply, "sign_certificates", refuse)
    session, _ = deployed_on_disk(tmp_path)
    with pytest.raises(Refused, match="no certificates"):
        readdress_to_address.readdress_to_address(session, unattended_consent([]), "n2", "10.1.0.2")
    assert session.cluster.source.read_text() == THREE_NODES


def deployed_on_disk(folder: Path) -> tuple[SimulatedSession, World]:
    """Three members, with their inventory and their certificates on disk."""
    desired = desired_cluster(folder)
    desired.cluster.source.write_text(THREE_NODES)
    copy_store_beside_inventory(folder, desired)
    world = membership_world(desired)
    return open_session(desired, world), world
