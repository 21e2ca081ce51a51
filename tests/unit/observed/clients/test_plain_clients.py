"""Clients with and without TLS are distinguished by their packets. An unknown client counts as plain."""

from __future__ import annotations

import pytest

from etcdctl_remote.observed.clients.plain_clients import plain_clients, read

# Lines of `ss`. In LOCAL, `{}` is the process at the client's end.
SERVER = '0 0 [::ffff:10.0.0.1]:2379 [::ffff:10.0.0.9]:5000 users:(("etcd",pid=7,fd=9))'
LOCAL = '0 0 127.0.0.1:2379 127.0.0.1:6000 users:(("etcd",pid=7,fd=9))\n0 0 127.0.0.1:6000 127.0.0.1:2379 users:(({}))'


def plain_clients_in(output, **options):
    """Return the plain clients of one member, from the script's output."""
    return plain_clients({"n1": read(output, port=2379, pid=7, **options)}).get("n1", [])


@pytest.mark.parametrize(
    ("packets", "sockets", "expected"),
    [
        ("plain 10.0.0.1:2379 10.0.0.9:5000", SERVER, ["10.0.0.9"]),
        ("plain fd00::1:2379 fd00::9:5000", "", ["fd00::9"]),
        ("tls 10.0.0.1:2379 10.0.0.9:5000\nplain 10.0.0.1:2379 10.0.0.9:5000", SERVER, []),
        ("tls 10.0.0.1:2379 10.0.0.8:5001", SERVER, ["10.0.0.9 (silent, so perhaps TLS)"]),
        ("plain 127.0.0.1:2379 127.0.0.1:6000", LOCAL.format('"etcd",pid=7,fd=3'), []),
        ("", LOCAL.format('"sshd",pid=8,fd=3'), []),
        ("plain 127.0.0.1:2379 127.0.0.1:6000", LOCAL.format('"patroni",pid=77,fd=3'), ["127.0.0.1"]),
        ("plain x y\n\x1b[2J", "0 0 a b", []),
    ],
    ids=[
        "plain",
        "short-lived",
        "long TLS record",
        "silent",
        "etcd itself",
        "ours",
        "local client",
        "garbage",
    ],
)
def test_a_client_is_named_unless_it_is_seen_to_use_tls(packets, sockets, expected):
    assert plain_clients_in(f"@@before\n{sockets}\n@@packets\n{packets}\n@@after\n{sockets}\n") == expected


@pytest.mark.parametrize("edge", ["before", "after"])
def test_a_connection_at_the_edge_of_the_watch_is_not_called_silent(edge):
    assert plain_clients_in(f"@@{edge}\n{LOCAL.format('')}\n") == []


def test_a_listener_that_stays_plain_is_not_watched():
    output = f"@@packets\nplain 127.0.0.1:2379 127.0.0.1:6000\n@@after\n{LOCAL.format('')}\n"
    assert plain_clients_in(output, http_addresses={"127.0.0.1"}) == []


def test_a_watch_is_taken_to_use_tls_if_its_address_does_so_on_any_member():
    """Patroni's watch sends nothing after its request."""
    clients = {"n1": {("10.0.0.9", "silent")}, "n2": {("10.0.0.9", "tls")}}
    assert plain_clients(clients) == {}
    assert plain_clients(clients | {"n3": {("10.0.0.9", "plain")}}) == {"n3": ["10.0.0.9"]}
