"""Patroni keeps its primary when every endpoint that it knows goes away; or the plan says what to do.

`patroni_pair.running_pair` deploys etcd, and starts the primary pg1 and its replica pg2. With `declared`, Patroni is a
client in the inventory. `pair.keeping(NAME)` asserts that NAME is the primary after the block, with all rows. Its
PostgreSQL must also never have stopped, unless `running=False`.
"""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive, patroni_pair

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.alone, pytest.mark.timeout(900)]


def move_leader_to_patronis_member(lab, pair):
    """Move etcd's leadership to the member that the primary's Patroni uses.

    This is the hardest case. Patroni reads the member list again when its member fails. But the leader restarts last, so
    by then all the other endpoints that Patroni knows are gone too.
    """
    address = re.findall(r"Selected new etcd server https://(.*):", pair.members["pg1"].log)[-1]
    drive.must(
        lab, "move-leader", "--to", next(node.name for node in lab.nodes if node.address == address), "-y"
    )


@pytest.fixture
def second_addresses(lab3):
    """Give each node a second IP address, and yield these by node."""
    # n1 gets the last octet 121, n2 gets 122, and so on.
    new = {node: f"{node.address.rpartition('.')[0]}.12{node.name[1]}" for node in lab3.nodes}
    for node, address in new.items():
        execute(node, 'ip addr add "$1/24" dev eth0', address)
    yield new
    for node, address in new.items():
        execute(node, 'ip addr del "$1/24" dev eth0', address)


def test_a_new_client_port(lab3, programs):
    with patroni_pair.running_pair(lab3, programs, declared=True, auth=True) as pair:
        move_leader_to_patronis_member(lab3, pair)
        drive.edit(lab3, ports="{client: 2479}")
        with pair.keeping("pg1"):
            drive.must(lab3, "deploy", "-y")
        drive.assert_converged(lab3)


def test_new_addresses_for_all_members(lab3, programs, second_addresses):
    with patroni_pair.running_pair(lab3, programs, declared=False) as pair:
        move_leader_to_patronis_member(lab3, pair)
        for node, address in second_addresses.items():
            drive.edit_node(lab3, node.name, f"{{address: {address}, host: {node.address}}}")
        with pair.keeping("pg1"):
            drive.must(lab3, "readdress", "-y")


def test_the_only_member_that_patroni_knows_is_replaced(lab3, programs):
    drive.list_only_nodes(lab3, "n1")
    with patroni_pair.running_pair(lab3, programs, declared=True) as pair, pair.keeping("pg1"):
        drive.list_only_nodes(lab3, "n1", "n2")
        drive.must(lab3, "add-node", "--confirm", lab3.name)
        drive.must(lab3, "remove-node", "--name", "n1", "--confirm", lab3.name)


def test_a_single_member_gets_a_new_port_with_the_printed_commands(lab3, programs):
    drive.list_only_nodes(lab3, "n1")
    with patroni_pair.running_pair(lab3, programs, declared=True) as pair, pair.keeping("pg1"):
        drive.edit(lab3, ports="{client: 2479}")
        refused = drive.ends(lab3, exit_codes.REFUSED, "deploy", "-y", codes="locks-out")
        # The refusal names three patronictl commands, in this order. `dict.fromkeys` drops repetitions.
        pause, listing, resume = dict.fromkeys(re.findall(r"`patronictl ([^`]+)`", refused.err))
        pair.patronictl(pause)
        drive.must(lab3, "deploy", "--confirm", lab3.name, "--allow", "locks-out")
        for name in pair.members:
            pair.stop(name)
            pair.start(name)
        pair.until(lambda: "Leader" in pair.patronictl(listing))
        pair.patronictl(resume)


def test_a_cluster_is_rebuilt_on_new_addresses_with_the_printed_commands(lab3, programs, second_addresses):
    with patroni_pair.running_pair(lab3, programs, declared=True) as pair, pair.keeping("pg1"):
        pair.patronictl("pause --wait")
        drive.must(lab3, "stop", "--confirm", lab3.name)
        for node, address in second_addresses.items():
            drive.edit_node(
                lab3, node.name, f"{{address: {address}, host: {node.address}, names: [{node.address}]}}"
            )
        assert "`patronictl pause --wait`" in str(drive.document(lab3, "readdress", "-n")["dangers"])
        drive.must(lab3, "readdress", "--confirm", lab3.name, "--allow", "locks-out")
        for name in pair.members:
            pair.stop(name)
            pair.start(name)
        pair.until(lambda: "Leader" in pair.patronictl("list"))
        pair.patronictl("resume")
