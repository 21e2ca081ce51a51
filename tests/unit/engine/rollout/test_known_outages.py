"""Known outages that other tools caused while they changed a running etcd, and what prevents each one here.

Each story is tried twice: as it is, where it is refused before harm is done; and with no gate asked
and nothing waited for, where it ends in the very harm of the incident. So none of these would pass
if the gate were walked around. The rows:

| row | incident | what stands in the way | the harm without it |
|--|--|--|--|
| 1 | k0sctl#1148 | the gate: one at a time, and only after the last one serves | nobody leads |
| 2 | kubespray#11645 | the gate; and `add-node` plans no restart at all | nobody leads |
| 3 | cluster-etcd-operator#1663 | the gate: a host that goes down is not counted on | nobody leads |
| 4 | cluster-etcd-operator#872 | the executor: no disturbing step without the gate | nobody leads |
| 5 | k3s#11231 | the gate: ghosts count | nobody leads |
| 6 | etcd#7134 | the gate: who never started counts; and `--learner`, which is no matter of the gate | nobody leads |
| 7 | kubeadm#3269 | the gate: who does not run is not promoted, etcd itself asks only for its log | nobody leads |
| 8 | k3s#12908 | the gate: nothing is done on a host whose member is listed; and the hand-over | a voter without data |
| 9 | rancher#11093 | the same: first the list, then the host | nobody leads, voters without data |
| 10 | kubespray#6084 | what a removal waits for: a majority lists it no more | a voter without data |
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Problem, Refused
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.operations.members import add as add_node
from etcdctl_remote.operations.members import promote
from etcdctl_remote.operations.members import remove as remove_node
from etcdctl_remote.plan import execute
from etcdctl_remote.plan import permit as permits
from etcdctl_remote.plan.permit import permit
from etcdctl_remote.plan.quorum_gate import Act, Intent
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.membership import JoinAsLearner, RemoveMember
from etcdctl_remote.plan.steps.node import RestartEtcd, StopEtcd
from etcdctl_remote.remote.host import Command, Result
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import run
from tests.simulation.membership import MemberEntry, MembershipWorld, membership_world
from tests.unit.operations.members.removal_plans import leaving_member
from tests.unit.operations.plan_steps import plan_restart

AT = datetime(2026, 11, 22, tzinfo=UTC)


def nobody_led(world: MembershipWorld) -> Sequence[str]:
    """Return the steps after which the cluster had no leader."""
    return world.outages


def voters_without_data(world: MembershipWorld) -> Sequence[str]:
    """List the voters whose data was removed while they were in the member list. They can never serve again."""
    return [
        name
        for name, machine in world.machines.items()
        if world.votes(name) and world.who[name] in world.lived and machine.log is None
    ]


HARMS = (nobody_led, voters_without_data)


@dataclass
class Story:
    """An incident: a cluster, the stages that a tool runs on it, and the text of the gate's refusal."""

    world: MembershipWorld
    stages: Sequence[Stage]
    said: str
    harm: Callable[[MembershipWorld], Sequence[str]] = nobody_led

    def tell(self) -> None:
        """Run the stages in the world."""
        run(Plan("a story", tuple(self.stages)), self.world)


def hasty(todo: Plan) -> list[Stage]:
    """Return a plan's stages without their waits."""
    return [replace(stage, until=None) for stage in todo.stages]


def at_once(names: Sequence[str]) -> Stage:
    """Return one stage that restarts all these members, with a permit for each."""
    gate = permit(*(Intent(Act.RESTART, name) for name in names))
    return Stage("Restart all", tuple(map(RestartEtcd, names)), gate=gate)


def active_is_not_serving(tmp_path: Path) -> Story:
    """Row 1: the next member was stopped once systemd called the previous one active, 6 s before that served."""
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.slow = True
    return Story(
        world, hasty(plan_restart(want, world.observe(), ())), "only 1 of 3 voters would be available"
    )


def all_in_one_batch(tmp_path: Path) -> Story:
    """Row 1: up to 30 members were restarted in parallel."""
    world = membership_world(desired_cluster(tmp_path))
    world.slow = True
    return Story(world, [at_once(["n1", "n2", "n3"])], "the cluster will be unavailable")


def all_restart_for_a_new_one(tmp_path: Path) -> Story:
    """Row 2: adding a node changed `initial-cluster`, so every etcd that ran was restarted, all at once."""
    want = desired_cluster(tmp_path, 4)
    world = membership_world(desired_cluster(tmp_path), [want])
    world.slow = True
    todo = add_node.plan(want, world.observe(), ["n4"])
    assert not [s for stage in todo.stages for s in stage.steps if isinstance(s, RestartEtcd | StopEtcd)]
    return Story(world, [*todo.stages, at_once(["n1", "n2", "n3"])], "only 1 of 4 voters would be available")


def another_actor(tmp_path: Path) -> Story:
    """Row 3: while one member restarted, somebody else rebooted another host."""
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    todo = plan_restart(want, world.observe(), ("n1",))
    world.machines["n3"].halting = "a reboot is scheduled"
    return Story(world, hasty(todo), "n3 is shutting down")


