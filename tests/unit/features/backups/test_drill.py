"""A restored snapshot is compared with the member that it came from, even if the member's data changes meanwhile.

This is the *drill*. It compares the number of keys and etcd's HashKV at the snapshot's revision. A compaction changes
that hash, so the member and the restored copy must be compacted alike. `Drill.said` is the drill's remark.
"""

import json
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import CommandFailed, ConnectionLost, Problem
from etcdctl_remote.features.backups.drill import DrillSite, drill_and_compare
from etcdctl_remote.features.backups.stored.manifest import Content, Drill
from etcdctl_remote.features.backups.trial_member import DrillResult
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.remote.host import Command, Result
from tests.simulation.fake_hosts import command_result, fake_session
from tests.unit.observed.host_states import serving_host

CONTENT = Content(revision=100, compacted=10, keys=5, hash=7)
SOURCE = replace(
    serving_host("n1"), installed=UnitConfig(data="", wal="", config="", etcdctl="etcdctl", endpoint="")
)


@dataclass
class Member:
    """A fake member that answers each HashKV request with the next of `answers`, and `get` with that answer's key count."""

    answers: Iterator[Content | Problem]
    name: str = "n1"
    keys: int = 0

    def run(self, command: Command, stdin: object = b"") -> Result:
        if "get" in command.args:
            return command_result(json.dumps({"count": self.keys}))
        answer = next(self.answers)
        if isinstance(answer, Problem):
            raise answer
        header = {"revision": answer.revision + 50}  # the member has taken writes since the snapshot
        hash_kv = {"header": header, "hash": answer.hash, "compact_revision": answer.compacted}
        self.keys = answer.keys
        return command_result(json.dumps([{"HashKV": hash_kv}]))


@dataclass
class FakeRestore:
    """A fake test restore that records each compaction. Compacting the restored copy changes its hash."""

    compacted: list[int] = field(default_factory=list)

    def __call__(self, site: DrillSite, snapshot: Path, sent: object, compact: int = 0) -> DrillResult:
        self.compacted.append(compact)
        return DrillResult(
            compacted_at(compact) if compact else CONTENT, alarms=(), auth=False, where="laptop", seconds=1.0
        )


def compacted_at(revision: int) -> Content:
    """Return `CONTENT` as it is after a compaction at this revision."""
    return replace(CONTENT, compacted=revision, hash=CONTENT.hash + revision)


Compare = Callable[..., tuple[DrillResult, Drill]]


@pytest.fixture
def fake_restore() -> FakeRestore:
    return FakeRestore()


@pytest.fixture
def compare(fake_restore: FakeRestore, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Compare:
    """Return a function that drills a snapshot against a member with the given answers."""
    monkeypatch.setattr(DrillSite, "restore", lambda *args: fake_restore(*args))
    snapshot = tmp_path / "x.db"
    snapshot.touch()

    def run(*answers: Content | Problem) -> tuple[DrillResult, Drill]:
        host: Any = Member(iter(answers))
        session = fake_session(host)
        site = DrillSite(session, ClusterState({"n1": SOURCE}), session.cluster.version)
        return drill_and_compare(site, SOURCE, snapshot, lambda size: None)

    return run


def test_drill_passes_when_the_restored_data_matches_the_member(compare: Compare) -> None:
    restored, drill = compare(CONTENT)
    assert (drill.ok, drill.said, restored.content) == (True, "", CONTENT)


@pytest.mark.parametrize("other", [replace(CONTENT, keys=4), replace(CONTENT, hash=8)])
def test_drill_fails_when_the_restored_data_differs_from_the_member(compare: Compare, other: Content) -> None:
    _, drill = compare(other)
    assert not drill.ok
    assert f"n1 has {other.keys} keys at revision 100, HashKV {other.hash:08x}" in drill.said


def test_drill_compacts_the_copy_when_the_cluster_compacts_meanwhile(
    compare: Compare, fake_restore: FakeRestore
) -> None:
    restored, drill = compare(compacted_at(50), compacted_at(50))
    assert (drill.ok, drill.said) == (True, "")
    assert fake_restore.compacted == [0, 50]  # restored as it is, then again with the compaction
    assert restored.content == CONTENT


def test_drill_compares_only_keys_when_the_cluster_keeps_compacting(compare: Compare) -> None:
    """The member has compacted again by the second request, so the hashes cannot be compared."""
    _, drill = compare(compacted_at(50), compacted_at(60))
    assert drill.ok
    assert "HashKV was not compared: n1 compacts" in drill.said

    # A different number of keys still fails.
    _, drill = compare(compacted_at(50), replace(compacted_at(60), keys=4))
    assert not drill.ok


@pytest.mark.parametrize(
    ("problem", "expected"),
    [
        (
            CommandFailed("n1", "ask", exit_status=1, stderr="mvcc: required revision has been compacted"),
            "has already compacted revision 100",
        ),
        (
            CommandFailed("n1", "ask", exit_status=1, stderr="context deadline exceeded"),
            "context deadline exceeded",
        ),
        (ConnectionLost("n1: the link broke"), "the link broke"),
    ],
)
def test_drill_passes_with_a_note_when_the_member_cannot_be_compared(
    compare: Compare, problem: Problem, expected: str
) -> None:
    """The member may be failing, and this may be its last snapshot. So it is kept, with a note on what was not compared."""
    _, drill = compare(problem)
    assert drill.ok
    assert expected in drill.said


def test_drill_runs_on_a_node_if_there_is_no_local_etcd(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))  # an empty cache of etcd's releases
    session = fake_session(Member(iter(())))
    version = session.cluster.version
    state = ClusterState({"n1": replace(SOURCE, releases=frozenset({str(version)}))})
    assert DrillSite(session, state, version).place == "n1"
