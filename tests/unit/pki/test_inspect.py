"""When a certificate must be renewed, and how its fields are read.

A *leaf* is the certificate of a server or client. Its `Profile` says which names, usages and key type it should have.
"""

import ipaddress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from etcdctl_remote.pki.authority import Authority, key_pem, new_key
from etcdctl_remote.pki.csr import new_credential
from etcdctl_remote.pki.inspect import Leaf, is_ca, key_matches, read_leaf
from etcdctl_remote.pki.profiles import Profile
from etcdctl_remote.pki.reasons import Trigger, why_renew
from etcdctl_remote.values.secret import Secret

NOW = datetime(2030, 5, 17, 12, tzinfo=UTC)
PROFILE = Profile(
    common_name="etcd-server-n1",
    dns=("n1",),
    addresses=(ipaddress.ip_address("10.0.0.1"),),
    usages=("server", "client"),
    days=90,
)
CA = Authority.create("demo etcd CA", "ecdsa-p256", days=3650, now=NOW)


def _leaf(profile: Profile = PROFILE, ca: Authority = CA) -> Leaf:
    credential = new_credential(ca, profile, NOW)
    return read_leaf(credential.certificate_pem, credential.key_pem)


def _reasons(*args, **options) -> list[str]:
    """Return the texts of `why_renew(leaf, desired profile, signing CA, now)`."""
    return [reason.text for reason in why_renew(*args, **options)]


def test_leaf_is_read_back_with_the_values_of_its_profile() -> None:
    leaf = _leaf()
    assert leaf.subject == "etcd-server-n1"
    assert leaf.issuer == CA.common_name
    assert leaf.names == PROFILE.names == {"n1", "10.0.0.1"}
    assert leaf.usages == ("server", "client")
    assert leaf.key_type == "ecdsa-p256"
    assert leaf.key_matches is True
    assert leaf.days_left(NOW) == 90
    assert len(leaf.fingerprint) == 64
    assert int(leaf.serial, 16) == leaf.certificate.serial_number


def test_days_left_turn_negative_after_expiry() -> None:
    leaf = _leaf()
    assert leaf.days_left(leaf.not_after - timedelta(hours=1)) == 0
    assert leaf.days_left(leaf.not_after + timedelta(seconds=1)) == -1


def test_good_leaf_needs_no_renewal() -> None:
    assert _reasons(_leaf(), PROFILE, CA, NOW) == []
    # Another common name or lifetime is no reason: a new default would then renew everybody's certificates.
    assert _reasons(_leaf(), replace(PROFILE, common_name="x", days=10), CA, NOW) == []


@pytest.mark.parametrize(
    ("profile", "reason"),
    [
        (replace(PROFILE, dns=("n1", "n1.example")), "names changed: +n1.example"),
        (replace(PROFILE, addresses=()), "names changed: -10.0.0.1"),
        (replace(PROFILE, usages=("client",)), "usages changed: -server"),
        (replace(PROFILE, key="rsa-2048"), "key type changed: ecdsa-p256 → rsa-2048"),
    ],
)
def test_changed_profile_is_a_reason_to_renew(profile: Profile, reason: str) -> None:
    assert _reasons(_leaf(), profile, CA, NOW) == [reason]


def test_changed_issuer_is_a_reason_to_renew() -> None:
    new = Authority.create("demo etcd CA", "ecdsa-p256", days=3650, now=NOW)
    assert _reasons(_leaf(), PROFILE, new, NOW) == [f"issuer changed: {CA.common_name} → {new.common_name}"]


def test_leaf_is_due_when_expired_or_within_the_renewal_window() -> None:
    leaf = _leaf()
    later = NOW + timedelta(days=80)
    assert _reasons(leaf, PROFILE, CA, later) == []
    assert _reasons(leaf, PROFILE, CA, later, within=timedelta(days=30)) == [
        "expires in 10 days, on 2030-08-15"
    ]
    assert _reasons(leaf, PROFILE, CA, NOW + timedelta(days=90)) == ["expired on 2030-08-15"]


def test_leaf_that_expires_with_its_ca_is_not_renewed() -> None:
    """A new leaf would expire on the same day, so every run would issue another."""
    ca = Authority.create("short", "ecdsa-p256", days=20, now=NOW)
    assert _reasons(_leaf(ca=ca), PROFILE, ca, NOW, within=timedelta(days=30)) == []


def test_mismatched_key_is_a_reason_to_renew() -> None:
    leaf = read_leaf(new_credential(CA, PROFILE, NOW).certificate_pem, key_pem(new_key("ecdsa-p256")))
    assert _reasons(leaf, PROFILE, CA, NOW) == ["its key belongs to another certificate"]


def test_all_reasons_to_renew_are_returned_together() -> None:
    new = Authority.create("other", "ecdsa-p256", days=3650, now=NOW)
    profile = replace(PROFILE, dns=(), key="ecdsa-p384")
    # Four reasons: the expiry, the names, the issuer and the key type.
    assert len(why_renew(_leaf(), profile, new, NOW + timedelta(days=91))) == 4


@pytest.mark.parametrize("garbage", [b"", b"-----BEGIN CERTIFICATE-----\n", b"\0" * 100])
def test_garbage_is_a_value_error(garbage: bytes) -> None:
    """Callers catch only this exception, whatever the file contains."""
    with pytest.raises(ValueError, match=r".*"):
        read_leaf(garbage)
    with pytest.raises(ValueError, match=r".*"):
        key_matches(CA.parsed, Secret(garbage))


def test_a_leaf_is_no_ca() -> None:
    assert is_ca(CA.parsed)
    assert not is_ca(_leaf().certificate)


def test_expiring_and_expired_are_distinct_causes() -> None:
    profile = replace(PROFILE, key="ecdsa-p384")
    # With `within=None`, a leaf is due in the last third of its 90 days.
    soon = why_renew(_leaf(), profile, CA, NOW + timedelta(days=80), within=None)
    late = why_renew(_leaf(), profile, CA, NOW + timedelta(days=90), within=None)
    assert [reason.cause for reason in soon] == [Trigger.EXPIRING, Trigger.KEY_TYPE]
    assert [reason.cause for reason in late] == [Trigger.EXPIRED, Trigger.KEY_TYPE]
