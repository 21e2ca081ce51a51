"""Defragmentation: which members need it, in which order, within which budget, and what an interruption leaves.

All sizes of a simulated `Database` are in MiB: `file` is the whole file, and `keys` what remains after a defragmentation.
A member that is given none has a file of 1 MiB. The leader is n1. The *budget* is how many seconds a member may be
unavailable. `confirm="demo"` gives the cluster's name, which a risky plan needs. An empty plan is false.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.features.upkeep.defrag import Thresholds, defrag
from etcdctl_remote.features.upkeep.defrag_steps import DefragLimits, observe_databases, steps
from etcdctl_remote.features.upkeep.steps.upkeep import Defragment, RemoveCopies
from etcdctl_remote.observed.state import Data
from etcdctl_remote.plan.step import Plan
from tests.simulation.cluster import Crash, World
from tests.simulation.consent import unattended_consent
from tests.simulation.databases import add_databases, database_session
from tests.simulation.deployment import Deployment, DeploymentFactory
from tests.simulation.parts.databases import Database


def sparse_database(**fields: int) -> Database:
    """Return a database of which three quarters are free."""
    return Database(**{"file": 400, "keys": 100, **fields})  # type: ignore[arg-type]


def run_defrag(
    deployment: Deployment, *nodes: str, budget: float = 10, confirm: str = "", dry_run: bool = False
) -> Plan:
    consent = unattended_consent(deployment.shown, confirm=confirm, dry_run=dry_run)
    return defrag(database_session(deployment), consent, Thresholds(), budget, nodes)


def defrag_order(plan: Plan) -> list[str]:
    return [step.host for step in plan.steps if isinstance(step, Defragment)]


def file_sizes(world: World) -> dict[str, int]:
    return {name: database.file for name, database in world.databases.by_node.items()}


@pytest.mark.parametrize("size", [1, 2, 3, 5])
def test_every_member_is_defragmented_and_the_leader_last(
    make_deployment: DeploymentFactory, size: int
) -> None:
    deployment = make_deployment(size)
    world = add_databases(deployment, **{f"n{n}": sparse_database() for n in range(1, size + 1)})
    leader = world.leader
    plan = run_defrag(deployment, confirm="demo")
    assert defrag_order(plan)[-1] == leader
    assert set(file_sizes(world).values()) == {100}
    assert world.fewest_serving == size - 1  # the fewest members that served at any time
    # `leading` lists the members that were defragmented as the leader. Only a single member cannot hand over first.
    assert world.databases.leading == (["n1"] if size == 1 else [])
    assert "n1: 400 MiB → 100 MiB; unavailable for 1.0 s" in deployment.messages
    assert not run_defrag(deployment)


@pytest.mark.parametrize(
    ("version", "sync"),
    [("3.5.16+dfsg", True), ("3.6.17", True), ("3.6.18", False), ("3.7.4", True), ("3.7.5", False)],
)
def test_the_directory_is_synced_where_etcd_does_not(
    make_deployment: DeploymentFactory, version: str, sync: bool
) -> None:
    """etcd syncs the directory after a defragmentation only since 3.6.18 and 3.7.5."""
    deployment = make_deployment(size=3)
    world = add_databases(deployment, n1=sparse_database(), n2=sparse_database(), n3=sparse_database())
    world.databases.version = version
    assert [step.sync for step in steps(run_defrag(deployment, dry_run=True))] == [sync] * 3


def test_only_members_with_enough_free_pages_are_defragmented(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment(size=5)
    world = add_databases(
        deployment,
        n1=Database(file=90, keys=10),  # the file is too small
        n2=Database(file=1000, keys=600),  # only 40 % is free
        n3=sparse_database(),
        n4=Database(file=1700, keys=1500),  # only its free pages make it nearly full
        n5=Database(file=2000, keys=1800),  # nearly full even without its free pages
    )
    world.databases.quota = 2048
    plan = run_defrag(deployment, budget=60)
    assert defrag_order(plan) == ["n3", "n4"]
    assert (
        "n1: 90 MiB, 88 % of it free: not worth defragmenting (needs at least 100 MiB and 45 % free)"
        in plan.note_texts
    )
    assert file_sizes(world) == {"n1": 90, "n2": 1000, "n3": 100, "n4": 1500, "n5": 2000}


def test_only_the_named_members_are_defragmented(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    add_databases(deployment, n1=sparse_database(), n2=sparse_database())
    # n1 is not named, and n3 has nothing to free.
    assert defrag_order(run_defrag(deployment, "n2", "n3")) == ["n2"]


def test_member_whose_data_was_removed_is_refused(make_deployment: DeploymentFactory) -> None:
    """It serves only from its open files, and has no directory for a copy. It must be replaced instead."""
    deployment = make_deployment()
    world = add_databases(deployment, n1=sparse_database(), n2=sparse_database())
    session = database_session(deployment)
    state = world.observe()
    state = replace(state, hosts={**state.hosts, "n2": replace(state.hosts["n2"], data=Data.ABSENT)})
    with pytest.raises(Refused, match="the data of n2 was removed while etcd was running") as caught:
        observe_databases(session, state, ["n1", "n2"], DefragLimits(()))
    assert (
        "/var/lib/etcd does not exist. Do not restart it: it will not come back" in caught.value.hosts["n2"]
    )
    assert "`replace-node --name n2`" in caught.value.hint
    assert list(observe_databases(session, state, ["n1"], DefragLimits(())).copies) == ["n1"]


def test_estimate_above_the_budget_is_refused_before_any_change(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_databases(deployment, n1=sparse_database(), n2=sparse_database(file=2000, keys=900))
    with pytest.raises(Refused, match="longer than the allowed 10 s") as caught:
        run_defrag(deployment)
    assert caught.value.hosts == {"n2": "900 MiB to copy: up to 25 s"}
    assert "an assumed 40 MB a second" in caught.value.hint
    assert "`defrag --budget 25`" in caught.value.hint
    assert file_sizes(world) == {"n1": 400, "n2": 2000, "n3": 1}


def test_slow_first_member_stops_the_run_before_the_next(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_databases(deployment, n1=sparse_database(), n2=sparse_database(), n3=sparse_database())
    world.databases.speed = 5.0  # MiB a second
    with pytest.raises(Refused, match="longer than the allowed 10 s") as caught:
        run_defrag(deployment)
    assert "the last run on n2 (20 s for 100 MiB), times 1.5" in caught.value.hint
    assert file_sizes(world) == {"n1": 400, "n2": 100, "n3": 400}

    # The next run remembers that speed.
    with pytest.raises(Refused, match="longer than the allowed 10 s"):
        run_defrag(deployment)
    run_defrag(deployment, budget=40)
    assert set(file_sizes(world).values()) == {100}


def test_defrag_killed_after_any_step_is_finished_by_a_rerun(make_deployment: DeploymentFactory) -> None:
    step_count = 4  # three members, and one transfer of the leadership
    for kill_step in range(step_count):
        deployment = make_deployment()
        world = add_databases(deployment, n1=sparse_database(), n2=sparse_database(), n3=sparse_database())
        world.steps_until_kill = kill_step
        with pytest.raises(Crash):
            run_defrag(deployment)
        world.steps_until_kill = None
        remaining = [name for name, size in file_sizes(world).items() if size == 400]
        assert sorted(defrag_order(run_defrag(deployment))) == remaining
        assert set(file_sizes(world).values()) == {100}


def test_defrag_is_refused_if_it_would_cost_the_quorum(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_databases(deployment, n1=sparse_database(), n2=sparse_database(), n3=sparse_database())
    world.stop("n3")
    with pytest.raises(
        Refused, match="without n2, only 1 of 3 voters would be available, but a quorum needs 2"
    ):
        run_defrag(deployment)
    assert file_sizes(world) == {"n1": 400, "n2": 400, "n3": 400}


def test_defrag_is_refused_without_disk_space_for_the_copy(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    # `room` is the free disk space, and `left` is what an interrupted defragmentation has left, both in MiB.
    world = add_databases(deployment, n1=sparse_database(room=100), n2=sparse_database(room=120, left=300))
    with pytest.raises(
        Refused, match="has 100 MiB free, but the database copy and the log need up to 164 MiB"
    ):
        run_defrag(deployment)
    assert file_sizes(world)["n2"] == 400

    # n2 has room once its leftover copies are removed.
    plan = run_defrag(deployment, "n2")
    assert [type(step) for step in plan.steps] == [RemoveCopies, Defragment]
    assert world.databases.by_node["n2"].left == 0


def test_leftover_copies_are_removed_even_without_a_defrag(
    make_deployment: DeploymentFactory,
) -> None:
    """etcd 3.7 never removes them."""
    deployment = make_deployment()
    world = add_databases(deployment, n2=Database(file=5, keys=5, left=800))  # 800 MiB of leftover copies
    plan = run_defrag(deployment)
    assert [str(step) for step in plan.stages[0].steps] == [
        "remove the files left by an interrupted defragmentation (800 MiB)"
    ]
    assert world.databases.by_node["n2"].left == 0
    assert not run_defrag(deployment)


def test_releases_with_the_defrag_inconsistency_bug_are_refused(make_deployment: DeploymentFactory) -> None:
    """A member of 3.5.0 to 3.5.5 that is killed during a defragmentation may lose its position in the log."""
    deployment = make_deployment()
    world = add_databases(deployment, n1=sparse_database())
    world.databases.version = "3.5.5"
    with pytest.raises(Refused, match="#14685"):
        run_defrag(deployment)
    world.databases.version = "3.5.6"
    assert defrag_order(run_defrag(deployment)) == ["n1"]


@pytest.mark.parametrize("suffix", ["+dfsg", "-rc.1", "-1+deb12u1"])
def test_vendor_suffix_in_the_version_is_ignored_for_the_release_check(
    make_deployment: DeploymentFactory, suffix: str
) -> None:
    deployment = make_deployment()
    world = add_databases(deployment, n1=sparse_database())
    world.databases.version = f"3.5.5{suffix}"
    with pytest.raises(Refused, match="#14685") as caught:
        run_defrag(deployment)
    assert caught.value.hosts["n1"] == f"etcd 3.5.5{suffix}"
    world.databases.version = f"3.5.16{suffix}"
    assert defrag_order(run_defrag(deployment, dry_run=True)) == ["n1"]
    world.databases.version = ""  # an unknown version is not refused
    assert defrag_order(run_defrag(deployment)) == ["n1"]


def test_a_dry_run_touches_nothing(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_databases(deployment, n1=sparse_database(), n2=sparse_database(left=7))
    plan = run_defrag(deployment, dry_run=True)
    assert defrag_order(plan) == ["n2", "n1"]
    assert file_sizes(world)["n1"] == 400
    assert world.databases.by_node["n2"].left == 7  # its leftover copies are still there


def test_unhealthy_member_is_skipped_and_reported(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment(size=5)
    world = add_databases(deployment, n2=sparse_database(), n4=sparse_database())
    world.stop("n4")
    plan = run_defrag(deployment, confirm="demo")
    assert (defrag_order(plan), plan.left_out) == (["n2"], ("n4",))
    assert plan.incomplete
    assert "n4 is skipped: etcd is inactive (dead, success)" in plan.note_texts
