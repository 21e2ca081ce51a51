"""Compaction: to which revision, when another tool is responsible, and how an age maps to a revision.

etcd does not know when a revision was current. So we keep *marks*, each a time and a revision. They come from the journal
of `compact`, and from *drilled* backups: those that were restored as a test, which gave their manifest a revision.
The simulated cluster `demo` is at revision 1000. "nobody to ask" means that a plan needs its name, which `confirm` gives.
"""

import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.backups.stored.manifest import Content, Manifest
from etcdctl_remote.features.backups.stored.provenance import sign_manifest
from etcdctl_remote.features.upkeep import revision_times
from etcdctl_remote.features.upkeep.compact import CompactRequest, compact
from etcdctl_remote.features.upkeep.revision_times import Mark
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.journal_entries import journal_path
from etcdctl_remote.plan.step import Plan
from tests.simulation.clocks import set_node_clocks
from tests.simulation.cluster import World
from tests.simulation.consent import unattended_consent
from tests.simulation.databases import add_databases, database_session
from tests.simulation.deployment import Deployment, DeploymentFactory
from tests.simulation.parts.databases import REVISION, Database

NOW = datetime(2026, 12, 20, 12, tzinfo=UTC)
DAY = timedelta(days=1)
CLUSTER_ID = 0xC1


def add_history(deployment: Deployment) -> World:
    """Give each member a file of 50 MiB: 10 of keys, and 40 of history."""
    return add_databases(
        deployment, **{name: Database(file=50, keys=10, history=40) for name in deployment.world.machines}
    )


def run_compact(deployment: Deployment, request: CompactRequest, *, owner: str = "", **flags) -> Plan:
    """Run `compact`. `owner` is the value of `compact_rev_key`, which a kube-apiserver writes; empty if there is none."""
    return compact(
        database_session(deployment, owner), unattended_consent(deployment.shown, **flags), request
    )


