"""A revocation succeeds only once every member has refused the certificate, and accepted a good one.

The check connects to each member over gRPC (`h2`) and over HTTP (`http/1.1`). These connections, the probes, are faked
here. `accepted=None` means that a probe had no clear result. `issue_client` issues a certificate named `app`.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Failed
from etcdctl_remote.features.certificates import revocation_check
from etcdctl_remote.features.certificates.acceptance import Acceptance
from etcdctl_remote.features.certificates.revocation_targets import RevokeOptions
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.inspect import read_leaf
from tests import exit_codes
from tests.simulation.fake_hosts import CannedHost, fake_session

from .revocations import desired_with_store, issue_client, revocation_targets, without_ca_key


class Probe(NamedTuple):
    """One connection of the check: to which node, with which kind of certificate, and over which protocol."""

    node: str
    revoked: bool
    protocol: str


def fake_probes(
    desired: DesiredState,
    monkeypatch: pytest.MonkeyPatch,
    answers: dict[Probe, Sequence[Acceptance]],
) -> list[Credential]:
    """Fake the probes: a revoked certificate is refused and any other accepted, unless `answers` overrides that.

    `answers` has the results of a probe's successive attempts.
    The returned list collects the revoked certificates presented.
    """
    good = [credential.certificate_pem for credential in desired.generation.credentials.values()]
    presented: list[Credential] = []

    def probe(host: Any, address: str, port: int, credential: Credential, protocol: str) -> Acceptance:
        revoked = credential.certificate_pem not in good
        if revoked:
            presented.append(credential)
        case = Probe(host.name, revoked, protocol)
        queued = list(answers.get(case, ()))
        if not queued:
            return Acceptance(accepted=not revoked, detail="as it should")
        answers[case] = queued[1:] or queued  # the last answer repeats
        return queued[0]

    monkeypatch.setattr(revocation_check, "probe", probe)
    return presented


def verify(desired: DesiredState, options: RevokeOptions) -> None:
    session = fake_session(*(CannedHost(node.name) for node in desired.cluster.nodes), spec=desired.cluster)
    revocation_check.verify_revocation(session, desired.generation, revocation_targets(desired, options))


@pytest.mark.parametrize(
    ("case", "answer", "message"),
    [
        (
            Probe("n2", revoked=True, protocol="h2"),
            Acceptance(accepted=True, detail="answered"),
            r"port 2379 \(gRPC\) accepts the revoked certificate",
        ),
        (
            Probe("n2", revoked=True, protocol="http/1.1"),
            Acceptance(accepted=True, detail="answered"),
            r"port 2379 \(HTTP\) accepts the revoked certificate",
        ),
        (
            Probe("n2", revoked=True, protocol="h2"),
            Acceptance(accepted=None, detail="it did not respond in time"),
            "may still accept the revoked certificate",
        ),
        (
            Probe("n2", revoked=False, protocol="h2"),
            Acceptance(accepted=False, detail="closed"),
            "does not accept a valid certificate: closed",
        ),
    ],
)
def test_check_fails_if_any_member_gives_the_wrong_answer(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    case: Probe,
    answer: Acceptance,
    message: str,
) -> None:
    desired = desired_with_store(tmp_path)
    issue_client(desired)
    fake_probes(desired, monkeypatch, {case: (answer,)})
    with pytest.raises(Failed, match=message) as caught:
        verify(desired, RevokeOptions("app"))
    assert list(caught.value.by_host) == ["n2"]
    assert caught.value.exit_code == exit_codes.FAILED


def test_check_presents_the_revoked_certificate_if_its_key_is_stored(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    desired = desired_with_store(tmp_path)
    issued = issue_client(desired)
    timeout_then_refusal = (
        Acceptance(accepted=None, detail="it did not respond in time"),
        Acceptance(accepted=False, detail="closed"),
    )
    presented = fake_probes(
        desired, monkeypatch, {Probe("n1", revoked=True, protocol="h2"): timeout_then_refusal}
    )
    verify(desired, RevokeOptions("app"))
    assert presented == [issued.credential] * 7  # 3 members by 2 protocols, and one retry on n1


def test_check_presents_a_certificate_of_the_same_serial_without_the_key(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The store has no certificate with this serial. So each CA signs one just for the probe, and it is not saved."""
    desired = desired_with_store(tmp_path)
    presented = fake_probes(desired, monkeypatch, {})
    before = set(tmp_path.rglob("*"))
    verify(desired, RevokeOptions(serial="abc"))
    leaves = [read_leaf(credential.certificate_pem, credential.key_pem) for credential in presented]
    assert {(leaf.serial, leaf.key_matches) for leaf in leaves} == {("abc", True)}
    authorities = desired.generation.authorities
    assert {leaf.issuer for leaf in leaves} == {
        authorities.client.common_name,
        authorities.peer.common_name,
    }
    assert set(tmp_path.rglob("*")) == before


def test_check_fails_as_unverified_without_any_key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Without the certificate's key and without the CA's key, there is nothing that a probe could present."""
    desired, _ = without_ca_key(desired_with_store(tmp_path))
    fake_probes(desired, monkeypatch, {})
    with pytest.raises(Failed, match="is not verified that members refuse"):
        verify(desired, RevokeOptions(serial="abc"))
