"""A cluster grows, loses a disk and a host, and gets replacements for both.

The lab has four hosts, and `drive.list_only_nodes` chooses those in the inventory.
"""

from pathlib import Path

import pytest

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes
from tests.cluster import clients, drive, invariants
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

WIPE = "systemctl stop etcd && rm -rf /var/lib/etcd/*"


def test_cluster_grows_and_replaces_two_members_without_lost_writes(
    lab_factory: drive.Factory, tmp_path: Path
) -> None:
    lab = lab_factory(nodes=4)
    drive.shorten_connect_timeout(lab)
    drive.list_only_nodes(lab, "n1")
    drive.deploy(lab)
    clients.equip(lab, tmp_path)
    with clients.writing_patiently(lab, tmp_path, pause=0.2) as logs:
        add_two_nodes(lab)
        lose_disk_and_replace(lab)
        lose_host_and_replace(lab)
    assert invariants.assert_writes_kept(lab.node("n4"), logs) > 100  # more than 100 writes were checked
    remove_one_node(lab)


def add_two_nodes(lab: Lab) -> None:
    """Add two nodes, the first with the task for that, and the second with `deploy`."""
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    drive.must(lab, "add-node", "--name", "n2", "-y")
    drive.deploy(lab)
    assert_members(lab, "n1", "n2", "n3")


def lose_disk_and_replace(lab: Lab) -> None:
    """A member without its data starts neither by hand nor by `deploy`; it is replaced on the same host."""
    execute(lab.node("n3"), WIPE)
    # These are systemd's words: our unit asserts that a member which has run still has its data.
    with pytest.raises(Failed, match="Assertion failed"):
        execute(lab.node("n3"), "systemctl start etcd")
    refused = drive.ends(lab, exit_codes.REFUSED, "deploy", "-y")
    assert refused.host_codes == {"n3": "data-lost"}
    assert "replace-node --name n3" in refused.commands
    drive.must(lab, "replace-node", "-y", "--name", "n3", "--confirm", lab.name)
    assert_members(lab, "n1", "n2", "n3")


def lose_host_and_replace(lab: Lab) -> None:
    """A dead host is reported, blocks the restart of any other member, and is replaced by another host."""
    faults.power_off(lab.node("n2"))
    assert drive.document(lab, "status")["tolerates"] == 0  # no further member may fail
    done = drive.run(lab, "restart", "-y", "--node", "n3")
    assert done.code in (exit_codes.UNREACHABLE, exit_codes.REFUSED), done

    drive.list_only_nodes(lab, "n1", "n2", "n3", "n4")
    drive.must(lab, "replace-node", "-y", "--name", "n2", "--with", "n4", "--confirm", lab.name)
    assert_members(lab, "n1", "n3", "n4")


def remove_one_node(lab: Lab) -> None:
    """Remove a member. Two members tolerate no failure, so that needs `--confirm`."""
    assert drive.run(lab, "remove-node", "-y", "--name", "n1").code == exit_codes.USAGE
    drive.must(lab, "remove-node", "-y", "--name", "n1", "--confirm", lab.name)
    assert_members(lab, "n3", "n4")
    invariants.assert_consistent([lab.node("n3"), lab.node("n4")])
    drive.assert_converged(lab)


def assert_members(lab: Lab, *names: str) -> None:
    """Assert that these are the members."""
    nodes = [lab.node(name) for name in names]
    assert invariants.member_list(nodes[0]) == {node.name: f"https://{node.address}:2380" for node in nodes}
