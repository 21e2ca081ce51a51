"""The advice for an etcd that has formed a cluster of its own depends on its files.

An etcd that first started alone keeps its *first identity*: it stays a cluster of its own. It can join once its data is
moved aside. The `sudo` command for that is advised only if its files can be read, and show no client's keys of the v2
API. etcd's own count of keys covers only v3.
"""

from urllib.parse import urlsplit

import pytest

from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.features.attach.installation.access import Access
from etcdctl_remote.features.attach.installation.connections import AttachedMember
from etcdctl_remote.features.attach.installation.first_identity import first_identity
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.remote.runners import OUR_UNIT
from tests.simulation.fake_hosts import LocalHost

# Requests of the v2 API, as a log stores them. etcd's own keys are below /0, and the clients' keys below /1.
OWN_REQUEST = b"\x12\x03PUT\x1a\x0a/0/version"
CLIENTS_REQUEST = b"\x12\x03PUT\x1a\x06/1/key"


@pytest.mark.parametrize(
    ("file", "content", "expected"),
    [
        pytest.param("member/wal/0.wal", OWN_REQUEST, "`sudo", id="only keys of etcd itself"),
        pytest.param("member/wal/0.wal", CLIENTS_REQUEST, "first copy the v2 keys", id="v2 keys of clients"),
        pytest.param(
            "wal-dir/0.wal", CLIENTS_REQUEST, "first copy the v2 keys", id="v2 keys in a separate wal-dir"
        ),
        pytest.param("member/snap/0.snap", b"damaged", "Keep its data", id="unreadable files"),
    ],
)
def test_the_advice_follows_the_files_if_etcd_counts_no_keys(tmp_path, file, content, expected):
    path = tmp_path / file
    path.parent.mkdir(parents=True)
    path.write_bytes(content)
    flags = {"name": "n1", "data-dir": str(tmp_path)}
    if path.parent.name == "wal-dir":
        flags["wal-dir"] = str(path.parent)
    member = AttachedMember(FoundEtcd(OUR_UNIT, flags), urlsplit("http://127.0.0.1:2379"), Access())

    assert expected in first_identity(LocalHost("n1"), member, v3_keys=0).finding(ClusterState({})).advice
