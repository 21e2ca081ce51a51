"""Every kind of login that operators have, on real nodes: shells, users, passwords, agents, limits."""

import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.access import give_password
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests import exit_codes
from tests.cluster import drive, saved_cluster, terminal
from tests.lab import variants
from tests.lab.fixture_types import LabFactory

pytestmark = pytest.mark.cluster

JOURNAL = "journalctl --sync; journalctl -q -o cat"
"""Prints the messages of the whole systemd journal."""
PROXIES = ("http_proxy", "HTTPS_PROXY", "ALL_PROXY")
# Lines for a shell's start-up files, which make every login print to both streams.
NOISE = "echo 'Welcome to this host!'; echo 'mind the gap' >&2\n"
# The mode and owner that each path must have, whatever the umask.
MODES = {
    "/opt/etcd": "755 root:root",
    "/etc/etcd": "750 root:etcd",
    "/etc/etcd/etcdctl.env": "640 root:etcd",
    "/etc/systemd/system/etcd.service": "644 root:root",
    "/usr/local/bin/etcdctl.sh": "755 root:root",
    "/var/lib/etcd": "700 etcd:etcd",
}


def test_deploy_works_with_unusual_shells_umask_locale_and_proxies(lab_factory: LabFactory) -> None:
    lab = lab_factory(os="debian13")
    # Each node is named after its login: two unusual shells, and one that prints NOISE.
    tcsh, dash, chatty = lab.nodes
    variants.login_shell(tcsh, "/bin/tcsh")
    variants.login_shell(dash, "/bin/dash")
    execute(chatty, 'printf "%s" "$1" | tee -a /home/ops/.bashrc /etc/profile >/etc/bash.bashrc', NOISE)
    with _proxies_of_systemd(lab):
        each(lab.nodes, _make_unusual)
        drive.deploy(lab)
        drive.assert_converged(lab)
        drive.must(lab, "health")
        for node in lab.nodes:
            modes = execute(node, 'stat -c "%n %a %U:%G" "$@"', *MODES)
            assert dict(line.split(" ", 1) for line in modes.splitlines()) == MODES
            # Everyone can read every file of the release.
            assert execute(node, "find /opt/etcd ! -perm -444 ! -type l") == ""
            environ = execute(node, "tr '\\0' '\\n' <\"/proc/$(systemctl show -P MainPID etcd)/environ\"")
            assert "ETCDCTL_REMOTE_DIGEST=" in environ
            assert "proxy" not in environ.lower()
        assert drive.leftovers(lab) == []


def _make_unusual(node: LabNode) -> None:
    variants.umask_077(node)
    variants.foreign_locale(node)
    variants.proxies(node)
    execute(node, 'printf "MaxSessions 2\\n" >/etc/ssh/sshd_config.d/few.conf')
    variants.no_sftp(node)


@contextmanager
def _proxies_of_systemd(lab: Lab) -> Iterator[None]:
    """Give proxies to every service, as `DefaultEnvironment=` does; nothing listens there."""
    variables = [f"{name}=http://127.0.0.1:9" for name in PROXIES]
    each(lab.nodes, lambda node: execute(node, 'systemctl set-environment "$@"', *variables))
    try:
        yield
    finally:
        each(lab.nodes, lambda node: execute(node, 'systemctl unset-environment "$@"', *PROXIES))


