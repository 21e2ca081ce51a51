"""Parse the kernel's socket tables, and find the source address that a peer sees.

An *end* is an address and a port. `source_of` compares three lists of ends: `dialled` has this client's local ends,
`accepted` the remote ends that the server sees, and `explained` the local ends of all clients.
"""

import re
from ipaddress import ip_address
from itertools import product

import pytest

from etcdctl_remote.observed.connectivity.sockets import (
    End,
    Source,
    as_address,
    grep,
    is_admitted,
    parse,
    source_of,
)

# Lines of /proc/net/tcp and tcp6: the local end, the remote end and the state, in hex. 094C is port 2380, and 0B52E20A is
# 10.226.82.11 with its bytes reversed. The state 01 is established, and 0A listening.
TCP = "   2: 0B52E20A:094C 0C52E20A:B2F4 01 00000000:00000000 00:00000000 00000000   999        0 1139283 2 0000 20"
TCP6 = (
    "   4: 64F652FD00003BB90000000011000000:094C 64F652FD00003BB90000000012000000:B2F6 01 00000000:00000000 "
    "00:00000000 00000000   999        0 77 1 0000 20"
)
# An IPv4 connection in the IPv6 table.
MAPPED = (
    "   5: 0000000000000000FFFF00000B52E20A:094B 0000000000000000FFFF00000C52E20A:9000 01 00000000:00000000 "
    "00:00000000 00000000   999        0 78 1 0000 20"
)


def end(address: str, port: int) -> End:
    return End(ip_address(address), port)


def test_lines_of_both_tables_are_read() -> None:
    four, six, mapped = parse(["  sl  local_address rem_address   st tx_queue", TCP, TCP6, MAPPED])
    assert (four.local, four.remote, four.state, four.inode) == (
        end("10.226.82.11", 2380),
        end("10.226.82.12", 0xB2F4),
        "01",
        1139283,
    )
    assert six.remote == end("fd52:f664:b93b::12", 0xB2F6)
    assert mapped.remote == end("10.226.82.12", 0x9000)


def test_the_pattern_finds_either_end_of_a_port() -> None:
    """The port is the remote one in the connecting host's table, and the local one in the accepting host's."""
    dialled = TCP.replace("0B52E20A:094C 0C52E20A:B2F4", "0C52E20A:B2F4 0B52E20A:094C")
    listening = "   1: 0100007F:094C 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 5"
    assert all(re.search(grep([2380]), line) for line in (TCP, dialled, TCP6))
    assert not re.search(grep([2379]), TCP)
    assert not re.search(grep([2380]), listening)
    assert re.search(grep([2379, 2380], state="0A"), listening)
    assert not re.search(grep([2379, 2380], state="0A"), TCP)


@pytest.mark.parametrize(
    "line",
    [
        pytest.param(
            "   2: 0DA1D10A:094C 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 228301 1 0000 100",
            id="listening, inode ends in 01",
        ),
        pytest.param(
            "   3: 0DA1D10A:094C 0CA1D10A:AFB8 06 00000000:00000000 03:00001701 00000000     0        0 0 3 0000",
            id="closed, timer ends in 01",
        ),
    ],
)
def test_only_the_state_column_makes_a_socket_established(line: str) -> None:
    assert not re.search(grep([2380]), line)


def test_endpoint_in_both_tables_is_the_certain_source() -> None:
    mine = end("10.0.0.1", 5000)
    assert source_of(dialled=[mine], accepted=[mine, end("10.0.0.3", 6000)], explained=[]) == Source(
        frozenset({mine.address})
    )


def test_unmatched_endpoint_is_taken_as_the_nat_source() -> None:
    mine = end("10.0.0.1", 5000)
    other = end("10.0.0.3", 6000)
    translated = end("192.0.2.1", 44444)
    assert source_of(dialled=[mine], accepted=[translated, other], explained=[mine, other]) == Source(
        frozenset({translated.address})
    )


def test_incomplete_tables_without_nat_never_give_another_hosts_address_as_the_source():
    mine = end("10.0.0.4", 5000)
    others = end("10.0.0.2", 6000)
    to_a_third_host = end("10.0.0.2", 7000)  # the other client's end of a connection to another server
    # The tables are not read at one instant, so each of them may lack an end.
    with_or_without_mine = ([], [mine])
    with_or_without_others = ([], [others])
    for dialled, others_dialled, mine_accepted, others_accepted in product(
        with_or_without_mine, with_or_without_others, with_or_without_mine, with_or_without_others
    ):
        source = source_of(
            dialled=dialled,
            accepted=[*mine_accepted, *others_accepted],
            explained=[*dialled, *others_dialled, to_a_third_host],
        )
        assert source.addresses <= {mine.address}


def test_a_node_that_does_nat_for_the_dialler_is_found_by_the_port():
    mine = end("10.0.0.4", 5000)
    gateway = end("10.0.0.2", 6000)
    translated = end("10.0.0.2", 5000)  # the gateway's address with my port
    assert source_of(dialled=[mine], accepted=[translated, gateway], explained=[mine, gateway]) == Source(
        frozenset({gateway.address})
    )


def test_preserved_port_picks_between_two_nat_sources() -> None:
    """NAT keeps the source port if it can. Otherwise both sources remain possible, and neither is certain."""
    mine = end("10.0.0.1", 5000)
    one = end("192.0.2.1", 5000)
    two = end("192.0.2.2", 7000)
    assert source_of(dialled=[mine], accepted=[one, two], explained=[mine]) == Source(
        frozenset({one.address})
    )
    both = source_of(dialled=[end("10.0.0.1", 1)], accepted=[one, two], explained=[])
    assert both == Source(frozenset({one.address, two.address}), certain=False)


@pytest.mark.parametrize(
    ("names", "resolved", "expected"),
    [
        pytest.param([], [], True, id="no name"),
        pytest.param(["urn:etcdctl-remote:a:b"], [], True, id="only a URI"),
        pytest.param(["10.0.0.1"], [], True, id="own IP"),
        pytest.param(["10.0.0.2"], [], False, id="other IP"),
        pytest.param(["n1", "10.0.0.2"], [], False, id="name does not resolve"),
        pytest.param(["n1", "10.0.0.2"], ["10.0.0.1"], True, id="name resolves to the source"),
        pytest.param(["n1"], ["10.0.0.9"], False, id="name resolves elsewhere"),
        pytest.param(["::ffff:10.0.0.1"], [], True, id="own IP as IPv6"),
    ],
)
def test_a_peer_is_admitted_by_etcds_own_rule(names: list[str], resolved: list[str], expected: bool) -> None:
    """The certificate must have no name at all, the source's IP, or a DNS name that the acceptor resolves to it."""
    assert is_admitted(ip_address("10.0.0.1"), names, [ip_address(one) for one in resolved]) is expected


def test_as_address_rejects_host_names_and_strips_zones() -> None:
    assert as_address("n1.example") is None
    assert as_address("fe80::1%eth0") == ip_address("fe80::1")
