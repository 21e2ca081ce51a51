"""Logging in: keys, passphrases, agents, and errors that say what was tried.

`server` is an sshd on this machine that accepts `server.key`. `connect` logs in to it as the node n1. Its keywords replace
the inventory's SSH settings: `key=None` leaves the key to OpenSSH's configuration, which is the file `ssh_config`.
"""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from etcdctl_remote.errors import LoginFailed, UsageError
from etcdctl_remote.remote.host import Command

from .connections import Connect, RecordingPrompt, Start
from .sshd import Sshd, fingerprint, make_key, public

HELLO = Command("echo hello", root=False, writes=False)


@pytest.fixture
def agent(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Path]:
    """Run an ssh-agent and yield its socket, without setting SSH_AUTH_SOCK."""
    path = tmp_path / "agent.sock"
    process = subprocess.Popen(["ssh-agent", "-D", "-a", str(path)], stdout=subprocess.DEVNULL)
    while not path.exists():
        assert process.poll() is None
    yield path
    process.terminate()
    process.wait()


def add_to_agent(agent: Path, key: Path) -> None:
    subprocess.run(["ssh-add", "-q", str(key)], check=True, env={**os.environ, "SSH_AUTH_SOCK": str(agent)})


def authorize(server: Sshd, key: Path) -> None:
    """Have the server accept only this key."""
    (server.folder / "authorized_keys").write_text(public(key) + "\n")


@pytest.mark.parametrize("kind", ["ed25519", "ecdsa", "rsa"])
def test_every_key_type_logs_in(server: Sshd, connect: Connect, tmp_path: Path, kind: str) -> None:
    key = make_key(tmp_path / "key", kind=kind)
    authorize(server, key)
    assert connect(server, key=key).hosts["n1"].run(HELLO).text == "hello\n"


def test_passphrase_is_asked_once_for_all_hosts(server: Sshd, connect: Connect, tmp_path: Path) -> None:
    key = make_key(tmp_path / "locked", passphrase="open sesame")
    authorize(server, key)
    prompt = RecordingPrompt("open sesame")
    fleet = connect(server, *(f"n{number}" for number in range(3)), key=key, password=prompt)
    assert len(fleet.hosts) == 3
    assert prompt.prompts == [f"passphrase of {key}"]


def test_wrong_passphrase_fails_before_any_login(server: Sshd, connect: Connect, tmp_path: Path) -> None:
    key = make_key(tmp_path / "locked", passphrase="open sesame")
    with pytest.raises(LoginFailed, match=f"wrong passphrase for the key {key}"):
        connect(server, key=key, password=RecordingPrompt("wrong"))
    assert server.sessions() == []


def test_encrypted_key_without_a_terminal_suggests_ssh_add(
    server: Sshd, connect: Connect, tmp_path: Path
) -> None:
    key = make_key(tmp_path / "locked", passphrase="open sesame")
    with pytest.raises(LoginFailed, match="needs a passphrase") as caught:
        connect(server, key=key)
    assert caught.value.hint == f"add it to the agent: ssh-add {key}"


@pytest.mark.parametrize("name", ["key.pub", "mine"])
def test_public_key_given_as_private_key_is_refused_with_a_hint(
    server: Sshd, connect: Connect, tmp_path: Path, name: str
) -> None:
    key = make_key(tmp_path / "key")
    public_key = tmp_path / name
    public_key.write_text(public(key) + " me@here\n")
    with pytest.raises(LoginFailed) as caught:
        connect(server, key=public_key)
    assert caught.value.message == f"n1: {public_key} is a public key, but the private key is needed"
    assert caught.value.hint == (
        f"set `ssh.key: {key}`" if name == "key.pub" else "set `ssh.key` to the private key"
    )


def test_garbage_key_file_is_not_mistaken_for_a_public_key(
    server: Sshd, connect: Connect, tmp_path: Path
) -> None:
    for content in (b"", b"hello aGVsbG8=\n", b"\xff\x00\n", b"ssh-ed25519 AAAA\n"):
        (tmp_path / "key").write_bytes(content)
        with pytest.raises(LoginFailed, match="is not a private key in a supported format"):
            connect(server, key=tmp_path / "key")


def test_encrypted_key_in_the_agent_needs_no_passphrase(
    server: Sshd, connect: Connect, tmp_path: Path, agent: Path
) -> None:
    key = make_key(tmp_path / "locked")
    authorize(server, key)
    add_to_agent(agent, key)
    # Encrypt the file only now, so that ssh-add did not ask. Without the .pub file, we must find the public key in it.
    subprocess.run(
        ["ssh-keygen", "-q", "-p", "-a", "1", "-P", "", "-N", "secret", "-f", str(key)],
        check=True,
        capture_output=True,
    )
    key.with_name("locked.pub").unlink()
    os.environ["SSH_AUTH_SOCK"] = str(agent)
    try:
        assert connect(server, key=key).hosts["n1"].run(HELLO).text == "hello\n"
    finally:
        del os.environ["SSH_AUTH_SOCK"]


