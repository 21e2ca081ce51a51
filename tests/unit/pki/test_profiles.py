"""The *profiles* of a node: the names and usages of its server, peer and client certificates, for any inventory."""

import ipaddress
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, PkiSpec, Version
from etcdctl_remote.errors import UsageError
from etcdctl_remote.pki.profiles import Kind, Profile, common_name, node_profiles, split_names

NODE = NodeSpec("kube-node1", "bastion-alias", address="10.0.0.11")  # the SSH alias is in no certificate


def _profiles(node: NodeSpec, pki: PkiSpec | None = None) -> dict[Kind, Profile]:
    """Return the profiles of `node`, in a cluster of two."""
    others = (NodeSpec("kube-node2", "10.0.0.12", address="10.0.0.12"),)
    cluster = ClusterSpec(
        "demo", Version(3, 6, 14), (node, *others), Path("inventory.yaml"), pki=pki or PkiSpec()
    )
    return node_profiles(cluster, node)


def test_a_server_answers_to_loopback_name_and_address() -> None:
    names = _profiles(NODE)[Kind.SERVER].names
    assert names == {"localhost", "127.0.0.1", "::1", "kube-node1", "10.0.0.11"}


def test_a_peer_has_no_loopback_names() -> None:
    assert _profiles(NODE)[Kind.PEER].names == {"kube-node1", "10.0.0.11"}


def test_servers_and_peers_can_also_be_clients() -> None:
    """The JSON gateway dials with the server certificate; peers dial each other."""
    profiles = _profiles(NODE)
    assert profiles[Kind.SERVER].usages == profiles[Kind.PEER].usages == ("server", "client")
    assert profiles[Kind.CLIENT].usages == ("client",)


def test_client_certificate_has_only_a_uri_name() -> None:
    """A URI satisfies strict verifiers, and etcd does not compare it with the source address."""
    client = _profiles(NODE)[Kind.CLIENT]
    assert (client.dns, client.addresses) == ((), ())
    assert client.uris == ("urn:etcdctl-remote:demo:kube-node1",)


def test_no_node_can_be_the_root_user() -> None:
    """etcd takes the common name as a user name, so a node called root must not get that name."""
    profiles = _profiles(replace(NODE, name="root"))
    assert "root" not in {profile.common_name for profile in profiles.values()}


def test_behind_nat_both_addresses_are_named() -> None:
    """Peers dial the advertised address, and see connections come from either."""
    profiles = _profiles(replace(NODE, advertise="203.0.113.7"))
    assert {"10.0.0.11", "203.0.113.7"} <= profiles[Kind.PEER].names
    assert {"10.0.0.11", "203.0.113.7"} <= profiles[Kind.SERVER].names


def test_names_of_the_inventory_go_to_servers_and_peers_only() -> None:
    profiles = _profiles(replace(NODE, names=("N1.Example.",)), PkiSpec(names=("etcd.svc", "10.9.9.9")))
    for kind in (Kind.SERVER, Kind.PEER):
        assert {"n1.example", "etcd.svc", "10.9.9.9"} <= profiles[kind].names
    assert len(profiles[Kind.CLIENT].names) == 1  # only its URI


def test_unresolved_interface_raises_an_error() -> None:
    """Without its address, a node's certificate would be wrong, so none is issued."""
    with pytest.raises(ValueError, match="wg0"):
        _profiles(NodeSpec("n1", "n1", interface="wg0"))


def test_wildcard_addresses_are_dropped_from_the_names() -> None:
    """`0.0.0.0` is an address to bind, never one to connect to."""
    _, addresses = split_names(["0.0.0.0", "::", "10.0.0.1"])  # noqa: S104
    assert addresses == (ipaddress.ip_address("10.0.0.1"),)


def test_an_ipv6_address_has_one_spelling() -> None:
    _, addresses = split_names(["fd00:0:0::1", "FD00::1", "fd00::1%wg0"])
    assert addresses == (ipaddress.ip_address("fd00::1"),)


def test_an_international_name_becomes_ascii() -> None:
    """Certificates hold the encoded form, which is what clients compare."""
    dns, _ = split_names(["bücher.example"])
    assert dns == ("xn--bcher-kva.example",)


@pytest.mark.parametrize("name", ["", "a b", "-a", "a-.b", "a..b", "https://a", "a:2379", "x" * 64, "*.*.a"])
def test_a_name_no_certificate_can_hold_is_an_error(name: str) -> None:
    with pytest.raises(UsageError) as caught:
        split_names([name])
    assert repr(name) in caught.value.message
    assert "pki.names" in caught.value.hint


def test_node_name_that_is_not_a_host_name_is_left_out() -> None:
    """etcd allows any member name; only host names are subject names."""
    assert _profiles(replace(NODE, name="node_1"))[Kind.PEER].names == {"10.0.0.11"}
    assert _profiles(replace(NODE, name="Knoten ß"))[Kind.PEER].names == {"10.0.0.11"}


@given(st.text(min_size=1, max_size=300))
def test_any_member_name_gives_distinct_common_names_that_fit(name: str) -> None:
    first = common_name("etcd-server", name)
    second = common_name("etcd-server", name + "x")
    assert len(first) <= 64  # the limit of X.509 for a common name
    assert len(second) <= 64
    assert first != second


@given(
    st.lists(st.ip_addresses(), max_size=8), st.lists(st.from_regex(r"[a-z][a-z0-9]{0,20}", fullmatch=True))
)
def test_names_are_split_into_dns_and_ip_without_duplicates(
    addresses: list[ipaddress.IPv4Address | ipaddress.IPv6Address], words: list[str]
) -> None:
    texts = [*map(str, addresses), *words]
    dns, ips = split_names(texts + texts)  # each name comes twice
    assert list(dns) == list(dict.fromkeys(words))
    # 0.0.0.0 and :: are dropped, and so is the zone of an IPv6 address, such as `%eth0`.
    specific = [address for address in addresses if not address.is_unspecified]
    assert {str(ip) for ip in ips} == {str(address).partition("%")[0] for address in specific}
    assert len(ips) == len(set(ips))
