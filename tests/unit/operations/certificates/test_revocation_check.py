"""A revocation succeeds only once every member has refused the certificate, and accepted a good one."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Failed
from etcdctl_remote.observed.connectivity.acceptance import Acceptance
from etcdctl_remote.operations.certificates import revocation_check
from etcdctl_remote.operations.certificates.revocation_targets import RevokeOptions
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.inspect import read_leaf
from tests.simulation.fake_hosts import CannedHost, fake_session

from .revocations import desired_with_store, issue_client, revocation_targets, without_ca_key


def proving(
    want: DesiredState,
    monkeypatch: pytest.MonkeyPatch,
    answers: dict[tuple[str, bool, str], Sequence[Acceptance]],
) -> list[Credential]:
    """Fake the probes: a revoked certificate is refused and any other accepted, unless a case is overridden.

    Cases are given by node, whether the certificate is revoked, and protocol.
    """
    good = [c.certificate_pem for c in want.generation.credentials.values()]
    shown: list[Credential] = []

    def taken(host: Any, address: str, port: int, own: Credential, protocol: str) -> Acceptance:
        revoked = own.certificate_pem not in good
        if revoked:
            shown.append(own)
        said = list(answers.get((host.name, revoked, protocol), ()))
        if not said:
            return Acceptance(not revoked, "as it should")
        answers[host.name, revoked, protocol] = said[1:] or said
        return said[0]

    monkeypatch.setattr(revocation_check, "probe", taken)
    return shown


def prove(want: DesiredState, wanted: RevokeOptions) -> None:
    opened = fake_session(*(CannedHost(node.name) for node in want.cluster.nodes), spec=want.cluster)
    revocation_check.verify_revocation(opened, want.generation, revocation_targets(want, wanted))


@pytest.mark.parametrize(
    ("key", "answer", "said"),
    [
        (
            ("n2", True, "h2"),
            Acceptance(True, "answered"),
            r"port 2379 \(gRPC\) accepts the revoked certificate",
        ),
        (
            ("n2", True, "http/1.1"),
            Acceptance(True, "answered"),
            r"port 2379 \(HTTP\) accepts the revoked certificate",
        ),
        (
            ("n2", True, "h2"),
            Acceptance(None, "it did not respond in time"),
            "may still accept the revoked certificate",
        ),
        (("n2", False, "h2"), Acceptance(False, "closed"), "does not accept a valid certificate: closed"),
    ],
)
def test_check_fails_if_any_member_gives_the_wrong_answer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, key: tuple[str, bool, str], answer: Acceptance, said: str
) -> None:
    want = desired_with_store(tmp_path)
    issue_client(want)
    proving(want, monkeypatch, {key: (answer,)})
    with pytest.raises(Failed, match=said) as caught:
        prove(want, RevokeOptions("app"))
    assert list(caught.value.by_host) == ["n2"]
    assert caught.value.exit_code == 1


def test_check_presents_the_revoked_certificate_if_its_key_is_stored(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    want = desired_with_store(tmp_path)
    one = issue_client(want)
    busy = (Acceptance(None, "it did not respond in time"), Acceptance(False, "closed"))
    shown = proving(want, monkeypatch, {("n1", True, "h2"): busy})
    prove(want, RevokeOptions("app"))
    assert shown == [one.credential] * 7


def test_check_presents_a_certificate_of_the_same_serial_without_the_key(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    want = desired_with_store(tmp_path)
    shown = proving(want, monkeypatch, {})
    before = set(tmp_path.rglob("*"))
    prove(want, RevokeOptions(serial="abc"))
    leaves = [read_leaf(own.certificate_pem, own.key_pem) for own in shown]
    assert {(leaf.serial, leaf.key_matches) for leaf in leaves} == {("abc", True)}
    authorities = want.generation.authorities
    assert {leaf.issuer for leaf in leaves} == {
        authorities.client.common_name,
        authorities.peer.common_name,
    }
    assert set(tmp_path.rglob("*")) == before


def test_check_fails_as_unverified_without_any_key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    want, _ = without_ca_key(desired_with_store(tmp_path))
    proving(want, monkeypatch, {})
    with pytest.raises(Failed, match="is not verified that members refuse"):
        prove(want, RevokeOptions(serial="abc"))
