"""Hosts may answer slowly. Only the members' answers must be recent.

A full observation *reads the hosts*, and `harness.observations` counts only those. A gate needs answers of the members
that are at most `MAX_ANSWER_AGE` (2 s) old. If it can ask them quickly, it reuses what was read for `HOSTS_FRESH` (5 s).
A *turn* is the stage that restarts one member. `disturbs=lambda step: True` makes the fake steps count as restarts.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.state import MAX_ANSWER_AGE
from etcdctl_remote.plan.execute import HOSTS_FRESH, START_WITHIN, with_start_deadline
from etcdctl_remote.plan.permit import ROUTINE, permit, permit_to_stop_all
from etcdctl_remote.plan.quorum_gate import Act, Intent, Risk
from etcdctl_remote.plan.step import Stage
from etcdctl_remote.remote.fence import StartBy
from tests.unit.plan.clusters import Voter, cluster_state
from tests.unit.plan.executor_harness import OPEN, ExecutorHarness, FunctionStep, NamedHost

HEALTHY = cluster_state([Voter()] * 3)


def restart_stage(node, *before):
    """Return the stage that restarts one member, after the steps in `before`."""
    gate = permit(Intent(Act.RESTART, node), accepted=ROUTINE)
    return Stage(f"Restart {node}", (*before, FunctionStep(node, "restart")), gate=gate, until=OPEN)


def slow_harness(members=lambda state: state):
    """Return a harness in which reading the hosts takes 20 s.

    `members` turns the last state into the members' new answers. It returns None if they cannot be asked quickly.
    """
    return ExecutorHarness(takes=20.0, members=members)


def with_hosts(state, *nodes, **fields):
    return replace(
        state, hosts={**state.hosts, **{name: replace(state.hosts[name], **fields) for name in nodes}}
    )


def test_slow_hosts_are_read_once_for_each_turn_and_once_at_the_end():
    harness = slow_harness()
    harness.run(restart_stage("n1"), restart_stage("n2"), restart_stage("n3"), disturbs=lambda step: True)
    assert (harness.observations, harness.step_events("n3")[-1]) == (4, "done restart")


def test_a_member_that_failed_while_the_hosts_were_read_closes_the_gate():
    harness = slow_harness(members=lambda state: with_hosts(state, "n2", members=None))
    with pytest.raises(Refused, match="n2 does not respond"):
        harness.run(restart_stage("n1"))
    assert harness.step_events("n1") == []


# One read for the gate and one after the stage. A step that outlasts `HOSTS_FRESH` adds a third.
@pytest.mark.parametrize(("seconds", "reads"), [(MAX_ANSWER_AGE + 1, 2), (HOSTS_FRESH + 1, 3)])
def test_hosts_are_read_again_only_after_a_long_step(seconds, reads):
    harness = slow_harness()
    transfer = FunctionStep("n1", "transfer", lambda host, progress: harness.time.sleep(seconds))
    harness.run(restart_stage("n1", transfer), disturbs=lambda step: True)
    assert harness.observations == reads


def test_hosts_are_read_again_after_files_were_written():
    harness = slow_harness()
    write = FunctionStep("n1", "write", lambda host, progress: harness.time.sleep(MAX_ANSWER_AGE))
    # A stage that only writes, and then a restart: one read for each gate, and one at the end.
    harness.run(replace(restart_stage("n1"), steps=(write,), until=None), restart_stage("n1"))
    assert harness.observations == 3


def test_a_confirmed_outage_needs_no_quick_answers():
    harness = slow_harness(members=lambda state: None)
    harness.run(Stage("Stop all", (FunctionStep("n1", "stop"),), gate=permit_to_stop_all(HEALTHY)))
    assert harness.step_events("n1") == ["start stop", "done stop"]


# `later` is how long after the read the members were asked; never negative.
@pytest.mark.parametrize(("asked_at", "later"), [(99.0, 0), (120.0, 20)])
def test_the_deadline_of_a_step_counts_from_the_last_question(asked_at, later):
    # A step must start within `START_WITHIN` of the members' answers. That deadline is given as the host's uptime.
    # The host was read at 100, when its uptime was 500. The members were asked at `asked_at`.
    state = replace(with_hosts(HEALTHY, "n1", up=500.0, read_at=100.0), taken_at=asked_at)
    assert with_start_deadline(NamedHost("n1"), state).terms == StartBy(500 + later + START_WITHIN)


def test_restarting_one_of_two_members_needs_quick_answers_although_it_is_an_outage():
    """Only an agreed stop of all members is exempt from the time limit."""
    harness = replace(
        slow_harness(members=lambda state: None), state=lambda number: cluster_state([Voter()] * 2)
    )
    with pytest.raises(Refused, match="too slow"):
        harness.run(
            replace(restart_stage("n1"), gate=permit(Intent(Act.RESTART, "n1"), accepted=[Risk.OUTAGE]))
        )


def test_a_wait_observes_again_if_a_slow_observation_began_before_the_deadline():
    harness = slow_harness()
    # The first observation begins before the deadline of 15 s, and ends after it.
    reasons = iter(["n1 still leads", None])
    harness.run(Stage("Transfer", (), until=lambda state: next(reasons), deadline=15))
    assert harness.observations == 2
