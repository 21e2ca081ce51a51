"""Real etcd of each release changes Patroni's keys in a snapshot, and no others.

A restored leader key could make a replica promote itself. So before a restore, a temporary etcd edits the snapshot: each
*scope* (one Patroni cluster, below one prefix) loses its leader and member keys, and is paused. We write `"pause": "on"`,
which tells our pause from an operator's `true`.
"""

import subprocess
from dataclasses import replace

import pytest

from etcdctl_remote.etcd.files.revisions import Revisions
from etcdctl_remote.features.patroni import old_keys
from etcdctl_remote.features.patroni.rebuild_pause import Pause
from etcdctl_remote.features.patroni.steps import EditSnapshot
from etcdctl_remote.observed.data.keys import KeyValue
from etcdctl_remote.plan.step import ignore_progress
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.lab.archives import FOR_TESTS
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost
from tests.unit.features.patroni.patroni_keys import keys, member, scopes

pytestmark = [pytest.mark.contract, pytest.mark.slow]

MEMBERS = {"a": member("primary"), "b": member()}
UNUSUAL_PREFIX = "/a \"b'/ü/0/".encode()
# The keys in the snapshot.
SNAPSHOT_KEYS = [
    *keys(MEMBERS, UNUSUAL_PREFIX, leader="a", sync={"leader": "a"}, failover={"member": "a"}, status=""),
    *keys(MEMBERS, b"/s/paused/", leader="a"),
    *keys(MEMBERS, b"/s/stopped/", leader="a"),
    KeyValue(b"/other/leader", b"a", leased=True),
    KeyValue(b"/other/config", b'{"ttl": 1}'),
]
# Patroni's scopes in the running cluster, before the restore.
CURRENT_SCOPES = {
    **scopes(MEMBERS, prefix=b"/s/paused/", leader="b", config={"pause": True}),
    **scopes({}, prefix=b"/s/stopped/", sync={"leader": "b"}),
    **scopes(MEMBERS, prefix=b"/s/new/", leader="b", config={"ttl": 99}),
}


def save_snapshot(release, folder, pairs=SNAPSHOT_KEYS):
    with running_etcd(release, folder / "data") as (process, client):
        assert wait_for_leader(process, client)

        def etcdctl(*words):
            return subprocess.check_output([release / "etcdctl", f"--endpoints={client}", *words])

        lease = etcdctl("lease", "grant", "900").split()[1]
        for pair in pairs:
            etcdctl("put", pair.key, pair.value, "--lease", lease if pair.leased else "0")
        etcdctl("snapshot", "save", folder / "old.db")
    return folder / "old.db"


@runs("patroni/edit", "patroni/edit.owner")
@pytest.mark.parametrize("version", FOR_TESTS)
def test_the_copy_has_patroni_paused_and_without_a_leader(version, programs, tmp_path):
    release = programs(version)
    snapshot = save_snapshot(release, tmp_path)
    tool = max(release.glob("etcd?tl"))  # etcdutl if this release has it, or else etcdctl
    pause = Pause(old_keys.read_from_file(snapshot), CURRENT_SCOPES, tmp_path)
    step = EditSnapshot(
        host="n1",
        title="edit",
        snapshot=snapshot,
        into=pause.edited_snapshot,
        requests=pause.requests,
        data=str(tmp_path / "data"),
        user="root",
        tool=str(tool),
    )
    step.run(LocalHost("n1"), ignore_progress)

    new = old_keys.read_from_file(pause.edited_snapshot)
    assert str(next(pause.notes())).startswith("1 key with a lease")
    assert new.leased == {b"/other/leader"}
    config_and_other_keys = {
        prefix: (scope.config, scope.keys.keys() - {b"config", b"initialize"})
        for prefix, scope in new.scopes.items()
    }
    assert config_and_other_keys == {
        # Only in the snapshot. Its `sync` and `failover` are removed too.
        UNUSUAL_PREFIX: ({"ttl": 30, "pause": "on"}, {b"status"}),
        # The operator has paused it in the running cluster, and that pause is kept.
        b"/s/paused/": ({"pause": True}, set()),
        # It has no members in the running cluster, so it needs no pause.
        b"/s/stopped/": ({"ttl": 30}, {b"sync"}),
        # Only in the running cluster, whose configuration is carried over.
        b"/s/new/": ({"ttl": 99, "pause": "on"}, set()),
    }
    # The temporary etcd has left nothing in the data directory.
    assert [entry.name for entry in (tmp_path / "data").iterdir()] == ["member"]


def test_a_snapshot_is_walked_once_if_only_kubernetes_has_keys_like_patronis(programs, tmp_path, monkeypatch):
    snapshot = save_snapshot(
        programs(FOR_TESTS[0]), tmp_path, keys(MEMBERS, b"/registry/leases/", leader="a")
    )
    walks = []
    walk = Revisions.__iter__

    def count_walk(revisions):
        walks.append(revisions)
        return walk(revisions)

    monkeypatch.setattr(Revisions, "__iter__", count_walk)
    pause = Pause(old_keys.read_from_file(snapshot), {}, tmp_path)
    assert list(pause.requests(snapshot)) == []
    assert pause.old.key_count == 5  # config, initialize, leader, and two members
    assert len(pause.old.leased) == 3  # the leader and the members
    assert len(walks) == 1


def test_patroni_is_recognised_in_data_whose_revisions_were_raised(programs, tmp_path):
    release = programs(FOR_TESTS[0])
    snapshot = save_snapshot(release, tmp_path)
    raised = ("--bump-revision=1000", "--mark-compacted")
    subprocess.run(
        [release / "etcdutl", "snapshot", "restore", snapshot, "--data-dir", tmp_path / "new", *raised],
        check=True,
    )
    before = old_keys.read_from_file(snapshot)
    # A restore without `--initial-cluster` gives the member etcd's default peer URL.
    restored = replace(before.cluster, peer_urls={"http://localhost:2380"})
    assert old_keys.read_from_file(tmp_path / "new/member/snap/db") == replace(
        before, revision=before.revision + 1000, cluster=restored
    )
