"""An external CA or a sealed key signs only after the plan is confirmed.

A sealed key is a CA key that is stored encrypted, here with age. An identity is the private age key that decrypts it.
`rotate` with `FORCED` renews every node certificate, and so needs the CA key. `world.done` lists the steps that have run.
A plan without steps is false.
"""

from pathlib import Path

import pyrage
import pytest
from cryptography import x509

from etcdctl_remote.engine.session.consent import Consent, Declined
from etcdctl_remote.errors import UsageError
from etcdctl_remote.features.certificates.revocation_targets import RevokeOptions
from etcdctl_remote.features.certificates.revoke import revoke
from etcdctl_remote.features.certificates.rotate import rotate
from etcdctl_remote.features.deploy.deploy import deploy
from etcdctl_remote.plan.step import Plan
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import (
    FORCED,
    Deployment,
    new_deployment,
    parse_inventory,
    simulated_handshake,
)
from tests.unit.features.certificates.revocations import refuse_clients, skip_host_checks

SEALED_NOTE = "the CA key is encrypted: it will be decrypted for signing when the plan runs"


class FixedAnswer:
    """An operator who gives the same answer to every question."""

    def __init__(self, answer: bool) -> None:
        self.answer = answer

    def confirm(self, question: str) -> bool:
        return self.answer

    def confirm_by_name(self, cluster: str, cost: str) -> bool:
        return self.answer


@pytest.fixture
def sealed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Deployment:
    """Return a cluster whose CA key is sealed for an identity that is not available."""
    age_key = pyrage.x25519.Identity.generate()
    identity = tmp_path / "identity.txt"
    identity.write_text(f"{age_key}\n")
    sealing = f"{{protect: age, recipients: [{age_key.to_public()}], identity: {identity}}}"
    deployment = new_deployment(tmp_path, pki=f"ca_key: {sealing}")
    identity.rename(tmp_path / "hidden.txt")
    # New certificates are tried against the simulated members, instead of over SSH.
    monkeypatch.setattr(
        "etcdctl_remote.engine.rollout.trials.new_certificates.request_port",
        simulated_handshake(deployment.world),
    )
    return deployment


def bring_identity_back(tmp_path: Path) -> None:
    (tmp_path / "hidden.txt").rename(tmp_path / "identity.txt")


def test_a_declined_plan_opens_no_key(sealed: Deployment) -> None:
    before = sealed.served_certificates()  # the certificates that each running member presents
    shown = list[Plan]()
    with pytest.raises(Declined):
        rotate(sealed.session(), Consent(shown.append, FixedAnswer(answer=False)), FORCED)
    (plan,) = shown
    assert SEALED_NOTE in plan.note_texts

    # Only after a yes is the identity missed.
    with pytest.raises(UsageError, match="identity"):
        rotate(sealed.session(), Consent(shown.append, FixedAnswer(answer=True)), FORCED)
    assert sealed.served_certificates() == before
    assert sealed.world.done == []


def test_a_dry_run_opens_no_key(sealed: Deployment) -> None:
    assert SEALED_NOTE in sealed.rotate(FORCED, dry_run=True).note_texts
    assert sealed.replace_ca(dry_run=True)


def test_a_confirmed_plan_is_signed_and_executed(sealed: Deployment, tmp_path: Path) -> None:
    bring_identity_back(tmp_path)
    before = sealed.served_certificates()
    sealed.rotate(FORCED)
    assert not set(sealed.served_certificates().values()) & set(before.values())
    sealed.assert_converged()
    sealed.assert_never_disrupted()


def test_the_sealed_key_signs_a_revocation_list_only_after_confirmation(
    sealed: Deployment, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    skip_host_checks(monkeypatch)
    refuse_clients(monkeypatch, sealed)
    options = RevokeOptions(serial="abc")

    plan = revoke(sealed.session(), unattended_consent([], dry_run=True), options)
    assert plan.note_texts.count(SEALED_NOTE) == 1

    with pytest.raises(UsageError, match="identity"):
        revoke(sealed.session(), unattended_consent([], confirm="demo", allow="unknown-serial"), options)
    assert (sealed.world.done, sealed.stored_certificates.revocations.files) == ([], {})

    bring_identity_back(tmp_path)
    revoke(sealed.session(), unattended_consent([], confirm="demo", allow="unknown-serial"), options)
    shipped = x509.load_der_x509_crl(sealed.stored_certificates.revocations.files["ca.crl"])
    assert shipped.is_signature_valid(sealed.stored_certificates.authorities.client.parsed.public_key())
    assert not sealed.deploy()


def test_a_key_that_should_be_sealed_is_named_in_every_plan(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The inventory asks for sealing, but `certs.init` was not run. A deploy, a renewal and a replacement all say so."""
    deployment = new_deployment(tmp_path, pki="peer_ca: same")
    monkeypatch.setattr(
        "etcdctl_remote.engine.rollout.trials.new_certificates.request_port",
        simulated_handshake(deployment.world),
    )
    deployment.cluster = parse_inventory(tmp_path, pki="peer_ca: same, ca_key: {protect: passphrase}")
    plans = [
        deploy(deployment.session(), unattended_consent([], dry_run=True)),
        deployment.rotate(),
        deployment.rotate(FORCED, dry_run=True),
        deployment.replace_ca(dry_run=True),
    ]
    assert [bool(plan) for plan in plans] == [False, False, True, True]  # the first two have no steps
    warning = "the key of ca/0001/ca.crt is stored unencrypted, but the inventory says `pki.ca_key.protect: passphrase`"
    for plan in plans:
        assert sum(note.startswith(warning) for note in plan.note_texts) == 1
