"""The planner of add-node, in a world whose member list changes.

The `world` holds the simulated hosts, and `run` executes a plan in it. A machine's `log` is its data: the list of written
keys, or None if it has no data. `world.membership.roster` is etcd's member list, by ID. `growing_cluster` has `start`
members, and an inventory of `end` nodes, whose other hosts are blank. A plan without steps is false. A stage's `gate` is
its safety check: it returns the reason to refuse, or None.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.engine.rollout import planner
from etcdctl_remote.engine.rollout.checks.member_list import missing_nodes
from etcdctl_remote.engine.rollout.checks.safety import refuse_unfit_hosts
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.members import arguments
from etcdctl_remote.features.members.add import plan, with_unreachable
from etcdctl_remote.features.members.join import CatchUp
from etcdctl_remote.features.members.new_hosts import refuse_unfit_nodes
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.node import RestartEtcd, StopEtcd
from tests.simulation.builders import INVENTORY
from tests.simulation.cluster import World, run
from tests.simulation.kills import worlds_before_steps
from tests.simulation.membership import growing_cluster
from tests.simulation.parts.membership import MemberEntry
from tests.unit.features.members.replacement_plans import plan_replacement


def add_missing_nodes(desired: DesiredState, world: World) -> None:
    """Add all nodes that are not members yet, as one run of `add-node` does."""
    state = world.observe()
    refuse_unfit_hosts(desired, state, missing_nodes(desired, state))
    run(plan(desired, state, missing_nodes(desired, state)), world)


def without_promotion(addition: Plan) -> Plan:
    """Return the part of the plan after which the new member runs, but is still a learner."""
    stages = tuple(stage for stage in addition.stages if not stage.title.startswith(("Promote", "Write")))
    return replace(addition, stages=stages)


def assert_converged(desired: DesiredState, world: World) -> None:
    """Assert that all nodes are voters with all data, and that neither `add-node` nor `deploy` has anything to do."""
    state = world.observe()
    assert not plan(desired, state, missing_nodes(desired, state))
    assert not planner.plan(desired, state)
    assert len(world.membership.voters()) == len(desired.cluster.nodes) == len(world.membership.roster)
    assert all(machine.log == world.acknowledged for machine in world.machines.values())


@pytest.mark.parametrize(("start", "end"), [(1, 2), (1, 3), (3, 5), (2, 3)])
def test_nodes_become_members_one_after_the_other(tmp_path: Path, start: int, end: int) -> None:
    desired, world = growing_cluster(tmp_path, start, end)
    before = {name: machine.starts for name, machine in world.machines.items() if machine.running}
    addition = plan(desired, world.observe(), [f"n{i}" for i in range(start + 1, end + 1)])
    assert not any(isinstance(step, RestartEtcd | StopEtcd) for step in addition.steps)
    run(addition, world)
    assert_converged(desired, world)
    assert world.membership.most_learners == 1  # never two learners at once
    assert {name: world.machines[name].starts for name in before} == before


@pytest.mark.long
@pytest.mark.parametrize(("start", "end"), [(1, 3), (3, 5)])
def test_killed_after_each_step_a_second_run_finishes(tmp_path: Path, start: int, end: int) -> None:
    desired, first = growing_cluster(tmp_path, start, end)
    for world in worlds_before_steps(first, lambda: add_missing_nodes(desired, first)):
        world.write("between")
        add_missing_nodes(desired, world)
        assert_converged(desired, world)


@pytest.mark.parametrize("running", [False, True], ids=["between two tries", "in a try"])
def test_add_finishes_on_a_host_rebooted_before_it_became_a_member(tmp_path: Path, running: bool) -> None:
    """Its unit is enabled, so systemd keeps starting etcd, which exits because it is no member yet."""
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    addition = plan(desired, world.observe(), ["n4"])
    run(replace(addition, stages=addition.stages[:1]), world)  # only the installation
    machine = world.machines["n4"]
    machine.stuck = True  # its etcd exits at once, on a database that a first start has left
    machine.looping = True  # systemd restarts it again and again
    machine.running = running
    add_missing_nodes(desired, world)
    assert_converged(desired, world)


def test_a_voter_that_was_added_by_hand_is_started(tmp_path: Path) -> None:
    """Without `--learner` it is a voter at once, so no promotion is needed."""
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    world.membership.roster[0x77] = MemberEntry(
        0x77, "", desired.cluster.peer_url(desired.cluster.node("n4")), started=False
    )
    addition = plan(desired, world.observe(), ["n4"])
    assert not any(stage.title.startswith(("Add", "Promote")) for stage in addition.stages)
    run(addition, world)
    assert_converged(desired, world)


def test_an_added_member_that_lost_its_data_is_replaced(tmp_path: Path) -> None:
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    addition = plan(desired, world.observe(), ["n4"])
    run(without_promotion(addition), world)
    old_id = world.membership.member_id_on["n4"]
    world.stop("n4")
    world.machines["n4"].log = None
    with pytest.raises(Refused) as caught:
        add_missing_nodes(desired, world)
    assert "`replace-node --name n4`" in caught.value.hosts["n4"]
    run(plan_replacement(desired, world.observe(), "n4", by=""), world)  # on the same host
    assert_converged(desired, world)
    assert old_id not in world.membership.roster
    assert world.membership.member_id_on["n4"] != old_id


def test_deploy_refuses_new_nodes_and_advises_add_node(tmp_path: Path) -> None:
    desired, world = growing_cluster(tmp_path, start=3, end=5)
    with pytest.raises(Refused) as caught:
        planner.plan(desired, world.observe())
    assert "`add-node --name n4`" in caught.value.hosts["n4"]
    add_missing_nodes(desired, world)
    # Afterwards `deploy` has nothing to do, whatever the order of the nodes.
    reordered = replace(desired, cluster=replace(desired.cluster, nodes=desired.cluster.nodes[::-1]))
    assert not planner.plan(reordered, world.observe())


def test_host_with_existing_data_cannot_be_added(tmp_path: Path) -> None:
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    add_missing_nodes(desired, world)
    del world.membership.roster[world.membership.member_id_on["n4"]]
    world.stop("n4")
    with pytest.raises(Refused) as caught:
        refuse_unfit_hosts(desired, world.observe(), ["n4"])
    assert "`replace-node --name n4`" in caught.value.hosts["n4"]


def test_the_address_of_another_member_is_refused(tmp_path: Path) -> None:
    """etcd would refuse a second member at that address, but only after the installation."""
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    world.membership.roster[0x77] = MemberEntry(
        0x77, "old", desired.cluster.peer_url(desired.cluster.node("n4"))
    )
    with pytest.raises(Refused, match=r"is the address of member 77 \(old\)"):
        refuse_unfit_nodes(desired, world.observe(), ["n4"])


def test_add_stops_if_data_appears_on_the_host_after_planning(tmp_path: Path) -> None:
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    addition = plan(desired, world.observe(), ["n4"])
    world.machines["n4"].log = ["somebody's"]
    with pytest.raises(Refused, match="its data directory must be empty"):
        run(addition, world)
    assert len(world.membership.roster) == 3


def test_add_is_refused_while_another_learner_exists(tmp_path: Path) -> None:
    """etcd allows one learner at a time."""
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    world.membership.roster[0x99] = MemberEntry(
        0x99, "", "https://10.9.9.9:2380", learner=True, started=False
    )
    with pytest.raises(Refused, match=r"99 is a learner, .*: run `remove-node --name 99` before you add n4"):
        add_missing_nodes(desired, world)
    assert len(world.membership.roster) == 4


def test_unknown_names_change_nothing(tmp_path: Path) -> None:
    path = tmp_path / "inventory.yaml"
    path.write_text(INVENTORY.format(nodes="n2: 10.0.0.2", settings=""))
    with pytest.raises(UsageError, match=r"n9: not in inventory\.yaml; nothing was changed"):
        arguments.refuse_unknown_names(path, "n2", "n9")


@pytest.mark.parametrize(
    "marker",
    [
        pytest.param(Marker("", cluster_id=0, member_id=0, name=""), id="was ready"),
        pytest.param(None, id="is starting"),
    ],
)
@pytest.mark.parametrize("own_log", [True, False])
def test_a_learner_without_identity_gets_it_only_from_its_own_log(tmp_path: Path, marker, own_log) -> None:
    """n4 lacks its identity file, which holds its IDs. The plan writes it only if n4's log has the ID of that learner."""
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    addition = plan(desired, world.observe(), ["n4"])
    run(replace(addition, stages=addition.stages[:3]), world)  # install, add as a learner, start
    state = world.observe()
    learner = state.hosts["n4"]
    path = desired.cluster.paths.identity
    id_in_log = learner.member_id if own_log else 7  # 7: another member's log
    other_paths = {name: found for name, found in learner.paths.items() if name != path}
    without_identity = replace(
        learner, marker=marker, ids_in_log=(learner.cluster_id, id_in_log), paths=other_paths
    )
    state = replace(state, hosts={**state.hosts, "n4": without_identity})

    first_stage = plan(desired, state, ["n4"]).stages[0]

    written = [file for step in first_stage.steps for file in getattr(step, "files", ())]
    identity = Identity("demo", f"{learner.cluster_id:x}", f"{id_in_log:x}", "n4").encode()
    assert [(file.path, file.content) for file in written] == ([(path, identity)] if own_log else [])


