"""A distribution's own etcd package and sudoers. The test follows the advice word for word."""

import re
import subprocess
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests import exit_codes
from tests.cluster import drive

pytestmark = pytest.mark.cluster

SUDOERS = "Defaults secure_path=/sbin:/bin:/usr/sbin:/usr/bin\nDefaults log_input\n"
"""RHEL's `secure_path`, and the input logging that auditors ask for."""
PACKAGE = "/root/etcd-server.deb"
INSTALL = f"dpkg -i --force-depends {PACKAGE} >/dev/null 2>&1 && systemctl is-enabled -q etcd"
# Prints the files of sudo's input log that contain a private key.
FIND_LOGGED_KEYS = "find /var/log/sudo-io -type f -exec zgrep -l 'PRIVATE KEY' {} + || :"


@pytest.fixture(scope="module")
def package(tmp_path_factory: pytest.TempPathFactory) -> bytes:
    """Download Debian's package `etcd-server`."""
    folder = tmp_path_factory.mktemp("package")
    words = ["apt-get", "-o", "APT::Sandbox::User=root", "download", "etcd-server"]
    done = subprocess.run(words, cwd=folder, capture_output=True, text=True)
    if done.returncode:
        pytest.skip(f"the package etcd-server cannot be had here: {done.stderr.strip()}")
    return next(folder.glob("*.deb")).read_bytes()


def test_etcd_package_and_sudo_input_logging_are_reported_with_a_fix(lab3: Lab, package: bytes) -> None:
    first, second, third = lab3.nodes
    each(lab3.nodes, lambda node: write(node, "/etc/sudoers.d/habits", SUDOERS.encode(), mode=0o440))
    each(lab3.nodes, lambda node: write(node, PACKAGE, package))
    # n1 has the package, disabled and without data. n3 has its running etcd.
    execute(first, f"{INSTALL} && systemctl disable -q --now etcd && mv /var/lib/etcd /srv/others")
    execute(third, INSTALL)
    refused = drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", naming=["`deploy --replace"])
    assert refused.host_codes == {"n3": "not-ours"}
    execute(third, "apt-get purge -y etcd-server")

    # `check` warns of the package and of sudo's log. With the advice, no key reaches that log.
    findings = _findings(lab3)
    assert findings["package"].keys() == {"n1"}
    assert findings["sudo log"].keys() == {"n1", "n2", "n3"}
    with drive.assert_untouched(lab3):
        drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", naming=["NOLOG_INPUT"])
    for node in lab3.nodes:
        _run_advised(node, findings["sudo log"][node.name])
    drive.deploy(lab3)
    assert each(lab3.nodes, lambda node: execute(node, FIND_LOGGED_KEYS)) == [""] * 3

    # The manual's command works with this `secure_path`.
    wrapper = re.search(r"`(sudo \S+etcdctl\.sh member list)`", Path("docs/files.md").read_text("utf-8"))
    assert wrapper
    assert _as_ops(first, wrapper[1]).count("started") == 3

    # The advice removes the package, and disturbs no member.
    execute(second, INSTALL)
    pids = drive.pids(lab3)
    # n1 and n2 have the package now.
    (note,) = (note for note in drive.document(lab3, "plan")["notes"] if "etcd-server" in note)
    assert re.findall(r"\bn\d\b", note) == ["n1", "n2"]
    for node in (first, second):
        _run_advised(node, note)
        # The package is gone, but the user `etcd` and our unit remain.
        execute(
            node,
            "! dpkg -l etcd-server 2>/dev/null | grep -E '^[a-z]{2} ' && id etcd && systemctl is-enabled etcd",
        )
    assert drive.pids(lab3) == pids
    assert "package" not in _findings(lab3)

    # Purging the package without the advice deletes n3's user and data.
    execute(
        third, f"{INSTALL}; apt-get purge -y etcd-server && ! id etcd 2>/dev/null && [ ! -e /var/lib/etcd ]"
    )
    execute(third, "useradd --system other")  # may take the UID that `etcd` had
    drive.must(lab3, "replace-node", "--name", "n3", "-y")

    # Another user gets the deleted user's UID. The data must belong to the name `etcd` again.
    execute(first, "systemctl stop etcd && userdel etcd && useradd --system other")
    drive.deploy(lab3)
    drive.must(lab3, "health")
    drive.assert_converged(lab3)


def _findings(lab: Lab) -> dict[str, dict[str, str]]:
    """Return what `check` warns of: messages by check and node."""
    findings: dict[str, dict[str, str]] = {}
    for row in drive.run(lab, "check", "-o", "json").json()["result"]:
        if row["result"] != "pass":
            findings.setdefault(row["check"], {})[row["node"]] = row["message"]
    return findings


def _run_advised(node: LabNode, advice: str) -> None:
    """Run the `sudo` commands in a message as the login user."""
    commands = re.findall(r"`(sudo [^`]+)`", advice)
    assert commands, advice
    for command in commands:
        _as_ops(node, command.replace("apt-get purge", "apt-get purge -y"))


def _as_ops(node: LabNode, command: str) -> str:
    return execute(node, 'exec runuser -u ops -- sh -c "$1"', command)