def test_compact_to_a_revision_drops_history_on_every_member(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_history(deployment)
    plan = run_compact(deployment, CompactRequest(revision=900))
    assert [step.host for step in plan.steps] == ["n1", "n2", "n3"]
    assert world.databases.compacted == 900
    assert [(each.file, each.keys, each.history) for each in world.databases.by_node.values()] == [
        (50, 10, 0)
    ] * 3
    assert run_compact(deployment, CompactRequest(revision=900)).note_texts == (
        "the history before revision 900 is already compacted",
    )
    assert not run_compact(deployment, CompactRequest(revision=1))


def test_revision_beyond_the_current_revision_is_refused(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_history(deployment)
    with pytest.raises(UsageError, match=f"the cluster is only at revision {REVISION}"):
        run_compact(deployment, CompactRequest(revision=REVISION + 1))
    assert world.databases.compacted == 0


def test_cluster_compacted_by_kube_apiserver_is_a_danger(
    make_deployment: DeploymentFactory,
) -> None:
    deployment = make_deployment()
    world = add_history(deployment)
    with pytest.raises(Refused, match="--allow apiserver"):
        run_compact(deployment, CompactRequest(revision=900), owner="850")
    assert world.databases.compacted == 0
    notes = run_compact(
        deployment, CompactRequest(revision=900), owner="850", confirm="demo", allow="apiserver"
    ).note_texts
    assert "a kube-apiserver uses this cluster (compact_rev_key exists)" in notes[0]
    assert world.databases.compacted == 900


def test_kube_apiserver_is_detected_by_its_registry_keys(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_history(deployment)
    session = database_session(deployment, registry=True)
    with pytest.raises(Refused, match="--allow apiserver"):
        compact(session, unattended_consent(deployment.shown), CompactRequest(revision=900))
    assert world.databases.compacted == 0
    notes = compact(
        session,
        unattended_consent(deployment.shown, confirm="demo", allow="apiserver"),
        CompactRequest(revision=900),
    ).note_texts
    assert "a kube-apiserver uses this cluster (/registry/ exists)" in notes[0]


def test_compact_by_age_needs_a_recorded_revision_of_that_age(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    world = add_history(deployment)
    with pytest.raises(Refused, match="there is no record of which revision was current 1d ago") as caught:
        run_compact(deployment, CompactRequest(older_than=DAY))
    assert "except a dry run records the current revision, and so does a drilled backup" in caught.value.hint

    # The refused run has recorded a revision. Make that record a day old, for revision 700.
    journal = journal_path(deployment.cluster.source)
    lines = [json.loads(line) for line in journal.read_text().splitlines()]
    yesterday = (datetime.now(UTC) - DAY - timedelta(minutes=1)).isoformat()
    journal.write_text(
        "".join(f"{json.dumps({**line, 'at': yesterday, 'revision': 700})}\n" for line in lines)
    )
    plan = run_compact(deployment, CompactRequest(older_than=DAY))
    assert plan.title.startswith("compact demo to revision 700, reached by ")
    assert world.databases.compacted == 700


def test_compact_by_age_is_refused_under_a_wrong_clock(
    make_deployment: DeploymentFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment = make_deployment()
    world = add_history(deployment)
    run_compact(deployment, CompactRequest(revision=1))
    # The run above has written a mark to the journal. No run under the wrong clock may add one.
    record_count = journal_path(deployment.cluster.source).read_text().count('"event": "revision"')
    almost_3_years = 9e7  # seconds
    set_node_clocks(deployment, monkeypatch, -almost_3_years, -almost_3_years, -almost_3_years)
    with pytest.raises(
        Refused, match="this clock decides which history is old enough; nothing was discarded"
    ):
        run_compact(deployment, CompactRequest(older_than=DAY))
    assert world.databases.compacted == 0
    run_compact(deployment, CompactRequest(revision=900))
    assert world.databases.compacted == 900
    assert journal_path(deployment.cluster.source).read_text().count('"event": "revision"') == record_count


def write_backup(folder: Path, taken: datetime, revision: int | None, cluster_id: int = CLUSTER_ID) -> None:
    """Write an empty backup file, and a manifest that says that it took 30 s. With no revision, it was not drilled."""
    content = Content(revision, compacted=1, keys=5, hash=7) if revision else None
    name = f"demo-{taken:%Y%m%dT%H%M%SZ}.db"
    checksum = "0" * 64
    manifest = Manifest(
        name,
        cluster="demo",
        cluster_id=cluster_id,
        node="n1",
        member_id=1,
        version="3.6.14",
        taken_at=taken,
        size=1,
        sha256=checksum,
        stored_size=1,
        stored_sha256=checksum,
        content=content,
        seconds=30.0,
    )
    (folder / name).touch()
    (folder / f"{name}.json").write_bytes(manifest.encode())


def test_drilled_backups_map_ages_to_revisions(make_deployment: DeploymentFactory) -> None:
    cluster = make_deployment().cluster
    folder = Path(cluster.backup.to[0])
    folder.mkdir()
    write_backup(folder, NOW - 3 * DAY, revision=100)
    write_backup(folder, NOW - 2 * DAY, revision=200)
    write_backup(folder, NOW - DAY, revision=300)
    write_backup(folder, NOW - 4 * DAY, revision=None)  # not drilled
    write_backup(folder, NOW - 5 * DAY, revision=900, cluster_id=CLUSTER_ID + 1)
    (folder / "other.json").write_text("{}")
    marks = revision_times.read_marks(cluster, CLUSTER_ID)
    assert [mark.revision for mark in marks] == [100, 200, 300]
    # The backup of a day ago took 30 s, so its revision counts as a day old only 30 s later.
    assert revision_times.choose_mark(marks, DAY, NOW).revision == 200
    assert revision_times.choose_mark(marks, DAY, NOW + timedelta(seconds=30)).revision == 300
    assert "the backup demo-" in revision_times.choose_mark(marks, DAY, NOW).recorded_by


def test_unsigned_backups_do_not_date_revisions_once_a_key_exists(make_deployment: DeploymentFactory) -> None:
    """An unsigned backup could claim any revision for any day."""
    cluster = make_deployment().cluster
    folder = Path(cluster.backup.to[0])
    folder.mkdir()
    write_backup(folder, NOW - 3 * DAY, revision=100)
    (mark,) = revision_times.read_marks(cluster, CLUSTER_ID)

    store = Store.beside(cluster)
    store.save(store.prepare(cluster, NOW))
    store.ensure_backup_signer()
    assert revision_times.read_marks(cluster, CLUSTER_ID) == ()

    # Signed, the backup counts again.
    path = folder / f"{mark.recorded_by.removeprefix('the backup ')}.json"
    path.write_bytes(
        sign_manifest(Manifest.decode(path.read_bytes(), "x"), store.ensure_backup_signer()).encode()
    )
    assert revision_times.read_marks(cluster, CLUSTER_ID) == (mark,)


def test_backdated_backup_does_not_make_a_higher_revision_older(make_deployment: DeploymentFactory) -> None:
    """A clock was three years behind at the newest backup. That backup counts as no older than the previous one."""
    cluster = make_deployment().cluster
    folder = Path(cluster.backup.to[0])
    folder.mkdir()
    write_backup(folder, NOW - 2 * DAY, revision=200)
    write_backup(folder, NOW - DAY / 2, revision=300)
    write_backup(folder, NOW - 1000 * DAY, revision=400)
    assert (
        revision_times.choose_mark(revision_times.read_marks(cluster, CLUSTER_ID), DAY, NOW).revision == 200
    )


def test_revision_records_from_before_a_manual_restore_are_ignored(
    make_deployment: DeploymentFactory,
) -> None:
    """A manual restore may keep the cluster ID and lower the revision, so earlier records are meaningless."""
    cluster = make_deployment().cluster
    folder = Path(cluster.backup.to[0])
    folder.mkdir()
    for days, revision in ((5, 100), (4, 900), (3, 120), (1, 150)):
        write_backup(folder, NOW - days * DAY, revision)
    # 900 is above the current revision, so a restore came after it. It is dropped with the earlier 100.
    marks = revision_times.read_marks(cluster, CLUSTER_ID, current=160)
    assert [mark.revision for mark in marks] == [120, 150]


def test_refusal_says_when_a_revision_of_that_age_will_be_known() -> None:
    marks = [
        Mark(NOW - timedelta(hours=5), revision=10, recorded_by="x"),
        Mark(NOW, revision=20, recorded_by="y"),
    ]
    with pytest.raises(Refused) as caught:
        revision_times.choose_mark(marks, DAY, NOW)
    assert "after 2026-12-21 07:00 UTC" in caught.value.hint  # a day after the older mark
