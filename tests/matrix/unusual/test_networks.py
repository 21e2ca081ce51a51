"""Host names, NAT and firewalls that work for etcd, but perhaps not for the operator's login.

The fixture `cluster` is an etcd that was installed by hand. A setup is one member's settings, unit options and files.
`assert_accepted` applies a change to every member's usual setup, proves that etcd works, and runs the tasks. With peer
names, the members know each other as n1.etcd.test and so on.
"""

from dataclasses import replace

import pytest

from tests.matrix.mistakes.setups import File

from .acceptance import assert_accepted, assert_tasks_pass, attach_behind_nat
from .changes import (
    hosts_lines,
    hosts_of,
    only_etcd_reaches_peers,
    with_peer_names,
    with_peer_urls,
)

pytestmark = pytest.mark.cluster


@pytest.mark.parametrize("target", ["REJECT", "DROP"])
def test_firewall_that_lets_only_etcds_user_reach_the_peers(cluster, target):
    assert_accepted(cluster, lambda setup: only_etcd_reaches_peers(setup, target))


def test_peer_names_that_only_etcds_own_hosts_file_has(cluster):
    # Only etcd can resolve the names: systemd mounts another hosts file for it.
    def own_names(setup):
        setup = with_peer_names(setup, cluster).with_files(
            {"/etc/etcd/hosts": File(hosts_lines(cluster).encode())}
        )
        return setup.with_options("BindReadOnlyPaths=/etc/etcd/hosts:/etc/hosts")

    assert_accepted(cluster, own_names)


def test_peer_names_behind_nat(cluster):
    attach_behind_nat(cluster)
    assert_tasks_pass(cluster)


def test_peer_port_that_is_forwarded(cluster):
    # The members advertise the port 12380, but listen on 2380.
    forward = "-p tcp --dport 12380 -m comment --comment unusual -j REDIRECT --to-ports 2380"

    def with_forwarded_port(setup):
        setup = with_peer_urls(setup, cluster, lambda host: [f"https://{host.address}:12380"])
        return setup.with_commands(f"iptables -w -t nat -A PREROUTING {forward}")

    assert_accepted(cluster, with_forwarded_port)


def test_proxy_for_everything_but_the_peers(cluster):
    peers = ",".join(host.address for host in hosts_of(cluster))

    def with_proxy(setup):
        # No proxy listens there, so a connection that ignored NO_PROXY would fail.
        variables = {"HTTPS_PROXY": f"http://{setup.client.address}:3128", "NO_PROXY": peers}
        return replace(setup, variables=variables)

    assert_accepted(cluster, with_proxy)
