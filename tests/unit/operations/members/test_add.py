"""The planner of add-node, in a world whose member list changes."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.engine.rollout import planner
from etcdctl_remote.engine.rollout.checks.safety import refuse_unfit_hosts
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.operations.members import arguments
from etcdctl_remote.operations.members.add import missing, plan, with_unreachable
from etcdctl_remote.operations.members.join import CatchUp
from etcdctl_remote.operations.members.new_hosts import refuse_unfit_nodes
from etcdctl_remote.plan.steps.node import RestartEtcd, StopEtcd
from tests.simulation.builders import INVENTORY, desired_cluster
from tests.simulation.cluster import Crash, run
from tests.simulation.membership import MemberEntry, MembershipWorld, growing_cluster, membership_world
from tests.unit.operations.members.replacement_plans import plan_replacement


def add(want: DesiredState, world: MembershipWorld) -> None:
    """Add all that are missing, as one run does."""
    now = world.observe()
    refuse_unfit_hosts(want, now, missing(want, now))
    run(plan(want, now, missing(want, now)), world)


def settled(want: DesiredState, world: MembershipWorld) -> None:
    """Assert that nothing is left to do: all vote and serve, and a deploy finds everything as wanted."""
    now = world.observe()
    assert not plan(want, now, missing(want, now))
    assert not planner.plan(want, now)
    assert len(world.voters()) == len(want.cluster.nodes) == len(world.roster)
    assert all(machine.log == world.acknowledged for machine in world.machines.values())


@pytest.mark.parametrize(("start", "end"), [(1, 2), (1, 3), (3, 5), (2, 3)])
def test_nodes_become_members_one_after_the_other(tmp_path: Path, start: int, end: int) -> None:
    want, world = growing_cluster(tmp_path, start, end)
    before = {name: machine.starts for name, machine in world.machines.items() if machine.running}
    todo = plan(want, world.observe(), [f"n{i}" for i in range(start + 1, end + 1)])
    assert not any(isinstance(s, RestartEtcd | StopEtcd) for stage in todo.stages for s in stage.steps)
    run(todo, world)
    settled(want, world)
    assert world.most_learners == 1
    assert {name: world.machines[name].starts for name in before} == before


@pytest.mark.long
@pytest.mark.parametrize(("start", "end"), [(1, 3), (3, 5)])
def test_killed_after_each_step_a_second_run_finishes(tmp_path: Path, start: int, end: int) -> None:
    want, world = growing_cluster(tmp_path, start, end)
    total = plan(want, world.observe(), missing(want, world.observe())).changes
    for cut in range(total):
        world = membership_world(desired_cluster(tmp_path, start), [want])
        world.budget = cut
        with pytest.raises(Crash):
            add(want, world)
        world.budget = None
        world.write("between")
        add(want, world)
        settled(want, world)


@pytest.mark.parametrize("running", [False, True], ids=["between two tries", "in a try"])
def test_add_finishes_on_a_host_rebooted_before_it_became_a_member(tmp_path: Path, running: bool) -> None:
    """Its unit is enabled, so systemd keeps starting etcd, which exits because it is no member yet."""
    want, world = growing_cluster(tmp_path, 3, 4)
    todo = plan(want, world.observe(), ["n4"])
    run(replace(todo, stages=todo.stages[:1]), world)
    machine = world.machines["n4"]
    machine.stuck = True
    machine.looping = True
    machine.running = running
    add(want, world)
    settled(want, world)


def test_a_voter_that_was_added_by_hand_is_started(tmp_path: Path) -> None:
    """Without `--learner` it is a voter at once, so no promotion is needed."""
    want, world = growing_cluster(tmp_path, 3, 4)
    world.roster[0x77] = MemberEntry(0x77, "", want.cluster.peer_url(want.cluster.node("n4")), started=False)
    todo = plan(want, world.observe(), ["n4"])
    assert not any(stage.title.startswith(("Add", "Promote")) for stage in todo.stages)
    run(todo, world)
    settled(want, world)


def test_an_added_member_that_lost_its_data_is_replaced(tmp_path: Path) -> None:
    want, world = growing_cluster(tmp_path, 3, 4)
    todo = plan(want, world.observe(), ["n4"])
    run(
        replace(todo, stages=tuple(s for s in todo.stages if not s.title.startswith(("Promote", "Write")))),
        world,
    )
    former = world.who["n4"]
    world.stop("n4")
    world.machines["n4"].log = None
    with pytest.raises(Refused) as caught:
        add(want, world)
    assert "`replace-node --name n4`" in caught.value.hosts["n4"]
    run(plan_replacement(want, world.observe(), "n4", ""), world)
    settled(want, world)
    assert former not in world.roster
    assert world.who["n4"] != former


def test_deploy_refuses_new_nodes_and_advises_add_node(tmp_path: Path) -> None:
    want, world = growing_cluster(tmp_path, 3, 5)
    with pytest.raises(Refused) as caught:
        planner.plan(want, world.observe())
    assert "`add-node --name n4`" in caught.value.hosts["n4"]
    add(want, world)
    turned = replace(want, cluster=replace(want.cluster, nodes=want.cluster.nodes[::-1]))
    assert not planner.plan(turned, world.observe())


def test_host_with_existing_data_cannot_be_added(tmp_path: Path) -> None:
    want, world = growing_cluster(tmp_path, 3, 4)
    add(want, world)
    del world.roster[world.who["n4"]]
    world.stop("n4")
    with pytest.raises(Refused) as caught:
        refuse_unfit_hosts(want, world.observe(), ["n4"])
    assert "`replace-node --name n4`" in caught.value.hosts["n4"]


def test_the_address_of_another_member_is_refused(tmp_path: Path) -> None:
    """etcd would refuse a second member at that address, but only after the installation."""
    want, world = growing_cluster(tmp_path, 3, 4)
    id = 0x77
    world.roster[id] = MemberEntry(id, "old", want.cluster.peer_url(want.cluster.node("n4")))
    with pytest.raises(Refused, match=r"is the address of member 77 \(old\)"):
        refuse_unfit_nodes(want, world.observe(), ["n4"])


def test_add_stops_if_data_appears_on_the_host_after_planning(tmp_path: Path) -> None:
    want, world = growing_cluster(tmp_path, 3, 4)
    todo = plan(want, world.observe(), ["n4"])
    world.machines["n4"].log = ["somebody's"]
    with pytest.raises(Refused, match="its data directory must be empty"):
        run(todo, world)
    assert len(world.roster) == 3


def test_add_is_refused_while_another_learner_exists(tmp_path: Path) -> None:
    """etcd allows one learner at a time."""
    want, world = growing_cluster(tmp_path, 3, 4)
    world.roster[0x99] = MemberEntry(0x99, "", "https://10.9.9.9:2380", learner=True, started=False)
    with pytest.raises(Refused, match=r"99 is a learner, .*: run `remove-node --name 99` before you add n4"):
        add(want, world)
    assert len(world.roster) == 4


def test_unknown_names_change_nothing(tmp_path: Path) -> None:
    path = tmp_path / "inventory.yaml"
    path.write_text(INVENTORY.format(nodes="n2: 10.0.0.2", settings=""))
    with pytest.raises(UsageError, match=r"n9: not in inventory\.yaml; nothing was changed"):
        arguments.refuse_unknown_names(path, "n2", "n9")


@pytest.mark.parametrize("marker", [Marker("", 0, 0, ""), None], ids=["was ready", "is starting"])
@pytest.mark.parametrize("own_log", [True, False])
def test_a_learner_without_identity_gets_it_only_from_its_own_log(tmp_path: Path, marker, own_log) -> None:
    want, world = growing_cluster(tmp_path, 3, 4)
    todo = plan(want, world.observe(), ["n4"])
    run(replace(todo, stages=todo.stages[:3]), world)
    now = world.observe()
    fourth = now.hosts["n4"]
    path = want.cluster.paths.identity
    ids = fourth.cluster_id, fourth.member_id if own_log else 7
    others = {name: state for name, state in fourth.paths.items() if name != path}
    now = replace(
        now, hosts={**now.hosts, "n4": replace(fourth, marker=marker, written_by=ids, paths=others)}
    )
    written = [
        file for step in plan(want, now, ["n4"]).stages[0].steps for file in getattr(step, "files", ())
    ]
    identity = Identity("demo", f"{ids[0]:x}", f"{ids[1]:x}", "n4").encode()
    assert [(file.path, file.content) for file in written] == ([(path, identity)] if own_log else [])


def test_learner_catch_up_progress_is_reported(tmp_path: Path) -> None:
    want, world = growing_cluster(tmp_path, 3, 4)
    todo = plan(want, world.observe(), ["n4"])
    run(
        replace(todo, stages=tuple(s for s in todo.stages if not s.title.startswith(("Promote", "Write")))),
        world,
    )
    now = world.observe()

    def seen(there: int, at: float) -> str | None:
        ahead = now.hosts["n1"].endpoint
        assert ahead
        hosts = {
            **now.hosts,
            "n4": replace(now.hosts["n4"], endpoint=None, received=there),
            "n1": replace(now.hosts["n1"], endpoint=replace(ahead, db_size=400 << 20)),
        }
        return catching(replace(now, hosts=hosts, taken_at=at))

    def applied(entries: int, at: float) -> str | None:
        near = now.hosts["n4"].endpoint
        assert near
        ends = {name: host.endpoint for name, host in now.hosts.items()}
        endpoints = {name: end and replace(end, raft_index=90000) for name, end in ends.items()}
        endpoints["n4"] = replace(near, raft_applied=entries)
        hosts = {name: replace(host, endpoint=endpoints[name]) for name, host in now.hosts.items()}
        return catching(replace(now, hosts=hosts, taken_at=at))

    catching = CatchUp("n4")
    assert seen(0, 9.0) == "n4: etcd does not respond yet"
    assert seen(20 << 20, 10.0) == "n4 has received 20 MiB of the database's 400 MiB"
    assert seen(100 << 20, 12.0) == (
        "n4 has received 100 MiB of the database's 400 MiB, 40 MiB per second, about 8 s left"
    )
    assert seen(400 << 20, 20.0) == "n4 has received the database (400 MiB) and is loading it"
    assert applied(100, 21.0) == "n4 has applied 100 of 90000 entries"
    assert applied(40100, 23.0) == "n4 has applied 40100 of 90000 entries, 20000 per second, about 2 s left"
    assert catching(now) is None


def test_add_is_refused_while_too_few_voters_are_healthy(tmp_path: Path) -> None:
    """One of three is down, and a cluster of four needs all three. Nothing is installed, and the error gives advice."""
    want, world = growing_cluster(tmp_path, 3, 4)
    world.stop("n3")
    with pytest.raises(
        Refused, match=r"etcd adds a member only if 3 of 3 voters are healthy \(unhealthy: n3\)"
    ):
        run(plan(want, world.observe(), ["n4"]), world)
    assert world.machines["n4"].releases == set()


@pytest.mark.parametrize(
    ("version", "refused"),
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
    tmp_path: Path, version: str, refused: bool
) -> None:
    """One of five is down: four are a majority of six, which is enough since 3.5.30 and 3.6.11."""
    want, world = growing_cluster(tmp_path, 5, 6)
    world.stop("n5")
    now = world.observe()
    hosts = {
        name: replace(host, endpoint=replace(host.endpoint, version=version)) if host.endpoint else host
        for name, host in now.hosts.items()
    }
    (install, *_) = plan(want, now, ["n6"]).stages
    assert install.gate
    assert bool(install.gate(replace(now, hosts=hosts))) == refused


def test_unreachable_new_node_is_reported_as_left_out(tmp_path: Path) -> None:
    want, world = growing_cluster(tmp_path, 3, 5)
    now = world.observe()
    gone = {"n3": "n3: timed out", "n5": "n5: no route to host"}
    lost = replace(now, hosts={n: h for n, h in now.hosts.items() if n not in gone}, unreachable=gone)
    todo = with_unreachable(plan(want, lost, missing(want, lost)), want.cluster, lost)
    assert (todo.left_out, todo.incomplete) == (("n5",), True)
    assert "n5 is left out: n5: no route to host" in todo.notes


def test_add_is_refused_while_a_member_has_no_valid_peer_url(tmp_path: Path) -> None:
    """A joining member gets all peer URLs, and etcd compares them. So the invalid member must be removed first."""
    want, world = growing_cluster(tmp_path, 3, 4)
    now = world.observe()
    odd = replace(now.members[0], id=0xBAD, name="bad", peer_urls=(), odd=True)
    hosts = {
        name: replace(host, members=(*host.members, odd)) if host.members else host
        for name, host in now.hosts.items()
    }
    first = plan(want, replace(now, hosts=hosts), ["n4"]).stages[0]
    assert first.gate
    assert first.gate(now) is None
    assert "`remove-node --name bad` before you add n4" in (first.gate(replace(now, hosts=hosts)) or "")
