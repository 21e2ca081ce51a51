"""No member starts, and there is no backup. The printed advice alone brings the data back.

The scripts of `power_damage` damage a member's database or log as a power cut can. `advised_command` waits until `status`
names the damaged file, and returns the `recover` command that it advises.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive, power_damage, saved_cluster
from tests.matrix.recovery.numbered_keys import count_keys, write_keys

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def damage(node, damage_script):
    drive.stop_members(node)
    execute(node, f"{damage_script}; systemctl start --no-block etcd")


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
        plan = drive.document(lab, *power_damage.advised_command(lab, damaged_file))
        assert str(keys) in " ".join(plan["dangers"]).split()  # the plan has said how many keys come back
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
    drive.ends(lab, exit_codes.REFUSED, *command, codes="nothing-to-salvage")
    partial = drive.ends(lab, exit_codes.FAILED, "backup", "--partial", codes="backup-unconfirmed")
    assert partial.json()["content"]["keys"] == 15

    # With the backup, all keys come back.
    backups.rename(backups.with_name("partial"))  # `backup --partial` has made this folder anew
    hidden.rename(backups)
    drive.must(lab, *command)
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

    backup = drive.ends(lab3, exit_codes.FAILED, "backup", codes="backup-unconfirmed").json()
    assert (backup["drilled"], backup["content"]["keys"]) == (True, 10)
    drive.must(lab3, *command)
    assert [count_keys(node) for node in lab3.nodes] == [10] * 3
    drive.assert_converged(lab3)
