"""Manual changes are detected and not silently undone, and the command that the message advises works.

`drive.assert_fails` runs a task, by default `deploy -y`, and asserts its exit code and phrases of its message.
"""

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import Lab, LabNode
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
    for task in ("deploy", "plan"):
        done = drive.assert_fails(lab, exit_codes.REFUSED, "nothing was changed", task=task)
        drive.assert_line(
            done, "n1:", f"runs etcd {NEWER}", "asks for 3.6.18", f"set version {NEWER} in the inventory"
        )
    assert not is_etcd_a_symlink(node)
    assert drive.pids(lab) == pids
    drive.edit(lab, version=f'"{NEWER}"')
    drive.deploy(lab)
    assert execute(node, 'readlink "$1"', BIN).strip() == f"/opt/etcd/v{NEWER}/etcd"
    drive.assert_converged(lab)

    _check_manual_restore(lab)

    _check_missing_programs_and_keys(lab)

    # A drop-in clears a key that our unit needs.
    execute(node, CLEAR_START_POST)
    for task in ("deploy", "plan"):
        done = drive.assert_fails(lab, exit_codes.REFUSED, "nothing was changed", task=task)
        drive.assert_line(done, "n1:", "my own.conf:ExecStartPost=")
    execute(node, "rm -r /etc/systemd/system/etcd.service.d; systemctl daemon-reload")

    # The unit is masked.
    execute(node, "systemctl stop etcd; rm /etc/systemd/system/etcd.service; systemctl mask etcd 2>&1")
    for task in ("deploy", "start"):
        drive.assert_line(
            drive.assert_fails(lab, exit_codes.REFUSED, task=task),
            "n1:",
            "etcd.service is masked",
            "systemctl unmask etcd",
        )
    execute(node, "systemctl unmask etcd 2>&1")
    drive.deploy(lab)
    assert drive.get(node, "kept") == "yes"

    # The inventory's paths are not those on the host.
    drive.edit(lab, paths="{config: /etc/etcd2, bin: /opt/bin}")
    done = drive.run(lab, "destroy", "--confirm", lab.name)
    assert done.code == exit_codes.REFUSED, done
    drive.assert_line(
        done, "n1:", "paths.config is /etc/etcd on the host", "paths.bin is /usr/local/bin on the host"
    )
    assert drive.get(node, "kept") == "yes"


def _check_missing_programs_and_keys(lab: Lab) -> None:
    """The member still serves, but could not start again. The advice warns against a restart, and `deploy` repairs it."""
    (node,) = lab.nodes
    pids = drive.pids(lab)
    for path in (f"/opt/etcd/v{NEWER}", "/etc/etcd/pki"):
        execute(node, 'mv "$1" "$1.aside"', path)
        (advice,) = [line for line in drive.document(lab, "status")["advice"] if line.startswith("n1 ")]
        assert "Do not restart it" in advice
        assert "run `deploy` to put back" in advice
        drive.deploy(lab)
        assert drive.pids(lab) == pids
        drive.must(lab, "health")
    execute(node, "rm -r /opt/etcd/*.aside /etc/etcd/pki.aside")


def _check_manual_restore(lab: Lab) -> None:
    """After a manual restore of a snapshot, the command that the refusal names resolves it."""
    (node,) = lab.nodes
    execute(node, RESTORE, NEWER)
    drive.must(lab, "start", "-y")
    done = drive.assert_fails(lab, exit_codes.REFUSED, "nothing was changed")
    # The advised command replaces an old ID with the new one in the host's identity file.
    advised = re.search(r"`(sudo sed -i s/\w+/\w+/\s+/etc/etcd/identity)`", done.err)
    assert advised, done
    execute(node, advised[1].removeprefix("sudo "))
    drive.deploy(lab)
    assert drive.get(node, "kept") == "yes"
    drive.assert_converged(lab)


def is_etcd_a_symlink(node: LabNode) -> bool:
    return execute(node, 'test -L "$1" && echo yes || true', BIN) != ""
