"""Which of a member's addresses count as former ones. Its host has 10.0.0.9.

An address is *absent* if no interface of the host has it.
"""

import pytest

from etcdctl_remote.observed.host.addresses import CLIENT_URLS, PEER_URLS, Addresses, read_network

# The output of `ip -o addr`, then `ip_nonlocal_bind`. With 1, a process may listen on an address that the host lacks.
NETWORK = ("1: lo    inet 127.0.0.1/8 scope host lo", "2: eth0    inet 10.0.0.9/24 brd 10.0.0.255", "0")


def member(flag, address, lines=NETWORK):
    """Return the addresses of a member whose `flag` names `address` and the loopback. `lines` describe its network."""
    return Addresses({flag: f"https://{address}:2379/,https://127.0.0.1:2379"}, read_network(lines))


@pytest.mark.parametrize("address", ["10.0.0.9", "0.0.0.0", "[::]", "127.0.1.1", "etcd.example.org", "[x"])  # noqa: S104
def test_only_an_absent_address_is_unbindable(address):
    assert member("listen-peer-urls", address).unbindable == set()


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        pytest.param(NETWORK, {"10.0.0.5"}, id="absent"),
        pytest.param((), set(), id="no ip program"),
        pytest.param((*NETWORK, "1"), set(), id="may bind any address"),
    ],
)
def test_an_absent_listener_needs_proof(lines, expected):
    assert member("listen-client-urls", "10.0.0.5", lines).unbindable == expected


@pytest.mark.parametrize(
    # `stored` is the address by which the other members know this one.
    ("advertised", "stored", "expected"),
    [
        pytest.param("203.0.113.7", "203.0.113.7", set(), id="NAT"),
        pytest.param("10.0.0.9", "localhost", set(), id="first start of a package"),
        pytest.param("10.0.0.5", "10.0.0.5", {"10.0.0.5"}, id="absent in the host's own subnet"),
        pytest.param("10.0.0.9", "192.168.1.5", {"192.168.1.5"}, id="only the settings are corrected"),
    ],
)
def test_a_peer_address_is_doubted_unless_nat_explains_it(advertised, stored, expected):
    assert member(PEER_URLS, advertised).doubtful([stored]) == expected


@pytest.mark.parametrize(
    # `names` are in the certificate, and `lacks` has the addresses that are reported as missing from it.
    ("advertised", "names", "lacks"),
    [
        pytest.param("10.0.0.9", {"127.0.0.1", "10.0.0.5"}, ("10.0.0.9",), id="former address"),
        pytest.param("10.0.0.9", {"10.0.0.9", "10.0.0.5"}, (), id="shared"),
        pytest.param("10.0.0.9", {"127.0.0.1", "etcd.example.org"}, (), id="clients use a name"),
        pytest.param("etcd.example.org", {"*.example.org", "10.0.0.5"}, (), id="advertises a name"),
    ],
)
def test_a_certificate_is_wrong_if_it_has_another_address_instead(advertised, names, lacks):
    assert member(CLIENT_URLS, advertised).missing_from_certificate(CLIENT_URLS, names) == lacks


@pytest.mark.parametrize(
    ("host_addresses", "new"),
    [
        pytest.param("10.0.0.9 172.17.0.1", "10.0.0.9", id="one in the same subnet"),
        pytest.param("10.0.1.9", "10.0.1.9", id="the only private address"),
        pytest.param("10.0.0.8 10.0.0.9", "", id="two candidates"),
        pytest.param("8.8.8.8", "", id="a public address"),
    ],
)
def test_the_new_address_is_named_only_if_it_is_certain(host_addresses, new):
    network = read_network([f"2: eth0 inet {address}/24" for address in host_addresses.split()])
    assert Addresses({}, network).successor("10.0.0.5") == new
