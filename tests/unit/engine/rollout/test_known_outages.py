"""Known outages that other tools caused while they changed a running etcd, and what prevents each one here.

Each story runs twice. With the gates, it is refused before harm is done. With all gates and waits disabled, it ends in
the harm of the real incident. So these tests would fail if the code bypassed the gate.

| row | incident | what prevents it | the harm otherwise |
|--|--|--|--|
| 1 | k0sctl#1148 | the gate: one restart at a time, and only after the previous member serves | no leader |
| 2 | kubespray#11645 | the gate; also, `add-node` plans no restart at all | no leader |
| 3 | cluster-etcd-operator#1663 | the gate: a host that is shutting down does not count as available | no leader |
| 4 | cluster-etcd-operator#872 | the executor: it refuses a disturbing step without the gate | no leader |
| 5 | k3s#11231 | the gate: it counts listed members that no host runs | no leader |
| 6 | etcd#7134 | the gate: it counts voters that never started; also `--learner`, apart from the gate | no leader |
| 7 | kubeadm#3269 | the gate: only a running learner is promoted, whereas etcd checks only its log | no leader |
| 8 | k3s#12908 | the gate: no listed member's host is cleared; also the leader's handover | a voter without data |
| 9 | rancher#11093 | the same gate: the member is removed before its host is cleared | no leader, voters without data |
| 10 | kubespray#6084 | the wait after a removal, until a majority no longer lists the member | a voter without data |

The *gate* is the safety check before a step that disturbs a member, and a *permit* is a gate for one act on one member.
A *world* simulates the cluster: `roster` is its member list, and `enlist` adds a member to that list.
"""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Problem, Refused
from etcdctl_remote.features.members import add as add_node
from etcdctl_remote.features.members import promote
from etcdctl_remote.features.members import remove as remove_node
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan import execute
from etcdctl_remote.plan import permit as permits
from etcdctl_remote.plan.permit import permit
from etcdctl_remote.plan.quorum_gate import Act, Intent
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.membership import JoinAsLearner, RemoveMember
from etcdctl_remote.plan.steps.node import RestartEtcd, StopEtcd
from etcdctl_remote.remote.host import Command, Result
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import World, run
from tests.simulation.membership import membership_world
from tests.simulation.parts.membership import MemberEntry
from tests.unit.features.members.removal_plans import leaving_member
from tests.unit.features.plan_steps import plan_restart


def leaderless_steps(world: World) -> Sequence[str]:
    """Return the steps after which the cluster had no leader."""
    return world.membership.outages


def voters_without_data(world: World) -> Sequence[str]:
    """List the voters whose data was removed while they were in the member list. They can never serve again."""
    return [
        name
        for name, machine in world.machines.items()
        if world.membership.votes(name)
        and world.membership.member_id_on[name] in world.membership.ids_that_had_data
        and machine.log is None
    ]


HARMS = (leaderless_steps, voters_without_data)


@dataclass
class Story:
    """An incident: a cluster, the stages that a tool runs on it, and the text of the gate's refusal."""

    world: World
    stages: Sequence[Stage]
    refusal: str
    harm: Callable[[World], Sequence[str]] = leaderless_steps

    def replay(self) -> None:
        """Run the stages in the world."""
        run(Plan("a story", tuple(self.stages)), self.world)


def stages_without_waits(plan: Plan) -> list[Stage]:
    """Return a plan's stages without their waits, as the other tools ran them. Only the gates are then left."""
    return [replace(stage, until=None) for stage in plan.stages]


def restart_together(names: Sequence[str]) -> Stage:
    """Return one stage that restarts all these members, with a permit for each."""
    gate = permit(*(Intent(Act.RESTART, name) for name in names))
    return Stage("Restart all", tuple(map(RestartEtcd, names)), gate=gate)


