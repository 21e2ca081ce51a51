"""A member's data was moved to another disk and linked: every task accepts it, and the data stays on that disk.

The data moves from `DATA` to `SSD`, and `DATA` becomes a symbolic link to it.
`follow_advice.follow` runs `status` and each advised command until the cluster is healthy, and returns those commands.
"""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode
from tests import exit_codes
from tests.cluster import drive, follow_advice, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DATA = "/var/lib/etcd"
SSD = "/mnt/ssd/etcd"


@pytest.fixture
def lab(lab3: Lab) -> Lab:
    """A running cluster with a key."""
    saved_cluster.restore(lab3)
    drive.put(lab3.node("n1"), "precious", "kept")
    return lab3


def move_data(lab: Lab, node: LabNode, old: str = DATA, new: str = SSD) -> None:
    """Move a node's data with the commands from the manual, and start its member."""
    page = (drive.ROOT / "docs/files.md").read_text("utf-8")
    steps = next(block for block in re.findall(r"```sh\n(.*?)```", page, re.S) if SSD in block)
    execute(node, "mkdir -p /mnt/ssd; set -e\n" + steps.replace(DATA, old).replace(SSD, new))
    drive.must(lab, "start", "-y")


def run_confirmed(lab: Lab, *words: str) -> drive.Done:
    return drive.must(lab, *words, "-y", "--confirm", lab.name)


def assert_healthy(lab: Lab, *moved: LabNode, value: str = "kept") -> None:
    """Assert that the cluster is healthy and has the key, and that the moved members use the database on the new disk."""
    assert follow_advice.follow(lab) == []  # nothing is advised
    assert {drive.get(node, "precious") for node in lab.nodes} == {value}
    for node in moved:
        # A running etcd holds a lock on its database file.
        assert execute(node, f"flock -n {SSD}/member/snap/db echo free || echo used").strip() == "used"


def assert_survives_every_task(lab: Lab, *moved: LabNode) -> None:
    checks = drive.document(lab, "check")["result"]
    assert [row["result"] for row in checks if row["check"] == "data"] == ["pass"] * 3
    run_confirmed(lab, "restart", "--node", "n2")

    # Restore, and undo that.
    drive.must(lab, "backup")
    drive.put(lab.node("n1"), "precious", "later")
    run_confirmed(lab, "restore", "--from", "latest")
    assert_healthy(lab, *moved)
    run_confirmed(lab, "restore", "--undo")
    assert_healthy(lab, *moved, value="later")

    run_confirmed(lab, "replace-node", "--name", "n2")
    assert_healthy(lab, *moved, value="later")

    # Recover from n2 alone.
    for name in ("n1", "n3"):
        execute(lab.node(name), f"systemctl stop etcd; rm -r {DATA}/member")
    assert follow_advice.follow(lab)[0].startswith("recover")
    assert_healthy(lab, *moved, value="later")


def test_a_link_on_one_host_is_accepted_by_every_task(lab: Lab) -> None:
    n2 = lab.node("n2")
    move_data(lab, n2)
    assert_healthy(lab, n2)
    assert_survives_every_task(lab, n2)

    # `destroy` moves the data aside on the new disk, and the next cluster uses that disk too.
    execute(n2, f"rm -r {SSD}/moved-aside.*")  # what the earlier tasks have left
    done = run_confirmed(lab, "destroy")
    aside = execute(n2, f"ls {SSD}").strip()
    assert f"{DATA}/{aside}" in done.out + done.err
    execute(n2, f"test -s {DATA}/{aside}/member/snap/db")
    drive.deploy(lab)
    assert_healthy(lab, n2, value="")  # the new cluster has no such key
    run_confirmed(lab, "destroy", "--delete-data", "--allow", "deletes-backups")
    assert execute(n2, f"ls -A {DATA}/") == ""


def test_a_linked_log_directory_is_accepted(lab3: Lab) -> None:
    n2 = lab3.node("n2")
    drive.edit(lab3, paths="{wal: /var/lib/etcd-wal}")
    drive.deploy(lab3)
    drive.put(n2, "precious", "kept")
    move_data(lab3, n2, old="/var/lib/etcd-wal", new="/mnt/ssd/wal")
    assert_healthy(lab3)
    drive.must(lab3, "backup")
    run_confirmed(lab3, "restore", "--from", "latest")
    run_confirmed(lab3, "replace-node", "--name", "n2")
    assert_healthy(lab3)
    # etcd has its log open on the new disk.
    assert re.search(r"/mnt/ssd/wal/wal/\S+\.wal", execute(n2, "ls -l /proc/$(pidof etcd)/fd"))


def test_a_link_to_a_missing_disk_never_gets_an_empty_member(lab: Lab) -> None:
    """While the disk is away, nothing starts or is created. The advice for a lost disk then replaces the member."""
    n2 = lab.node("n2")
    move_data(lab, n2)
    drive.must(lab, "backup")
    execute(n2, "systemctl stop etcd; mv /mnt/ssd /mnt/away; mkdir /mnt/ssd")
    for task in (("deploy",), ("restore", "--from", "latest"), ("replace-node", "--name", "n2")):
        done = drive.ends(lab, exit_codes.REFUSED, *task, "-y", "--confirm", lab.name)
        drive.assert_line(done, "n2", SSD, f"`sudo rm {DATA}`")
    drive.run(lab, "start", "-y")
    execute(n2, "systemctl start etcd || true")
    assert drive.pids(lab)["n2"] == 0  # etcd does not run
    assert execute(n2, "ls -A /mnt/ssd") == ""

    assert f"sudo rm {DATA}" in follow_advice.follow(lab)
    assert_healthy(lab)


