"""`may` tells whether members may be stopped or restarted now. It asks the gate, the safety check before such a step."""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.status.may import may
from etcdctl_remote.features.status.views.may import verdict_document
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.plan.steps.next_start import TryNextStart
from etcdctl_remote.remote.fleet import Fleet
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.fake_hosts import replay_session
from tests.simulation.settling import settle_without_sleeping


def down(host: HostState) -> HostState:
    """Return the host with a crashed member."""
    return replace(host, unit=UnitState(), endpoint=None, members=None)


def leaderless(host: HostState) -> HostState:
    """Return the host with a member that reports its status, but has no leader."""
    return replace(host, endpoint=host.endpoint and replace(host.endpoint, leader=0), members=None)


def session_that_observes(desired, *states: ClusterState):
    """Return a session whose observations give these states in turn. Its fleet has only the hosts' names."""
    names_only = Fleet(dict.fromkeys(states[-1].hosts))  # type: ignore[arg-type]
    return replace(replay_session(desired, *states), fleet=names_only)


@pytest.fixture(autouse=True)
def broken_units(monkeypatch: pytest.MonkeyPatch) -> set[str]:
    """Return the nodes whose trial start fails; at first, none."""
    nodes: set[str] = set()

    def run(step: TryNextStart, *_: object) -> None:
        if step.host in nodes:
            raise Refused(f"{step.host}: {step.unit} would not start", "correct that")

    monkeypatch.setattr(TryNextStart, "run", run)
    return nodes


def test_a_failed_trial_forbids_only_what_stops_that_member(tmp_path: Path, broken_units: set[str]) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    broken_units.add("n2")

    def refusals(act: str, node: str) -> list[tuple[str, str]]:
        verdict = may(session_that_observes(desired, state), act, [node]).verdict
        return [(line.code, line) for line in verdict.refusals]

    expected = [("needs-repair", "n2: etcd.service would not start; correct that")]
    assert refusals("restart", "n2") == refusals("stop", "n2") == expected
    assert refusals("restart", "n1") == refusals("defragment", "n2") == []


def test_an_election_is_waited_for(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """During an election nothing is served, so a restart looks harmless. Afterwards the quorum needs n1, as n3 is down."""
    settle_without_sleeping(monkeypatch)
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    state = replace(state, hosts={**state.hosts, "n3": down(state.hosts["n3"])})
    electing = replace(state, hosts={name: leaderless(host) for name, host in state.hosts.items()})
    session = session_that_observes(desired, electing, state)
    answer = may(session, "restart", ["n1"])
    assert answer.word == "no"
    assert "only 1 of 3 voters would be available" in answer.verdict.refusals[0]


def test_json_gives_codes_for_refusals_risks_and_members_that_do_not_count(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    healthy = deployed_world(desired).observe()

    def answer(state: ClusterState) -> tuple[object, ...]:
        """Ask to stop n1. Return the codes of the refusals, of the risks, and of why each member is unavailable."""
        session = session_that_observes(desired, state)
        document = verdict_document(may(session, "stop", ["n1"]))
        return (
            document["refusal_codes"],
            document["risk_codes"],
            [each["why_code"] for each in document["members"]],
        )

    assert answer(healthy) == ([], ["no-spare"], [None, None, None])
    degraded = replace(healthy, hosts={**healthy.hosts, "n3": down(healthy.hosts["n3"])})
    assert answer(degraded) == (["too-few-voters"], [], [None, None, "no-response"])


@pytest.mark.parametrize("act", ["stop", "restart"])
def test_unknown_node_name_is_a_usage_error(tmp_path: Path, act: str) -> None:
    """A typo must not get a yes: an operator who asks about n11 may then stop n1."""
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    session = session_that_observes(desired, state)
    with pytest.raises(UsageError, match="--node n11 is neither a node nor a member") as caught:
        may(session, act, ["n1", "n11"])
    assert caught.value.hint == "use one of: n1, n2, n3"