def test_identity_agent_of_the_ssh_config_is_used(
    server: Sshd, connect: Connect, agent: Path, ssh_config: Path
) -> None:
    add_to_agent(agent, server.key)
    ssh_config.write_text(f"Host *\n  IdentityAgent {agent}\n  IdentityFile /no/such/file\n")
    assert connect(server, key=None).hosts["n1"].run(HELLO).text == "hello\n"


def test_named_key_is_tried_before_the_keys_of_the_agent(
    start: Start, connect: Connect, tmp_path: Path, agent: Path, ssh_config: Path
) -> None:
    """Ten keys in the agent and a server that hangs up after two: the named key goes first."""
    server = start("strict", "MaxAuthTries 2")
    for number in range(10):
        add_to_agent(agent, make_key(tmp_path / f"other{number}"))
    ssh_config.write_text(f"Host *\n  IdentityAgent {agent}\n")
    assert list(connect(server).hosts) == ["n1"]
    ssh_config.write_text(
        f"Host *\n  IdentityAgent {agent}\n  IdentitiesOnly yes\n  IdentityFile {server.key}\n"
    )
    assert list(connect(server, key=None).hosts) == ["n1"]


def test_missing_identity_files_are_ignored(server: Sshd, connect: Connect, ssh_config: Path) -> None:
    """OpenSSH ignores them too, and logs in with the file that exists."""
    ssh_config.write_text(f"Host *\n  IdentityFile /no/such\n  IdentityFile {server.key}\n")
    assert list(connect(server, key=None).hosts) == ["n1"]


def test_key_of_the_inventory_must_exist(server: Sshd, connect: Connect, tmp_path: Path) -> None:
    with pytest.raises(LoginFailed, match="cannot be read: No such file"):
        connect(server, key=tmp_path / "nope")


def test_refused_key_is_named(server: Sshd, connect: Connect, tmp_path: Path) -> None:
    key = make_key(tmp_path / "other")
    with pytest.raises(LoginFailed) as caught:
        connect(server, key=key)
    assert fingerprint(key) in caught.value.message
    ssh_command_to_try = f"`ssh -p {server.port} -i {key} -o UserKnownHostsFile={server.known_hosts} "
    assert ssh_command_to_try in caught.value.hint


def test_user_certificate_beside_the_key_logs_in(server: Sshd, connect: Connect, tmp_path: Path) -> None:
    ca = make_key(tmp_path / "ca")
    key = make_key(tmp_path / "key")
    # The CA signs the key for our user, which writes `key-cert.pub` beside it.
    subprocess.run(
        ["ssh-keygen", "-q", "-s", str(ca), "-I", "x", "-n", server.ssh().user or "", str(key)], check=True
    )
    (server.folder / "authorized_keys").write_text(f"cert-authority {public(ca)}\n")
    assert connect(server, key=key).hosts["n1"].run(HELLO).text == "hello\n"


def test_ssh_config_gives_user_port_and_name(server: Sshd, connect: Connect, ssh_config: Path) -> None:
    user = server.ssh().user
    ssh_config.write_text(
        f"Host 127.0.0.1\n  Port {server.port}\n  User {user}\n  IdentityFile {server.key}\n"
        f"  UserKnownHostsFile {server.known_hosts}\n"
    )
    fleet = connect(server, user=None, port=None, key=None, known_hosts=None)
    assert fleet.hosts["n1"].run(HELLO).text == "hello\n"


def test_inventory_wins_over_the_ssh_config(server: Sshd, connect: Connect, ssh_config: Path) -> None:
    ssh_config.write_text(
        "Host *\n  Port 1\n  User nobody\n  IdentityFile /no/such\n  UserKnownHostsFile /dev/null\n"
    )
    assert list(connect(server).hosts) == ["n1"]


def test_broken_ssh_config_is_quoted(server: Sshd, connect: Connect, ssh_config: Path) -> None:
    ssh_config.write_text("Port twenty\n")
    with pytest.raises(UsageError, match=r"ssh -G could not read the OpenSSH configuration: .*line 1"):
        connect(server)


def test_login_works_without_an_openssh_client(
    server: Sshd, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", "/no/where")
    assert list(connect(server).hosts) == ["n1"]
