"""Every setup that works with plain `ssh HOST` works here too: keys, certificates, algorithms and files.

We log in with paramiko first. Where it cannot, as with the cipher chacha20-poly1305, we *fall back* to OpenSSH's client,
and `link.by_ssh` is true. `ssh_config` is the file that both read as OpenSSH's configuration.
"""

import os
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from etcdctl_remote.errors import ConnectionLost, HostKeyRefused, LoginFailed, Unreachable
from etcdctl_remote.remote.host import Command
from tests.waiting import PATIENCE, until

from .connections import PATIENT, freeze
from .processes import is_sleeping, long_sleep
from .sshd import USER, make_key, public

pytestmark = pytest.mark.slow

HELLO = Command("echo hello", root=False, writes=False)
NO_SSH_SETTINGS = {"user": None, "port": None, "key": None, "known_hosts": None}
"""Empties the inventory's SSH settings, so that OpenSSH's configuration applies."""


@pytest.fixture
def agent(monkeypatch, tmp_path):
    """Run an ssh-agent at SSH_AUTH_SOCK. Yield a function that adds a key to it and deletes the key's file."""
    path = tmp_path / "agent.sock"
    process = subprocess.Popen(["ssh-agent", "-D", "-a", str(path)], stdout=subprocess.DEVNULL)
    while not path.exists():
        assert process.poll() is None
    monkeypatch.setenv("SSH_AUTH_SOCK", str(path))

    def add(key, *options):
        subprocess.run(["ssh-add", "-q", *options, str(key)], check=True)
        key.unlink()

    yield add
    process.terminate()
    process.wait()


def configure_ssh(server, ssh_config, *lines):
    """Write all settings for the server into OpenSSH's configuration."""
    text = [f"Port {server.port}", f"User {USER}", f"UserKnownHostsFile {server.known_hosts}", *lines]
    ssh_config.write_text("Host 127.0.0.1\n" + "".join(f"  {line}\n" for line in text))


def log_in_like_ssh(server, connect, **options):
    """Assert that plain ssh can log in, and then log in with an inventory that has no SSH settings."""
    plain = subprocess.run(
        ["ssh", "-o", "BatchMode=yes", "127.0.0.1", "echo hello"], capture_output=True, text=True
    )
    assert plain.stdout == "hello\n", plain.stderr
    host = connect(server, **NO_SSH_SETTINGS, **options).hosts["n1"]
    assert host.run(HELLO).text == "hello\n"
    return host


def authorize(server, *lines):
    (server.folder / "authorized_keys").write_text("".join(f"{line}\n" for line in lines))


def sign_key(ca, key, *options):
    """Have a certificate authority sign a key."""
    subprocess.run(["ssh-keygen", "-q", "-s", str(ca), "-I", "it", *options, f"{key}.pub"], check=True)


def test_public_identity_file_selects_the_key_in_the_agent(server, connect, ssh_config, agent, tmp_path):
    """As with hardware tokens and password managers, the file only selects one of the agent's keys."""
    key = make_key(tmp_path / "id")
    authorize(server, public(key))
    agent(key)
    configure_ssh(server, ssh_config, f"IdentityFile {key}.pub", "IdentitiesOnly yes")
    log_in_like_ssh(server, connect)
    assert list(connect(server, key=key.with_name("id.pub")).hosts) == ["n1"]


@pytest.mark.parametrize("kind", ["rsa", "ed25519"])
@pytest.mark.parametrize("trusted", ["key", "certificate"])
def test_agent_with_key_and_certificate_logs_in_with_either(
    server, connect, ssh_config, agent, tmp_path, kind, trusted
):
    ca = make_key(tmp_path / "ca")
    key = make_key(tmp_path / "id", kind=kind)
    sign_key(ca, key, "-n", USER)
    authorize(server, public(key) if trusted == "key" else f"cert-authority {public(ca)}")
    agent(key)
    configure_ssh(server, ssh_config, "IdentityFile none")
    log_in_like_ssh(server, connect)


def test_unusable_keys_before_a_good_key_are_skipped(server, connect, ssh_config, tmp_path):
    locked = make_key(tmp_path / "locked", passphrase="secret", kind="rsa")
    garbage = tmp_path / "token"
    garbage.write_text("-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n-----END OPENSSH PRIVATE KEY-----\n")
    garbage.chmod(0o600)
    files = [f"IdentityFile {path}" for path in (locked, garbage, tmp_path, server.key)]
    configure_ssh(server, ssh_config, *files)
    log_in_like_ssh(server, connect)


