"""NOSPACE is disarmed only after space is freed, and CORRUPT only once all data is equal. A kill does no harm.

The simulated cluster is `demo`, and n1 is its leader. "nobody to ask" means that a plan needs the cluster's name, which
`confirm` gives. A database's `holds` is a text that stands for its data, and `world.done` lists the steps that ran.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.upkeep.alarms import alarms
from etcdctl_remote.features.upkeep.defrag_steps import DefragLimits, DefragState
from etcdctl_remote.features.upkeep.resolve_alarms import (
    find_alarm_case,
    plan,
    refuse_missing_voters,
    resolve,
)
from etcdctl_remote.plan.quorum_view import quorum_view
from etcdctl_remote.plan.step import Plan
from tests.simulation.cluster import Crash, World
from tests.simulation.consent import unattended_consent
from tests.simulation.databases import add_databases, database_session
from tests.simulation.deployment import Deployment, DeploymentFactory
from tests.simulation.parts.databases import Database

STEP_ORDER = ["Compact", "Defragment", "MoveLeader", "DisarmAlarms", "ProveWrites"]
WHOLE_CLUSTER = 0
"""The member ID of an alarm that names no member."""


def fill_databases(deployment: Deployment, keys: int = 500) -> World:
    """Fill the databases with history to 2050 MiB, just over the quota of 2048, and raise NOSPACE. `keys` is in MiB."""
    world = add_databases(
        deployment,
        **{name: Database(file=2050, keys=keys, history=2050 - keys) for name in deployment.world.machines},
    )
    world.databases.alarms = [(world.databases.id("n1"), "NOSPACE")]
    return world


def run_resolve(deployment: Deployment, confirm: str = "", *, owner: str = "", **flags) -> Plan:
    """Run `alarms.resolve`. `owner` is the value of `compact_rev_key`, which a kube-apiserver writes."""
    return resolve(
        database_session(deployment, owner),
        unattended_consent(deployment.shown, confirm=confirm, **flags),
    )


def assert_space_freed(world: World) -> None:
    """Assert that no alarm is left, and that each file has shrunk to its 500 MiB of keys."""
    assert world.databases.alarms == []
    assert {each.file for each in world.databases.by_node.values()} == {500}


def step_kinds(resolution: Plan) -> list[str]:
    """Return the class names of the plan's steps, each once, in the order of their first use."""
    return list(dict.fromkeys(type(step).__name__ for step in resolution.steps))


@pytest.mark.parametrize("size", [1, 3, 5])
def test_a_full_database_takes_writes_again(make_deployment: DeploymentFactory, size: int) -> None:
    deployment = make_deployment(size)
    world = fill_databases(deployment)
    resolution = run_resolve(deployment, confirm="demo")
    assert step_kinds(resolution) == [kind for kind in STEP_ORDER if size > 1 or kind != "MoveLeader"]
    assert any("must list their keys again" in note for note in resolution.note_texts)
    assert_space_freed(world)
    assert world.fewest_serving == size - 1  # the fewest members that served at any time
    assert run_resolve(deployment).note_texts == (
        "no alarm is active; to check that the members hold the same data, run `compare`",
    )


@pytest.mark.slow
def test_resolve_killed_after_any_step_is_finished_by_a_rerun(make_deployment: DeploymentFactory) -> None:
    # Three compactions, three defragmentations with one transfer of the leadership, the disarm, three test writes.
    steps = 3 + 4 + 1 + 3
    for kill_step in range(steps):
        deployment = make_deployment()
        world = fill_databases(deployment)
        world.steps_until_kill = kill_step
        with pytest.raises(Crash):
            run_resolve(deployment)
        world.steps_until_kill = None
        all_shrunk = all(each.file == 500 for each in world.databases.by_node.values())
        rest = run_resolve(deployment)
        if all_shrunk:
            assert step_kinds(rest) in (["DisarmAlarms", "ProveWrites"], [])
        assert_space_freed(world)


def test_cluster_used_by_kube_apiserver_is_a_danger(make_deployment: DeploymentFactory) -> None:
    """Its clients have to list their keys again, so --yes is not enough."""
    deployment = make_deployment()
    world = fill_databases(deployment)
    with pytest.raises(Refused, match="--allow apiserver"):
        run_resolve(deployment, confirm="demo", owner="850")
    assert world.databases.alarms
    assert any(
        "a kube-apiserver uses this cluster" in note
        for note in run_resolve(deployment, confirm="demo", allow="apiserver", owner="850").note_texts
    )
    assert world.databases.alarms == []


