"""The members compute their hashes during the drill of a snapshot."""

from __future__ import annotations

import hashlib
import threading
from dataclasses import replace
from datetime import UTC, datetime

import pyrage
import pytest

from etcdctl_remote.desired.inventory.model import BackupSpec
from etcdctl_remote.engine.session.progress import StageReporter
from etcdctl_remote.features.backups import take
from etcdctl_remote.features.backups.source import DownloadedSnapshot
from etcdctl_remote.features.backups.stored.manifest import Content, Drill
from etcdctl_remote.features.backups.trial_member import DrillResult
from etcdctl_remote.features.compare.comparison import Comparison
from etcdctl_remote.plan.steps.snapshot import Sums
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.fake_hosts import fake_session

IDENTITY = pyrage.x25519.Identity.generate()


@pytest.fixture
def events(monkeypatch):
    """The snapshot of a node holds its name, and n3 differs from the others. The hashes end only during a drill."""
    happened = []
    drilling = threading.Event()

    def save(reporter, state, node, path):
        happened.append(f"save {node}")
        path.write_text(node)
        sums = Sums(len(node), hashlib.sha256(node.encode()).hexdigest())
        return DownloadedSnapshot(node, 1, 1, reporter.session.cluster.version, sums)

    def compare_hashes(session, state):
        assert drilling.wait(10)
        happened.append("hashes")
        return Comparison("demo", 3, groups=(("n1", "n2"), ("n3",)))

    def restore(site, path, sent):
        happened.append(f"restore {path.read_text()}")
        drilling.set()
        return DrillResult(Content(1, 0, 2, 3), (), auth=False, where="laptop", seconds=1.0)

    def compare_with_source(site, source, *_):
        happened.append(f"ask {source.node}")
        return Drill(datetime.now(UTC), "laptop", ok=source.node != "n3", seconds=1.0)

    monkeypatch.setattr(take, "save_from_member", save)
    monkeypatch.setattr(take, "compare_hashes", compare_hashes)
    monkeypatch.setattr(take.DrillSite, "restore", restore)
    monkeypatch.setattr(take, "compare_with_source", compare_with_source)
    return happened


def take_from(node, folder):
    session = fake_session()
    cluster = replace(session.cluster, backup=BackupSpec(encrypt=(str(IDENTITY.to_public()),)))
    reporter = StageReporter(replace(session, cluster=cluster), total=4)
    state = deployed_world(desired_cluster(folder)).observe()
    return take.take_snapshot(reporter, state, take.BackupRequest(node=node), folder)


def test_the_source_is_asked_for_its_hash_only_when_no_other_member_hashes(events, tmp_path):
    take_from("n2", tmp_path)
    assert events == ["save n2", "restore n2", "hashes", "ask n2"]


def test_nothing_remains_of_a_drilled_and_encrypted_snapshot_from_the_minority(events, tmp_path):
    taken = take_from("n3", tmp_path)
    assert events[4:] == ["save n2", "restore n2", "ask n2"]
    assert (taken.manifest.node, taken.manifest.drilled, taken.problems) == ("n2", True, ())
    stored = tmp_path / taken.file.prepare_for_stores(taken.manifest).name
    assert pyrage.decrypt(stored.read_bytes(), [IDENTITY]) == b"n2"
