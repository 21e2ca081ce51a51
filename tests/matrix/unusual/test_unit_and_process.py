"""A member is only sound if its unit runs it, counts it as started, and would start it again.

The fixture `cluster` is an etcd that was installed by hand. `cluster.edit` writes files without a reload or a restart.
"""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import attached, drive, saved_cluster
from tests.matrix.mistakes.styles import PROGRAM
from tests.waiting import until

from .acceptance import attach_working, main_processes

pytestmark = pytest.mark.cluster

# Stops the unit, and has the shell command $1 run the same etcd as the same user outside it. Prints the new process.
BY_HAND = """set -e; pid=$(systemctl show -P MainPID etcd); user=$(stat -c %U "/proc/$pid")
tr '\\0' ' ' <"/proc/$pid/cmdline" >/tmp/command; systemctl stop etcd
systemd-run -q --collect -u planted -p RuntimeMaxSec=200 -p Type=notify -p NotifyAccess=all -p "User=$user" \\
  sh -c "$1 $(cat /tmp/command); :"
pgrep -x etcd"""
DROP_IN = """mkdir -p /etc/systemd/system/etcd.service.d
printf '%s\\n' '[Service]' "$@" >/etc/systemd/system/etcd.service.d/local.conf; systemctl daemon-reload"""
NO_DROP_IN = "rm -r /etc/systemd/system/etcd.service.d; systemctl daemon-reload"


def run(lab, command):
    """Return a task's exit code, and its output on one line."""
    done = drive.run(lab, *command.split())
    print(f"$ {command}\n{done}")
    return done.code, " ".join(f"{done.out} {done.err}".split())


def assert_all_name(lab, value, codes):
    """Run all tasks before any is judged, so that a failure shows them all."""
    runs = {command: run(lab, command) for command in codes}
    seen = {
        command: (code, bool(re.search(rf"\b{value}\b", output))) for command, (code, output) in runs.items()
    }
    assert seen == {command: (code, True) for command, code in codes.items()}


def assert_stray_is_named(lab, status):
    n2 = lab.node("n2")
    stray = execute(n2, BY_HAND, "timeout 200").strip()
    # The shell stands for an etcd that is slow to fail, so that the unit has a process whenever it is observed.
    command = "ExecStart=/bin/sh -c 'sleep 100; exit 1'"
    execute(n2, f"{DROP_IN}; systemctl start etcd", "Type=simple", "ExecStart=", command)
    codes = {
        "status": 0,
        "check": exit_codes.FAILED,
        "start -y": exit_codes.FAILED,
        "may --node n2": exit_codes.REFUSED,
        "restart -y --node n2": exit_codes.REFUSED,
    }
    assert_all_name(lab, stray, codes)
    assert status(lab)["state"] == "degraded"

    execute(n2, f"{NO_DROP_IN}; systemctl stop etcd")
    hand_back(lab)

    # With `exec`, the stray is the main process of a unit, so it looks like a member that has moved there.
    stray = execute(n2, BY_HAND, "exec").strip()
    execute(n2, "systemctl start --no-block etcd")
    assert_all_name(lab, stray, {"status": 0, "restart -y --node n2": exit_codes.REFUSED})
    assert status(lab)["state"] == "degraded"
    hand_back(lab)


def hand_back(lab):
    execute(lab.node("n2"), "systemctl stop planted")
    drive.must(lab, "start", "-y")
    until(lambda: drive.document(lab, "status")["advice"] == [], "a status without advice", pause=1.0)


def assert_edit_is_tried(lab):
    before = main_processes(lab)
    n2 = lab.node("n2")
    until(lambda: run(lab, "may --node n2")[0] == 0, "hosts that have not just booted", pause=5.0)
    execute(n2, DROP_IN, "Environment=ETCD_MAX_WALS=many")
    commands = ("may --node n2", "may --act stop --node n2", "restart -y --node n2")
    assert_all_name(lab, "ETCD_MAX_WALS", dict.fromkeys(commands, exit_codes.REFUSED))
    execute(n2, DROP_IN, "Environment=ETCD_MAX_WALS=7")
    assert drive.document(lab, "may", "--node", "n2")["answer"] == "yes"
    assert main_processes(lab) == before
    assert not execute(n2, "ls -d /run/etcdctl-remote*trial* /run/systemd/system/*trial* 2>/dev/null; :")
    execute(n2, NO_DROP_IN)


def test_an_attached_member_with_a_broken_edit_and_then_with_a_stray_etcd(cluster):
    attach_working(cluster, lambda setup: setup, style="flags")
    assert_edit_is_tried(cluster.lab)
    assert_stray_is_named(cluster.lab, attached.status)


@pytest.mark.preinstalled
def test_our_member_with_a_broken_edit_and_then_with_a_stray_etcd(lab3):
    saved_cluster.restore(lab3)
    assert_edit_is_tried(lab3)
    assert_stray_is_named(lab3, lambda lab: drive.document(lab, "status"))
    stray = execute(lab3.node("n2"), BY_HAND, "timeout 200").strip()
    assert_all_name(lab3, stray, {f"destroy --confirm {lab3.name}": exit_codes.REFUSED})
    hand_back(lab3)


def test_a_start_that_systemd_never_hears_of_is_no_success(cluster):
    attach_working(cluster, lambda setup: setup)
    lab = cluster.lab
    n2 = lab.node("n2")
    execute(n2, "systemctl stop etcd")
    # Because of the pipe, the shell stays the main process. Only that may tell systemd that it is ready.
    behind_shell = cluster.setups["n2"].with_options(
        "TimeoutStartSec=200", "ExecStart=", f"ExecStart=/bin/sh -c '{PROGRAM} 2>&1 | cat'"
    )
    cluster.edit({"n2": behind_shell})
    code, output = run(lab, "start -y")
    assert (code != 0, "NotifyAccess=all" in output) == (True, True)
    assert execute(n2, "systemctl show -P NRestarts etcd").strip() == "0"  # it has not waited for the kill
    assert_all_name(
        lab, "NotifyAccess=all", {"status": 0, "check": exit_codes.FAILED, "start -y": exit_codes.FAILED}
    )
    assert attached.status(lab)["state"] == "degraded"
    attached.refused(lab, "may --node n1", codes="restarting")

    cluster.edit({"n2": behind_shell.with_options("NotifyAccess=all")})
    attached.run(lab, "restart -y --node n2")
    assert execute(n2, "systemctl show -P ActiveState etcd").strip() == "active"
    attached.await_healthy(lab)
