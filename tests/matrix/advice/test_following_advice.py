"""An operator who follows the advice word for word has a healthy cluster again after at most three commands.

Each situation has happened to a real operator. `follow` runs `status`, then the command that it advises, and so on.
It fails unless that makes the cluster healthy. `saved_cluster.restore` gives the lab a running cluster.
"""

import json
from collections.abc import Callable

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests.cluster import drive, follow_advice, saved_cluster
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def stop_two_members(lab: Lab) -> None:
    """Somebody stopped etcd on two of three hosts."""
    each(lab.nodes[1:], lambda node: execute(node, "systemctl stop etcd"))


def delete_data_while_stopped(lab: Lab) -> None:
    """The data of a member was deleted while it was down."""
    execute(lab.node("n2"), "systemctl stop etcd; rm -r /var/lib/etcd/member")


def delete_data_while_running(lab: Lab) -> None:
    """The data of a member was deleted while it runs."""
    execute(lab.node("n2"), "rm -r /var/lib/etcd/member")


def reinstall_host(lab: Lab) -> None:
    """A host was reinstalled, and has lost everything."""
    execute(lab.node("n3"), drive.MAKE_BLANK)


def reinstall_hosts_keeping_data(lab: Lab) -> None:
    """Two hosts were reinstalled, and kept their data disks."""
    for node in lab.nodes[1:]:
        # The script that blanks a host, without the data directory in its `rm`.
        execute(node, drive.MAKE_BLANK.replace(" /var/lib/etcd", "", 1))


def delete_certificates(lab: Lab) -> None:
    """A host's certificates were deleted, and then it was rebooted."""
    execute(lab.node("n1"), "rm -r /etc/etcd/pki")
    faults.reboot(lab.node("n1"))


def delete_binaries(lab: Lab) -> None:
    """etcd was stopped, and its binaries were deleted."""
    execute(lab.node("n1"), "systemctl stop etcd; rm -r /opt/etcd /usr/local/bin/etcd*")


def mistype_flag(lab: Lab) -> None:
    """Somebody made a typing mistake in a unit, and restarted."""
    unit = "/etc/systemd/system/etcd.service"
    execute(
        lab.node("n2"), f"sed -i 's/--listen-peer-urls/--lisen-peer-urls/' {unit}; systemctl daemon-reload"
    )
    execute(lab.node("n2"), "systemctl restart --no-block etcd; sleep 2")


def mask_unit(lab: Lab) -> None:
    """Somebody stopped and masked etcd for maintenance."""
    unit = "/etc/systemd/system/etcd.service"
    execute(lab.node("n2"), f"systemctl stop etcd; mv {unit} {unit}.old; systemctl mask etcd")


def remove_member_by_hand(lab: Lab) -> None:
    """A member was removed with etcdctl, but its host is still in the inventory."""
    members = json.loads(drive.must(lab, "etcdctl", "-c", "member list -w json").out)["members"]
    member_id = next(member["ID"] for member in members if member["name"] == "n3")
    remove = f"etcdctl.sh member remove {member_id:x} 2>/dev/null"
    # etcd refuses while the peer connections are new, so retry.
    execute(lab.node("n1"), f"for try in $(seq 20); do {remove} && exit; sleep 1; done; exit 1")


def purge_package(lab: Lab) -> None:
    """A package of etcd was purged: its user and the data went with it."""
    execute(lab.node("n2"), "systemctl stop etcd; userdel etcd; rm -r /var/lib/etcd")


def lose_two_disks(lab: Lab) -> None:
    """The disks of two of the three members died."""
    for node in lab.nodes[1:]:
        execute(node, "systemctl stop etcd; rm -r /var/lib/etcd/member")


def lose_all_disks(lab: Lab) -> None:
    """All disks died, and there is a backup."""
    drive.must(lab, "backup")
    for node in lab.nodes:
        execute(node, "systemctl stop etcd; rm -r /var/lib/etcd/member")


SITUATIONS = (
    stop_two_members,
    delete_data_while_stopped,
    delete_data_while_running,
    reinstall_host,
    reinstall_hosts_keeping_data,
    delete_certificates,
    delete_binaries,
    mistype_flag,
    mask_unit,
    remove_member_by_hand,
    purge_package,
    lose_two_disks,
    lose_all_disks,
)


@pytest.mark.parametrize("situation", SITUATIONS, ids=lambda situation: situation.__name__)
def test_following_the_advice_restores_health_without_data_loss(
    lab3: Lab, situation: Callable[[Lab], None]
) -> None:
    saved_cluster.restore(lab3)
    drive.put(lab3.node("n1"), "precious", "kept")
    situation(lab3)
    follow_advice.follow(lab3)
    assert {drive.get(node, "precious") for node in lab3.nodes} == {"kept"}