def test_alarm_stays_if_the_keys_alone_fill_the_quota(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = fill_databases(deployment, keys=2049)
    with pytest.raises(Failed, match="the keys fill the whole quota") as caught:
        run_resolve(deployment)
    # The run stops after the first defragmentation, that of n2, which has freed only 1 MiB.
    assert caught.value.hosts == {"n2": "2 GiB of 2 GiB"}
    assert "raise `settings.quota-backend-bytes`, and run `deploy`" in caught.value.hint
    assert world.databases.alarms
    assert {name: each.file for name, each in world.databases.by_node.items()} == {
        "n1": 2050,
        "n2": 2049,
        "n3": 2050,
    }

    # The operator deletes keys.
    for each in world.databases.by_node.values():
        each.keys = 10
    run_resolve(deployment)
    assert world.databases.alarms == []


def test_alarm_is_disarmed_without_compaction_if_there_is_room_again(
    make_deployment: DeploymentFactory,
) -> None:
    deployment = make_deployment()
    world = fill_databases(deployment)
    for each in world.databases.by_node.values():
        each.file = 300
    assert step_kinds(run_resolve(deployment)) == ["DisarmAlarms", "ProveWrites"]
    assert world.databases.by_node["n1"].history


def test_corrupt_alarm_is_disarmed_if_all_members_hold_the_same_data(
    make_deployment: DeploymentFactory,
) -> None:
    """A false alarm, or one of a member that was replaced."""
    deployment = make_deployment()
    world = add_databases(deployment)
    for accused in (WHOLE_CLUSTER, 77, world.databases.id("n2")):  # 77 is a former member
        world.databases.alarms = [(accused, "CORRUPT")]
        resolution = run_resolve(deployment)
        assert (step_kinds(resolution), world.databases.alarms) == (["DisarmAlarms", "ProveWrites"], [])
    assert "n1, n2, n3 hold the same data at revision 1000" in deployment.messages


def test_member_with_different_data_is_named_and_the_alarm_stays(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_databases(deployment)
    world.databases.by_node["n3"].holds = "something else"
    world.databases.alarms = [(world.databases.id("n3"), "CORRUPT")]
    with pytest.raises(Refused, match="hold different data; no alarm was disarmed") as caught:
        run_resolve(deployment)
    assert caught.value.hint.startswith("run `replace-node --name n3`")
    assert len(caught.value.hosts) == 3
    assert (world.databases.alarms, world.done) == ([(world.databases.id("n3"), "CORRUPT")], [])


def test_cluster_wide_corrupt_alarm_is_assigned_to_the_differing_member(
    make_deployment: DeploymentFactory,
) -> None:
    deployment = make_deployment(size=5)
    world = add_databases(deployment)
    world.databases.by_node["n3"].holds = "something else"
    world.databases.by_node["n4"].holds = "or that"
    world.databases.alarms = [(WHOLE_CLUSTER, "CORRUPT")]
    with pytest.raises(Refused) as caught:
        run_resolve(deployment, dry_run=True)
    assert caught.value.hint.startswith(
        "without --dry-run, this task first reports the member with the wrong data"
    )
    assert world.databases.alarms == [(WHOLE_CLUSTER, "CORRUPT")]

    with pytest.raises(Refused, match="no alarm was disarmed") as caught:
        run_resolve(deployment)
    assert caught.value.hint.startswith(
        "run `replace-node --name n3` to copy the data from the other members; then"
    )
    assert world.databases.alarms == [(WHOLE_CLUSTER, "CORRUPT"), (world.databases.id("n3"), "CORRUPT")]
    assert world.done == [("n1", "raise the alarm CORRUPT for n3, whose data differs")]
    # Now that an alarm names a member, the safety check can judge its replacement.
    assert quorum_view(world.observe({})).undecidable == ""


def test_leader_with_different_data_is_advised_for_replacement_first(
    make_deployment: DeploymentFactory,
) -> None:
    """A member that is replaced before the leader would copy the leader's wrong data."""
    deployment = make_deployment(size=5)
    world = add_databases(deployment)
    world.leader = "n4"
    world.databases.by_node["n3"].holds = "something else"
    world.databases.by_node["n4"].holds = "or that"
    world.databases.alarms = [(WHOLE_CLUSTER, "CORRUPT")]
    with pytest.raises(Refused) as caught:
        run_resolve(deployment)
    assert caught.value.hint.startswith("run `move-leader --to n1`, then `replace-node --name n4`")


def test_no_member_is_blamed_if_no_majority_agrees(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment(size=2)
    world = add_databases(deployment)
    world.databases.by_node["n2"].holds = "something else"
    world.databases.alarms = [(WHOLE_CLUSTER, "CORRUPT")]
    with pytest.raises(Refused) as caught:
        run_resolve(deployment, confirm="demo")
    assert caught.value.hint.startswith("`compare` shows")
    assert "no majority agrees (one against one: n1 against n2)" in caught.value.message
    assert world.databases.alarms == [(WHOLE_CLUSTER, "CORRUPT")]


def test_disarming_with_a_silent_member_is_a_danger(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_databases(deployment)
    world.databases.alarms = [(WHOLE_CLUSTER, "CORRUPT")]
    world.databases.by_node["n3"].holds = "something else"
    world.stop("n3")
    with pytest.raises(Refused, match="--allow not-compared"):
        run_resolve(deployment, confirm="demo")
    assert any(
        "n3 did not respond and could not be compared" in note for note in deployment.shown[-1].note_texts
    )
    assert world.databases.alarms
    assert any(
        "`replace-node --name n3`" in note
        for note in run_resolve(deployment, confirm="demo", allow="not-compared").note_texts
    )
    assert world.databases.alarms == []


def test_corrupt_alarm_of_a_silent_member_is_not_disarmed(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_databases(deployment)
    world.databases.alarms = [(world.databases.id("n3"), "CORRUPT")]
    world.stop("n3")
    with pytest.raises(Refused, match="n3 raised the alarm CORRUPT and does not respond") as caught:
        run_resolve(deployment, confirm="demo")
    assert "`replace-node --name n3`" in caught.value.hint


def test_nospace_is_not_resolved_while_a_member_does_not_respond(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = fill_databases(deployment)
    world.stop("n3")
    with pytest.raises(Refused, match="n3 does not respond") as caught:
        run_resolve(deployment, confirm="demo")
    assert caught.value.hint == "run `start`; then run `alarms.resolve`"

    # n3's host is unreachable too.
    state = world.observe({})
    hosts_without_n3 = {name: host for name, host in state.hosts.items() if name != "n3"}
    gone = replace(state, hosts=hosts_without_n3, unreachable={"n3": "late"})
    defrag_state = DefragState(gone, {}, DefragLimits(()))
    with pytest.raises(Refused, match="n3 does not respond") as caught:
        refuse_missing_voters(
            deployment.cluster,
            gone,
            plan(deployment.cluster, defrag_state, find_alarm_case(deployment.cluster, gone)),
        )
    assert caught.value.hint.endswith("`remove-node --name n3`); then run `alarms.resolve`")
    assert (world.databases.alarms, world.done) == ([(world.databases.id("n1"), "NOSPACE")], [])


def test_corrupt_alarm_is_resolved_before_nospace(make_deployment: DeploymentFactory) -> None:
    """etcd does not compact during a CORRUPT alarm, so that alarm must go before any space can be freed."""
    deployment = make_deployment()
    world = fill_databases(deployment)
    world.databases.alarms.append((WHOLE_CLUSTER, "CORRUPT"))
    resolution = run_resolve(deployment)
    assert step_kinds(resolution)[0] == "DisarmAlarms"
    assert (world.databases.alarms, world.databases.by_node["n1"].file) == ([], 500)


def test_alarms_are_listed_by_member_with_advice(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_databases(deployment)
    world.databases.alarms = [
        (world.databases.id("n2"), "NOSPACE"),
        (WHOLE_CLUSTER, "CORRUPT"),
        (0xFF, "CORRUPT"),
    ]
    report = alarms(database_session(deployment))
    assert [(each.kind, each.who) for each in report.active] == [
        ("NOSPACE", "n2"),
        ("CORRUPT", "the cluster"),
        ("CORRUPT", "member ff"),
    ]
    assert all("`alarms.resolve`" in str(each.fix) for each in report.active)
    world.stop_all()
    assert not alarms(database_session(deployment)).known
