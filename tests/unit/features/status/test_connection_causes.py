"""What `status` shows of a connection test. The rules are independent, so each test runs the selection too."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from etcdctl_remote.features.status import connection_causes
from etcdctl_remote.features.status.selection import select
from etcdctl_remote.observed.connectivity.attempt import Reach
from etcdctl_remote.observed.connectivity.setup import Port
from etcdctl_remote.observed.connectivity.verdict import find_causes
from etcdctl_remote.observed.connectivity.wording import Connectivity
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.values.finding import Finding, Layer
from tests.unit.observed.connectivity.evidence_builder import Cluster
from tests.unit.observed.host_states import HANGING_HOST, cluster_spec

LOST = Finding("data-lost", "has no data").of("n3")
RESTORE = Finding("restore-unfinished", "a restore has not ended", layer=Layer.UNFINISHED)


@pytest.fixture
def shown(monkeypatch):
    """Give a function that returns the codes which `status` shows for a cluster, beside other findings."""

    def codes(cluster, *others):
        evidence = cluster.evidence()
        test = Connectivity(evidence, tuple(find_causes(evidence)))
        monkeypatch.setattr(connection_causes, "follow_connections", lambda *_, **__: test)
        monkeypatch.setattr(connection_causes, "nodes_with_own_cause", lambda *_: ())
        state = ClusterState({name: member.observed for name, member in evidence.members.items()})
        session = SimpleNamespace(cluster=cluster_spec())
        findings, _ = connection_causes.find_connection_causes(session, state, (), revision_fell=False)
        return [finding.code for finding in select((*findings, *others))]

    return codes


def with_hanging_n3():
    cluster = Cluster()
    cluster.change("n3", observed=replace(HANGING_HOST, clock=cluster.members["n3"].observed.clock))
    return cluster


def with_moved_data():
    cluster = Cluster()
    cluster.stall("n3")
    cluster.change_observed("n3", data=Data.ABSENT)
    cluster.change("n3", setup=replace(cluster.members["n3"].setup, former_data_dir="/old"))
    cluster.change_host_facts("n3", former_dir_has_log=True)
    return cluster


def test_only_a_member_without_a_proven_cause_gets_the_list_of_what_was_tested(shown):
    cluster = with_hanging_n3()
    assert shown(cluster) == ["no-cause-found"]
    cluster.replies["n1", "n3", Port.PEER] = Reach.TIMEOUT
    assert shown(cluster) == ["no-peer-link"]


def test_data_in_another_directory_is_not_called_lost(shown):
    assert shown(with_moved_data(), LOST) == ["wrong-data"]


def test_another_cause_does_not_hide_lost_data(shown):
    cluster = with_hanging_n3()
    cluster.change_observed("n3", data=Data.ABSENT)
    cluster.replies["n1", "n3", Port.PEER] = Reach.TIMEOUT
    assert shown(cluster, LOST) == ["no-peer-link", "data-lost"]


@pytest.mark.parametrize("cluster", [with_hanging_n3, with_moved_data])
def test_an_unfinished_restore_replaces_the_causes_that_it_may_have_made(shown, cluster):
    assert shown(cluster(), RESTORE) == ["restore-unfinished"]