def test_a_passphrase_is_not_asked_for_without_need(server, connect, ssh_config, tmp_path):
    locked = make_key(tmp_path / "locked", passphrase="secret")
    configure_ssh(server, ssh_config, f"IdentityFile {locked}", f"IdentityFile {server.key}")

    def ask(prompt):
        raise AssertionError(prompt)

    log_in_like_ssh(server, connect, password=ask)


def test_failed_login_names_every_unusable_key(server, connect, ssh_config, tmp_path):
    locked = make_key(tmp_path / "locked", passphrase="secret")
    other = make_key(tmp_path / "other")
    server.key.chmod(0o644)
    configure_ssh(server, ssh_config, *(f"IdentityFile {path}" for path in (locked, other, server.key)))
    with pytest.raises(LoginFailed) as caught:
        connect(server, **NO_SSH_SETTINGS)
    assert f"the key {locked} needs a passphrase" in caught.value.message
    assert f"the key {server.key} is accessible to other users" in caught.value.message
    assert "refused ssh-ed25519" in caught.value.message
    assert caught.value.hint.startswith(f"add it to the agent: ssh-add {locked}; or try `ssh ")


@pytest.mark.parametrize(
    "option",
    [
        "KexAlgorithms curve25519-sha256",
        "KexAlgorithms sntrup761x25519-sha512@openssh.com",
        "Ciphers chacha20-poly1305@openssh.com",
        "MACs umac-128-etm@openssh.com\nCiphers aes256-ctr",
        "AuthenticationMethods publickey,publickey",
    ],
)
def test_login_works_on_hardened_servers(start, connect, ssh_config, tmp_path, option):
    server = start("hardened", option)
    second = make_key(tmp_path / "second")
    authorize(server, public(server.key), public(second))
    configure_ssh(server, ssh_config, f"IdentityFile {server.key}", f"IdentityFile {second}")
    log_in_like_ssh(server, connect)


def test_changed_host_key_is_refused_when_falling_back_to_openssh(start, connect, tmp_path):
    server = start("hardened", "Ciphers chacha20-poly1305@openssh.com")
    server.known_hosts.write_text(f"{server.name} {public(make_key(tmp_path / 'evil'))}\n")
    with pytest.raises(HostKeyRefused, match="ssh does not trust the host key"):
        connect(server)


def test_cipher_mismatch_without_openssh_names_the_ciphers_of_both_sides(
    start, connect, ssh_config, monkeypatch
):
    server = start("hardened", "Ciphers chacha20-poly1305@openssh.com")
    ssh_config.write_text("Ciphers aes256-ctr\n")
    with pytest.raises(Unreachable, match=r"logging in with ssh also failed: .* no matching cipher found"):
        connect(server)

    # Without OpenSSH's client.
    monkeypatch.setenv("PATH", "/no/where")
    with pytest.raises(Unreachable) as caught:
        connect(server)
    assert "no common Ciphers" in caught.value.message
    assert "which offers chacha20-poly1305@openssh.com" in caught.value.message
    assert "No such file or directory: 'ssh'" in caught.value.message
    assert "`Ciphers` in the host's sshd_config" in caught.value.hint
    assert "aes256-gcm@openssh.com" in caught.value.hint


def test_host_certificate_is_accepted_only_from_a_known_ca(start, connect, ssh_config, tmp_path):
    server = start("certified", f"HostCertificate {tmp_path}/certified/host-cert.pub")
    ca = make_key(tmp_path / "ca")
    sign_key(ca, server.host_key, "-h", "-n", "127.0.0.1")
    server.stop()  # sshd reads the new certificate at its start
    server.start()
    configure_ssh(server, ssh_config, f"IdentityFile {server.key}")
    server.known_hosts.write_text(f"@cert-authority * {public(ca)}\n")
    log_in_like_ssh(server, connect)

    server.known_hosts.write_text(f"@cert-authority * {public(make_key(tmp_path / 'other'))}\n")
    with pytest.raises(HostKeyRefused, match="is unknown"):
        connect(server)


