"""Only `deploy` changes which ports use TLS, and peers get their files before any URL changes.

`TlsSpec` has the setting of the client port, and then that of the peer port; both are "on" by default. "off" is http,
"on" is https, and "both" serves the two on one port. `as_deployed` returns a state in which every host matches a desired
state.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory.model import TlsSpec
from etcdctl_remote.engine.rollout.checks.tls import tls_differs, tls_differs_everywhere
from etcdctl_remote.engine.rollout.desired_state import as_deployed
from etcdctl_remote.features.deploy import enable_tls
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.step import Plan
from tests.simulation.builders import deployed_world, desired_cluster


@pytest.fixture
def tls_change(tmp_path):
    """Return a function that gives the desired state with one `tls`, and a cluster that runs with another."""
    base = desired_cluster(tmp_path)
    state = deployed_world(base).observe()

    def with_tls(tls):
        return replace(base, cluster=replace(base.cluster, tls=tls))

    def change(running_tls, desired_tls):
        cluster = with_tls(running_tls).cluster
        # Give the member list the peer URLs, http or https, of the running setting.
        members = tuple(
            replace(each, peer_urls=(cluster.peer_url(cluster.node(each.name)),)) for each in state.members
        )
        listed = ClusterState({name: replace(host, members=members) for name, host in state.hosts.items()})
        return with_tls(desired_tls), as_deployed(with_tls(running_tls), listed)

    return change


def test_peers_first_get_their_files_and_stay_on_http(tls_change):
    desired, state = tls_change(TlsSpec("off", "off"), TlsSpec("off", "on"))
    assert enable_tls.moves_peers(desired, state)
    first = enable_tls.with_peers_on_http(desired)
    flags = first.spec(desired.cluster.node("n1"), state.hosts["n1"], formed=True).flags
    assert {
        "--listen-peer-urls=http://10.0.0.1:2380",
        "--peer-cert-file=/etc/etcd/pki/current/peer.crt",
    } <= flags


def test_a_cluster_with_tls_moves_no_peers(tls_change):
    desired, state = tls_change(TlsSpec(), TlsSpec())
    assert not enable_tls.moves_peers(desired, state)


@pytest.mark.parametrize(("running_tls", "desired_tls"), [("off", "both"), ("both", "on"), ("on", "off")])
def test_other_tasks_leave_a_change_of_tls_to_deploy(tls_change, running_tls, desired_tls):
    desired, state = tls_change(TlsSpec(running_tls), TlsSpec(desired_tls))
    assert "run `deploy` first" in tls_differs(desired, state)["n1"]
    # `enables_tls` is set only by `deploy`.
    assert not any(tls_differs(replace(desired, enables_tls=True), state).values())


def test_a_member_can_be_replaced_half_way_through_a_change(tls_change):
    desired, state = tls_change(TlsSpec("off"), TlsSpec("both"))
    assert tls_differs_everywhere(desired, state)
    # Now n1 has the new setting, and the others do not.
    half = replace(state, hosts={**state.hosts, "n1": as_deployed(desired, state).hosts["n1"]})
    assert tls_differs_everywhere(desired, half) == {}


@pytest.mark.parametrize(
    ("running_tls", "desired_tls", "codes"),
    [("on", "both", ["no-tls"]), ("both", "off", ["no-tls"]), ("both", "on", [])],
)
def test_a_step_back_from_tls_needs_the_clusters_name(tls_change, running_tls, desired_tls, codes):
    """A plan with a danger must be confirmed by typing the cluster's name."""
    plan = enable_tls.with_notes(Plan("deploy"), *tls_change(TlsSpec(running_tls), TlsSpec(desired_tls)))
    assert [danger.code for danger in plan.dangers] == codes