def another_path(tmp_path: Path) -> Story:
    """Row 4: one code path checked the quorum, and another restarted members without that check."""
    world = membership_world(desired_cluster(tmp_path))
    world.stop("n3")
    return Story(
        world, [Stage("By the way", (RestartEtcd("n1"),))], "the plan has no safety check for 'restart n1'"
    )


def a_ghost_in_the_list(tmp_path: Path) -> Story:
    """Row 5: members that nobody runs were left out of the count."""
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    todo = plan_restart(want, world.observe(), ())
    for id in (0xD1, 0xD2):
        world.roster[id] = MemberEntry(id, f"old{id:x}", f"https://10.0.9.{id}:2380")
    world.settle()
    return Story(world, hasty(todo), "is a voter but is not in the inventory")


def a_voter_that_never_started(tmp_path: Path) -> Story:
    """Row 6: a voter that never started counts for the quorum, so the cluster tolerates fewer failures than it seems."""
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    todo = plan_restart(want, world.observe(), ())
    world.enlist("https://10.0.9.1:2380", learner=False)
    return Story(world, hasty(todo), "is a voter that never started")


def a_learner_that_is_gone(tmp_path: Path) -> Story:
    """Row 7: etcd checks only a learner's log, not whether it runs. After the promotion, one of two voters is dead."""
    want, world = learning(tmp_path)
    todo = promote.plan(want.cluster, world.observe(), "n2")
    asked = {step.host for stage in todo.stages for step in stage.steps}
    assert asked == {"n1"}, "the learner itself cannot tell"
    world.stop("n2")
    return Story(world, hasty(todo), "n2 does not respond: start it first")


def lost_in_the_election(tmp_path: Path) -> Story:
    """Row 8: the leader was told to remove itself. The removal was lost in the election, but its host was cleared."""
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.leader = "n1"
    world.forgets = True
    todo = without(want, world.observe(), "n1")
    (remove,) = (stage for stage in todo.stages if isinstance(stage.steps[0], RemoveMember))
    after = todo.stages[todo.stages.index(remove) :]
    return Story(
        world,
        hasty(replace(todo, stages=after)),
        r"n1 \(\w+\) is still in the member list",
        voters_without_data,
    )


def the_host_first(tmp_path: Path) -> Story:
    """Row 9: hosts were deleted before their members were removed. By then, two of three were gone."""
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    now = world.observe()
    stages = [
        stage
        for name in ("n3", "n2")
        for stage in without(want, now, name).stages
        if all(step.host == name for step in stage.steps)
    ]
    return Story(world, stages, r"n3 \(\w+\) is still in the member list")


def half_a_removal(tmp_path: Path) -> Story:
    """Row 10: the member was not found in the list, the tool ignored that, and the host was cleared."""
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    todo = without(want, world.observe(), "n3")
    stages = [
        replace(
            stage,
            steps=tuple(missed(step) if isinstance(step, RemoveMember) else step for step in stage.steps),
        )
        for stage in todo.stages
    ]
    return Story(world, stages, r"n3 \(\w+\) is still in the member list", voters_without_data)


def missed(step: RemoveMember) -> RemoveMember:
    """Return the step with an unknown member ID, so that it does nothing and reports no error."""
    return replace(step, member_id=0xBAD)


def without(want: DesiredState, now: ClusterState, name: str) -> Plan:
    """The plan to remove a node."""
    return remove_node.plan(leaving_member(want, now, name), now)


def learning(tmp_path: Path) -> tuple[DesiredState, MembershipWorld]:
    """A cluster of one, and a learner that has caught up with it."""
    want = desired_cluster(tmp_path, 2)
    world = membership_world(desired_cluster(tmp_path, 1), [want])
    todo = add_node.plan(want, world.observe(), ["n2"])
    run(replace(todo, stages=tuple(s for s in todo.stages if not s.title.startswith("Promote"))), world)
    return want, world


ROWS: dict[int, Sequence[Callable[[Path], Story]]] = {
    1: (active_is_not_serving, all_in_one_batch),
    2: (all_restart_for_a_new_one,),
    3: (another_actor,),
    4: (another_path,),
    5: (a_ghost_in_the_list,),
    6: (a_voter_that_never_started,),
    7: (a_learner_that_is_gone,),
    8: (lost_in_the_election,),
    9: (the_host_first,),
    10: (half_a_removal,),
}
EVERY = pytest.mark.parametrize(
    "story",
    [
        pytest.param(story, id=f"row {row}: {story.__name__}")
        for row, stories in ROWS.items()
        for story in stories
    ],
)


def without_gates(monkeypatch: pytest.MonkeyPatch) -> None:
    """Disable all gates and all waits."""
    for module in (execute, permits):
        monkeypatch.setattr(module, "refuse_unpermitted", lambda plan: None)
    monkeypatch.setattr(execute.Executor, "_check", lambda self, stage, last=None: None)
    monkeypatch.setattr(execute.Executor, "_wait", lambda self, *given, all_links: self.observe(()))