def test_ssh_config_paths_may_have_tokens_variables_and_spaces(
    server, connect, ssh_config, tmp_path, monkeypatch
):
    monkeypatch.setenv("KEYS", str(tmp_path / "my keys"))
    (tmp_path / "my keys").mkdir()
    server.key.rename(tmp_path / "my keys" / f"{USER}-{server.port}")
    server.known_hosts.rename(tmp_path / "my keys" / "known 127.0.0.1")
    # %r is the user, %p the port, and %h the host.
    configure_ssh(server, ssh_config, 'IdentityFile "${KEYS}/%r-%p"')
    text = ssh_config.read_text().replace(str(server.known_hosts), f'"{tmp_path}/my keys/known %h"')
    ssh_config.write_text(text)
    log_in_like_ssh(server, connect)

    # It also works without the fallback to ssh.
    monkeypatch.setattr("etcdctl_remote.remote.opening.log_in_with_ssh", lambda *_: "ssh is not asked")
    log_in_like_ssh(server, connect)


def test_accept_new_in_ssh_config_records_the_host_key(server, connect, ssh_config):
    """StrictHostKeyChecking applies unless the inventory sets `host_keys`. A read-only run records no key."""
    configure_ssh(server, ssh_config, f"IdentityFile {server.key}", "StrictHostKeyChecking accept-new")
    server.known_hosts.write_text("")
    with pytest.raises(HostKeyRefused):
        connect(server, host_keys="strict", **NO_SSH_SETTINGS)
    connect(server, read_only=True, **NO_SSH_SETTINGS)
    assert server.known_hosts.read_text() == ""
    connect(server, **NO_SSH_SETTINGS)
    assert public(server.host_key) in server.known_hosts.read_text()


def test_changed_host_key_is_refused_even_without_strict_checking(server, connect, ssh_config, tmp_path):
    lines = (f"IdentityFile {server.key}", "StrictHostKeyChecking no")
    server.known_hosts.write_text(f"{server.name} {public(make_key(tmp_path / 'evil'))}\n")
    configure_ssh(server, ssh_config, *lines)
    # Name a second known_hosts file, `other`, after the one with the wrong key.
    ssh_config.write_text(
        ssh_config.read_text().replace(f"{server.known_hosts}", f"{server.known_hosts} other")
    )
    with pytest.raises(HostKeyRefused, match="has changed"):
        connect(server, **NO_SSH_SETTINGS)
    assert len(server.known_hosts.read_text().splitlines()) == 1  # the new key was not added


def test_host_key_listed_in_revoked_host_keys_is_refused(server, connect, ssh_config, tmp_path):
    revoked = tmp_path / "revoked"
    # At first the file lists only an unrelated key: the one that we log in with.
    revoked.write_text(f"{public(server.key)}\n")
    configure_ssh(server, ssh_config, f"IdentityFile {server.key}", f"RevokedHostKeys {revoked}")
    log_in_like_ssh(server, connect)

    revoked.write_text(f"{public(server.host_key)}\n")
    with pytest.raises(HostKeyRefused, match="RevokedHostKeys"):
        connect(server)


def test_control_master_is_reused_and_a_frozen_peer_is_detected(server, connect, ssh_config, tmp_path):
    """An operator who has entered a one-time code for the shared connection is not asked again."""
    configure_ssh(
        server,
        ssh_config,
        f"IdentityFile {server.key}",
        "ControlMaster auto",
        f"ControlPath {tmp_path}/%h",
        "ControlPersist 60",
    )
    subprocess.run(["ssh", "127.0.0.1", "true"], check=True, stderr=subprocess.DEVNULL)
    authorize(server)  # no key is accepted any more, so only the shared connection works
    host = log_in_like_ssh(server, connect)

    freeze(server, host)
    with pytest.raises(ConnectionLost, match="no response for"):
        host.run(HELLO)


def test_bind_address_sets_the_source_address(start, connect, ssh_config):
    """BindAddress is needed if a firewall or sshd accepts only that source address."""
    server = start("picky", f"AllowUsers {USER}@127.0.0.2")
    configure_ssh(server, ssh_config, f"IdentityFile {server.key}", "BindAddress 127.0.0.2")
    assert not log_in_like_ssh(server, connect).link.by_ssh


def test_slow_proxy_command_may_exceed_the_connect_timeout(server, connect, ssh_config):
    login = f"-F none -i {server.key} -p {server.port} -o UserKnownHostsFile={server.known_hosts} {USER}@127.0.0.1"
    slow = f"sleep 3; exec ssh -W 127.0.0.1:{server.port} {login}"
    configure_ssh(server, ssh_config, f"IdentityFile {server.key}", f"ProxyCommand sh -c '{slow}'")
    log_in_like_ssh(server, connect, patience=replace(PATIENT, connect=2.0))


