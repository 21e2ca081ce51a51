"""No snapshot holds the keys of the v2 API, and each task that makes a snapshot says so."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.observed.data.v2_store import HOLDS_NO_V2
from tests.cluster import drive

pytestmark = pytest.mark.cluster

# Writes a key through the v2 API, as an old Patroni does.
SET_LEADER = """cd /etc/etcd/pki/current; ETCDCTL_API=2 /usr/local/bin/etcdctl --endpoints=https://127.0.0.1:2379 \
--ca-file=ca.crt --cert-file=etcdctl.crt --key-file=etcdctl.key set /service/pg/leader pg1"""


def test_backup_and_salvage_warn_that_they_hold_no_v2_keys(lab_factory):
    lab = lab_factory(nodes=1, version="3.5.37")
    (node,) = lab.nodes
    drive.edit(lab, settings="{enable-v2: true}")
    drive.deploy(lab)
    execute(node, SET_LEADER)
    assert drive.document(lab, "backup")["warning_codes"] == ["v2-keys"]
    drive.stop_members(node)
    salvage = drive.document(lab, "recover", "--salvage", "--dry-run")
    dangers = dict(zip(salvage["danger_codes"], salvage["dangers"], strict=True))
    assert HOLDS_NO_V2 in dangers["rebuilds"]