def active_is_not_serving(tmp_path: Path) -> Story:
    """Row 1: the next member was stopped once systemd called the previous one active, 6 s before that served."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.membership.loads_slowly = True
    return Story(
        world,
        stages_without_waits(plan_restart(desired, world.observe(), ())),
        refusal="only 1 of 3 voters would be available",
    )


def all_in_one_batch(tmp_path: Path) -> Story:
    """Row 1: up to 30 members were restarted in parallel."""
    world = membership_world(desired_cluster(tmp_path))
    world.membership.loads_slowly = True
    return Story(world, [restart_together(["n1", "n2", "n3"])], refusal="the cluster will be unavailable")


def all_restart_for_a_new_one(tmp_path: Path) -> Story:
    """Row 2: adding a node changed `initial-cluster`, so every etcd that ran was restarted, all at once."""
    desired = desired_cluster(tmp_path, size=4)
    world = membership_world(desired_cluster(tmp_path), extra=[desired])
    world.membership.loads_slowly = True
    plan = add_node.plan(desired, world.observe(), ["n4"])
    assert not [step for step in plan.steps if isinstance(step, RestartEtcd | StopEtcd)]
    return Story(
        world,
        [*plan.stages, restart_together(["n1", "n2", "n3"])],
        refusal="only 1 of 4 voters would be available",
    )


def another_host_reboots(tmp_path: Path) -> Story:
    """Row 3: while one member restarted, somebody else rebooted another host."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    plan = plan_restart(desired, world.observe(), ("n1",))
    world.machines["n3"].halting = "a reboot is scheduled"
    return Story(world, stages_without_waits(plan), refusal="n3 is shutting down")


def restart_without_a_gate(tmp_path: Path) -> Story:
    """Row 4: one code path checked the quorum, and another restarted members without that check."""
    world = membership_world(desired_cluster(tmp_path))
    world.stop("n3")
    return Story(
        world,
        [Stage("By the way", (RestartEtcd("n1"),))],
        refusal="the plan has no safety check for 'restart n1'",
    )


def voters_outside_the_inventory(tmp_path: Path) -> Story:
    """Row 5: members that nobody runs were left out of the count."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    plan = plan_restart(desired, world.observe(), ())
    for id in (0xD1, 0xD2):
        world.membership.roster[id] = MemberEntry(id, f"old{id:x}", f"https://10.0.9.{id}:2380")
    world.settle()
    return Story(world, stages_without_waits(plan), refusal="is a voter but is not in the inventory")


def a_voter_that_never_started(tmp_path: Path) -> Story:
    """Row 6: a voter that never started counts for the quorum, so the cluster tolerates fewer failures than it seems."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    plan = plan_restart(desired, world.observe(), ())
    world.membership.enlist("https://10.0.9.1:2380", learner=False)
    return Story(world, stages_without_waits(plan), refusal="is a voter that never started")


def a_learner_that_is_gone(tmp_path: Path) -> Story:
    """Row 7: etcd checks only a learner's log, not whether it runs. After the promotion, one of two voters is dead."""
    desired, world = cluster_with_learner(tmp_path)
    plan = promote.plan(desired.cluster, world.observe(), "n2")
    step_hosts = {step.host for step in plan.steps}
    assert step_hosts == {"n1"}, "the request goes through n1, so it would succeed although n2 is down"
    world.stop("n2")
    return Story(world, stages_without_waits(plan), refusal="n2 does not respond: start it first")


def removal_lost_in_the_election(tmp_path: Path) -> Story:
    """Row 8: the leader was told to remove itself. The removal was lost in the election, but its host was cleared."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.leader = "n1"
    world.membership.loses_leaders_removal = True
    plan = plan_removal(desired, world.observe(), "n1")
    (remove,) = (stage for stage in plan.stages if isinstance(stage.steps[0], RemoveMember))
    # Skip the stages before the removal, among them the handover of the leadership.
    after = plan.stages[plan.stages.index(remove) :]
    return Story(
        world,
        stages_without_waits(replace(plan, stages=after)),
        refusal=r"n1 \(\w+\) is still in the member list",
        harm=voters_without_data,
    )


def hosts_wiped_before_removal(tmp_path: Path) -> Story:
    """Row 9: hosts were deleted before their members were removed. By then, two of three were gone."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    state = world.observe()
    # Only the stages that run on the leaving host itself. The removal, which runs on another host, is left out.
    stages = [
        stage
        for name in ("n3", "n2")
        for stage in plan_removal(desired, state, name).stages
        if all(step.host == name for step in stage.steps)
    ]
    return Story(world, stages, refusal=r"n3 \(\w+\) is still in the member list")