@pytest.mark.preinstalled
def test_certificates_are_renewed_without_forwarding_in_any_shell(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    tcsh, dash, chatty = lab3.nodes
    variants.login_shell(tcsh, "/bin/tcsh")
    variants.login_shell(dash, "/bin/dash")
    execute(chatty, 'printf "%s" "$1" >/home/ops/.bashrc', NOISE)
    forbid = "echo 'AllowTcpForwarding no' >/etc/ssh/sshd_config.d/strict.conf && systemctl restart ssh"
    each(lab3.nodes, lambda node: execute(node, forbid))
    before = drive.certificates(lab3)
    drive.must(lab3, "rotate-certs", "--force", "-y")
    # Every certificate was replaced.
    assert drive.changed_paths(before, drive.certificates(lab3)) == before.keys()
    drive.must(lab3, "restart", "--node", "n1", "-y")


@pytest.mark.preinstalled
def test_the_wrapper_reaches_its_member_past_a_proxy(lab3: Lab) -> None:
    """A login gets the proxy from /etc/environment."""
    saved_cluster.restore(lab3)
    node = lab3.nodes[0]
    variants.proxies(node)
    assert "https_proxy=" in execute(node, "su - root -c env")
    assert execute(node, "su - root -c 'etcdctl.sh put k v'").strip() == "OK"


@pytest.mark.parametrize("login", ["a.b", "DBA", "a.b@example.org"])
def test_login_missing_from_sudoers_is_reported_and_the_advice_works(lab3: Lab, login: str) -> None:
    """The password is right, but the login may not use sudo.

    The logins are hard to advise for: sudo skips files whose name has a dot, and reads a name in capitals as an alias.
    """
    password = give_password(lab3)
    # Take the user admin out of the group sudo, and rename it to $1.
    rename = 'gpasswd -d admin sudo && sed -i "s/^admin:/$1:/" /etc/passwd /etc/shadow'
    each(lab3.nodes, lambda node: execute(node, rename, login))
    terminal.login(lab3, f'"{login}"', lab3.key)
    done = terminal.run(lab3, "plan", answers=[("sudo password", password)], env={"COLUMNS": "500"})
    assert done.code == exit_codes.UNREACHABLE, done
    assert done.out.count(f"{login} is not in the sudoers file") == 3, done  # sudo's words
    # All three hosts get the same advice, a command that adds the login to sudoers.
    (command,) = set(re.findall(r"`(echo [^`]+)`", done.out))
    each(lab3.nodes, lambda node: execute(node, f"{command} && visudo -c"))
    assert drive.run(lab3, "plan").code == exit_codes.CHANGES  # so the login works


def test_root_login_works_with_an_encrypted_key_in_an_agent(lab3: Lab, tmp_path: Path) -> None:
    key = terminal.encrypted_key(lab3)
    terminal.login(lab3, "root", key)
    drive.ends(lab3, exit_codes.UNREACHABLE, "deploy", "-y", codes="login", naming=[f"ssh-add {key}"])

    with _agent(key, tmp_path) as socket:
        deployed = drive.finish(drive.start(lab3, "deploy", "-y", env={"SSH_AUTH_SOCK": socket}))
        assert deployed.code == 0, str(deployed)
    assert drive.start_counts(lab3) == {"n1": 1, "n2": 1, "n3": 1}
    for node in lab3.nodes:
        assert execute(node, f"{JOURNAL} _COMM=sudo || true") == "", "root needs no sudo"


@contextmanager
def _agent(key: Path, folder: Path) -> Iterator[str]:
    """Run an agent that holds a key with a passphrase."""
    socket = folder / "agent"
    askpass = folder / "ask"
    askpass.write_text(f"#!/bin/sh\necho '{terminal.PASSPHRASE}'\n")
    askpass.chmod(0o700)
    agent = subprocess.Popen(["ssh-agent", "-D", "-a", str(socket)], stdout=subprocess.DEVNULL)
    try:
        while not socket.exists():
            time.sleep(0.01)
        env = {"SSH_AUTH_SOCK": str(socket), "SSH_ASKPASS": str(askpass), "SSH_ASKPASS_REQUIRE": "force"}
        subprocess.run(
            ["ssh-add", "-q", str(key)], env={**env, "PATH": "/usr/bin:/bin", "DISPLAY": ":0"}, check=True
        )
        yield str(socket)
    finally:
        agent.terminate()
        agent.wait(timeout=10)
