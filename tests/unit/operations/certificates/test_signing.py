"""An external CA or a sealed key signs only after the plan is confirmed."""

from __future__ import annotations

from pathlib import Path

import pyrage
import pytest
from cryptography import x509

from etcdctl_remote.engine.session.consent import Consent, Declined
from etcdctl_remote.errors import UsageError
from etcdctl_remote.operations.certificates.revocation_targets import RevokeOptions
from etcdctl_remote.operations.certificates.revoke import revoke
from etcdctl_remote.operations.certificates.rotate import rotate
from etcdctl_remote.operations.deploy.deploy import deploy
from etcdctl_remote.plan.step import Plan
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import (
    FORCED,
    Deployment,
    new_deployment,
    parse_inventory,
    simulated_handshake,
)
from tests.unit.operations.certificates.revocations import refuse_clients, skip_host_checks

SAID = "the CA key is encrypted: it will be decrypted for signing when the plan runs"


class Asked:
    """Somebody at a terminal, who gives one answer."""

    def __init__(self, answer: bool) -> None:
        self.answer = answer

    def confirm(self, question: str) -> bool:
        return self.answer

    def typed(self, cluster: str, cost: str) -> bool:
        return self.answer


@pytest.fixture
def sealed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Deployment:
    """Return a cluster whose CA key is sealed for an identity that is not available."""
    made = pyrage.x25519.Identity.generate()
    identity = tmp_path / "away.txt"
    identity.write_text(f"{made}\n")
    sealing = f"{{protect: age, recipients: [{made.to_public()}], identity: {identity}}}"
    found = new_deployment(tmp_path, pki=f"ca_key: {sealing}")
    identity.rename(tmp_path / "kept.txt")
    monkeypatch.setattr(
        "etcdctl_remote.engine.rollout.trials.new_certificates.request_port",
        simulated_handshake(found.world),
    )
    return found


def test_a_declined_plan_opens_no_key(sealed: Deployment) -> None:
    before = sealed.shows()
    seen = list[Plan]()
    with pytest.raises(Declined):
        rotate(sealed.session(), Consent(seen.append, Asked(answer=False)), FORCED)
    (todo,) = seen
    assert SAID in todo.notes
    with pytest.raises(UsageError, match="identity"):
        rotate(sealed.session(), Consent(seen.append, Asked(answer=True)), FORCED)
    assert sealed.shows() == before
    assert sealed.world.done == []


def test_a_dry_run_opens_no_key(sealed: Deployment) -> None:
    assert SAID in sealed.rotate(FORCED, dry_run=True).notes
    assert sealed.replace_ca(dry_run=True)


def test_a_plan_that_was_agreed_to_is_signed_and_carried_out(sealed: Deployment, tmp_path: Path) -> None:
    (tmp_path / "kept.txt").rename(tmp_path / "away.txt")
    before = sealed.shows()
    sealed.rotate(FORCED)
    assert not set(sealed.shows().values()) & set(before.values())
    sealed.assert_converged()
    sealed.assert_never_disrupted()


def test_a_list_is_signed_by_the_sealed_key_once_agreed_to(
    sealed: Deployment, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    skip_host_checks(monkeypatch)
    refuse_clients(monkeypatch, sealed)
    wanted = RevokeOptions(serial="abc")
    assert revoke(sealed.session(), unattended_consent([], dry_run=True), wanted).notes.count(SAID) == 1
    with pytest.raises(UsageError, match="identity"):
        revoke(sealed.session(), unattended_consent([], confirm="demo"), wanted)
    assert (sealed.world.done, sealed.held.revocations.files) == ([], {})
    (tmp_path / "kept.txt").rename(tmp_path / "away.txt")
    revoke(sealed.session(), unattended_consent([], confirm="demo"), wanted)
    shipped = x509.load_der_x509_crl(sealed.held.revocations.files["ca.crl"])
    assert shipped.is_signature_valid(sealed.held.authorities.client.parsed.public_key())
    assert not sealed.deploy()


def test_a_key_that_should_be_sealed_is_named_in_every_plan(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The inventory asks for sealing, but `certs.init` was not run. A deploy, a renewal and a replacement all say so."""
    found = new_deployment(tmp_path, pki="peer_ca: same")
    monkeypatch.setattr(
        "etcdctl_remote.engine.rollout.trials.new_certificates.request_port",
        simulated_handshake(found.world),
    )
    found.cluster = parse_inventory(tmp_path, pki="peer_ca: same, ca_key: {protect: passphrase}")
    plans = [
        deploy(found.session(), unattended_consent([], dry_run=True)),
        found.rotate(),
        found.rotate(FORCED, dry_run=True),
        found.replace_ca(dry_run=True),
    ]
    assert [bool(todo) for todo in plans] == [False, False, True, True]
    said = "the key of ca/0001/ca.crt is stored unencrypted, but the inventory says `pki.ca_key.protect: passphrase`"
    assert all([note.startswith(said) for note in todo.notes].count(True) == 1 for todo in plans)
