"""Hosts that look as if they had SELinux. A container cannot enforce a policy, so nothing is denied here.

The guard keeps a member from starting without its data. It is written as assertions of the unit, but on a host with
SELinux as a command of the unit.
"""

import pytest

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests import exit_codes
from tests.cluster import drive
from tests.cluster.status_queries import DATA, status_advice, wait_until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

UNIT = "/etc/systemd/system/etcd.service"
SET_UP = "mkdir -p /etc/selinux; echo SELINUX=enforcing >/etc/selinux/config"
# Prints the loaded unit's assertions. The second word is their number.
ASSERTIONS = (
    "busctl get-property org.freedesktop.systemd1 /org/freedesktop/systemd1/unit/etcd_2eservice "
    "org.freedesktop.systemd1.Unit Asserts"
)
# Move etcd's log to another directory, and leave a link in its place.
LINK_LOG = f"""mkdir {DATA}/logs; mv {DATA}/member/wal {DATA}/logs/; chown etcd: {DATA}/logs
ln -s {DATA}/logs/wal {DATA}/member/wal; chown -h etcd: {DATA}/member/wal; systemctl start etcd"""
# Edit the unit by hand, so that `--data-dir` names the subdirectory `default`.
CHANGE_DATA_DIR = f"sed -i 's#--data-dir={DATA}#&/default#' {UNIT}; systemctl daemon-reload"
NO_FORWARDING = "echo 'AllowTcpForwarding no' >/etc/ssh/sshd_config.d/zz.conf; systemctl restart ssh"
# Make every call of etcdctl with a timeout of one second run into that timeout.
SLOW_DOWN_ETCDCTL = """program=$(readlink -f /usr/local/bin/etcdctl); mv "$program" "$program.real"
printf '#!/bin/sh\\ncase "$*" in *-timeout=1s*) sleep 1; echo Error: context deadline exceeded >&2; exit 1;; esac
exec %s.real "$@"\\n' "$program" >"$program"; chmod 755 "$program"; touch -r "$program.real" "$program"
"""


def test_guard_moves_to_a_command_without_a_restart_and_still_protects(lab_factory):
    lab = lab_factory()
    first, second, third = lab.nodes
    drive.deploy(lab)
    drive.put(first, "precious", "kept")
    assert "*.wal" in execute(first, ASSERTIONS)

    each(lab.nodes, lambda node: execute(node, SET_UP))
    processes = drive.pids(lab)
    drive.deploy(lab)
    drive.assert_converged(lab)
    assert drive.pids(lab) == processes
    # The unit now has no assertions.
    assert [execute(node, ASSERTIONS).split()[1] for node in lab.nodes] == ["0"] * 3

    # The guard accepts a log behind a link.
    drive.stop_members(first)
    execute(first, LINK_LOG)
    assert drive.get(first, "precious") == "kept"

    # A unit that names another data directory is reported.
    drive.stop_members(second)
    execute(second, CHANGE_DATA_DIR)
    drive.ends(lab, 0, "status", codes="needs-repair", naming=[f"{DATA}/default"])
    drive.deploy(lab)

    # A member that has lost its data does not start.
    execute(third, f"rm -r {DATA}/member; kill -9 $(systemctl show -P MainPID etcd)")
    wait_until(lambda: execute(third, "systemctl is-active etcd; :").strip() in ("failed", "inactive"))
    with pytest.raises(Failed):
        execute(third, "systemctl restart etcd")
    wait_until(lambda: execute(third, "systemctl show -P SubState etcd").strip() in ("failed", "dead"))
    assert execute(third, f"ls {DATA}") == ""
    assert "`replace-node --name n3`" in status_advice(lab)
    assert drive.ends(lab, exit_codes.REFUSED, "deploy", "-y").host_codes == {"n3": "data-lost"}
    drive.must(lab, "replace-node", "--name", "n3", "-y")
    drive.assert_converged(lab)
    assert drive.get(third, "precious") == "kept"


def test_without_forwarding_members_are_healthy_although_etcdctl_is_too_slow(lab3):
    each(lab3.nodes, lambda node: execute(node, f"{SET_UP}; {NO_FORWARDING}"))
    drive.deploy(lab3)
    each(lab3.nodes, lambda node: execute(node, SLOW_DOWN_ETCDCTL))
    drive.must(lab3, "status")
    drive.must(lab3, "restart", "--node", "n1", "-y")
