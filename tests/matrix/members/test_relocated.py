"""All nodes got new addresses, or one became three. The first refusal names the right task, and that task succeeds."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

import pytest

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab
from tests.cluster import drive, invariants, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

ADD = 'ip addr add "$1/24" dev eth0'
INSTEAD = f"ip -4 addr flush dev eth0; {ADD}"
HAS = "ip -o -4 addr show dev eth0 | while read -r _ _ _ address _; do echo $address; break; done; ip route show default"
BACK = 'ip -4 addr flush dev eth0; ip addr add "$1" dev eth0; shift; [ $# = 0 ] || ip route replace "$@"'
WRITE = "for n in 1 2 3 4 5 6 7 8 9; do etcdctl.sh put kept/$n $n >/dev/null; done"


@pytest.fixture
def moving(lab3: Lab) -> Iterator[Lab]:
    """Yield three nodes, and restore their addresses afterwards, because other tests reuse them."""
    had = {node.name: execute(node, HAS).split() for node in lab3.nodes}
    yield lab3
    for node in lab3.nodes:
        execute(node, BACK, *had[node.name])


def at(lab: Lab, last: int) -> dict[str, str]:
    """Return consecutive addresses for the nodes. `last` is the last octet of the first one."""
    return {
        node.name: f"{node.address.rpartition('.')[0]}.{last + number}"
        for number, node in enumerate(lab.nodes)
    }


def inventory(lab: Lab, nodes: Mapping[str, str]) -> None:
    """Write these nodes into the inventory, and have SSH accept their new host keys."""
    text = re.sub(r"^  n\d: .*\n", "", lab.inventory.read_text("utf-8"), flags=re.M)
    text = text.replace("ssh: {user", "ssh: {host_keys: accept-new, user")
    lines = "".join(f"  {name}: {value}\n" for name, value in nodes.items())
    lab.inventory.write_text(text.replace("nodes:\n", f"nodes:\n{lines}"), "utf-8")


def advised(lab: Lab, task: str) -> tuple[str, ...]:
    """Run a task that is refused, and return the first command that it names."""
    done = drive.fails(lab, 4, task=task)
    found = re.search(r"`([^`]+)`", done.err)
    assert found, done
    return (*found[1].split(), "-y")


def obey(lab: Lab, *way: str) -> None:
    """Run the advised task with a long timeout, because three restarts are slow on a busy machine."""
    done = drive.finish(drive.start(lab, *way), 500)
    assert done.code == 0, done


def are(lab: Lab, nodes: Mapping[str, str]) -> int:
    """Assert that these are the members, that they have all keys, and that nothing is left to do. Return the revision."""
    for node in lab.nodes:
        assert invariants.member_list(node) == {
            name: f"https://{address}:2380" for name, address in nodes.items()
        }
    invariants.assert_consistent(lab.nodes)
    drive.assert_converged(lab)
    reply = invariants.ask_member(lab.nodes[-1], "get", "--prefix", "kept/")
    assert reply["count"] == 9
    return int(reply["header"]["revision"])


def test_all_members_go_to_the_addresses_of_the_inventory(moving: Lab) -> None:
    saved_cluster.restore(moving)
    execute(moving.nodes[0], WRITE)
    ids = {row["id"] for row in drive.document(moving, "members")["members"]}
    beside = at(moving, 101)
    for node in moving.nodes:
        execute(node, ADD, beside[node.name])
    inventory(moving, beside)
    way = advised(moving, "deploy")
    assert way == ("readdress", "-y")
    obey(moving, *way)
    revision = are(moving, beside)
    assert {row["id"] for row in drive.document(moving, "members")["members"]} == ids
    instead = at(moving, 111)
    for node in moving.nodes:
        execute(node, INSTEAD, instead[node.name])
    inventory(moving, instead)
    way = advised(moving, "deploy")
    assert way == ("readdress", "-y")
    assert advised(moving, "start") == way
    obey(moving, *way, "--confirm", moving.name)
    assert are(moving, instead) == revision


def test_single_member_on_loopback_is_readdressed_and_grown_to_three(moving: Lab) -> None:
    real = {node.name: node.address for node in moving.nodes}
    inventory(moving, {"n1": f"{{host: {real['n1']}, address: 127.0.0.1}}"})
    drive.must(moving, "deploy", "-y", "--confirm", moving.name)
    execute(moving.nodes[0], WRITE)
    inventory(moving, real)
    way = advised(moving, "add-node")
    assert way == ("readdress", "-y")
    obey(moving, *way, "--confirm", moving.name)
    way = advised(moving, "deploy")
    assert way[0] == "add-node"
    obey(moving, "add-node", "-y")
    are(moving, real)
