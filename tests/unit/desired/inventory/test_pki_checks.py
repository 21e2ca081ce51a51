"""The inventory's settings for who signs certificates, and how a CA key is stored.

Either our own CA signs, whose key `ca_key` may encrypt with a passphrase or with age, or an `external` CA does. That
one is reached through a `command` or a `folder` of requests, and `trust` and `peer_trust` name its certificates.
"""

from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import CaKeySpec, ExternalSpec, PkiSpec
from etcdctl_remote.errors import UsageError

AGE = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"  # a public key of age
HEAD = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 10.0.0.1}\n'


def pki(text: str) -> PkiSpec:
    """Parse these settings as the section `pki`. Relative paths start at /home/me."""
    return reader.parse(f"{HEAD}pki: {{{text}}}\n", Path("/home/me/inventory.yaml")).pki


def mistakes(text: str) -> list[str]:
    """Return the errors in these settings, without file and position."""
    with pytest.raises(UsageError) as caught:
        pki(text)
    return [line.split(": ", 1)[1] for line in caught.value.message.splitlines()]


def test_default_is_an_unencrypted_ca_key_and_no_external_signer() -> None:
    assert pki("") == PkiSpec()
    assert (PkiSpec().ca_key, PkiSpec().external) == (CaKeySpec(), None)
    assert pki("ca_key: ").ca_key == CaKeySpec()


def test_ca_key_and_external_signer_settings_are_parsed() -> None:
    key = pki(f"ca_key: {{protect: age, recipients: [{AGE}], identity: keys/id}}").ca_key
    assert key == CaKeySpec(
        protect="age", passphrase="ask", recipients=(AGE,), identity=Path("/home/me/keys/id")
    )
    assert pki("ca_key: {protect: passphrase, passphrase: 'fd:3'}").ca_key.passphrase == "fd:3"

    external = pki("external: {trust: r.crt, peer_trust: p.crt}").external
    requests = Path("/home/me/certs/demo/requests")
    assert external == ExternalSpec(
        trust=Path("/home/me/r.crt"), peer_trust=Path("/home/me/p.crt"), folder=requests
    )

    external = pki("peer_ca: same, external: {trust: r.crt, command: [./sign, --profile, etcd]}").external
    assert external == ExternalSpec(
        trust=Path("/home/me/r.crt"), peer_trust=None, folder=None, command=("./sign", "--profile", "etcd")
    )


@pytest.mark.parametrize(
    # `expected` has a part of each error.
    ("text", "expected"),
    [
        ("ca_key: {protect: age}", ["needs keys to encrypt for; add `recipients`", "needs a key to decrypt with"]),
        (f"ca_key: {{recipients: [{AGE}]}}", ["`recipients` has no effect with `protect: none`"]),
        ("ca_key: {passphrase: hunter2}", ["this key says where to read the passphrase from"]),
        ("ca_key: {protect: pgp}", ["`protect` is the text 'pgp'; expected none, passphrase or age"]),
        ("ca_key: {protect: age, recipients: [AGE-SECRET-KEY-1X], identity: i}", ["this is a secret age identity"]),
        ("ca_key: {protect: age, recipients: [bob], identity: i}", ["'bob' is not a recipient"]),
        ("ca_key: {key: x}", ["unknown key `key`"]),
        ("external: {peer_trust: p}", ["`trust` is missing"]),
        ("external: {trust: r}", ["peers use a separate CA; add `peer_trust`"]),
        ("peer_ca: same, external: {trust: r, peer_trust: p}", ["`peer_trust` needs a separate CA for peers"]),
        ("external: {trust: r, peer_trust: p, folder: f, command: [c]}", ["both `folder` and `command`"]),
        ("external: {trust: r, peer_trust: p, peer_command: [c]}", ["`peer_command` signs only peer certificates"]),
        ("external: {trust: r, peer_trust: p, command: []}", ["`command` is a list; expected at least one"]),
        ("external: {trust: r, peer_trust: p, command: ./sign it}", ["expected a list: [a, b]"]),
        (
            "external: {trust: r, peer_trust: p}, ca_key: {protect: passphrase}",
            ["with `external` there is no CA key on this computer"],
        ),
    ],
)  # fmt: skip
def test_contradictions_are_named(text: str, expected: list[str]) -> None:
    errors = mistakes(text)
    assert "hunter2" not in "".join(errors)  # a passphrase that was written by mistake is never repeated
    assert len(errors) == len(expected), errors
    assert all(any(part in line for line in errors) for part in expected), errors
