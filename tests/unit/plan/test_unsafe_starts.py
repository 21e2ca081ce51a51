"""A start that may erase the data needs a copy, and a start that has erased it is a failure.

Another tool's unit or container may erase the data directory at each start. The loss shows in the ID of etcd's log.
`ExecutorHarness` runs stages without hosts. Its `state` gives the result of each observation, by its number from 1.
A stage waits `until` its condition returns None, which `OPEN` always does.
"""

from dataclasses import dataclass, field, replace

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.engine.rollout.restart_member import start_steps
from etcdctl_remote.errors import CommandFailed, Failed, Refused
from etcdctl_remote.observed.diagnosis.remedies import AttachedWording, wording_of
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.state import ClusterState, Data, HostState
from etcdctl_remote.plan.step import Stage
from etcdctl_remote.plan.steps.node import RestartByRunner, StartEtcd
from etcdctl_remote.plan.steps.start_copy import copy_for
from etcdctl_remote.plan.unsafe_starts import unsafe_start
from etcdctl_remote.remote.runners import Container
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.plan.executor_harness import OPEN, ExecutorHarness, FunctionStep

RUNNER = Container("docker", "etcd")
STOPPED = HostState("n1", data=Data.MEMBER, log_id="5-100")  # a log that begins anew gets another ID
# A stopped member whose start would erase its data.
ERASING = replace(
    STOPPED,
    installed=UnitConfig(
        data="/d", wal="", config="", etcdctl="", endpoint="", runner=RUNNER, start_erases=True
    ),
)
ATTACHED = replace(cluster_spec(1), managed=False)


def one_host_state(host, **changes):
    return ClusterState({"n1": replace(host, **changes)})


class IdleStart(StartEtcd):
    def run(self, host, progress):
        """Do nothing."""


@dataclass
class HostThatCannotCopy:
    name: str = "n1"
    container_verbs: list[str] = field(default_factory=list)  # what Docker was told to do, such as `stop`

    def run(self, command):
        if command.script == scripts.load("attach/copy_data"):
            raise CommandFailed(self.name, command.about, exit_status=1, stderr="Permission denied")
        if command.script == scripts.load("attach/container"):
            self.container_verbs.append(command.args[1])


def test_a_plan_that_makes_no_copy_is_refused():
    state = one_host_state(ERASING)
    assert "makes no copy" in unsafe_start([StartEtcd("n1", runner=RUNNER)], state).hosts["n1"]
    assert unsafe_start(start_steps(ATTACHED, state, ["n1"]), state) is None


# A restart stops the container before it copies the data. Neither step gets as far as `start`.
@pytest.mark.parametrize(("kind", "verbs"), [(StartEtcd, []), (RestartByRunner, ["stop"])])
def test_a_member_is_not_started_after_its_copy_has_failed(kind, verbs):
    host = HostThatCannotCopy()
    with pytest.raises(Refused, match="Permission denied") as refused:
        kind("n1", runner=RUNNER, copy=copy_for(ERASING)).run(host, None)
    assert "`sudo cp -a /d DIRECTORY`, and run `sudo docker start etcd` on n1" in refused.value.hint
    assert host.container_verbs == verbs


@pytest.mark.parametrize("remedy", [AttachedWording.start, AttachedWording.restart])
def test_advice_to_start_such_a_member_begins_with_a_backup(remedy):
    assert str(remedy(wording_of(ATTACHED, one_host_state(ERASING)), "n1")).startswith("run `backup` first")
    assert "backup" not in str(remedy(wording_of(ATTACHED, one_host_state(STOPPED)), "n1"))


@pytest.mark.parametrize(
    "after",
    [
        one_host_state(STOPPED, log_id="5-200"),
        one_host_state(STOPPED, log_id="", data=Data.ABSENT),
        ClusterState({}, {"n1": "of another cluster"}, foreign_hosts=frozenset({"n1"})),
    ],
    ids=["anew", "deleted", "another cluster"],
)
# How many observations still show the old log. The first precedes the start, and the second ends its stage.
@pytest.mark.parametrize("observations_before", [1, 2], ids=["at once", "in the next stage"])
def test_a_start_that_loses_the_log_fails_although_the_member_serves(after, observations_before):
    harness = ExecutorHarness(
        state=lambda number: one_host_state(STOPPED) if number <= observations_before else after
    )
    with pytest.raises(Failed, match="n1 lost the data"):
        harness.run(
            Stage("start", (IdleStart("n1"),), until=OPEN),
            Stage("start a client", (FunctionStep("n1", "start"),), until=OPEN),
        )


def test_a_log_that_cannot_be_read_for_a_moment_is_not_lost():
    states = [
        one_host_state(STOPPED),
        one_host_state(STOPPED, log_id="", data=Data.UNKNOWN),
        one_host_state(STOPPED),
    ]
    harness = ExecutorHarness(state=lambda number: states[number - 1])
    harness.run(
        Stage("start", (IdleStart("n1"),), until=lambda state: None if state.hosts["n1"].log_id else "wait")
    )
    assert harness.observations == 3
