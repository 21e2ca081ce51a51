"""Which files on a host are checked before its leaf certificates change, and how the plan describes the change.

A *deployment* is a simulated cluster of n1 to n3 with its certificate store. A *generation* is the whole set of
certificates in the store, and a *leaf* is one that is not a CA. On a host, each set of certificates has a directory
below /etc/etcd/pki. To *switch* is to write a new directory and point the link `current` at it.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.host.spec import HostSpec
from etcdctl_remote.engine.rollout import switch_certificates
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.pki.generation import Generation
from tests.simulation.deployment import (
    FORCED,
    Deployment,
    DeploymentFactory,
    change_pki_file,
    remove_pki_file,
)

FILES_IN_A_SET = 8  # two CA bundles, and three certificates with their keys


def desired_and_observed(
    deployment: Deployment, node: str = "n1", generation: Generation | None = None
) -> tuple[DesiredState, HostSpec, HostState]:
    """Return the desired state, a node's host spec, and its observed state."""
    host = deployment.world.observe().hosts[node]
    desired = DesiredState(deployment.cluster, generation or deployment.stored_certificates, {})
    return desired, desired.spec(desired.cluster.node(node), host, formed=True), host


def renewed_generation(deployment: Deployment) -> Generation:
    return deployment.session().certs.prepare(FORCED)


def test_spec_is_split_into_certificates_and_the_rest_without_loss(
    make_deployment: DeploymentFactory,
) -> None:
    desired, spec, _ = desired_and_observed(make_deployment())
    certificates, rest = switch_certificates.split_off_pki(desired, spec)
    for kind in ("dirs", "files", "links"):
        both_parts = (*getattr(certificates, kind), *getattr(rest, kind))
        assert sorted(both_parts, key=str) == sorted(getattr(spec, kind), key=str)
    assert all("/pki/" in file.path for file in certificates.files)
    assert [link.path for link in certificates.links] == ["/etc/etcd/pki/current"]
    assert not any("/pki/" in file.path for file in rest.files)
    assert not any("/pki/" in link.path for link in rest.links)
    assert len(certificates.files) == FILES_IN_A_SET


def test_correct_certificates_need_no_step(make_deployment: DeploymentFactory) -> None:
    desired, spec, host = desired_and_observed(make_deployment())
    assert switch_certificates.write_steps(desired, spec, host) == ()
    assert switch_certificates.linked_to(desired, spec, host)
    assert list(switch_certificates.file_faults(desired, spec, host)) == []


def test_a_switch_is_one_step_that_shows_no_key(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    desired, spec, host = desired_and_observed(deployment, generation=renewed_generation(deployment))
    (step,) = switch_certificates.write_steps(desired, spec, host)
    assert str(step).startswith("switch to the certificates pki/")
    assert [link.path for link in step.links] == ["/etc/etcd/pki/current"]
    assert len(step.files) == FILES_IN_A_SET
    assert "PRIVATE" not in step.diff
    assert step.diff.count("(private key, not shown)") == 3
    assert not switch_certificates.linked_to(desired, spec, host)
    assert list(switch_certificates.file_faults(desired, spec, host)) == [], (
        "files of the previous set do not count as damaged"
    )


def test_only_damaged_files_are_rewritten(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    remove_pki_file(deployment.world, "n1", "peer.key")
    change_pki_file(deployment.world, "n1", "ca.crt", sha256="0" * 64)
    change_pki_file(deployment.world, "n1", "server.key", mode=0o644)
    desired, spec, host = desired_and_observed(deployment)
    (step,) = switch_certificates.write_steps(desired, spec, host)
    assert str(step) == (
        "fix the certificates: ca.crt is not the one that was issued, peer.key is missing, "
        "server.key has the wrong mode or owner (0644 root:etcd)"
    )
    assert {file.path.rpartition("/")[2] for file in step.files} == {"ca.crt", "peer.key", "server.key"}
    assert switch_certificates.linked_to(desired, spec, host)


def test_unobserved_files_are_not_reported_as_missing(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    desired, spec, host = desired_and_observed(deployment)
    only_the_link = {path: state for path, state in host.paths.items() if path == "/etc/etcd/pki/current"}
    (step,) = switch_certificates.write_steps(desired, spec, replace(host, paths=only_the_link))
    target = host.paths["/etc/etcd/pki/current"].target
    assert str(step) == f"install the certificates pki/{target} if they are missing"
    assert len(step.files) == FILES_IN_A_SET


@pytest.mark.parametrize("bundle", ["ca_bundle", "peer_ca_bundle"])
def test_different_ca_bundle_is_detected_by_checksum(make_deployment: DeploymentFactory, bundle: str) -> None:
    deployment = make_deployment()
    desired, _, host = desired_and_observed(deployment)
    assert not switch_certificates.has_other_bundle(desired, "n1", host)

    generation = desired.generation
    both = generation.ca_bundle + generation.peer_ca_bundle
    wider = replace(generation, **{bundle: both})
    other = replace(desired, generation=wider)
    assert switch_certificates.has_other_bundle(other, "n1", host)
    # A bundle that was not observed does not count as different.
    assert not switch_certificates.has_other_bundle(other, "n1", replace(host, paths={}))

    # The observation covers all paths that the check needs, except the two keys that exist only with auth.
    unseen = set(switch_certificates.bundle_paths(desired)) - set(host.paths)
    assert {path.rpartition("/")[2] for path in unseen} == {"token.key", "login.key"}, (
        "a cluster without auth has none"
    )


def test_switching_lists_the_running_nodes_whose_certificates_change(
    make_deployment: DeploymentFactory,
) -> None:
    deployment = make_deployment()
    plan = deployment.rotate(FORCED, dry_run=True)
    assert set(switch_certificates.switched_members(plan)) == {"n1", "n2", "n3"}

    deployment.world.stop("n2")
    plan = deployment.rotate(FORCED, dry_run=True)
    assert set(switch_certificates.switched_members(plan)) == {"n1", "n3"}, (
        "a stopped member is not switched while it runs"
    )
