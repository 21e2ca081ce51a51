"""How soon a join notices that its learner is ready, on a fake clock.

A starting etcd takes a connection, and answers only once it is ready. So a request for its links ends at that instant, or
after `LINK_SECONDS`. Each host needs `HOST_SECONDS` to answer, and says what systemd knew when it was asked.
"""

from dataclasses import dataclass, field, replace
from itertools import pairwise

import pytest

from etcdctl_remote.features.members.join import catch_up_stage
from etcdctl_remote.observed.connectivity.wire import LINK_SECONDS
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.member_state import Served, Wire
from etcdctl_remote.plan.execute import LONGEST_PAUSE, Executor
from tests.unit.plan.clusters import Voter, cluster_state
from tests.unit.plan.executor_harness import OPEN, START, ExecutorHarness, FunctionStep

HOST_SECONDS = 0.15


@dataclass
class StartingLearner(ExecutorHarness):
    ready_at: float = START
    port_is_open: bool = True
    asked_at: list[float] = field(default_factory=list)

    def observe(self, dials=()):
        began = self.time.now
        self.asked_at.append(began)
        state = cluster_state([Voter(), Voter(), Voter(learner=True)])
        learner = state.hosts["n3"]
        if began < self.ready_at:
            learner = replace(
                learner, unit=UnitState("activating", "start", pid=7), endpoint=None, members=None
            )
        at_port = min(self.ready_at - began, LINK_SECONDS) if self.port_is_open else 0
        self.time.sleep(max(HOST_SECONDS, at_port))
        links = frozenset({1, 2}) if self.time.now >= self.ready_at - 1e-9 else None
        hosts = {**state.hosts, "n3": replace(learner, wire=Wire(Served(), Served(), links))}
        read = {name: replace(host, read_at=began + HOST_SECONDS) for name, host in hosts.items()}
        return replace(state, hosts=read, taken_at=began)

    def catch_up(self):
        self.run(replace(catch_up_stage(FunctionStep("n3", "start etcd"), OPEN), gate=None))


@pytest.mark.parametrize("seconds", [0.5, 7.0, 7.3, 7.6, 7.9, 8.2, 60.0])
def test_the_hosts_are_asked_again_as_soon_as_the_learner_is_ready(seconds):
    learner = StartingLearner(ready_at=START + seconds)
    learner.catch_up()
    assert 0 <= learner.asked_at[-1] - learner.ready_at <= 2 * HOST_SECONDS + 1e-9


@pytest.mark.parametrize("port_is_open", [True, False])
def test_in_a_long_wait_the_hosts_still_rest_between_observations(port_is_open):
    learner = StartingLearner(ready_at=START + 60, port_is_open=port_is_open)
    learner.catch_up()
    late = [at for at in learner.asked_at if START + 10 < at < learner.ready_at]
    rests = [later - earlier - HOST_SECONDS for earlier, later in pairwise(late)]
    assert min(rests) == pytest.approx(LONGEST_PAUSE, abs=2 * Executor.interval)
