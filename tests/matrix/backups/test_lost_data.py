"""A cluster serves on after it has lost its data, and cron goes on taking and pruning backups.

Pruning must keep the last good backup, even if the inventory asks to keep only the newest. `installed_cluster` sets a
cluster up as another tool would, and writes the key `precious` with the value "kept".
"""

import re
import shlex
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive, folders, installers
from tests.cluster.installers import INSTALLERS, installed_cluster

pytestmark = pytest.mark.cluster

KEEP_ONLY_LAST = {"keep": {"last": 1, "hourly": 0, "daily": 0, "weekly": 0, "monthly": 0}}
START_EMPTY = (
    'systemctl stop etcd; mv /var/lib/etcd/member "$(mktemp -d /var/lib/etcd/old.XXXX)"; systemctl start etcd'
)
RUN_TIMER = "sleep 1; systemctl start etcd-backup; ls /var/backups/etcd-*/*.db"
"""Runs the timer's service. It sleeps first, because backups are named by the second."""


def backup_names(lab):
    return {path.name for path in lab.state.glob("backups/*.db")}


def refused_commands(lab, *flags):
    """Return the restores that the refusal of `latest` prints."""
    refused = drive.run(lab, "restore", "--from", "latest", *flags, "--confirm", lab.name)
    assert refused.code == exit_codes.REFUSED, refused
    return [shlex.split(command) for command in refused.commands if command.startswith("restore --from ")]


def latest(lab):
    """Return the backup that `latest` means. The plan of a restore names it before any other."""
    return re.search(r"[\w-]+\.db", drive.must(lab, "restore", "--from", "latest", "-n").out)[0]


def advised_backups(lab):
    return [words[2] for words in refused_commands(lab)]


def test_an_attached_member_that_starts_empty_is_reported_until_it_is_restored_or_accepted(
    lab_factory, tmp_path
):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    installer = replace(INSTALLERS["percona"], version="3.6.18")
    with installed_cluster(lab, installer, tmp_path):
        adopting.attach(lab)
        adopting.edit(lab, backup=KEEP_ONLY_LAST)
        # Two more operators have copies of the folder. While the revision is still low, one of them runs only `status`, and
        # the other only `health`. Each folder must remember the loss from that one run.
        only_status = folders.copy(lab, tmp_path / "only-attached")
        only_health = folders.copy(lab, tmp_path / "only-health")
        saved = drive.document(lab, "backup")
        good_backup = saved["name"]
        execute(node, START_EMPTY)

        status = attached.status(lab)
        assert (status["state"], status["advice_codes"]) == ("degraded", ["revision-fell"])
        assert attached.status(only_status)["advice_codes"] == ["revision-fell"]
        # The advice has two commands: one restores the good backup, and the other accepts the loss.
        restore, accept = re.findall("`(.+?)`", status["advice"][0])
        assert attached.run(lab, "health", code=exit_codes.FAILED).commands == [
            restore,
            "backup.list",
            accept,
        ]
        attached.run(only_health, "health", code=exit_codes.FAILED)

        for number in range(3):  # by the last backup, new writes have raised the revision past the old one
            backup = attached.run(lab, "backup -o json", code=exit_codes.FAILED).json()
            assert backup["problem_codes"] == ["revision-fell"]
            installers.etcdctl(node, installer, "put", "new", str(number))
        assert backup["content"]["revision"] > saved["content"]["revision"]
        for folder in (only_status, only_health):
            assert attached.status(folder)["advice_codes"][0] == "revision-fell"
        attached.run(lab, "backup.prune --yes")
        assert latest(lab) == good_backup

        # Even once the loss is accepted, the good backup stays and can be restored.
        attached.run(lab, accept)
        attached.await_healthy(lab)
        attached.run(lab, "backup.prune --yes")
        assert good_backup in backup_names(lab)
        attached.run_advised(lab, restore)
        assert installers.etcdctl(node, installer, "get", "precious").split() == ["precious", "kept"]
        attached.await_healthy(lab)


@pytest.mark.preinstalled
@pytest.mark.parametrize("version", ["3.6.18", "3.4.23"])
def test_deleted_keys_stay_in_a_backup_here_and_on_the_host(lab_factory, version):
    lab = lab_factory(nodes=1, version=version)
    (node,) = lab.nodes
    adopting.edit(lab, backup=KEEP_ONLY_LAST)
    drive.deploy(lab)
    # This leaves 30 keys, one of which was written twice, and one deleted key.
    execute(node, 'for n in 1 $(seq 31); do etcdctl.sh put "/app/$n" value; done; etcdctl.sh del /app/31')
    with_keys = drive.document(lab, "backup", "--no-drill")["name"]
    drive.must(lab, "backup.schedule", "--every", "1d", "--keep", "1", "-y")
    (with_keys_on_host,) = execute(node, RUN_TIMER).split()
    execute(node, "etcdctl.sh del --prefix /app/")

    first, second, third = (drive.document(lab, "backup") for _ in range(3))
    drive.must(lab, "backup.prune", "--yes")
    # `last: 1` keeps only `third`. The backups from just before and after the loss of the keys stay too.
    assert backup_names(lab) == {with_keys, first["name"], third["name"]}
    assert (first["warning_codes"], second["warning_codes"]) == (["fewer-keys"], [])
    (location,) = drive.document(lab, "backup.list", "--check")["stores"]
    assert with_keys in location["fewer_keys"][first["name"]]
    assert advised_backups(lab) == [with_keys, third["name"]]
    for _ in range(2):
        # The timer keeps one backup, its newest, and also the one that has the keys.
        assert execute(node, RUN_TIMER).split()[:-1] == [with_keys_on_host]
    assert drive.document(lab, "status")["advice"] == []
