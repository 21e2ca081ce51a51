"""What the undo of a destroy says about the certificates that it brings back."""

from etcdctl_remote.features.deploy.undo_destroy import _store_changes
from tests.simulation.deployment import FORCED


def test_only_certificates_of_another_ca_are_a_danger(make_deployment):
    deployment = make_deployment()
    former = deployment.stored_certificates
    deployment.rotate(FORCED)
    assert not _store_changes(deployment.stored_certificates, former).dangers

    deployment.replace_ca()
    (danger,) = _store_changes(deployment.stored_certificates, former).dangers
    assert danger.code == "locks-out"
