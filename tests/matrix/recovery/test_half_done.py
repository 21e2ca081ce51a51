"""Members lose their data while an adoption is half done. That never blocks the repair.

`adopting.managers` tells for each node whose unit runs etcd: "ours", or "theirs" for that of the tool that installed it.
"""

import re
import shlex
from pathlib import Path

import pytest
import yaml

from etcdctl_remote.desired.inventory.reader import load
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.lab import releases
from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, drive, installers
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT

pytestmark = pytest.mark.cluster


def lose_data(node, data="/var/lib/etcd", unit="etcd.service"):
    execute(node, 'systemctl stop "$2"; rm -rf "$1"/member', data, unit)


def reminders(done):
    """Return the tasks that a run advises in its last line, where it reminds of an unfinished change."""
    return re.findall("`([a-z][a-z.-]*)", done.err.strip().rpartition("\n")[2])


def test_a_killed_adoption_blocks_neither_start_nor_replace_node_nor_recover(lab3, tmp_path):
    installer = INSTALLERS["how-to"]
    confirm = ("--confirm", lab3.name)
    with installed_cluster(lab3, installer, tmp_path):
        adopting.write_inventory(lab3)
        take_over = f"move the old {installer.unit} aside, and restart etcd from our unit"  # a step's title
        # Kill the run after this step, when the first member has been taken over.
        kill_point = ("all", take_over, "after")
        assert drive.run(lab3, *kill_point, "adopt", "-y", program=PROGRAM_KILLED_AT).code == KILLED
        drive.must(lab3, "etcdctl", "-c", "put during adoption")
        managers = adopting.managers(lab3, installer)
        # Two members still run under the old unit. One will lose its data first, and the other keeps it to the end.
        replaced, survivor = (
            node for node, manager in zip(lab3.nodes, managers, strict=True) if manager == "theirs"
        )

        execute(replaced, 'systemctl stop "$1"', installer.unit)
        started = drive.must(lab3, "start", "-y")
        assert "adopt" in reminders(started), started
        drive.ends(lab3, exit_codes.REFUSED, "destroy", *confirm, codes="adoption-unfinished")

        lose_data(replaced, installer.data, installer.unit)
        drive.must(lab3, "replace-node", "--name", replaced.name, *confirm)
        assert sorted(adopting.managers(lab3, installer)) == ["ours", "ours", "theirs"]

        for node in lab3.nodes:
            if node != survivor:
                lose_data(node, installer.data)
        assert "adopt" not in reminders(drive.must(lab3, "recover", *confirm))
        assert adopting.managers(lab3, installer) == ["ours"] * 3
        assert "adoption" in drive.must(lab3, "etcdctl", "-c", "get during").out
        drive.assert_converged(lab3)


def test_an_adoption_killed_before_all_hosts_have_our_files_leads_to_a_repair(lab3, tmp_path):
    installer = INSTALLERS["how-to"]
    confirm = ("--confirm", lab3.name)
    with installed_cluster(lab3, installer, tmp_path):
        adopting.write_inventory(lab3)
        steps = drive.must(lab3, "adopt", "-n", "-o", "json").json()["stages"][0]["steps"]
        titles = [step["step"] for step in steps if step["host"] == "n1"]
        # Kill the run after n1's last step of the first stage.
        kill_point = ("n1", str(len(titles) - 1), "after")
        assert drive.run(lab3, *kill_point, "adopt", "-y", program=PROGRAM_KILLED_AT).code == KILLED
        # The hosts are prepared at the same time, so after the kill each may have our files. Remove those of n3.
        paths = load(lab3.inventory).paths
        execute(lab3.node("n3"), 'sleep 1; rm -f "$@"', Layout.STAGED_UNIT, paths.identity, paths.marker)
        installers.etcdctl(lab3.node("n2"), installer, "put", "during", "adoption")
        lose_data(lab3.node("n1"), installer.data, installer.unit)
        # Neither `replace-node` nor `recover` can work on these hosts. Both advise attaching to the cluster.
        assert "attach --cluster" in drive.run(lab3, "replace-node", "--name", "n1", *confirm).err
        lose_data(lab3.node("n3"), installer.data, installer.unit)

        refused = drive.run(lab3, "recover", *confirm)
        attach_command = re.search(r"`[^`]*?(attach --cluster [^`]+)`", refused.err)
        assert attach_command, refused
        # The printed command ends with `-i FILE`.
        *attach, _, file_name = shlex.split(attach_command[1])
        attached_inventory = Path(file_name)
        drive.must(lab3, *attach, inventory=attached_inventory)
        # Point the new inventory to the lab's release archives.
        with attached_inventory.open("a", encoding="utf-8") as file:
            yaml.safe_dump({"release": {"archive": releases.pattern()}}, file)

        # Recover as an attached cluster.
        status = drive.run(lab3, "status", inventory=attached_inventory)
        assert "recover" in status.out + status.err, status
        drive.must(lab3, "recover", *confirm, inventory=attached_inventory)
        assert "adoption" in installers.etcdctl(lab3.node("n1"), installer, "get", "during")

        # Undo the killed adoption, and adopt again.
        drive.must(lab3, "adopt", "--undo", "-y")
        assert adopting.managers(lab3, installer) == ["theirs"] * 3
        # The certificate store of the killed adoption is in the way. Move it aside, as the task advises.
        assert f"certs/{lab3.name}" in drive.ends(lab3, exit_codes.REFUSED, "adopt", "-y").json()["hint"]
        store = lab3.state / "certs" / lab3.name
        store.rename(store.with_name(f"{lab3.name}.moved-aside.20260101T000000Z"))
        drive.must(lab3, "adopt", "-y")
        drive.assert_converged(lab3)
