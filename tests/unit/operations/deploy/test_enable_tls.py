"""Only `deploy` changes which ports use TLS, and peers get their files before any URL changes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory.model import TlsSpec
from etcdctl_remote.engine.rollout.checks.tls import tls_differs, tls_differs_everywhere
from etcdctl_remote.engine.rollout.desired_state import as_deployed
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.operations.deploy import enable_tls
from etcdctl_remote.plan.step import Plan
from tests.simulation.builders import deployed_world, desired_cluster


@pytest.fixture
def change(tmp_path):
    """Return a function that gives the desired state with one `tls`, and a cluster that runs with another."""
    base = desired_cluster(tmp_path)
    now = deployed_world(base).observe()

    def having(tls):
        return replace(base, cluster=replace(base.cluster, tls=tls))

    def change(runs, wanted):
        cluster = having(runs).cluster
        members = tuple(
            replace(each, peer_urls=(cluster.peer_url(cluster.node(each.name)),)) for each in now.members
        )
        listed = ClusterState({name: replace(host, members=members) for name, host in now.hosts.items()})
        return having(wanted), as_deployed(having(runs), listed)

    return change


def test_peers_first_get_their_files_and_stay_on_http(change):
    want, now = change(TlsSpec("off", "off"), TlsSpec("off", "on"))
    assert enable_tls.moves_peers(want, now)
    first = enable_tls.with_peers_on_http(want)
    given = first.spec(want.cluster.node("n1"), now.hosts["n1"], formed=True).flags
    assert {
        "--listen-peer-urls=http://10.0.0.1:2380",
        "--peer-cert-file=/etc/etcd/pki/current/peer.crt",
    } <= given


def test_a_cluster_with_tls_moves_no_peers(change):
    want, now = change(TlsSpec(), TlsSpec())
    assert not enable_tls.moves_peers(want, now)


@pytest.mark.parametrize(("runs", "wanted"), [("off", "both"), ("both", "on"), ("on", "off")])
def test_other_tasks_leave_a_change_of_tls_to_deploy(change, runs, wanted):
    want, now = change(TlsSpec(runs), TlsSpec(wanted))
    assert "run `deploy` first" in tls_differs(want, now)["n1"]
    assert not any(tls_differs(replace(want, enables_tls=True), now).values())


def test_a_member_can_be_replaced_half_way_through_a_change(change):
    want, now = change(TlsSpec("off"), TlsSpec("both"))
    assert tls_differs_everywhere(want, now)
    half = replace(now, hosts={**now.hosts, "n1": as_deployed(want, now).hosts["n1"]})
    assert tls_differs_everywhere(want, half) == {}


@pytest.mark.parametrize(
    ("runs", "wanted", "codes"), [("on", "both", ["no-tls"]), ("both", "off", ["no-tls"]), ("both", "on", [])]
)
def test_a_step_back_from_tls_needs_the_clusters_name(change, runs, wanted, codes):
    todo = enable_tls.with_notes(Plan("deploy"), *change(TlsSpec(runs), TlsSpec(wanted)))
    assert [danger.code for danger in todo.dangers] == codes
