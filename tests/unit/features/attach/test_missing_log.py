"""What is said about an attached member whose write-ahead log is not where etcd looks for it."""

from dataclasses import replace

import pytest

from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.features.attach.installation.next_start import wrong_wal_dir
from etcdctl_remote.observed.host.unit_state import WrongDataDir
from etcdctl_remote.observed.state import Data, HostState
from etcdctl_remote.remote.runners import Unit
from tests.unit.observed.host_states import NAMES, cluster_spec, status_of, stopped_host


def test_a_cluster_that_may_be_new_is_told_to_keep_its_files():
    hosts = {name: stopped_host(name, data=Data.ABSENT, marker=None) for name in NAMES}
    assert "keep its files" in " ".join(
        status_of(hosts, cluster=replace(cluster_spec(), managed=False)).advice
    )


@pytest.mark.parametrize("has_new_log", [True, False])
def test_a_second_log_is_named(has_new_log):
    etcd = FoundEtcd(Unit("etcd.service"), {"data-dir": "/data", "wal-dir": "/log"})
    (finding,) = wrong_wal_dir(etcd, HostState("n1", wrong_dir=WrongDataDir("/log", has_new_log=has_new_log)))
    assert ("has begun a new" in finding.problem) == has_new_log
