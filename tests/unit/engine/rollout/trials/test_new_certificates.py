"""New leaf certificates are validated before they are installed, also against their node's clock.

A *deployment* is a simulated cluster of n1 to n3 with its certificate store. A *generation* is the whole set of
certificates in the store, and a *leaf* is one that is not a CA. Each node has three leaves: server, peer and client.
Every call of `make_deployment` creates new CAs.
"""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from etcdctl_remote.desired.inventory.model import PkiSpec
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.trials.new_certificates import refuse_invalid_leaves
from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.inspect import read_leaf
from etcdctl_remote.pki.profiles import Kind
from tests.simulation.builders import with_host
from tests.simulation.deployment import Deployment, DeploymentFactory


def faults_by_node(
    deployment: Deployment, generation: Generation, state: ClusterState | None = None
) -> dict[str, str]:
    """Return the faults of these certificates by node; empty if there are none."""
    desired = DesiredState(deployment.cluster, generation, {})
    try:
        refuse_invalid_leaves(desired, state or deployment.world.observe({}))
    except Refused as refused:
        return dict(refused.hosts)
    return {}


def with_leaf(generation: Generation, node: str, kind: Kind, credential: Credential) -> Generation:
    """Return the generation with one leaf replaced."""
    slot = (node, kind)
    leaf = read_leaf(credential.certificate_pem)
    return replace(
        generation,
        credentials={**generation.credentials, slot: credential},
        leaves={**generation.leaves, slot: leaf},
    )


def state_with_clock(deployment: Deployment, node: str, ahead: timedelta) -> ClusterState:
    """Return a state in which one node's clock is ahead by this much."""
    state = deployment.world.observe({})
    local_time = datetime.now(UTC)
    host = replace(state.hosts[node], clock=(local_time + ahead).timestamp(), asked_at=local_time.timestamp())
    return with_host(state, node, host)


def test_freshly_issued_certificates_pass_the_check(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    assert faults_by_node(deployment, deployment.stored_certificates) == {}
    slightly_ahead = state_with_clock(deployment, "n2", ahead=timedelta(minutes=4))
    assert faults_by_node(deployment, deployment.stored_certificates, slightly_ahead) == {}


def test_another_nodes_certificate_is_detected(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    generation = deployment.stored_certificates
    wrong = with_leaf(generation, "n1", Kind.SERVER, generation.credential("n2", Kind.SERVER))
    assert set(faults_by_node(deployment, wrong)) == {"n1"}
    assert faults_by_node(deployment, wrong)["n1"].startswith(
        "server: the certificate is not valid for 10.0.0.1"
    )


def test_names_added_to_the_inventory_are_reported_as_missing(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.cluster = replace(deployment.cluster, pki=PkiSpec(names=("x.example",)))
    faults = faults_by_node(deployment, deployment.stored_certificates)
    assert set(faults) == {"n1", "n2", "n3"}
    assert (
        faults["n1"]
        == "server: the certificate is not valid for x.example; peer: the certificate is not valid for x.example"
    )


def test_key_of_another_certificate_is_detected(make_deployment: DeploymentFactory) -> None:
    """After the switch, every new connection would fail."""
    deployment = make_deployment()
    generation = deployment.stored_certificates
    mixed = Credential(
        generation.credential("n1", Kind.PEER).certificate_pem,
        generation.credential("n1", Kind.SERVER).key_pem,
    )
    faults = faults_by_node(deployment, with_leaf(generation, "n1", Kind.PEER, mixed))
    assert faults == {"n1": "peer: the key does not match the certificate"}


@pytest.mark.parametrize(
    ("ahead", "message"),
    [(timedelta(hours=-1), "not valid before "), (timedelta(days=366), "not valid after ")],
)
def test_validity_is_checked_against_the_nodes_clock(
    make_deployment: DeploymentFactory, ahead: timedelta, message: str
) -> None:
    """On a node that is an hour behind, a new certificate is not valid yet. On one that is a year ahead, it has expired."""
    deployment = make_deployment()
    faults = faults_by_node(
        deployment, deployment.stored_certificates, state_with_clock(deployment, "n2", ahead)
    )
    assert set(faults) == {"n2"}
    # n2's fault has one part for each leaf: `server: …; peer: …; client: …`.
    assert [part.partition(": ")[0] for part in faults["n2"].split("; ")] == ["server", "peer", "client"]
    assert all(
        f": {message}" in part and "but the host's clock shows 20" in part
        for part in faults["n2"].split("; ")
    )


def test_leaf_of_a_ca_outside_the_bundle_is_detected(make_deployment: DeploymentFactory) -> None:
    other = make_deployment()
    deployment = make_deployment()
    with_foreign_leaf = with_leaf(
        deployment.stored_certificates, "n3", Kind.CLIENT, other.stored_certificates.client("n3")
    )
    assert faults_by_node(deployment, with_foreign_leaf) == {
        "n3": "client: the certificate is not signed by a CA in the bundle"
    }

    # The peers have a CA of their own, so a node's peer certificate cannot be its server certificate.
    peer = with_leaf(
        deployment.stored_certificates,
        "n3",
        Kind.SERVER,
        deployment.stored_certificates.credential("n3", Kind.PEER),
    )
    assert (
        "server: the certificate is not signed by a CA in the bundle"
        in faults_by_node(deployment, peer)["n3"]
    )


def test_one_refusal_lists_the_invalid_certificates_of_all_nodes(make_deployment: DeploymentFactory) -> None:
    other = make_deployment()
    deployment = make_deployment()
    wrong = with_leaf(
        deployment.stored_certificates, "n1", Kind.CLIENT, other.stored_certificates.client("n1")
    )
    wrong = with_leaf(wrong, "n3", Kind.PEER, wrong.credential("n2", Kind.PEER))
    with pytest.raises(Refused, match="nothing was installed") as caught:
        refuse_invalid_leaves(DesiredState(deployment.cluster, wrong, {}), deployment.world.observe({}))
    assert set(caught.value.hosts) == {"n1", "n3"}

    # With `nodes`, only those are checked.
    with pytest.raises(Refused) as caught:
        refuse_invalid_leaves(
            DesiredState(deployment.cluster, wrong, {}), deployment.world.observe({}), nodes=("n1", "n2")
        )
    assert set(caught.value.hosts) == {"n1"}
