"""The copies of an attached cluster whose members have lost all their files."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.backups import fetch_from_host
from etcdctl_remote.features.backups.fetch import FetchedBackup
from etcdctl_remote.features.backups.host_copies import MovedFolder
from etcdctl_remote.observed.diagnosis.best_copy import is_down
from etcdctl_remote.observed.state import ClusterState, Data
from tests.simulation.host_copies import fetch
from tests.unit.observed.host_states import NAMES, cluster_spec, stopped_host


@pytest.mark.parametrize(("cluster_id", "has_had_data"), [(0xC1, True), (None, False)])
def test_only_the_inventorys_id_shows_that_there_are_copies_to_rank(cluster_id, has_had_data):
    state = ClusterState({name: stopped_host(name, data=Data.ABSENT, marker=None) for name in NAMES})
    assert is_down(replace(cluster_spec(), managed=False, cluster_id=cluster_id), state) == has_had_data


@pytest.mark.parametrize("managed", [True, False])
def test_only_our_members_names_must_match_a_moved_folder(tmp_path, monkeypatch, managed):
    """An attached member may have had etcd's default name and URL, for which a restore would refuse its folder."""
    replayed = FetchedBackup(tmp_path, "folder", members={"default": "http://localhost:2380"})
    monkeypatch.setattr(fetch_from_host, "read_folders_of", lambda *_: [MovedFolder("n1", "/moved-aside.1")])
    monkeypatch.setattr(fetch_from_host, "_replay_folder", lambda *_, **__: replayed)
    assert bool(fetch(tmp_path, "moved-aside.1", managed=managed).members) == managed
