"""No member starts, and there is no backup. The printed advice alone brings the data back.

The scripts of `power_damage` damage a member's database or log as a power cut can. `advised_command` waits until `status`
names the damaged file, and returns the `recover` command that it advises.
"""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive, power_damage, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def write_keys(node, first, last):
    # CHANGED_LOG searches the log for "of-the-test", and overwrites it.
    execute(
        node,
        'for n in $(seq "$1" "$2"); do etcdctl.sh put "/key/$n" "value-$n-of-the-test"; done',
        str(first),
        str(last),
    )


def count_keys(node):
    return execute(node, "etcdctl.sh get /key/ --prefix --keys-only").count("/key/")


def damage(node, damage_script):
    execute(node, f"systemctl stop etcd; {damage_script}; systemctl start --no-block etcd")


def test_an_only_member_gets_all_keys_back_after_each_kind_of_damage(lab_factory):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    drive.edit(lab, settings="{snapshot-count: 5}")
    drive.deploy(lab)
    keys = 0
    for damage_script, damaged_file in (
        (power_damage.EMPTY_DATABASE, "member/snap/db"),
        (power_damage.OLD_DATABASE, "member/snap/db"),
        (power_damage.CHANGED_LOG, "member/wal"),
    ):
        # Keep the copy that OLD_DATABASE puts back.
        execute(
            node, "systemctl stop etcd; cp /var/lib/etcd/member/snap/db /srv/old.db; systemctl start etcd"
        )
        write_keys(node, first=keys + 1, last=keys + 15)
        keys += 15
        damage(node, damage_script)
        done = drive.must(lab, *power_damage.advised_command(lab, damaged_file))
        assert re.search(
            rf"{keys} keys at revision \d+ can be recovered. No acknowledged write is lost", done.err
        ), done
        assert count_keys(node) == keys

    # The cluster now stems from a restore, so its log has only the keys that are written from here on: 46 to 60.
    write_keys(node, first=46, last=50)
    drive.must(lab, "backup")
    write_keys(node, first=51, last=60)
    damage(node, power_damage.EMPTY_DATABASE)
    command = power_damage.advised_command(lab, "member/snap/db")
    backups = lab.inventory.parent / "backups"
    # Without the backup, only those 15 keys can be saved.
    hidden = backups.rename(backups.with_name("hidden"))
    refused = drive.run(lab, *command, "-o", "json")
    assert refused.code == exit_codes.REFUSED
    assert refused.json()["error_code"] == "nothing-to-salvage"

    partial = drive.run(lab, "backup", "--partial")
    assert partial.code == exit_codes.FAILED, partial
    assert "does not count" in partial.err, partial
    assert "15 keys at" in partial.err, partial

    # With the backup, all keys come back.
    backups.rename(backups.with_name("partial"))  # `backup --partial` has made this folder anew
    hidden.rename(backups)
    assert "60 keys at revision" in drive.must(lab, *command).err
    assert count_keys(node) == 60
    drive.assert_converged(lab)


def test_three_damaged_members_are_saved_and_recovered(lab3):
    saved_cluster.restore(lab3)
    write_keys(lab3.nodes[0], first=1, last=10)
    drive.must(lab3, "stop", "--confirm", lab3.name)
    for node, damage_script in zip(
        lab3.nodes, (power_damage.ZEROED_ROOT, power_damage.CHANGED_LOG, power_damage.NO_LOG), strict=True
    ):
        damage(node, damage_script)
    power_damage.advised_command(lab3, "member/wal")  # only to wait until `status` sees the damage
    command = power_damage.advised_command(lab3, "member/snap/db")

    backup = drive.run(lab3, "backup")
    assert backup.code == exit_codes.FAILED, backup
    assert "were salvaged" in backup.err, backup
    assert "test restore passed" in backup.out, backup
    done = drive.must(lab3, *command)
    print(backup, done)
    assert "No acknowledged write is lost" in done.err
    assert [count_keys(node) for node in lab3.nodes] == [10] * 3
    drive.assert_converged(lab3)
