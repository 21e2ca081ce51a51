"""Manual changes are detected and not silently undone, and the command that the message advises works."""

from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes
from tests.cluster import drive

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

NEWER = "3.7.5"
BIN = "/usr/local/bin/etcd"

# A restore by hand with etcd $1, under a new token, which changes the IDs. `flag NAME` prints that flag's value in the unit.
RESTORE = r"""set -e
flag() { systemctl cat etcd.service | sed -n "s/^ *--$1=\([^ ]*\).*/\1/p"; }
etcdctl.sh snapshot save /var/tmp/s.db
systemctl stop etcd
mv /var/lib/etcd /var/lib/etcd.before
"/opt/etcd/v$1/etcdutl" snapshot restore /var/tmp/s.db --name "$(flag name)" --data-dir /var/lib/etcd \
  --initial-advertise-peer-urls "$(flag initial-advertise-peer-urls)" --initial-cluster "$(flag initial-cluster)" \
  --initial-cluster-token anew
chown -R etcd:etcd /var/lib/etcd
"""

# A drop-in that clears `ExecStartPost`. To test our parser, its name has a space, and the line ends with a backslash
# before an empty line.
CLEAR_START_POST = r"""mkdir -p /etc/systemd/system/etcd.service.d
printf '[Service]\nExecStartPost=\\\n\n' >'/etc/systemd/system/etcd.service.d/my own.conf'"""
EDIT_FLAG = """sed -i s/--pre-vote=true/--pre-vote=false/ /etc/systemd/system/etcd.service
systemctl daemon-reload; systemctl restart etcd"""
RUNNING_FLAGS = 'tr "\\0" "\\n" </proc/$(systemctl show -P MainPID etcd)/cmdline'


def _check_edited_flags(lab: Lab) -> None:
    """A deploy detects edited flags in the running process, and reverts them."""
    (node,) = lab.nodes
    execute(node, EDIT_FLAG)
    assert "--pre-vote=false" in execute(node, RUNNING_FLAGS).splitlines()
    drive.deploy(lab)
    assert "--pre-vote=true" in execute(node, RUNNING_FLAGS).splitlines()
    drive.assert_converged(lab)


def test_manual_flag_edits_are_undone_and_other_changes_refused(
    lab_factory: drive.Factory, programs: Callable[[str], Path]
) -> None:
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    drive.deploy(lab)
    drive.put(node, "kept", "yes")

    _check_edited_flags(lab)

    # A newer etcd was installed by hand. It stays, and the inventory must follow.
    execute(node, 'rm "$1"', BIN)
    write(node, BIN, (programs(NEWER) / "etcd").read_bytes(), mode=0o755)
    execute(node, "systemctl restart etcd")
    pids = drive.pids(lab)
    for words in (["deploy", "-y"], ["plan"]):
        done = drive.ends(lab, exit_codes.REFUSED, *words, naming=[NEWER, "3.6.18"])
        assert done.host_codes == {"n1": "other-version"}
    execute(node, 'test ! -L "$1"', BIN)
    assert drive.pids(lab) == pids
    drive.edit(lab, version=f'"{NEWER}"')
    drive.deploy(lab)
    assert execute(node, 'readlink "$1"', BIN).strip() == f"/opt/etcd/v{NEWER}/etcd"
    drive.assert_converged(lab)

    _check_manual_restore(lab)

    _check_missing_programs_and_keys(lab)

    # A drop-in clears a key that our unit needs.
    execute(node, CLEAR_START_POST)
    for words in (["deploy", "-y"], ["plan"]):
        done = drive.ends(lab, exit_codes.REFUSED, *words, codes="start-unguarded")
        assert "my own.conf:ExecStartPost=" in done.hosts["n1"]
    execute(node, "rm -r /etc/systemd/system/etcd.service.d; systemctl daemon-reload")

    # The unit is masked.
    execute(node, "systemctl stop etcd; rm /etc/systemd/system/etcd.service; systemctl mask etcd 2>&1")
    for task in ("deploy", "start"):
        assert "systemctl unmask etcd" in drive.ends(lab, exit_codes.REFUSED, task, "-y").hosts["n1"]
    execute(node, "systemctl unmask etcd 2>&1")
    drive.deploy(lab)
    assert drive.get(node, "kept") == "yes"

    # The inventory's paths are not those on the host.
    drive.edit(lab, paths="{config: /etc/etcd2, bin: /opt/bin}")
    reason = drive.ends(lab, exit_codes.REFUSED, "destroy", "--confirm", lab.name).hosts["n1"]
    assert all(value in reason for value in ("paths.config", "/etc/etcd", "paths.bin", "/usr/local/bin"))
    assert drive.get(node, "kept") == "yes"


def _check_missing_programs_and_keys(lab: Lab) -> None:
    """The member still serves, but could not start again. `deploy` repairs it without a restart."""
    (node,) = lab.nodes
    pids = drive.pids(lab)
    for path in (f"/opt/etcd/v{NEWER}", "/etc/etcd/pki"):
        execute(node, 'mv "$1" "$1.aside"', path)
        assert "deploy" in drive.ends(lab, 0, "status", codes="needs-repair").commands
        drive.deploy(lab)
        assert drive.pids(lab) == pids
        drive.must(lab, "health")
    execute(node, "rm -r /opt/etcd/*.aside /etc/etcd/pki.aside")


def _check_manual_restore(lab: Lab) -> None:
    """After a manual restore of a snapshot, the command that the refusal names resolves it."""
    (node,) = lab.nodes
    execute(node, RESTORE, NEWER)
    drive.must(lab, "start", "-y")
    commands = drive.ends(lab, exit_codes.REFUSED, "deploy", "-y").commands
    # The advised command replaces an old ID with the new one in the host's identity file.
    (advised,) = {command for command in commands if command.startswith("sudo sed ")}
    execute(node, advised.removeprefix("sudo "))
    drive.deploy(lab)
    assert drive.get(node, "kept") == "yes"
    drive.assert_converged(lab)
