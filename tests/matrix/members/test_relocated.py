"""All nodes get new addresses, or one member grows to three. The first refusal names the task that succeeds."""

import re
from collections.abc import Iterator, Mapping

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes
from tests.cluster import drive, invariants, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

ADD_ADDRESS = 'ip addr add "$1/24" dev eth0'
REPLACE_ADDRESS = f"ip -4 addr flush dev eth0; {ADD_ADDRESS}"
# SHOW_IP prints a node's address, and then its default route if it has one. RESTORE_IP takes those words as arguments.
SHOW_IP = "ip -o -4 addr show dev eth0 | while read -r _ _ _ address _; do echo $address; break; done; ip route show default"
RESTORE_IP = (
    'ip -4 addr flush dev eth0; ip addr add "$1" dev eth0; shift; [ $# = 0 ] || ip route replace "$@"'
)
WRITE_KEYS = "for n in 1 2 3 4 5 6 7 8 9; do etcdctl.sh put kept/$n $n >/dev/null; done"


@pytest.fixture
def lab(lab3: Lab) -> Iterator[Lab]:
    """Yield three nodes, and restore their addresses afterwards, because other tests reuse them."""
    original = {node.name: execute(node, SHOW_IP).split() for node in lab3.nodes}
    yield lab3
    for node in lab3.nodes:
        execute(node, RESTORE_IP, *original[node.name])


def consecutive_addresses(lab: Lab, first_octet: int) -> dict[str, str]:
    """Return consecutive addresses for the nodes. With `first_octet=101` they end in .101, .102 and .103."""
    return {
        node.name: f"{node.address.rpartition('.')[0]}.{first_octet + number}"
        for number, node in enumerate(lab.nodes)
    }


def write_inventory(lab: Lab, nodes: Mapping[str, str]) -> None:
    """Write these nodes into the inventory, and have SSH accept their new host keys."""
    text = re.sub(r"^  n\d: .*\n", "", lab.inventory.read_text("utf-8"), flags=re.M)
    text = text.replace("ssh: {user", "ssh: {host_keys: accept-new, user")
    lines = "".join(f"  {name}: {value}\n" for name, value in nodes.items())
    lab.inventory.write_text(text.replace("nodes:\n", f"nodes:\n{lines}"), "utf-8")


def advised_command(lab: Lab, task: str) -> tuple[str, ...]:
    """Run a task that is refused, and return the first command that it names, with `-y`."""
    done = drive.run(lab, task, "-y")
    assert done.code == exit_codes.REFUSED, done
    return (*done.commands[0].split(), "-y")


def run_advised(lab: Lab, *command: str) -> None:
    """Run the advised task with a long timeout, because three restarts are slow on a busy machine."""
    done = drive.finish(drive.start(lab, *command), timeout=500)
    assert done.code == 0, done


def assert_members(lab: Lab, nodes: Mapping[str, str]) -> int:
    """Assert that these are the members, that they have all keys, and that nothing is left to do. Return the revision."""
    for node in lab.nodes:
        assert invariants.member_list(node) == {
            name: f"https://{address}:2380" for name, address in nodes.items()
        }
    invariants.assert_consistent(lab.nodes)
    drive.assert_converged(lab)
    reply = invariants.ask_member(lab.nodes[-1], "get", "--prefix", "kept/")
    assert reply["count"] == 9  # the keys of WRITE_KEYS
    return int(reply["header"]["revision"])


def test_all_members_go_to_the_addresses_of_the_inventory(lab: Lab) -> None:
    saved_cluster.restore(lab)
    execute(lab.nodes[0], WRITE_KEYS)
    ids = {row["id"] for row in drive.document(lab, "members")["members"]}

    # The hosts get new addresses beside their old ones.
    added = consecutive_addresses(lab, first_octet=101)
    for node in lab.nodes:
        execute(node, ADD_ADDRESS, added[node.name])
    write_inventory(lab, added)
    command = advised_command(lab, "deploy")
    assert command == ("readdress", "-y")
    run_advised(lab, *command)
    revision = assert_members(lab, added)
    assert {row["id"] for row in drive.document(lab, "members")["members"]} == ids

    # The hosts lose the addresses at which the members know each other.
    replaced = consecutive_addresses(lab, first_octet=111)
    for node in lab.nodes:
        execute(node, REPLACE_ADDRESS, replaced[node.name])
    write_inventory(lab, replaced)
    command = advised_command(lab, "deploy")
    assert command == ("readdress", "-y")
    assert advised_command(lab, "start") == command
    run_advised(lab, *command, "--confirm", lab.name, "--allow", "locks-out")  # no endpoint stays
    assert assert_members(lab, replaced) == revision


def test_single_member_on_loopback_is_readdressed_and_grown_to_three(lab: Lab) -> None:
    real = {node.name: node.address for node in lab.nodes}
    write_inventory(lab, {"n1": f"{{host: {real['n1']}, address: 127.0.0.1}}"})
    drive.must(lab, "deploy", "-y", "--confirm", lab.name)
    execute(lab.nodes[0], WRITE_KEYS)

    write_inventory(lab, real)
    command = advised_command(lab, "add-node")
    assert command == ("readdress", "-y")
    run_advised(lab, *command, "--confirm", lab.name)

    run_advised(lab, "deploy", "-y")
    assert_members(lab, real)
