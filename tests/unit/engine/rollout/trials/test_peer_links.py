"""A member counts as cut off only if it kept running, does not answer, and the peer ports are closed.

`closed_port_refusal` compares the states `before` and `after` the ports were probed. A port is also closed while its
member restarts, and that is no firewall.
`refuse_unreachable_peers` tests, before a plan restarts a serving member, that it could connect to its peers again. The
`Basis` of a problem says how we know of it: SEEN and CERTAIN refuse, and INFERRED only warns.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.engine.rollout.trials.peer_links import (
    broken_connections,
    closed_port_refusal,
    refuse_partitioned,
    refuse_unreachable_peers,
)
from etcdctl_remote.engine.session import connectivity
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.adoption.steps import GiveBack, TakeOver
from etcdctl_remote.features.upkeep.steps.reboot import StopForReboot
from etcdctl_remote.observed.connectivity.evidence import ConnectionEvidence
from etcdctl_remote.observed.connectivity.wording import Connectivity
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.member_state import Endpoint, Member
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import RestartEtcd, StopEtcd
from etcdctl_remote.values.basis import UNCONFIRMED, Basis
from etcdctl_remote.values.finding import Finding
from etcdctl_remote.values.fix import by_hand
from tests import exit_codes
from tests.simulation.fake_hosts import CannedHost, fake_session

CLOSED_PORTS = {
    "n1": "port 2380 of n1 cannot be reached from n2 and n3",
    "n2": "port 2380 of n2 cannot be reached from n1",
}


def cluster(*silent: HostState) -> ClusterState:
    """Return a state with three serving members. Each given host replaces the one of the same name."""
    members = (Member(id=1, name="n1", peer_urls=("p",), client_urls=("c",)),)
    serving = Endpoint(
        cluster_id=7,
        member_id=1,
        version="3.6.14",
        leader=1,
        raft_term=2,
        raft_index=9,
        raft_applied=9,
        db_size=1,
        db_in_use=1,
        learner=False,
        revision=1,
    )
    hosts = {
        name: HostState(name, unit=UnitState(active="active", pid=5), endpoint=serving, members=members)
        for name in ("n1", "n2", "n3")
    }
    return ClusterState(hosts | {host.node: host for host in silent})


def silent_host(active: str = "active", pid: int = 5) -> HostState:
    """n1, which runs and does not serve."""
    return HostState("n1", unit=UnitState(active=active, pid=pid))


@pytest.mark.parametrize("active", ["active", "activating"])
def test_partitioned_member_is_refused_with_the_blocked_ports(active: str) -> None:
    refusal = closed_port_refusal(
        before=cluster(silent_host(active)), reasons=CLOSED_PORTS, after=cluster(silent_host(active))
    )
    assert refusal is not None
    assert refusal.exit_code == exit_codes.REFUSED
    assert refusal.message.startswith("n1 is running but disconnected from its peers")
    assert refusal.hosts == CLOSED_PORTS


@pytest.mark.parametrize(
    "after",
    [
        pytest.param(silent_host(pid=6), id="restarted"),
        pytest.param(silent_host(pid=0), id="gone"),
        pytest.param(silent_host("deactivating"), id="being stopped"),
        pytest.param(None, id="serves by now"),
    ],
)
def test_port_closed_by_a_restart_is_not_taken_for_a_firewall(after: HostState | None) -> None:
    state_after = cluster(after) if after else cluster()
    assert closed_port_refusal(before=cluster(silent_host()), reasons=CLOSED_PORTS, after=state_after) is None


def test_no_links_are_probed_while_all_running_members_are_healthy() -> None:
    host = CannedHost("n1")
    for state in (cluster(), cluster(silent_host(pid=0)), cluster(silent_host("deactivating"))):
        refuse_partitioned(fake_session(host), state)
    assert host.asked == []


def session_with_cause(monkeypatch, basis, code="no-peer-link"):
    """Make every test of connections find n1's peer port closed. Return a session, and the list of its warnings."""
    cause = Finding(
        code,
        "port 2380 of n1 is closed",
        by_hand("open it"),
        nodes=("n1",),
        basis=basis,
        topic="port",
        victims=frozenset({"n1"}),
    )
    monkeypatch.setattr(
        connectivity, "follow_connections", lambda *_, sides: Connectivity(ConnectionEvidence({}), (cause,))
    )
    warnings = []
    return replace(fake_session(CannedHost("n1")), ui=UserInterface(warn=warnings.append)), warnings


@pytest.mark.parametrize(("code", "broken"), [("no-peer-link", ["n1"]), ("never-started", [])])
def test_a_member_that_has_never_joined_is_not_cut_off(monkeypatch, code, broken):
    """Otherwise `replace-node` would refuse the very member for which `status` advises it."""
    session, _ = session_with_cause(monkeypatch, Basis.SEEN, code)
    assert list(broken_connections(session, cluster(), ["n1"], tls=True)) == broken


def plan_of(step):
    return Plan("change", (Stage("Change n1", (step,)),))


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize(
    "step",
    [RestartEtcd("n1"), StopForReboot("n1"), TakeOver("n1", "old.service"), GiveBack("n1", "old.service")],
    ids=str,
)
def test_every_step_that_stops_a_member_to_start_it_again_is_tested(monkeypatch, step, dry_run):
    session, _ = session_with_cause(monkeypatch, Basis.SEEN)
    with pytest.raises(Refused, match="would not be able to reconnect"):
        refuse_unreachable_peers(session, cluster(), plan_of(step), dry_run=dry_run)


def test_a_member_that_could_not_be_asked_is_tested_too(monkeypatch):
    """A member that does not serve is not tested. One that we could not ask (`unasked`) may serve, so it is."""
    session, _ = session_with_cause(monkeypatch, Basis.CERTAIN)
    refuse_unreachable_peers(session, cluster(silent_host()), plan_of(RestartEtcd("n1")))
    with pytest.raises(Refused, match="would not be able to reconnect"):
        refuse_unreachable_peers(
            session, cluster(replace(silent_host(), unasked=True)), plan_of(RestartEtcd("n1"))
        )


def test_a_stop_is_not_tested(monkeypatch):
    session, warnings = session_with_cause(monkeypatch, Basis.SEEN)
    refuse_unreachable_peers(session, cluster(), plan_of(StopEtcd("n1")))
    assert warnings == []


def test_an_inference_warns_and_does_not_refuse(monkeypatch):
    session, warnings = session_with_cause(monkeypatch, Basis.INFERRED)
    refuse_unreachable_peers(session, cluster(), plan_of(RestartEtcd("n1")))
    assert warnings == [f"port 2380 of n1 is closed. {UNCONFIRMED}; open it"]