def test_a_database_too_small_to_see_on_the_learner_is_not_reported_as_arriving(tmp_path: Path) -> None:
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    run(without_promotion(plan(desired, world.observe(), ["n4"])), world)
    state = world.observe()
    # The learner has all of the database. The file that is seen is raft's snapshot, which holds no keys.
    silent = replace(state.hosts["n4"], endpoint=None, db_file_bytes=10 << 10)
    state = replace(state, hosts={**state.hosts, "n4": silent})
    assert CatchUp("n4")(state) == "n4: etcd does not respond yet"


def test_learner_catch_up_progress_is_reported(tmp_path: Path) -> None:
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    addition = plan(desired, world.observe(), ["n4"])
    run(without_promotion(addition), world)
    state = world.observe()

    def progress_at_bytes(received_bytes: int, at: float) -> str | None:
        """Return the progress text at second `at`, when n4 has received this much of a 400 MiB database."""
        n1_endpoint = state.hosts["n1"].endpoint
        assert n1_endpoint
        hosts = {
            **state.hosts,
            "n4": replace(state.hosts["n4"], endpoint=None, db_file_bytes=received_bytes),
            "n1": replace(state.hosts["n1"], endpoint=replace(n1_endpoint, db_size=400 << 20)),
        }
        return catch_up(replace(state, hosts=hosts, taken_at=at))

    def progress_at_entries(entries: int, at: float) -> str | None:
        """Return the progress text at second `at`, when n4 has applied this many of 90000 log entries."""
        n4_endpoint = state.hosts["n4"].endpoint
        assert n4_endpoint
        endpoints = {
            name: replace(host.endpoint, raft_index=90000) if host.endpoint else None
            for name, host in state.hosts.items()
        }
        endpoints["n4"] = replace(n4_endpoint, raft_applied=entries)
        hosts = {name: replace(host, endpoint=endpoints[name]) for name, host in state.hosts.items()}
        return catch_up(replace(state, hosts=hosts, taken_at=at))

    catch_up = CatchUp("n4")  # remembers earlier calls, from which it computes the rate
    assert progress_at_bytes(0, at=9.0) == "n4: etcd does not respond yet"
    assert progress_at_bytes(20 << 20, at=10.0) == "n4 has received 20 MiB of the database's 400 MiB"
    assert progress_at_bytes(100 << 20, at=12.0) == (
        "n4 has received 100 MiB of the database's 400 MiB, 40 MiB per second, about 8 s left"
    )
    assert progress_at_bytes(400 << 20, at=20.0) == "n4 has received the database (400 MiB) and is loading it"
    assert progress_at_entries(100, at=21.0) == "n4 has applied 100 of 90000 entries"
    assert (
        progress_at_entries(40100, at=23.0)
        == "n4 has applied 40100 of 90000 entries, 20000 per second, about 2 s left"
    )
    assert catch_up(state) is None  # n4 has caught up