def removal_misses_the_member(tmp_path: Path) -> Story:
    """Row 10: the member was not found in the list, the tool ignored that, and the host was cleared."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    plan = plan_removal(desired, world.observe(), "n3")
    stages = []
    for stage in plan.stages:
        steps = [
            with_unknown_member(step) if isinstance(step, RemoveMember) else step for step in stage.steps
        ]
        stages.append(replace(stage, steps=tuple(steps)))
    return Story(world, stages, refusal=r"n3 \(\w+\) is still in the member list", harm=voters_without_data)


def with_unknown_member(step: RemoveMember) -> RemoveMember:
    """Return the step with an unknown member ID, so that it does nothing and reports no error."""
    return replace(step, member_id=0xBAD)


def plan_removal(desired: DesiredState, state: ClusterState, name: str) -> Plan:
    """The plan to remove a node."""
    return remove_node.plan(leaving_member(desired, state, name), state)


def cluster_with_learner(tmp_path: Path) -> tuple[DesiredState, World]:
    """A cluster of one, and a learner that has caught up with it."""
    desired = desired_cluster(tmp_path, size=2)
    world = membership_world(desired_cluster(tmp_path, size=1), extra=[desired])
    plan = add_node.plan(desired, world.observe(), ["n2"])
    run(replace(plan, stages=tuple(s for s in plan.stages if not s.title.startswith("Promote"))), world)
    return desired, world


ROWS: dict[int, Sequence[Callable[[Path], Story]]] = {
    1: (active_is_not_serving, all_in_one_batch),
    2: (all_restart_for_a_new_one,),
    3: (another_host_reboots,),
    4: (restart_without_a_gate,),
    5: (voters_outside_the_inventory,),
    6: (a_voter_that_never_started,),
    7: (a_learner_that_is_gone,),
    8: (removal_lost_in_the_election,),
    9: (hosts_wiped_before_removal,),
    10: (removal_misses_the_member,),
}
EVERY_STORY = pytest.mark.parametrize(
    "story",
    [
        pytest.param(story, id=f"row {row}: {story.__name__}")
        for row, stories in ROWS.items()
        for story in stories
    ],
)


def disable_gates(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable all gates and all waits."""
    # In turn: the check that every disturbing step has a gate, the gates themselves, and the waits.
    for module in (execute, permits):
        monkeypatch.setattr(module, "refuse_unpermitted", lambda plan: None)
    monkeypatch.setattr(execute.Executor, "_check", lambda self, stage, last=None: None)
    monkeypatch.setattr(execute.Executor, "_wait", lambda self, *_, all_links: self.observe(()))


@EVERY_STORY
def test_known_incident_is_stopped_before_harm_is_done(
    tmp_path: Path, story: Callable[[Path], Story]
) -> None:
    incident = story(tmp_path)
    with pytest.raises(Problem, match=incident.refusal):
        incident.replay()
    assert [harm(incident.world) for harm in HARMS] == [[], []]
    incident.world.write("after")  # fails without a quorum


@EVERY_STORY
def test_known_incident_happens_when_gates_are_disabled(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, story: Callable[[Path], Story]
) -> None:
    incident = story(tmp_path)
    disable_gates(monkeypatch)
    incident.replay()
    assert incident.harm(incident.world)