def test_known_hosts_set_to_dev_null_connects_with_a_warning(server, connect, ssh_config):
    lines = (f"IdentityFile {server.key}", "StrictHostKeyChecking no", "UserKnownHostsFile /dev/null")
    configure_ssh(server, ssh_config, *lines)
    # The first value of an option wins, so remove the one that `configure_ssh` has written.
    text = ssh_config.read_text().replace(f"  UserKnownHostsFile {server.known_hosts}\n", "")
    ssh_config.write_text(text)
    messages = []
    log_in_like_ssh(server, connect, tell=messages.append)
    assert "the identity of n1 is not checked" in messages[-1]

    # With a known_hosts file in the inventory, the warning is gone. Only the message about connecting is left.
    messages.clear()
    connect(server, user=None, port=None, key=None, tell=messages.append)
    assert len(messages) == 1


def test_openssh_fallback_works_with_a_long_temp_directory(start, connect, monkeypatch, tmp_path):
    """macOS has such a directory. The path of ssh's control socket would be too long, so the socket goes elsewhere."""
    long = tmp_path / ("long" * 25)
    long.mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(long))
    server = start("chacha", "Ciphers chacha20-poly1305@openssh.com")
    assert connect(server).hosts["n1"].run(HELLO).text == "hello\n"


def test_openssh_fallback_accepts_a_key_path_with_a_space(start, connect, tmp_path):
    server = start("hardened", "Ciphers chacha20-poly1305@openssh.com")
    key = server.key.rename(tmp_path / "my key")
    assert connect(server, key=key).hosts["n1"].run(HELLO).text == "hello\n"


def test_openssh_fallback_works_through_a_jump_host(start, connect, tmp_path):
    bastion = start("bastion")
    server = start("hardened", "Ciphers chacha20-poly1305@openssh.com")
    (bastion.folder / "authorized_keys").write_text(f"{public(server.key)}\n")
    with server.known_hosts.open("a") as file:
        file.write(bastion.known_hosts.read_text())
    host = connect(server, jump=(f"{USER}@127.0.0.1:{bastion.port}",)).hosts["n1"]
    assert host.run(HELLO).text == "hello\n"
    assert host.link.by_ssh


def test_key_that_the_agent_refuses_to_sign_with_is_skipped(server, connect, ssh_config, agent, tmp_path):
    bound = make_key(tmp_path / "bound")
    other = tmp_path / "other"
    authorize(server, public(bound), public(server.key))
    other.write_text(f"elsewhere.example {public(make_key(tmp_path / 'host'))}\n")
    # The agent may use this key only for another host.
    agent(bound, "-h", "elsewhere.example", "-H", str(other))
    configure_ssh(server, ssh_config, f"IdentityFile {server.key}")
    log_in_like_ssh(server, connect)


# -- commands work over OpenSSH's connection as over our own -----------------------------------


@pytest.fixture
def by_ssh(start, connect):
    """Return a server and its host with a cipher that only OpenSSH's client supports."""
    server = start("chacha", "Ciphers chacha20-poly1305@openssh.com")
    host = connect(server).hosts["n1"]
    assert host.link.by_ssh
    host.sudo = False
    return server, host


def test_openssh_fallback_carries_large_data_but_cannot_listen_on_the_host(by_ssh):
    server, host = by_ssh
    data = os.urandom(3 << 20)
    assert host.run(Command("cat", root=False, writes=False), stdin=data).stdout == data
    assert host.dial("127.0.0.1", server.port, PATIENCE).recv(4) == b"SSH-"
    with pytest.raises(PermissionError):
        host.listen_back()
    assert host.run(HELLO).text == "hello\n"


def test_openssh_fallback_detects_a_frozen_peer(by_ssh):
    server, host = by_ssh
    freeze(server, host)
    with pytest.raises(ConnectionLost, match=r"n1: .*no response for 2 s"):
        host.run(HELLO)


def test_closing_the_openssh_fallback_ends_its_session(by_ssh):
    server, host = by_ssh
    with ThreadPoolExecutor(1) as pool:
        long = Command(f"echo >&2; {long_sleep(8)}", root=False, writes=False, timeout=PATIENCE)
        running = pool.submit(host.run, long)
        until(lambda: is_sleeping(long_sleep(8)))
        host.link.close()
        with pytest.raises(ConnectionLost):
            running.result()
    until(lambda: server.sessions() == [])