def test_add_is_refused_while_too_few_voters_are_healthy(tmp_path: Path) -> None:
    """One of three is down, and a cluster of four needs all three. Nothing is installed, and the error gives advice."""
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    world.stop("n3")
    with pytest.raises(
        Refused, match=r"etcd adds a member only if 3 of 3 voters are healthy \(unhealthy: n3\)"
    ):
        run(plan(desired, world.observe(), ["n4"]), world)
    assert world.machines["n4"].releases == set()


@pytest.mark.parametrize(
    ("version", "is_refused"),
    [
        ("3.4.43", True),
        ("3.5.29", True),
        ("3.5.33", False),
        ("3.6.10", True),
        ("3.6.14", False),
        ("3.7.1", False),
    ],
)
def test_older_releases_need_every_voter_healthy_to_add_a_member(
    tmp_path: Path, version: str, is_refused: bool
) -> None:
    """One of five is down: four are a majority of six, which is enough since 3.5.30 and 3.6.11."""
    desired, world = growing_cluster(tmp_path, start=5, end=6)
    world.stop("n5")
    state = world.observe()
    hosts = {
        name: replace(host, endpoint=replace(host.endpoint, version=version)) if host.endpoint else host
        for name, host in state.hosts.items()
    }
    (install, *_) = plan(desired, state, ["n6"]).stages
    assert install.gate
    assert bool(install.gate(replace(state, hosts=hosts))) == is_refused


def test_unreachable_new_node_is_reported_as_left_out(tmp_path: Path) -> None:
    desired, world = growing_cluster(tmp_path, start=3, end=5)
    state = world.observe()
    gone = {"n3": "n3: timed out", "n5": "n5: no route to host"}
    lost = replace(state, hosts={n: h for n, h in state.hosts.items() if n not in gone}, unreachable=gone)
    addition = with_unreachable(plan(desired, lost, missing_nodes(desired, lost)), desired.cluster, lost)
    assert addition.left_out == ("n5",)
    assert addition.incomplete
    assert "n5 is left out: n5: no route to host" in addition.note_texts


def test_add_is_refused_while_a_member_has_no_valid_peer_url(tmp_path: Path) -> None:
    """A joining member gets all peer URLs, and etcd compares them. So the invalid member must be removed first."""
    desired, world = growing_cluster(tmp_path, start=3, end=4)
    state = world.observe()
    invalid = replace(state.members[0], id=0xBAD, name="bad", peer_urls=(), has_invalid_peer_url=True)
    hosts = {
        name: replace(host, members=(*host.members, invalid)) if host.members else host
        for name, host in state.hosts.items()
    }
    first = plan(desired, replace(state, hosts=hosts), ["n4"]).stages[0]
    assert first.gate
    assert first.gate(state) is None
    assert "`remove-node --name bad` before you add n4" in (first.gate(replace(state, hosts=hosts)) or "")