@EVERY
def test_known_incident_is_stopped_before_harm_is_done(
    tmp_path: Path, story: Callable[[Path], Story]
) -> None:
    found = story(tmp_path)
    with pytest.raises(Problem, match=found.said):
        found.tell()
    assert [harm(found.world) for harm in HARMS] == [[], []]
    found.world.write("after")


@EVERY
def test_known_incident_happens_when_gates_are_disabled(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, story: Callable[[Path], Story]
) -> None:
    found = story(tmp_path)
    without_gates(monkeypatch)
    found.tell()
    assert found.harm(found.world)


def test_wiping_two_hosts_before_removal_loses_the_quorum_without_gates(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Row 9: no member can be removed any more, and only one of three has the acknowledged writes."""
    found = the_host_first(tmp_path)
    without_gates(monkeypatch)
    found.tell()
    assert voters_without_data(found.world) == ["n2", "n3"]
    with pytest.raises(AssertionError, match="the list cannot change without a quorum"):
        found.world.apply(RemoveMember("n1", "n3", found.world.who["n3"], ()))


def test_restart_step_without_a_matching_gate_is_refused(tmp_path: Path) -> None:
    """Row 4: a permit for another action or another member does not count either."""
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    before = {name: machine.starts for name, machine in world.machines.items()}
    for gate in (None, lambda now: None, permit(Intent(Act.RESTART, "n2")), permit(Intent(Act.STOP, "n1"))):
        with pytest.raises(Refused, match="the plan has no safety check for 'restart n1'"):
            run(Plan("by the way", (Stage("Restart", (RestartEtcd("n1"),), gate=gate),)), world)
    assert {name: machine.starts for name, machine in world.machines.items()} == before


def test_promote_refuses_a_learner_that_never_started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Row 7: etcd's error "in sync with leader" does not tell a slow learner from a dead one, so our message must."""
    want = desired_cluster(tmp_path, 2)
    world = membership_world(desired_cluster(tmp_path, 1), [want])
    url = want.cluster.peer_url(want.cluster.node("n2"))
    world.enlist(url, learner=True)
    with pytest.raises(Refused, match="n2 was added and never started"):
        promote.plan(want.cluster, world.observe(), "n2")
    todo = Plan("promote", tuple(promote.promoting(world.observe(), "n2", url)))
    with pytest.raises(Refused):
        run(todo, world)
    without_gates(monkeypatch)
    with pytest.raises(AssertionError, match="in sync with leader"):
        run(todo, world)


def test_leader_hands_over_before_being_removed(tmp_path: Path) -> None:
    """Row 8: without the handover, the removal is lost in the election."""
    want = desired_cluster(tmp_path)
    world = membership_world(want)
    world.leader = "n1"
    world.forgets = True
    todo = without(want, world.observe(), "n1")
    run(todo, world)
    assert (world.removed_leading, len(world.roster)) == ([], 2)
    assert lost_in_the_election(tmp_path).stages[0].title == todo.stages[2].title


@dataclass
class Etcdctl:
    """A host whose etcdctl changes the world's list."""

    name: str
    world: MembershipWorld
    deaf: bool = False
    """Whether it ignores `--learner`, to simulate a tool that does not pass that flag."""

    def run(self, command: Command, *_: object, **__: object) -> Result:
        """Answer `member add` and `member list`, and ignore files."""
        words = command.args
        if "add" in words:
            url = next(word.partition("=")[2] for word in words if word.startswith("--peer-urls="))
            self.world.enlist(url, learner="--learner" in words and not self.deaf)
        entries = [
            {"ID": e.id, "name": e.name if e.started else "", "peerURLs": [e.peer], "isLearner": e.learner}
            for e in self.world.roster.values()
        ]
        said = {"header": {"cluster_id": self.world.cluster, "member_id": 1}, "members": entries}
        return Result(0, json.dumps(said).encode() if "list" in words else b"", b"")


@pytest.mark.parametrize("deaf", [False, True])
def test_unstarted_second_member_is_harmless_only_as_a_learner(tmp_path: Path, deaf: bool) -> None:
    """Row 6: as a voter it stops the cluster, and cannot even be removed. As a learner it does no harm.

    No gate could help here, because the only member is healthy. Our request to etcd has to be right.
    """
    want = desired_cluster(tmp_path, 2)
    world = membership_world(desired_cluster(tmp_path, 1), [want])
    steps = [s for stage in add_node.plan(want, world.observe(), ["n2"]).stages for s in stage.steps]
    (add,) = (step for step in steps if isinstance(step, JoinAsLearner))
    add.run(Etcdctl("n2", world, deaf), lambda done, total: None)  # type: ignore[arg-type]
    remove = RemoveMember("n1", "n2", next(id for id in world.roster if id != world.who["n1"]), ())
    if deaf:
        assert nobody_led(world)
        with pytest.raises(AssertionError, match="the list cannot change without a quorum"):
            world.apply(remove)
        return
    world.write("meanwhile")
    world.apply(remove)
    assert (nobody_led(world), len(world.roster)) == ([], 1)