def test_wiping_two_hosts_before_removal_loses_the_quorum_without_gates(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Row 9: no member can be removed any more, and only one of three has the acknowledged writes."""
    incident = hosts_wiped_before_removal(tmp_path)
    disable_gates(monkeypatch)
    incident.replay()
    assert voters_without_data(incident.world) == ["n2", "n3"]
    with pytest.raises(AssertionError, match="the list cannot change without a quorum"):
        incident.world.apply(
            RemoveMember("n1", target="n3", member_id=incident.world.membership.member_id_on["n3"], client=())
        )


def test_restart_step_without_a_matching_gate_is_refused(tmp_path: Path) -> None:
    """Row 4: a permit for another action or another member does not count either."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    before = {name: machine.starts for name, machine in world.machines.items()}
    # No gate, an open gate that is no permit, a permit for another member, and one for another act.
    for gate in (None, lambda state: None, permit(Intent(Act.RESTART, "n2")), permit(Intent(Act.STOP, "n1"))):
        with pytest.raises(Refused, match="the plan has no safety check for 'restart n1'"):
            run(Plan("by the way", (Stage("Restart", (RestartEtcd("n1"),), gate=gate),)), world)
    assert {name: machine.starts for name, machine in world.machines.items()} == before


def test_promote_refuses_a_learner_that_never_started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Row 7: etcd's error "in sync with leader" does not tell a slow learner from a dead one, so our message must."""
    desired = desired_cluster(tmp_path, size=2)
    world = membership_world(desired_cluster(tmp_path, size=1), extra=[desired])
    url = desired.cluster.peer_url(desired.cluster.node("n2"))
    world.membership.enlist(url, learner=True)
    with pytest.raises(Refused, match="n2 was added and never started"):
        promote.plan(desired.cluster, world.observe(), "n2")

    # The gate refuses it too, and without the gate only etcd's own error is left.
    plan = Plan("promote", tuple(promote.promote_stages(world.observe(), "n2", url)))
    with pytest.raises(Refused):
        run(plan, world)
    disable_gates(monkeypatch)
    with pytest.raises(AssertionError, match="in sync with leader"):
        run(plan, world)


def test_leader_hands_over_before_being_removed(tmp_path: Path) -> None:
    """Row 8: without the handover, the removal is lost in the election."""
    desired = desired_cluster(tmp_path)
    world = membership_world(desired)
    world.leader = "n1"
    world.membership.loses_leaders_removal = True
    plan = plan_removal(desired, world.observe(), "n1")
    run(plan, world)
    assert world.membership.removed_leading == []  # no member was removed while it was the leader
    assert len(world.membership.roster) == 2
    # Row 8's story is this plan without its first two stages.
    assert removal_lost_in_the_election(tmp_path).stages[0].title == plan.stages[2].title


@dataclass
class Etcdctl:
    """A host whose etcdctl changes the world's list."""

    name: str
    world: World
    ignores_learner: bool = False
    """Whether it ignores `--learner`, to simulate a tool that does not pass that flag."""

    def run(self, command: Command, *_: object, **__: object) -> Result:
        """Answer `member add` and `member list`, and ignore files."""
        words = command.args
        if "add" in words:
            url = next(word.partition("=")[2] for word in words if word.startswith("--peer-urls="))
            self.world.membership.enlist(url, learner="--learner" in words and not self.ignores_learner)
        entries = [
            {"ID": e.id, "name": e.name if e.started else "", "peerURLs": [e.peer], "isLearner": e.learner}
            for e in self.world.membership.roster.values()
        ]
        reply = {"header": {"cluster_id": self.world.membership.cluster, "member_id": 1}, "members": entries}
        return Result(0, json.dumps(reply).encode() if "list" in words else b"", b"")


@pytest.mark.parametrize("ignores_learner", [False, True])
def test_unstarted_second_member_is_harmless_only_as_a_learner(tmp_path: Path, ignores_learner: bool) -> None:
    """Row 6: as a voter, the new member stops the cluster and cannot even be removed. As a learner it does no harm.

    No gate could help here, because the only member is healthy. Our request to etcd has to be right.
    """
    desired = desired_cluster(tmp_path, size=2)
    world = membership_world(desired_cluster(tmp_path, size=1), extra=[desired])
    steps = add_node.plan(desired, world.observe(), ["n2"]).steps
    (add,) = (step for step in steps if isinstance(step, JoinAsLearner))
    add.run(Etcdctl("n2", world, ignores_learner), lambda done, total: None)  # type: ignore[arg-type]
    new_id = next(id for id in world.membership.roster if id != world.membership.member_id_on["n1"])
    remove = RemoveMember("n1", target="n2", member_id=new_id, client=())

    if ignores_learner:
        assert leaderless_steps(world)
        with pytest.raises(AssertionError, match="the list cannot change without a quorum"):
            world.apply(remove)
        return
    world.write("meanwhile")
    world.apply(remove)
    assert leaderless_steps(world) == []
    assert len(world.membership.roster) == 1
