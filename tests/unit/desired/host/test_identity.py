"""The IDs that we compute are those that etcd reports, and the file that records them is read back.

etcd derives a first member's ID from its peer URLs and the cluster token, and the cluster's ID from those IDs. An
`Identity` is the JSON file on a host that records both. It is also called the *marker*, after the link to it.
"""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.desired.host.identity import Identity, cluster_id, member_id

PEERS = ("http://127.0.0.1:12380", "http://127.0.0.1:22380", "http://127.0.0.1:32380")


def test_computed_ids_match_a_real_bootstrap() -> None:
    """Read from the log of etcd 3.6.14 started with these URLs and the token `demo-token`."""
    members = [member_id([peer], "demo-token") for peer in PEERS]
    assert [f"{member:x}" for member in members] == [
        "adf4b328fabeeffb",
        "9585aa660f3acb0b",
        "4ef3ca7870335375",
    ]
    assert f"{cluster_id(members):x}" == "c8cabb6acea026b6"


@given(st.permutations(PEERS))
def test_ids_do_not_depend_on_url_or_member_order(peers: list[str]) -> None:
    assert member_id(peers, "t") == member_id(PEERS, "t")
    assert cluster_id(member_id([p], "t") for p in peers) == cluster_id(member_id([p], "t") for p in PEERS)


def test_different_token_gives_a_different_member_id() -> None:
    assert member_id(PEERS[:1], "a") != member_id(PEERS[:1], "b")


def test_marker_round_trips() -> None:
    marker = Identity(cluster="demo", cluster_id="c8cabb6acea026b6", member_id="adf4b328fabeeffb", name="n1")
    assert Identity.decode(marker.encode()) == marker
    assert marker.encode().startswith(b'{"cluster": "demo", "cluster_id": "c8cabb6acea026b6"')


@pytest.mark.parametrize("content", [b"", b"{}", b"[1]", b'{"cluster": 1}', b"\xff", b"null", b'"x"'])
def test_damaged_marker_is_refused(content: bytes) -> None:
    with pytest.raises(ValueError, match="not a member marker"):
        Identity.decode(content)
