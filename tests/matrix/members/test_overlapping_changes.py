"""A member loses its data while a change is unfinished. The advice ends both, and nothing is forgotten.

`follow_advice.follow` runs what `status`, or the given task, advises until no advice is left. It returns the commands that
it ran. `release(VERSION)` gets that release's archive, or skips the test.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Shape
from tests.cluster import drive, follow_advice, invariants
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.lab.fixture_types import NEWEST

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

WIPE = "systemctl stop etcd; rm -rf /var/lib/etcd"


@pytest.fixture(scope="module")
def lab(lab_for_module):
    """Return a cluster of three members, and a spare host."""
    lab = lab_for_module(Shape(nodes=4), NEWEST)
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    drive.deploy(lab)
    drive.put(lab.node("n1"), "precious", "kept")
    return lab


def interrupt_replacement(lab, old, new):
    """Kill the replacement once its learner runs; then n1 loses its data. Return the replacement's command."""
    command = f"replace-node --name {old} --with {new}"
    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
    # Kill the run right after the step "start etcd…". "held" keeps the host from beginning its next step.
    killed = drive.run(lab, "all", "start etcd*", "held", *command.split(), "-y", program=PROGRAM_KILLED_AT)
    assert killed.code == KILLED, killed
    execute(lab.node("n1"), WIPE)
    return command


def assert_members(lab, *names):
    nodes = [lab.node(name) for name in names]
    assert set(invariants.member_list(nodes[0])) == set(names)
    assert {drive.get(node, "precious") for node in nodes} == {"kept"}
    invariants.assert_consistent(nodes)


def test_advice_ends_a_killed_replacement_and_replaces_a_member_that_lost_its_data(lab, release):
    release(NEWEST)
    command = interrupt_replacement(lab, "n3", "n4")
    assert follow_advice.follow(lab, "replace-node", "--name", "n1") == [command, "replace-node --name n1"]
    assert_members(lab, "n1", "n2", "n4")


def test_a_replacement_is_still_advised_after_promote(lab, release):
    release(NEWEST)
    # The previous test has swapped n3 for n4, unless this test runs alone.
    old, new = ("n4", "n3") if "n4" in invariants.member_list(lab.node("n2")) else ("n3", "n4")
    command = interrupt_replacement(lab, old, new)
    assert command in drive.must(lab, "promote", "-y", "--confirm", lab.name).commands
    drive.must(lab, "replace-node", "--name", "n1", "-y", "--confirm", lab.name)
    assert follow_advice.follow(lab) == [command]
    assert_members(lab, "n1", "n2", new)
