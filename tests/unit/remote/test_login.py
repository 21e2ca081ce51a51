"""Logging in with a key: which errors mean that the host rejected the key, and which do not."""

from pathlib import Path
from typing import Any

import paramiko
import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from etcdctl_remote.remote import opening
from etcdctl_remote.remote.login import KeyLogin, has_passphrase, read_key
from etcdctl_remote.remote.private_key_files import may_exist
from etcdctl_remote.remote.ssh_config import Server


class FailingTransport:
    """A transport that raises this error for every key."""

    def __init__(self, error: Exception) -> None:
        self.error = error

    def auth_publickey(self, user: str, key: paramiko.PKey) -> list[str]:
        raise self.error

    def is_active(self) -> bool:
        return True


def offer_key(error: Exception) -> bool:
    """Offer one key, and return whether it was accepted."""
    transport: Any = FailingTransport(error)
    login = KeyLogin(Server("10.0.0.1", 22, "ops"), "n1", keyring=None)  # type: ignore[arg-type]
    return login.try_key(transport, paramiko.ECDSAKey.generate(), [])


def test_refused_key_is_not_an_error() -> None:
    assert not offer_key(paramiko.AuthenticationException("Authentication failed."))


def test_authentication_timeout_is_not_a_refused_key() -> None:
    with pytest.raises(paramiko.SSHException, match="timeout") as caught:
        offer_key(paramiko.AuthenticationException("Authentication timeout."))
    assert not isinstance(caught.value, paramiko.AuthenticationException)


@pytest.mark.parametrize(("kind", "secret"), [("rsa", None), ("ecdsa", b"secret"), ("ed25519", None)])
def test_pkcs8_key_is_read_with_and_without_a_passphrase(
    tmp_path: Path, kind: str, secret: bytes | None
) -> None:
    private_key: Any = {
        "rsa": lambda: rsa.generate_private_key(65537, 2048),
        "ecdsa": lambda: ec.generate_private_key(ec.SECP384R1()),
        "ed25519": ed25519.Ed25519PrivateKey.generate,
    }[kind]()
    encryption = serialization.BestAvailableEncryption(secret) if secret else serialization.NoEncryption()
    form = serialization.PrivateFormat.PKCS8
    (tmp_path / "key").write_bytes(private_key.private_bytes(serialization.Encoding.PEM, form, encryption))
    public_key = private_key.public_key().public_bytes(
        serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH
    )
    assert has_passphrase(tmp_path / "key") is bool(secret)
    key = read_key(tmp_path / "key", secret)
    assert f"{key.get_name()} {key.get_base64()}".encode() == public_key


def test_openssh_login_is_retried_only_after_a_dropped_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    """sshd drops connections while many clients log in at once. Any other error is final."""
    errors = [
        "kex_exchange_identification: Connection closed by remote host",
        "Permission denied (publickey).",
    ]
    monkeypatch.setattr(opening, "log_in_with_ssh", lambda *_: errors.pop(0))
    monkeypatch.setattr(opening, "pause", lambda _: None)
    server = Server("10.0.0.1", 22, "ops")
    # Five tries are allowed, but the second error ends them. An error is returned as text.
    error = opening._connect_by_ssh(server, hops=(), patience=opening.Timeouts(), runs=5)
    assert error == "Permission denied (publickey)."


def test_key_in_an_unreadable_folder_is_assumed_to_exist(monkeypatch: pytest.MonkeyPatch) -> None:
    def deny_access(path, **options):
        raise PermissionError(13, "Permission denied", str(path))

    with monkeypatch.context() as patch:
        patch.setattr("os.stat", deny_access)
        assert may_exist(Path("/home/other/.ssh/id"))
