"""The commands that are advised for a failed installation work as printed.

The hosts have an etcd that somebody else installed, and that does not work. The advice offers two ways: attach to that
etcd and repair it, or write a managed inventory with `init` and run `deploy --replace`.
"""

import re
import shlex
from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.init import SshFlags
from etcdctl_remote.desired.inventory.other_installation import advise_both_ways
from etcdctl_remote.features.adoption.write_inventory import LookRequest, parse_named_hosts
from tests.unit.program import run

ATTACHED = """\
cluster: pg
managed: false
cluster_id: "abc1"
version: "3.5.37"
ssh: {user: ops, known_hosts: /etc/ssh/known}
nodes:
  a: 10.0.0.1
  b: {address: 10.0.0.2, host: gate.lan, ssh: {port: 2222}}
"""


def advised_commands(cluster):
    """Return the commands that the advice has in backticks, in their order."""
    return re.findall("`([^`]+)`", advise_both_ways(cluster))


def test_advised_init_writes_a_managed_inventory_with_the_logins_of_the_attached_one(tmp_path):
    (tmp_path / "pg.yaml").write_text(ATTACHED)
    (tmp_path / "pg-new.yaml").touch()  # this name is taken, so the advice must choose another
    attached = reader.load(tmp_path / "pg.yaml")

    status, init, deploy = advised_commands(attached)
    assert (status, deploy) == ("status", f"deploy --replace -i {tmp_path}/pg-new-2.yaml")

    assert run(*shlex.split(init), folder=tmp_path).returncode == 0
    written = reader.load(tmp_path / "pg-new-2.yaml")
    # `init` writes the newest version, whose default settings are spelled differently, so those are not compared.
    assert [replace(node, settings={}) for node in written.nodes] == [
        replace(node, settings={}) for node in attached.nodes
    ]


@pytest.mark.parametrize(
    # `hosts` are the values of `--host`, and `nodes` the flags that the advised `init` has for them.
    ("hosts", "nodes"),
    [
        (["10.0.0.1", "me@10.0.0.2"], "--node n1=10.0.0.1 --node n2=10.0.0.2 --ssh n2=me@10.0.0.2"),
        # SSH ports of one gateway reveal no addresses, so the operator must fill in ADDRESS.
        (["lan:1", "lan:2"], "--node n1=ADDRESS --ssh n1=lan:1 --node n2=ADDRESS --ssh n2=lan:2"),
    ],
)
def test_hosts_without_an_inventory_get_names(tmp_path, hosts, nodes):
    path = tmp_path / "inventory.yaml"
    # The cluster as `adopt --cluster pg --host …` knows it before any inventory exists.
    cluster = parse_named_hosts("adopt", path, LookRequest("pg", hosts, SshFlags(), root_password=None))
    attach, _, init, _ = advised_commands(cluster)
    assert attach == f"attach --cluster pg --host {hosts[0]} --host {hosts[1]} -i {path}"
    assert init == f"init --cluster pg {nodes} -i {path}"
