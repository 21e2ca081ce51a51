"""Clients with and without TLS are distinguished by their packets. An unknown client counts as plain.

A script watches the client port for a while. It prints the sockets (from `ss`) `@@before` and `@@after`, and between
them `@@packets`, as lines `tls|plain SERVER CLIENT`. A connection that is open throughout and sends nothing is
*silent*. etcd's process ID is 7.
"""

import pytest

from etcdctl_remote.features.deploy.plain_clients import plain_clients, read

# Lines of `ss`. SERVER is a connection from 10.0.0.9. LOCAL has both ends of one on this host, and `{}` stands for the
# process at the client's end.
SERVER = '0 0 [::ffff:10.0.0.1]:2379 [::ffff:10.0.0.9]:5000 users:(("etcd",pid=7,fd=9))'
LOCAL = '0 0 127.0.0.1:2379 127.0.0.1:6000 users:(("etcd",pid=7,fd=9))\n0 0 127.0.0.1:6000 127.0.0.1:2379 users:(({}))'


def plain_clients_in(output, **options):
    """Return the plain clients of one member, from the script's output."""
    return plain_clients({"n1": read(output, port=2379, pid=7, **options)}).get("n1", [])


@pytest.mark.parametrize(
    ("packets", "sockets", "expected"),
    [
        pytest.param("plain 10.0.0.1:2379 10.0.0.9:5000", SERVER, ["10.0.0.9"], id="plain"),
        pytest.param("plain fd00::1:2379 fd00::9:5000", "", ["fd00::9"], id="short-lived"),
        # The later packets of a long TLS record have no TLS header.
        pytest.param(
            "tls 10.0.0.1:2379 10.0.0.9:5000\nplain 10.0.0.1:2379 10.0.0.9:5000",
            SERVER,
            [],
            id="long TLS record",
        ),
        pytest.param(
            "tls 10.0.0.1:2379 10.0.0.8:5001", SERVER, ["10.0.0.9 (silent, so perhaps TLS)"], id="silent"
        ),
        pytest.param(
            "plain 127.0.0.1:2379 127.0.0.1:6000", LOCAL.format('"etcd",pid=7,fd=3'), [], id="etcd itself"
        ),
        # Our own connections arrive through sshd.
        pytest.param("", LOCAL.format('"sshd",pid=8,fd=3'), [], id="ours"),
        pytest.param(
            "plain 127.0.0.1:2379 127.0.0.1:6000",
            LOCAL.format('"patroni",pid=77,fd=3'),
            ["127.0.0.1"],
            id="local client",
        ),
        pytest.param("plain x y\n\x1b[2J", "0 0 a b", [], id="garbage"),
    ],
)
def test_a_client_is_named_unless_it_is_seen_to_use_tls(packets, sockets, expected):
    assert plain_clients_in(f"@@before\n{sockets}\n@@packets\n{packets}\n@@after\n{sockets}\n") == expected


@pytest.mark.parametrize("edge", ["before", "after"])
def test_a_connection_at_the_edge_of_the_watch_is_not_called_silent(edge):
    """It was open only before or only after the watch, so it may have had no time to send."""
    assert plain_clients_in(f"@@{edge}\n{LOCAL.format('')}\n") == []


def test_a_listener_that_stays_plain_is_not_watched():
    output = f"@@packets\nplain 127.0.0.1:2379 127.0.0.1:6000\n@@after\n{LOCAL.format('')}\n"
    assert plain_clients_in(output, http_addresses={"127.0.0.1"}) == []


def test_a_watch_is_taken_to_use_tls_if_its_address_does_so_on_any_member():
    """Here a watch is etcd's: Patroni keeps one open, and sends nothing on it after its request."""
    clients = {"n1": {("10.0.0.9", "silent")}, "n2": {("10.0.0.9", "tls")}}
    assert plain_clients(clients) == {}
    assert plain_clients(clients | {"n3": {("10.0.0.9", "plain")}}) == {"n3": ["10.0.0.9"]}