def test_the_inventory_may_name_the_real_directory_once_all_have_moved(lab: Lab) -> None:
    for node in lab.nodes:
        move_data(lab, node)
    drive.must(lab, "backup")

    # The inventory names the real directory.
    drive.edit(lab, paths=f"{{data: {SSD}}}")
    run_confirmed(lab, "replace-node", "--name", "n2")
    assert follow_advice.follow(lab) == ["deploy"]
    assert_healthy(lab, *lab.nodes)

    # It names the link again.
    drive.edit(lab, paths=f"{{data: {DATA}}}")
    run_confirmed(lab, "replace-node", "--name", "n3")
    run_confirmed(lab, "restore", "--from", "latest")
    assert_healthy(lab, *lab.nodes)

    # Once the units name the real directory, the links can go.
    drive.edit(lab, paths=f"{{data: {SSD}}}")
    run_confirmed(lab, "deploy")
    for node in lab.nodes:
        execute(node, f"rm {DATA}")
    run_confirmed(lab, "restart", "--node", "n1")
    assert_healthy(lab, *lab.nodes)


def test_a_directory_without_the_data_or_with_a_copy_is_refused(lab: Lab) -> None:
    """Only n2 has moved its data. n1 has an old copy at the new path, and n3 nothing. The advice loses no write."""
    n1, n2, _ = lab.nodes
    move_data(lab, n2)
    execute(n1, f"mkdir /mnt/ssd; cp -a {DATA} {SSD}")
    drive.put(n1, "precious", "later")
    drive.edit(lab, paths=f"{{data: {SSD}}}")
    before = drive.pids(lab)
    hosts = drive.ends(lab, exit_codes.REFUSED, "deploy", "-y").hosts
    for name in ("n1", "n3"):
        assert DATA in hosts[name]  # where its data still is
    assert drive.pids(lab) == before
    follow_advice.follow(lab)
    assert_healthy(lab, *lab.nodes, value="later")


def test_a_bind_mount_is_accepted_under_both_names(lab: Lab) -> None:
    bind = f"mkdir /mnt/ssd; mv {DATA} {SSD}; mkdir {DATA}; mount --bind {SSD} {DATA}"
    try:
        for node in lab.nodes:
            execute(node, f"systemctl stop etcd; {bind}")
        drive.must(lab, "start", "-y")
        run_confirmed(lab, "replace-node", "--name", "n2")
        assert_healthy(lab, *lab.nodes)
        drive.edit(lab, paths=f"{{data: {SSD}}}")
        assert follow_advice.follow(lab) == ["deploy"]
        assert_healthy(lab, *lab.nodes)
        drive.edit(lab, paths=f"{{data: {DATA}}}")
        run_confirmed(lab, "destroy")
        execute(lab.node("n1"), f"test -s {SSD}/moved-aside.*/member/snap/db")
    finally:
        for node in lab.nodes:
            execute(node, f"umount -l {DATA} || true")


def test_data_that_all_hosts_moved_without_a_link_is_found_by_the_inventory(lab: Lab) -> None:
    """The units still name the old directory, which is gone."""
    for node in lab.nodes:
        execute(node, f"systemctl stop etcd; mkdir /mnt/ssd; mv {DATA} {SSD}")
    drive.edit(lab, paths=f"{{data: {SSD}}}")
    assert follow_advice.follow(lab) == ["deploy"]
    assert_healthy(lab, *lab.nodes)


def test_an_unmounted_disk_behind_a_link_is_mounted_and_not_replaced(lab: Lab) -> None:
    """systemd has a mount unit for the link's target, so the advice is to start that unit."""
    n2 = lab.node("n2")
    unit = "/etc/systemd/system/mnt-ssd.mount"
    mount = "[Mount]\nWhat=/srv/disk\nWhere=/mnt/ssd\nType=none\nOptions=bind"
    execute(
        n2,
        f'mkdir /srv/disk; echo "$1" >{unit}; systemctl daemon-reload; systemctl start mnt-ssd.mount',
        mount,
    )
    try:
        move_data(lab, n2)
        execute(n2, "systemctl stop etcd; systemctl stop mnt-ssd.mount")
        assert follow_advice.follow(lab)[0] == "sudo systemctl start mnt-ssd.mount"
        assert_healthy(lab, n2)
    finally:
        execute(n2, "systemctl stop etcd; systemctl stop mnt-ssd.mount")


def test_other_files_beside_linked_data_are_never_touched(lab: Lab) -> None:
    """The link leads to a directory of root's that another program uses too."""
    n2 = lab.node("n2")
    move_data(lab, n2)
    execute(n2, f"mkdir {SSD}/postgres && chown root: {SSD} && chmod 777 {SSD}")
    assert SSD in drive.ends(lab, exit_codes.REFUSED, "deploy", "-y").hosts["n2"]
    run_confirmed(lab, "destroy", "--delete-data")
    assert execute(n2, f"ls -A {SSD}; stat -c %a {SSD}").split() == ["postgres", "777"]
