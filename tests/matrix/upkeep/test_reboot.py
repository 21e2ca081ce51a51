"""Patch day: hosts reboot one at a time, and a failure leaves the others untouched.

`reboot --run COMMAND` stops a member, runs the command on its host, and then reboots that host. `drive.start` runs a task
in the background, and `drive.finish` waits for its end.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes
from tests.cluster import clients, drive, saved_cluster
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def boot_times(lab):
    # Field 22 is the start time of process 1, which changes with each boot.
    started = each(lab.nodes, lambda node: execute(node, "cut -d' ' -f22 /proc/1/stat"))
    return dict(zip((node.name for node in lab.nodes), started, strict=True))


def rebooted_hosts(lab, before):
    return [name for name, boot in boot_times(lab).items() if boot != before[name]]


def test_every_host_is_patched_while_stopped_and_locked_again_after_its_reboot(lab3, tmp_path):
    saved_cluster.restore(lab3)
    clients.equip(lab3, tmp_path)
    before = boot_times(lab3)
    earlier_runs = len(drive.document(lab3, "audit")["runs"])
    # `hunter2` stands for a secret in the command, which must not reach the journal.
    command = "echo etcd is $(systemctl is-active etcd) # hunter2"

    with clients.writing_patiently(lab3, tmp_path) as writes:
        process = drive.start(lab3, "reboot", "--run", command, "-y", "-o", "json")
        # Once the first host is back, the task must hold its lock there again.
        drive.await_event(lab3, process, "done", "start etcd", runs=earlier_runs)
        (first,) = rebooted_hosts(lab3, before)
        assert execute(lab3.node(first), "flock -n /run/etcdctl-remote.lock true || echo held") == "held\n"
        done = drive.finish(process)

    assert done.code == 0, done
    assert rebooted_hosts(lab3, before) == ["n1", "n2", "n3"]
    assert done.err.count("etcd is inactive") == 3  # the command's words
    canary = done.json()["canary"]
    assert canary["lost"] == 0
    # The canary, the task's own test client, saw each member down for more than a second.
    assert all(stop > 1 for stop in canary["stops"].values()), canary
    assert clients.lost_writes(lab3, writes) == []
    assert "hunter2" not in journal_path(lab3.inventory).read_text()
    drive.assert_converged(lab3)


def test_if_needed_reboots_only_where_the_system_asks(lab3):
    saved_cluster.restore(lab3)
    before = boot_times(lab3)
    pids = drive.pids(lab3)
    assert drive.document(lab3, "reboot", "--if-needed")["changes"] == 0
    execute(lab3.node("n2"), "touch /run/reboot-required")
    drive.must(lab3, "reboot", "--if-needed", "-y")
    assert rebooted_hosts(lab3, before) == ["n2"]
    assert all(drive.pids(lab3)[name] == pids[name] for name in ("n1", "n3"))

    before = boot_times(lab3)
    # A patch that needs a reboot only on n3.
    patch = '[ "$(hostname)" != n3 ] || touch /run/reboot-required'
    drive.must(lab3, "reboot", "--if-needed", "--run", patch, "--node", "n1", "--node", "n3", "-y")
    assert rebooted_hosts(lab3, before) == ["n3"]
    drive.must(lab3, "health")


def test_a_failed_command_or_a_lost_host_stops_the_run(lab3):
    saved_cluster.restore(lab3)
    drive.shorten_connect_timeout(lab3)
    before = boot_times(lab3)
    pids = drive.pids(lab3)
    command = "echo broken-$((6 * 7)) >&2; exit 3"  # its output differs from its text, which the plan shows
    drive.ends(lab3, exit_codes.FAILED, "reboot", "--run", command, "-y", naming=["broken-42"])
    until(lambda: drive.run(lab3, "health").code == 0)
    assert rebooted_hosts(lab3, before) == []
    # Only the first member was stopped.
    assert sum(pid != pids[name] for name, pid in drive.pids(lab3).items()) == 1

    # Nobody wants to repeat that command.
    assert drive.document(lab3, "status")["advice_codes"] == ["change-unfinished"]
    drive.must(lab3, "maintain", "-y")
    drive.must(lab3, "start", "-y")
    assert drive.document(lab3, "status")["advice_codes"] == []

    # With this file, sshd does not start after the reboot.
    pids = drive.pids(lab3)
    command = "touch /etc/ssh/sshd_not_to_be_run"
    done = drive.ends(lab3, exit_codes.UNREACHABLE, "reboot", "--run", command, "--within", "1m", "-y")
    (lost,) = rebooted_hosts(lab3, before)
    execute(lab3.node(lost), "rm /etc/ssh/sshd_not_to_be_run; systemctl start ssh")
    assert lost in done.json()["error"]
    assert all(pid == pids[name] for name, pid in drive.pids(lab3).items() if name != lost)


def test_the_command_outlives_a_killed_run_and_the_next_run_waits_for_it(lab3):
    saved_cluster.restore(lab3)
    node = lab3.node("n2")
    command = "touch /var/tmp/begun; sleep 8; echo late; touch /var/tmp/ended"
    process = drive.start(lab3, "reboot", "--node", "n2", "--run", command, "-y")
    until(lambda: execute(node, "ls /var/tmp").count("begun"))
    process.kill()
    drive.finish(process)
    # The second command succeeds only if the first one has ended before it.
    drive.must(lab3, "reboot", "--node", "n2", "--run", "test -e /var/tmp/ended", "-y")
    drive.must(lab3, "health")


def test_after_an_interrupt_the_member_starts_by_itself_when_the_command_has_ended(lab3):
    saved_cluster.restore(lab3)
    node = lab3.node("n2")
    # This command runs until the test creates /run/etcd-go.
    wait = "touch /run/etcd-begun; until [ -e /run/etcd-go ]; do sleep 0.2; done"
    process = drive.start(lab3, "reboot", "--node", "n2", "--run", wait, "-y")
    until(lambda: execute(node, "ls /run").count("etcd-begun"))
    assert drive.interrupt(process).code == exit_codes.INTERRUPTED
    assert drive.ends(lab3, exit_codes.FAILED, "start", "-y").json()["stages"] == []  # the command still runs
    execute(node, "touch /run/etcd-go")
    until(lambda: drive.run(lab3, "health").code == 0)


def test_the_stopped_member_returns_without_a_reboot_if_another_fails_meanwhile(lab3):
    saved_cluster.restore(lab3)
    before = boot_times(lab3)
    wait = "until [ -e /run/etcd-go ]; do sleep 0.2; done"
    process = drive.start(lab3, "reboot", "--node", "n1", "--run", wait, "-y")
    # The file for the command's output appears once the command runs.
    until(lambda: execute(lab3.node("n1"), "ls /run").count("etcdctl-remote.output"))
    drive.stop_members(lab3.node("n3"))
    execute(lab3.node("n1"), "touch /run/etcd-go")
    done = drive.finish(process)
    assert done.code == exit_codes.REFUSED, done
    assert rebooted_hosts(lab3, before) == [], done
    until(lambda: drive.document(lab3, "status")["tolerates"] == 0)  # n1 serves again, while n3 is still down
