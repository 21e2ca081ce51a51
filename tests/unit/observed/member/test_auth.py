"""With etcd's auth on, a denied request is reported as such, and not as a lost quorum.

The answers are from etcd 3.5.30, which denies `endpoint status` to users without the role root. `denied` was recorded
with a quorum, and `denied-no-quorum` without one.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.observed.member import auth
from etcdctl_remote.observed.member.member_state import Member
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.pki.profiles import Kind, node_profiles

DATA = Path(__file__).parents[1] / "recorded"
NODES = ("n1", "n2", "n3")


def recorded_host(name: str) -> HostState:
    """Parse a recorded answer."""
    return parse("n1", (DATA / f"{name}.txt").read_text("utf-8"))


def cluster() -> ClusterSpec:
    """Return the inventory of the lab in which the answers were recorded."""
    nodes = tuple(NodeSpec(name, name, address=f"10.230.244.1{name[1:]}") for name in NODES)
    return ClusterSpec("auth", Version(3, 5, 30), nodes, Path("inventory.yaml"))


def denied_everywhere(name: str = "denied") -> ClusterState:
    """Return a state in which all three hosts give the recorded answer `name`, each with its own member ID."""
    host = recorded_host(name)
    ids = {member.name: member.id for member in recorded_host("denied").members or ()}
    hosts = {node: replace(host, node=node) for node in NODES}
    if host.listed_by:  # the IDs of cluster and member in the header of the member list
        cluster_id, _ = host.listed_by
        hosts = {node: replace(each, listed_by=(cluster_id, ids[node])) for node, each in hosts.items()}
    return ClusterState(hosts)


def test_member_with_denied_status_serves_if_a_read_succeeds() -> None:
    """Reading the member list needs a quorum, so the member serves. Its IDs come from the list's header."""
    host = recorded_host("denied")
    assert host.endpoint is None
    assert host.denied == {"endpoint status": "user name not found"}
    assert host.health.serves_reads
    assert host.marker
    assert (host.cluster_id, host.member_id) == (host.marker.cluster_id, host.marker.member_id)


def test_member_with_denied_status_and_a_failed_read_does_not_serve() -> None:
    host = recorded_host("denied-no-quorum")
    assert (host.denied, host.health.serves_reads) == ({"endpoint status": "permission denied"}, False)
    assert auth.denial("n1", host).endswith(
        "etcdctl-n1 (permission denied); a read through this member also failed: context deadline exceeded"
    )
    assert (host.members, host.members_error) == (None, "context deadline exceeded")
    assert (host.cluster_id, host.member_id) == (None, None)


def test_denied_status_is_not_taken_for_a_lost_quorum() -> None:
    state = denied_everywhere()
    # `uncertain` lists the nodes that may have a quorum which we cannot see.
    assert (state.has_quorum, state.tolerates, state.uncertain, state.denied) == (True, 1, (), NODES)
    assert len(state.cluster_ids) == 1
    assert all(state.node_of(member) == member.name for member in state.members)

    without_quorum = denied_everywhere("denied-no-quorum")
    assert (without_quorum.has_quorum, without_quorum.tolerates, without_quorum.uncertain) == (
        False,
        None,
        NODES,
    )


def test_status_explains_the_denial_and_gives_advice() -> None:
    report = status(cluster(), denied_everywhere(), cert_days={})
    assert (report.tolerates, report.leader, report.version) == (1, None, None)
    for row in report.members:
        assert (row.role, row.unresponsive, row.denied, row.raft_term) == ("voter", False, True, None)
        assert row.error == (
            "etcd's auth is enabled and denies `endpoint status` to the certificate "
            f"etcdctl-{row.node} (user name not found)"
        )

    (advice,) = report.advice
    assert "n1, n2, n3" in advice
    assert "etcdctl.sh --user root user add etcdctl-n1 --no-password`" in advice
    assert "etcdctl.sh --user root user grant-role etcdctl-n1 root`" in advice
    assert advice.endswith(". Do the same for etcdctl-n2, etcdctl-n3")


def test_a_denied_list_is_named_too() -> None:
    error = "etcdserver: user name is empty"
    host = replace(
        recorded_host("denied"), members=None, listed_by=None, members_error=error, endpoint_error=error
    )
    assert not host.health.serves_reads
    message = auth.denial("n1", host)
    assert "denies `endpoint status` and `member list` to the certificate etcdctl-n1" in message
    assert ClusterState({"n1": host}).tolerates is None


@pytest.mark.parametrize("node", ["n1", "db." + "x" * 60])
def test_the_user_is_the_certificates_common_name(node: str) -> None:
    spec = NodeSpec(node, "h", address="10.0.0.1")
    desired = ClusterSpec("demo", Version(3, 6, 14), (spec,), Path("i.yaml"))
    assert auth.user(node) == node_profiles(desired, spec)[Kind.CLIENT].common_name


def test_other_errors_are_no_denial() -> None:
    listed = (Member(id=2, name="n1", peer_urls=("p",), client_urls=("c",)),)
    for error in ("context deadline exceeded", "etcdserver: no leader", "dial tcp: connection refused", ""):
        host = HostState("n1", endpoint_error=error, members=listed, listed_by=(1, 2))
        assert (host.denied, host.health.serves_reads) == ({}, False)
