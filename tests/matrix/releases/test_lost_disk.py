"""A member loses its disk during an upgrade or a downgrade, when the inventory's version of etcd could not join.

`follow_advice.follow` runs what `status` advises, and returns the commands that it ran. `PROGRAM_KILLED_AT` is our program
with three more arguments before the task. They say where it is killed: on which hosts, at which step, and when.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive, follow_advice, invariants
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

WIPE = "systemctl stop etcd; rm -rf /var/lib/etcd"


def test_advice_brings_a_lost_member_back_during_an_upgrade_and_a_downgrade(lab_factory, release):
    release("3.6.18")
    lab = lab_factory(nodes=3, version="3.5.37")
    drive.deploy(lab)
    drive.put(lab.node("n1"), "precious", "kept")

    # The last member on 3.5 loses its disk during the upgrade.
    for _ in range(2):  # each run upgrades one member, so one is left on 3.5
        drive.must(lab, "upgrade", "--to", "3.6.18", "--pause", "-y")
    (last,) = (name for name, version in invariants.running_releases(lab).items() if version == "3.5.37")
    execute(lab.node(last), WIPE)
    assert follow_advice.follow(lab) == [f"replace-node --name {last}", "upgrade --to 3.6.18"]
    assert set(invariants.running_releases(lab).values()) == {"3.6.18"}

    # n2 loses its disk during a downgrade, and can return only after that.
    down = ("downgrade", "--to", "3.5", "-y")
    # Kill the run once it has enabled the downgrade.
    killed = drive.run(lab, "all", "enable * 3.5", "after", *down, program=PROGRAM_KILLED_AT)
    assert killed.code == KILLED, killed
    execute(lab.node("n2"), WIPE)
    refused = drive.ends(lab, exit_codes.REFUSED, "replace-node", "--name", "n2", "-y")
    assert {"remove-node --name n2", "downgrade --to 3.5"} <= set(refused.commands)
    drive.must(lab, "remove-node", "--name", "n2", "--confirm", lab.name)
    drive.must(lab, *down, "--confirm", lab.name)
    drive.list_only_nodes(lab, "n1", "n2", "n3")  # `remove-node` has deleted n2 from the inventory
    drive.must(lab, "add-node", "--name", "n2", "-y")
    assert {drive.get(node, "precious") for node in lab.nodes} == {"kept"}
    drive.assert_converged(lab)
