"""After a disaster the data lies in several places, and the printed advice brings back the newest.

A *copy* is a member's data or a backup. Each test writes numbered keys while members stop one by one, so that the number of
keys tells the copies apart. `saved_cluster.restore` only gives the lab a freshly deployed cluster: it is not the task
`restore`. The helpers that end in `_attached` are for a cluster that another tool has installed.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.backups.salvage.salvage import Outcome, Salvaged
from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive, installers, power_damage, saved_cluster
from tests.cluster.follow_advice import next_command, run_and_confirm
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.matrix.recovery.numbered_keys import count_keys, write_keys
from tests.waiting import until

pytestmark = pytest.mark.cluster

INSTALLER = replace(INSTALLERS["percona"], version="3.6.18", nodes=3)
RUN_TIMER = "sleep 1; systemctl start etcd-backup; cd /var/backups/etcd-*/ && ls *.db"
"""Runs the timer's service. It prints the backups' names, and sleeps first, because backups are named by the second."""


def write_keys_attached(node, first, last):
    for number in range(first, last + 1):
        installers.etcdctl(node, INSTALLER, "put", f"/key/{number}", "v")


def count_keys_attached(node):
    return installers.etcdctl(node, INSTALLER, "get", "/key/", "--prefix", "--keys-only").count("/key/")


def status_and_command(lab):
    """Return what `status` reports, and the first command that it advises."""
    print(drive.run(lab, "status").out)  # shown if the test then fails
    status = drive.document(lab, "status")
    return status, next_command(status["advice"], lab).text


def best_copy(status):
    (name,) = (copy["name"] for copy in status["copies"] if copy["best"])
    return name


@pytest.mark.preinstalled
def test_plain_recover_salvages_damaged_members_instead_of_taking_a_stale_one(lab3):
    saved_cluster.restore(lab3)
    n1, n2, n3 = lab3.nodes
    write_keys(n1, first=1, last=3)
    drive.stop_members(n1)
    write_keys(n2, first=4, last=20)
    backup = drive.run(lab3, "backup", "-o", "json").json()["name"]
    write_keys(n2, first=21, last=25)
    for node in (n2, n3):
        drive.stop_members(node)
        execute(node, power_damage.ZEROED_ROOT)  # damages the database, not the log
    for node in (n2, n3):
        execute(node, "systemctl start --no-block etcd")

    def damage_advice():
        return [line for line in drive.document(lab3, "status")["advice"] if "member/snap/db" in line]

    until(lambda: len(damage_advice()) == 2, "both failed starts", pause=1.0)

    status, command = status_and_command(lab3)
    revisions = {copy["name"]: copy["revision"] for copy in status["copies"]}
    assert best_copy(status) in ("n2", "n3")
    assert command == "recover"
    # Each key is one revision. n1 has 3 keys, the backup has 20, and n2 has 25.
    assert revisions["n2"] - 25 == revisions[backup] - 20 == revisions["n1"] - 3

    assert run_and_confirm(lab3, "recover").code == 0
    assert [count_keys(node) for node in lab3.nodes] == [25] * 3


@pytest.mark.preinstalled
def test_the_advice_names_the_timers_backup_if_it_is_the_newest(lab_factory):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    drive.deploy(lab)
    write_keys(node, first=1, last=3)
    drive.must(lab, "backup")
    drive.must(lab, "backup.schedule", "-y")
    write_keys(node, first=4, last=10)
    newest = f"n1:{execute(node, RUN_TIMER).split()[-1]}"
    execute(node, "systemctl stop etcd; rm -r /var/lib/etcd/member")

    assert f"restore --from {newest}" in drive.run(lab, "start", "-y").commands
    assert f"restore --from {newest}" in drive.must(lab, "restore", "--from", "latest", "-n").commands
    drive.ends(
        lab, exit_codes.REFUSED, "restore", "--from", "latest", "--confirm", lab.name, codes="gives-up-writes"
    )
    status, command = status_and_command(lab)
    assert (best_copy(status), command) == (newest, f"restore --from {newest}")
    assert run_and_confirm(lab, *command.split()).code == 0
    assert count_keys(node) == 10


@pytest.mark.preinstalled
def test_the_log_of_a_restored_member_is_replayed_on_the_timers_backup(lab_factory):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    drive.deploy(lab)
    write_keys(node, first=1, last=3)
    drive.must(lab, "backup")
    drive.must(lab, "restore", "--from", "latest", "--confirm", lab.name)
    drive.must(lab, "backup.schedule", "-y")
    write_keys(node, first=4, last=6)
    execute(node, RUN_TIMER)
    write_keys(node, first=7, last=10)
    drive.stop_members(node)
    execute(node, f"{power_damage.EMPTY_DATABASE}; systemctl start --no-block etcd")
    power_damage.advised_command(lab, "member/snap/db")  # only to wait until `status` sees the damage

    status, command = status_and_command(lab)
    assert (best_copy(status), command) == ("n1", "recover")
    assert run_and_confirm(lab, command).code == 0
    assert count_keys(node) == 10
    # The damaged data, which `recover` has moved aside, can still be a source for `restore`.
    (folder,) = execute(node, "cd /var/lib/etcd; ls -d moved-aside.* | tail -n 1").split()
    drive.must(lab, "restore", "--from", f"n1:{folder}", "-n")
    assert drive.document(lab, "usage", "--from", f"n1:{folder}")["tree"]["keys"] == 10


def test_a_stopped_member_outranks_a_majority_that_has_started_empty(lab3, tmp_path):
    n1, n2, n3 = lab3.nodes
    with installed_cluster(lab3, INSTALLER, tmp_path):
        adopting.attach(lab3)
        write_keys_attached(n1, first=1, last=4)
        drive.must(lab3, "backup")
        write_keys_attached(n1, first=5, last=8)
        for node in (n3, n1, n2):
            drive.stop_members(node)
        for node in (n1, n2):
            execute(node, "rm -r /var/lib/etcd/member; systemctl start --no-block etcd")
        until(lambda: drive.document(lab3, "status")["leader"], "a leader of the empty members", pause=1.0)

        for words in (("replace-node", "--name", "n3"), ("remove-node", "--name", "n3"), ("start",)):
            refused = drive.ends(lab3, exit_codes.REFUSED, *words, "--confirm", lab3.name, codes="newer-data")
            assert "recover --node n3" in refused.commands
        status, command = status_and_command(lab3)
        assert (status["state"], command) == ("degraded", "recover --node n3")
        assert "never-started" not in status["advice_codes"]
        attached.run_advised(lab3, command)
        assert [count_keys_attached(node) for node in lab3.nodes] == [8] * 3
        attached.await_healthy(lab3)


def test_a_salvage_counts_the_members_in_the_log_and_not_in_the_inventory(lab3, tmp_path):
    n1, n2, n3 = lab3.nodes
    with installed_cluster(lab3, INSTALLER, tmp_path):
        adopting.attach(lab3)
        write_keys_attached(n1, first=1, last=3)
        drive.stop_members(n1)
        execute(n1, power_damage.ZEROED_ROOT)
        write_keys_attached(n2, first=4, last=8)
        for node in (n2, n3):
            drive.stop_members(node)
        # The inventory now lists only n1, which missed five writes. Its log still names three members.
        adopting.edit(lab3, nodes={"n1": n1.address}, attach=None)

        may_lack_writes = Salvaged(
            tmp_path, Outcome.EVERYTHING, proof=None, later_keys=(), had_all_writes=False
        )
        assert may_lack_writes.loss in attached.run(lab3, "recover -n").out
