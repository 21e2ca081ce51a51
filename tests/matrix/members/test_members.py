"""Members are added, removed and replaced on real nodes, while applications write.

All tests share one lab of five nodes, and each uses the tasks to get the members that it needs. The first three addresses
end in .2, .21 and .22, so that a match on a prefix of an address would show.

`clients.equip` gives the applications their certificate.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.features.lab import nodes as labs
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode
from tests import exit_codes
from tests.cluster import clients, drive, invariants
from tests.cluster.matrix import WRITE_PAUSE
from tests.lab import faults
from tests.lab.fixture_types import NEWEST, Release
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

LAST_OCTETS = {"n1": "2", "n2": "21", "n3": "22"}
"""The last octet of the second address that these nodes get."""
ADD_ADDRESS = 'ip addr show to "$1" | grep -q . || ip addr add "$1/24" dev eth0'


def member_address(node: LabNode) -> str:
    """Return the address that a node has in the member list."""
    last = LAST_OCTETS.get(node.name)
    return f"{node.address.rpartition('.')[0]}.{last}" if last else node.address


@pytest.fixture(scope="module")
def lab(lab_for_module: Callable[[labs.Shape, str], Lab]) -> Iterator[Lab]:
    """Yield five nodes, some of which have one address for etcd and another for SSH."""
    lab = lab_for_module(labs.Shape(nodes=5), NEWEST)
    for node in lab.nodes:
        if node.name in LAST_OCTETS:
            execute(node, ADD_ADDRESS, member_address(node))
    # Write all.yaml, the inventory of all five nodes. Each node's line ends in a comment, which tasks must keep.
    hosts = {node.name: node.address for node in lab.nodes}
    text = lab.inventory.read_text("utf-8")
    for node in lab.nodes:
        line = f"{{host: {hosts[node.name]}, address: {member_address(node)}, names: [{hosts[node.name]}]}}  # {node.name}'s"
        text = re.sub(rf"^  {node.name}: .*$", f"  {node.name}: {line}", text, flags=re.M)
    (lab.state / "all.yaml").write_text(text, "utf-8")
    # For the tests, a node's `address` is the one in the member list.
    yield replace(lab, nodes=tuple(replace(node, address=member_address(node)) for node in lab.nodes))
    for node in lab.nodes:
        if node.name in LAST_OCTETS:
            execute(node, 'ip addr del "$1/24" dev eth0', member_address(node))


def write_inventory(lab: Lab, *names: str) -> None:
    """Write an inventory with only these nodes, copied from the full one."""
    lines = (lab.state / "all.yaml").read_text("utf-8").splitlines()
    # Drop the lines of the other nodes, such as `  n4: …`.
    kept = [line for line in lines if not (match := re.match(r"  (n\d): ", line)) or match[1] in names]
    lab.inventory.write_text("\n".join(kept) + "\n", "utf-8")


def ensure_members(lab: Lab, *names: str) -> None:
    """Bring the cluster to these members, each with its data."""
    serving = [node for node in lab.nodes if _serves(node)]
    if not serving:
        write_inventory(lab, *names)
        drive.deploy(lab)
        return
    members = set(invariants.member_list(serving[0]))
    write_inventory(lab, *sorted(members | set(names)))
    if set(names) - members:
        drive.must(lab, "add-node", "-y")
    for name in sorted(members - set(names)):
        drive.must(lab, "remove-node", "-y", "--name", name, "--confirm", lab.name)


def _serves(node: LabNode) -> bool:
    output = execute(
        node, "etcdctl.sh --command-timeout=2s endpoint health >/dev/null 2>&1 && echo yes; true"
    )
    return output.strip() == "yes"


def assert_members(lab: Lab, *names: str) -> None:
    """Assert that every member lists exactly these voters, that all have the same data, and that nothing is left to do."""
    nodes = [lab.node(name) for name in names]
    for node in nodes:
        assert invariants.member_list(node) == {peer.name: f"https://{peer.address}:2380" for peer in nodes}
    invariants.assert_consistent(nodes)
    drive.assert_converged(lab)
    # The node's comment in the inventory has survived the tasks' edits.
    assert f"{names[0]}'s" in lab.inventory.read_text("utf-8")
    listed = drive.document(lab, "members")["members"]
    assert [(row["node"], row["fix"]) for row in listed] == [(name, None) for name in names]


def test_cluster_grows_to_five_and_shrinks_to_three_without_lost_writes(
    lab: Lab, release: Release, tmp_path: Path, record_property: Callable[[str, object], None]
) -> None:
    release(NEWEST)
    write_inventory(lab, "n1")
    drive.deploy(lab)
    clients.equip(lab, tmp_path)
    founder_pid = drive.pids(lab)["n1"]
    with clients.writing(lab, tmp_path, retry=True, pause=WRITE_PAUSE) as writes:
        # From one member to three, and then to five.
        write_inventory(lab, "n1", "n2", "n3")
        drive.deploy(lab)
        assert invariants.member_list(lab.node("n1")).keys() == {"n1", "n2", "n3"}
        write_inventory(lab, "n1", "n2", "n3", "n4", "n5")
        drive.must(lab, "add-node", "-y")
        before = drive.pids(lab)
        assert before["n1"] == founder_pid

        # Back to three, beginning with the leader.
        drive.must(lab, "move-leader", "-y", "--to", "n1")
        assert drive.document(lab, "add-node", "-y")["changes"] == 0
        drive.must(lab, "remove-node", "-y", "--name", "n1")
        drive.must(lab, "remove-node", "-y", "--name", "n4")

    after = drive.pids(lab)
    assert after == {**before, "n1": 0, "n4": 0}  # 0 is no process; the others have not restarted
    assert_members(lab, "n2", "n3", "n5")
    record_property(SUMMARY_LINE, f"1 → 3 → 5 → 3 members: {clients.summary(writes)}")
    assert invariants.assert_writes_kept(lab.node("n3"), writes) > 100  # the number of acknowledged writes
    assert all(client.failed == [] for client in writes.values())

    # A removed node keeps its data under a dated name, and loses its unit.
    assert re.fullmatch(r"/var/lib/etcd\.\d{8}T\d{6}\n", execute(lab.node("n1"), "ls -d /var/lib/etcd.*"))
    execute(lab.node("n1"), "test ! -e /etc/systemd/system/etcd.service")


# Adds a member that never starts.
ADD_GHOST = """n=0; until etcdctl.sh member add ghost --peer-urls=https://192.0.2.9:2380 >/dev/null
do n=$((n+1)); [ $n -lt 60 ] || exit 1; sleep 0.5; done"""
"""Retries, because etcd adds no member until all have been connected for five seconds."""


def test_stray_member_and_dead_member_can_be_removed(lab: Lab) -> None:
    ensure_members(lab, "n1", "n2", "n3", "n5")
    execute(lab.node("n2"), ADD_GHOST)
    # A ghost is a member that the inventory does not have.
    (ghost,) = (row for row in drive.document(lab, "members")["members"] if row["role"] == "ghost")
    name = f"{int(ghost['id'], 16):x}"
    assert f"`remove-node --name {name}`" in ghost["fix"]
    drive.must(lab, "remove-node", "-y", "--name", name)
    assert_members(lab, "n1", "n2", "n3", "n5")

    # A member whose host is off.
    faults.power_off(lab.node("n5"))
    done = drive.must(lab, "remove-node", "-y", "--name", "n5", "--confirm", lab.name)
    assert "`sudo systemctl disable --now etcd`" in done.err  # for the day that it comes back
    assert_members(lab, "n1", "n2", "n3")

    # That host returns with its old data, and can only join as a new member.
    faults.power_on(lab.node("n5"))
    write_inventory(lab, "n1", "n2", "n3", "n5")
    assert "`replace-node --name n5`" in drive.ends(lab, exit_codes.REFUSED, "deploy", "-y").hosts["n5"]
    drive.must(lab, "replace-node", "-y", "--name", "n5")
    assert_members(lab, "n1", "n2", "n3", "n5")


# Writes 30 values of 1.3 MB.
WRITE_BIG_KEYS = """for n in $(seq 30); do
head -c 1000000 /dev/urandom | base64 -w0 | head -c 1300000 | etcdctl.sh put "big/$n" >/dev/null || exit; done"""


def test_add_node_reports_the_database_transfer_progress(lab: Lab) -> None:
    """The learner does not answer until it has caught up, so size, speed and remaining time are read from its disk."""
    ensure_members(lab, "n1", "n3", "n5")
    execute(lab.node("n1"), WRITE_BIG_KEYS)
    write_inventory(lab, "n1", "n3", "n4", "n5")
    with faults.limit_bandwidth([lab.node(name) for name in ("n1", "n3", "n5")], megabytes=5):  # per second
        done = drive.must(lab, "add-node", "-y")
    progress = r"n4 .* MiB.* MiB.* [KM]iB.* \d+ s"  # received, in all, speed, and the time that is left
    assert re.search(progress, done.err), done
    assert_members(lab, "n1", "n3", "n4", "n5")
