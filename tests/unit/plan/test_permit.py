"""What a plan's gates accept when it is planned, and what they answer when it runs.

A *permit* is the gate of a step that disturbs a member. It has the risks that the plan `accepted`. Called with a state, it
returns the reason why it is closed, or None. A host has *settled* once its boot is no longer recent.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.events import StepStarted
from etcdctl_remote.plan.permit import planned_permit
from etcdctl_remote.plan.quorum_gate import Act, Intent, Risk
from etcdctl_remote.plan.step import Progress, Stage
from etcdctl_remote.plan.steps.node import RestartEtcd
from etcdctl_remote.remote.host import Host
from tests.unit.plan.clusters import Voter, cluster_state
from tests.unit.plan.executor_harness import ExecutorHarness, FunctionStep

THREE = cluster_state([Voter()] * 3)
RESTART = Intent(Act.RESTART, "n2")


def with_host(state: ClusterState, name: str, **facts: object) -> ClusterState:
    """Return the state with changed fields for one host."""
    return replace(state, hosts={**state.hosts, name: replace(state.hosts[name], **facts)})  # type: ignore[arg-type]


@pytest.mark.parametrize("name", ["n1", "n2", "n3"])
def test_plan_made_right_after_a_boot_proceeds_once_the_host_has_settled(name: str) -> None:
    young = with_host(THREE, name, booted=3.0)  # seconds since its boot
    gate = planned_permit(RESTART, state=young)
    assert gate.accepted == {Risk.SPARE}  # the routine risk of any restart among three members
    assert (gate(young) is None) == (name == "n2")  # n2 restarts, so only the others must have settled
    assert gate(THREE) is None


def test_pending_shutdown_or_package_update_is_not_an_accepted_risk() -> None:
    for fact in ("halting", "packaging"):  # a shutdown is pending; a package manager has its lock
        about_to_go = with_host(THREE, "n1", **{fact: "something"})
        assert planned_permit(RESTART, state=about_to_go).accepted == frozenset()
        earlier_gate = planned_permit(RESTART, state=THREE)
        assert earlier_gate(about_to_go)  # it is closed now


class Restart(RestartEtcd):
    """A restart step that does nothing."""

    def run(self, host: Host, progress: Progress) -> None:
        """Do nothing."""


def test_step_event_says_whether_the_step_stops_etcd() -> None:
    harness = ExecutorHarness()
    harness.run(
        Stage("both", (FunctionStep("n2", "write"), Restart("n2")), gate=planned_permit(RESTART, state=THREE))
    )
    started = [event for event in harness.events if isinstance(event, StepStarted)]
    assert [(event.step, event.stops) for event in started] == [("write", False), ("restart etcd", True)]
