"""`listen` and `tls` decide which URLs a member binds and advertises.

`tls.clients` has four modes. `both` and `preferred` serve HTTP and HTTPS on one port, and differ in which they
advertise. In `listen`, the word `address` stands for the address of the node.
"""

import pytest

from etcdctl_remote.desired.host.build_host_spec import Membership, flags
from etcdctl_remote.desired.inventory.model import TlsSpec
from etcdctl_remote.errors import UsageError
from etcdctl_remote.observed.host.unit_state import UnitState
from tests.unit.desired.inventories import parse_inventory


def cluster_and_flags(extra):
    """Return a cluster of one node with these `extra` inventory lines, and the flags of that node's etcd."""
    cluster = parse_inventory(f'cluster: one\nversion: "3.6.14"\nnodes: {{n1: 10.0.0.1}}\n{extra}\n')
    return cluster, flags(cluster, cluster.nodes[0], Membership(token="token", state="existing", pki={}))


@pytest.mark.parametrize(
    ("clients", "served", "advertised"),
    [
        ("off", ["http"], "http"),
        ("both", ["https", "http"], "http"),
        ("preferred", ["https", "http"], "https"),
        ("on", ["https"], "https"),
    ],
)
def test_each_mode_has_its_urls_and_is_read_back_from_the_process(clients, served, advertised):
    cluster, member_flags = cluster_and_flags(
        f"tls: {{clients: {clients}, peers: off}}\nlisten: {{client: [0.0.0.0, 'http://[::1]:4001']}}"
    )
    first_url, fixed_url, *more_urls = member_flags["listen-client-urls"].split(",")
    assert fixed_url == "http://[::1]:4001"  # an entry with its own scheme and port stays as it is
    assert [first_url, *more_urls] == [f"{scheme}://0.0.0.0:2379" for scheme in served]
    assert member_flags["advertise-client-urls"] == f"{advertised}://10.0.0.1:2379"
    assert ("cert-file" in member_flags) == (clients != "off")
    assert "peer-cert-file" not in member_flags

    # A process that runs with these flags is recognised as being in the same mode.
    process = UnitState(flags=tuple(f"--{name}={value}" for name, value in member_flags.items()))
    assert process.tls == cluster.tls == TlsSpec(clients, "off")


@pytest.mark.parametrize(
    ("extra", "message"),
    [
        ("listen: {client: [127.0.0.1]}", "the first entry is"),
        ("listen: {client: [address, example.org]}", "not something to listen on"),
        ("listen: {peer: [address, '10.0.0.999']}", "not something to listen on"),
        ("listen: {metrics: ['http://address']}", "has no port"),
        ("tls: {peers: both}", "expected off or on"),
        ("release: {from: distribution, archive: etcd.tar.gz}", "has no effect"),
        ("release: {form: distribution}", "`from`"),
    ],
)
def test_a_mistake_is_explained(extra, message):
    with pytest.raises(UsageError, match=message):
        cluster_and_flags(extra)
