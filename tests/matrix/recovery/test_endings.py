"""Whichever command ends an interrupted restore, the cluster ends as after an undisturbed one.

The key `original` is written after the backup and before the restore, so only the old data has it. The key `since` is
written into the restored data. `saved_cluster.restore` only gives the lab a freshly deployed cluster: it is not the task
`restore`.
"""

from datetime import timedelta

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import clocks, drive, saved_cluster
from tests.cluster import declared_clients as clients
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

# Titles of the steps of a restore at which it is killed. After SWAPPED the new data is in place, and no member runs.
SWAPPED = "write /etc/etcd/identity"
STARTED = "start etcd*"
COMPARING = "record * that the data is in place"  # a step's title
"""The members are compared right after this step."""
# Two clients for the inventory. `app` logs in with a certificate, and `pg` with a password.
DECLARED = {
    "app": {"hosts": ["n1"], "prefix": "/app/"},
    "pg": {"kind": "gateway", "hosts": ["n1"], "prefix": "/service/", "reload": "true"},
}


def restore_command(lab, backup):
    return "restore", "--from", backup, "--confirm", lab.name


def kill_after(lab, step, *words):
    # Kill the run once all hosts have done the step.
    kill_point = ("all", step, "after")
    done = drive.run(lab, *kill_point, *words, program=PROGRAM_KILLED_AT)
    assert done.code == KILLED, done


def undo(lab):
    return drive.must(lab, "restore", "--undo", "--confirm", lab.name)


def common_values(lab, *keys):
    """Return the values of the keys, which must be the same on every member."""
    (same_everywhere,) = {tuple(drive.get(node, key) for key in keys) for node in lab.nodes}
    return same_everywhere


def assert_finished(lab):
    """Assert that the restore is over, according to its record on the host, to `status` and to `plan`."""
    assert execute(lab.nodes[0], "cat /etc/etcd/before-restore").split().count("done") == 1
    assert "restore-unfinished" not in drive.document(lab, "status")["advice_codes"]
    drive.assert_converged(lab)


def test_start_gives_restored_data_the_auth_and_the_passwords_of_today(lab3):
    n1 = lab3.nodes[0]
    clients.declare(lab3, auth=False, **DECLARED)
    drive.deploy(lab3)
    before_auth = drive.document(lab3, "backup")["name"]

    # The backup is from before auth.
    clients.declare(lab3, auth=True, **DECLARED)
    drive.must(lab3, "deploy", "--confirm", lab3.name)
    kill_after(lab3, SWAPPED, *restore_command(lab3, before_auth))
    drive.must(lab3, "start", "-y")
    auth_is_on, _ = clients.auth_state(n1)
    assert auth_is_on
    # `app` may write only below /app/.
    assert "permission denied" in clients.ask(lab3, n1, "app", "put", "/service/a", "1")
    assert_finished(lab3)

    # The backup has older passwords.
    old_passwords = drive.document(lab3, "backup")["name"]
    drive.must(lab3, "rotate-certs", "--passwords", "-y")
    kill_after(lab3, SWAPPED, *restore_command(lab3, old_passwords))
    drive.must(lab3, "start", "-y")
    assert clients.ask(lab3, n1, "pg", "put", "/service/a", "1") == "OK"
    assert_finished(lab3)


@pytest.mark.parametrize("step", [STARTED, COMPARING])
def test_a_rerun_two_hours_later_keeps_the_writes_and_the_undo(lab3, step):
    saved_cluster.restore(lab3)
    backup = drive.document(lab3, "backup")["name"]
    drive.put(lab3.nodes[0], "original", "yes")
    kill_after(lab3, step, *restore_command(lab3, backup))
    execute(lab3.nodes[0], "until etcdctl.sh put since yes; do sleep 0.2; done")
    assert "restore-unfinished" in drive.document(lab3, "status")["advice_codes"]

    done = clocks.run(lab3, timedelta(hours=2), *restore_command(lab3, backup))
    assert done.code == 0, done
    assert common_values(lab3, "original", "since") == ("", "yes")
    assert_finished(lab3)

    undo(lab3)
    assert common_values(lab3, "original", "since") == ("yes", "")


def test_an_undo_of_a_restore_that_was_still_preparing_leaves_the_earlier_one_alone(lab3):
    saved_cluster.restore(lab3)
    backup = drive.document(lab3, "backup")["name"]
    drive.put(lab3.nodes[0], "original", "yes")
    drive.must(lab3, *restore_command(lab3, backup))
    drive.put(lab3.nodes[0], "since", "yes")
    # Kill a second restore after it has unpacked the snapshot into `etcdctl-remote.restored`, before any data is swapped.
    kill_after(lab3, "restore *", *restore_command(lab3, backup))

    first_undo = undo(lab3)
    assert common_values(lab3, "original", "since") == ("", "yes")
    drive.assert_line(first_undo, "`restore --undo`", backup)  # what a further undo would reach
    assert "etcdctl-remote.restored" not in execute(lab3.nodes[0], "ls /var/lib/etcd")

    assert backup in undo(lab3).err
    assert common_values(lab3, "original", "since") == ("yes", "")
