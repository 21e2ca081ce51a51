"""An adoption is undone, killed, or fails half-way. The clients go on writing, and no file is left or lost.

`PROGRAM_KILLED_AT` is our program, which kills itself at the point in its first three arguments: host, step, and when.
`adopting.managers` says whose unit runs etcd on each node: "ours", or "theirs" for that of the old installation.
"""

import itertools
import shutil

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, drive, short_deadlines
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT

pytestmark = pytest.mark.cluster

TAKE_OVER = "move the old {} aside, and restart etcd from our unit"  # a step's title


def delete_store(lab):
    """Delete the certificate store, as if the operator had moved to another computer."""
    shutil.rmtree(lab.state / "certs", ignore_errors=True)


@pytest.mark.parametrize("name", ["kubespray", "how-to", "debian"])
def test_an_adoption_is_undone_half_way_and_at_the_end(lab_factory, tmp_path, name):
    installer = INSTALLERS[name]
    lab = lab_factory(nodes=3, version=installer.version)
    with installed_cluster(lab, installer, tmp_path):
        adopting.write_inventory(lab)
        before = adopting.files(lab)
        with adopting.traffic(lab, installer, tmp_path, wait=1.0):
            # Kill the run after this step, when the first member has been taken over.
            kill_point = ("all", TAKE_OVER.format(installer.unit), "after")
            killed = drive.run(lab, *kill_point, "adopt", "-y", program=PROGRAM_KILLED_AT)
            assert killed.code == KILLED, killed

            # Other tasks report the unfinished adoption.
            status = drive.document(lab, "status")
            assert status["advice_codes"][0] == "adoption-unfinished"
            assert status["advice"][0].count(installer.unit) == 2  # two hosts still have the old unit
            for words in (("restart", "-y"), ("plan",), ("adopt", "--finish", "-y")):
                assert drive.run(lab, *words, "-o", "json").json()["error_code"] == "adoption-unfinished"

            # Undo it half-way, from another computer.
            delete_store(lab)
            drive.must(lab, "adopt", "--undo", "-y")
            # Every member runs from its old unit again, and no file differs from before the adoption.
            assert adopting.managers(lab, installer) == ["theirs"] * 3
            assert adopting.files(lab) ^ before == set()

            # Undo a whole adoption. That is refused while a file of the old installation is missing.
            drive.must(lab, "adopt", "-y")
            old_file = installer.config or f"{installer.bin}/etcd"
            execute(lab.nodes[0], 'mv "$1" /srv/old', old_file)
            assert old_file in drive.ends(lab, exit_codes.REFUSED, "adopt", "--undo", "-y").hosts["n1"]
            execute(lab.nodes[0], 'mv /srv/old "$1"', old_file)
            drive.must(lab, "adopt", "--undo", "-y")
        assert adopting.managers(lab, installer) == ["theirs"] * 3
        assert adopting.files(lab) ^ before == set()
        assert drive.document(lab, "adopt", "--undo", "-y")["stages"] == []


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("first_step", [pytest.param(0, id="even"), pytest.param(1, id="odd")])
def test_a_run_killed_after_any_step_is_finished_from_another_computer(lab3, tmp_path, first_step):
    """Each step takes up to three minutes beside another lab, so two cases share the steps."""
    installer = INSTALLERS["kubespray"]
    with installed_cluster(lab3, installer, tmp_path):
        adopting.write_inventory(lab3)
        before = adopting.files(lab3)
        for step in itertools.count(first_step, step=2):
            with adopting.traffic(lab3, installer, tmp_path, wait=1.0):
                # Kill the run after n2's step with this number. Once the number is past n2's last step, the run
                # succeeds.
                kill_point = ("n2", str(step), "after")
                killed = drive.run(lab3, *kill_point, "adopt", "-y", program=PROGRAM_KILLED_AT)
                assert killed.code in (KILLED, 0), killed
                delete_store(lab3)
                drive.must(lab3, "adopt", "-y")
                assert adopting.managers(lab3, installer) == ["ours"] * 3
                drive.assert_converged(lab3)

                # The undo is killed too, after n2's first, second or third step in turn.
                kill_point = ("n2", str(step % 3), "after")
                killed_undo = drive.run(lab3, *kill_point, "adopt", "--undo", "-y", program=PROGRAM_KILLED_AT)
                assert killed_undo.code == KILLED
                drive.must(lab3, "adopt", "--undo", "-y")
            assert adopting.managers(lab3, installer) == ["theirs"] * 3
            assert adopting.files(lab3) ^ before == set()
            if killed.code == 0:
                break
        assert step >= 7  # the loop did not end early: n2 has at least seven steps


def test_a_member_that_does_not_come_back_is_given_back(lab3, tmp_path):
    """The trial start passes, because it leaves out the operator's `ExecStartPre`. Only the real start fails."""
    installer = INSTALLERS["kubespray"]
    with installed_cluster(lab3, installer, tmp_path):
        adopting.write_inventory(lab3)
        adopting.edit(lab3, service={"ExecStartPre": "/bin/false"})
        with adopting.traffic(lab3, installer, tmp_path, wait=1.0):
            assert "adopt --undo" in drive.ends(lab3, exit_codes.FAILED, "adopt", "-y").commands
        assert adopting.managers(lab3, installer) == ["theirs"] * 3

        adopting.edit(lab3, service=None)
        drive.must(lab3, "adopt", "-y")
        assert adopting.managers(lab3, installer) == ["ours"] * 3


def test_both_failures_are_told_if_the_old_unit_does_not_start_either(lab3, tmp_path):
    installer = INSTALLERS["kubespray"]
    settings = installer.config
    with installed_cluster(lab3, installer, tmp_path):
        adopting.write_inventory(lab3)
        adopting.edit(lab3, service={"ExecStartPre": f"+/bin/sh -c 'mv {settings} {settings}.away; false'"})
        error = drive.ends(lab3, exit_codes.FAILED, "adopt", "-y", program=short_deadlines.PROGRAM).json()
        assert "`status`" in error["hint"]  # only a failed way back leaves open whether the member serves

        for node in lab3.nodes:
            execute(node, '[ -e "$1" ] || mv "$1.away" "$1"', settings)
        adopting.edit(lab3, service=None)
        drive.must(lab3, "adopt", "-y")
        assert adopting.managers(lab3, installer) == ["ours"] * 3
