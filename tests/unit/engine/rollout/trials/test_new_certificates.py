"""New leaves are validated before they are installed, also against their node's clock."""

from __future__ import annotations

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
from tests.simulation.deployment import Deployment, DeploymentFactory


def misfits(
    deployment: Deployment, generation: Generation, now: ClusterState | None = None
) -> dict[str, str]:
    """Return the faults of these certificates by node; empty if there are none."""
    want = DesiredState(deployment.cluster, generation, {})
    try:
        refuse_invalid_leaves(want, now or deployment.world.observe({}))
    except Refused as refused:
        return dict(refused.hosts)
    return {}


def swapped(held: Generation, node: str, kind: Kind, credential: Credential) -> Generation:
    """Return the generation with one leaf replaced."""
    slot = (node, kind)
    leaf = read_leaf(credential.certificate_pem)
    return replace(
        held, credentials={**held.credentials, slot: credential}, leaves={**held.leaves, slot: leaf}
    )


def clocked(deployment: Deployment, node: str, ahead: timedelta) -> ClusterState:
    """Return a state in which one node's clock is ahead by this much."""
    now = deployment.world.observe({})
    here = datetime.now(UTC)
    host = replace(now.hosts[node], clock=(here + ahead).timestamp(), asked_at=here.timestamp())
    return replace(now, hosts={**now.hosts, node: host})


def test_freshly_issued_certificates_pass_the_check(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    assert misfits(deployment, deployment.held) == {}
    assert misfits(deployment, deployment.held, clocked(deployment, "n2", timedelta(minutes=4))) == {}


def test_another_nodes_certificate_is_detected(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    held = deployment.held
    wrong = swapped(held, "n1", Kind.SERVER, held.credential("n2", Kind.SERVER))
    assert set(misfits(deployment, wrong)) == {"n1"}
    assert misfits(deployment, wrong)["n1"].startswith("server: the certificate is not valid for 10.0.0.1")


def test_names_added_to_the_inventory_are_reported_as_missing(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.cluster = replace(deployment.cluster, pki=PkiSpec(names=("x.example",)))
    seen = misfits(deployment, deployment.held)
    assert set(seen) == {"n1", "n2", "n3"}
    assert (
        seen["n1"]
        == "server: the certificate is not valid for x.example; peer: the certificate is not valid for x.example"
    )


def test_key_of_another_certificate_is_detected(make_deployment: DeploymentFactory) -> None:
    """After the switch, every new connection would fail."""
    deployment = make_deployment()
    held = deployment.held
    mixed = Credential(
        held.credential("n1", Kind.PEER).certificate_pem, held.credential("n1", Kind.SERVER).key_pem
    )
    seen = misfits(deployment, swapped(held, "n1", Kind.PEER, mixed))
    assert seen == {"n1": "peer: the key does not match the certificate"}


@pytest.mark.parametrize(
    ("ahead", "said"),
    [(timedelta(hours=-1), "not valid before "), (timedelta(days=366), "not valid after ")],
)
def test_validity_is_checked_against_the_nodes_clock(
    make_deployment: DeploymentFactory, ahead: timedelta, said: str
) -> None:
    """On a node that is an hour behind, a new certificate is not valid yet. On one that is a year ahead, it has expired."""
    deployment = make_deployment()
    seen = misfits(deployment, deployment.held, clocked(deployment, "n2", ahead))
    assert set(seen) == {"n2"}
    assert [part.partition(": ")[0] for part in seen["n2"].split("; ")] == ["server", "peer", "client"]
    assert all(
        f": {said}" in part and "but the host's clock shows 20" in part for part in seen["n2"].split("; ")
    )


def test_leaf_of_a_ca_outside_the_bundle_is_detected(make_deployment: DeploymentFactory) -> None:
    other = make_deployment()
    deployment = make_deployment()
    strange = swapped(deployment.held, "n3", Kind.CLIENT, other.held.client("n3"))
    assert misfits(deployment, strange) == {
        "n3": "client: the certificate is not signed by a CA in the bundle"
    }
    peer = swapped(deployment.held, "n3", Kind.SERVER, deployment.held.credential("n3", Kind.PEER))
    assert "server: the certificate is not signed by a CA in the bundle" in misfits(deployment, peer)["n3"]


def test_one_refusal_lists_the_invalid_certificates_of_all_nodes(make_deployment: DeploymentFactory) -> None:
    other = make_deployment()
    deployment = make_deployment()
    wrong = swapped(deployment.held, "n1", Kind.CLIENT, other.held.client("n1"))
    wrong = swapped(wrong, "n3", Kind.PEER, wrong.credential("n2", Kind.PEER))
    with pytest.raises(Refused, match="nothing was installed") as caught:
        refuse_invalid_leaves(DesiredState(deployment.cluster, wrong, {}), deployment.world.observe({}))
    assert set(caught.value.hosts) == {"n1", "n3"}
    with pytest.raises(Refused) as caught:
        refuse_invalid_leaves(
            DesiredState(deployment.cluster, wrong, {}), deployment.world.observe({}), ("n1", "n2")
        )
    assert set(caught.value.hosts) == {"n1"}
