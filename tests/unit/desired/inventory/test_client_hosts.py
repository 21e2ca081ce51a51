"""A node that leaves the inventory stays reachable as the host of a client.

A client's `hosts` may name a node, and then use that node's address and SSH login. So when `drop_node` removes the
node, it must copy both into the client's entry.
"""

import pytest

from etcdctl_remote.desired.inventory import editing, reader
from etcdctl_remote.errors import Refused

# The ways to write the node n2, which the tests drop.
NODES = {
    "an address": "10.0.0.2",
    "IPv6": '"fd00::2"',
    "a login": "{address: 10.0.0.2, host: db2.example, ssh: {user: dba, port: 2222, key: keys/dba}}",
}
# The ways to write a client's `hosts`. Each has a comment, which the edit must keep.
HOSTS = {
    "a list": " [n1, n2]  # both",
    "a block": "\n      - n1\n      - n2  # both",
    "one name": " n2  # both",
    "a map": "\n      n1:\n      n2:  # both",
    "a flow map": " {n2: , n1: }  # both",
    "a list of maps": "\n      - name: n2\n      - n1:  # both",
    "its own login": "\n      n2:\n        ssh: {user: app}\n      n1:  # both",
    "its own address": " {n2: 10.9.9.9}  # both",
}


def write_inventory(folder, node, clients):
    """Write an inventory in which `node` is the entry of n2, and `clients` is the body of that section."""
    first = '"fd00::1"' if "fd00" in node else "10.0.0.1"  # n1 gets the same IP family as n2
    path = folder / "inventory.yaml"
    path.write_text(
        f'cluster: demo\nversion: "3.6.18"\nnodes:\n  n1: {first}\n  n2: {node}\nclients:\n{clients}\n'
    )
    return path


def logins(path):
    """List how each host of each client is reached."""
    clients = reader.load(path).clients
    return [(client.name, host.name, host.host, host.ssh) for client in clients for host in client.hosts]


@pytest.mark.parametrize("hosts", HOSTS.values(), ids=HOSTS)
@pytest.mark.parametrize("node", NODES.values(), ids=NODES)
def test_a_client_keeps_the_address_and_the_login_of_a_dropped_node(tmp_path, node, hosts):
    path = write_inventory(tmp_path, node, f"  pg:\n    hosts:{hosts}\n  other: {{hosts: [app1]}}")
    before = logins(path)
    assert editing.drop_node(path, "n2")
    assert logins(path) == before
    assert "  # both\n" in path.read_text()


def test_clients_may_share_their_hosts_through_an_alias(tmp_path):
    path = write_inventory(tmp_path, "10.0.0.2", "  pg: {hosts: &db [n1, n2]}\n  app: {hosts: *db}")
    editing.drop_node(path, "n2")
    assert path.read_text().endswith("  pg: {hosts: &db [n1, {n2: 10.0.0.2}]}\n  app: {hosts: *db}\n")


def test_hosts_that_cannot_be_edited_refuse_the_removal_and_say_what_to_write(tmp_path):
    """n2's name has a YAML anchor (`&n`) that another client uses. `refuse_uneditable` only tries the edit."""
    path = write_inventory(tmp_path, "10.0.0.2", "  pg: {hosts: [&n n2, n1]}\n  app: {hosts: [*n]}")
    with pytest.raises(Refused, match="must edit the inventory") as refusal:
        editing.refuse_uneditable(editing.drop_node, path, "n2")
    assert "`{n2: 10.0.0.2}` in `clients.pg.hosts`" in refusal.value.hint
