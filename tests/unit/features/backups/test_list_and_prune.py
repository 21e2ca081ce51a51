"""`backup.list` and `backup.prune`, with stores that answer or fail, and with files that are not ours.

A *store* is a backup location. `manifest()` describes a backup that is *drilled*: it has passed its test restore.
`drilled=False` has failed it, and `None` had none. A report has one `place` for each store, with one verdict for each
backup. `KEEP_ONE` keeps only the last backup, but a prune always keeps the newest drilled one too.
"""

import hashlib
import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.desired.inventory.model import KeepSpec
from etcdctl_remote.engine.session.consent import Declined
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.backups.list import Listings, read_listings, write_metrics
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.locations.store import BackupStore
from etcdctl_remote.features.backups.prune import PruneResult, describe_unknown_files, prune
from etcdctl_remote.features.backups.stored.manifest import Content, pki_of
from etcdctl_remote.features.backups.stored.provenance import sign_manifest
from etcdctl_remote.features.backups.views.backup_list import BackupsView, document
from etcdctl_remote.plan.events import Event, StepDone, StepFailed
from tests.unit.features.backups.retention_specs import KEEP_ONE, retention_spec
from tests.unit.features.backups.stored.manifests import NOW, manifest, store, with_signing_key
from tests.unit.memory_folders import in_memory

HOUR = timedelta(hours=1)
LATER = NOW + 72 * HOUR
"""The time at which `run_prune` runs."""


def list_backups(*stores: BackupStore, keep: KeepSpec = KEEP_ONE, at: datetime = NOW) -> Listings:
    return read_listings(retention_spec(keep), stores, at)


def run_prune(
    *stores: BackupStore, keep: KeepSpec = KEEP_ONE, events: list[Event] | None = None
) -> PruneResult:
    messages = [] if events is None else events
    report = read_listings(retention_spec(keep), stores, LATER, check_files=True)
    return prune(report, stores, agreed=lambda: True, tell=messages.append)


@pytest.fixture
def five_backups(tmp_path: Path) -> Folder:
    """Five backups that are 0 to 4 hours old. The newest two have failed their test restore."""
    folder = Folder(tmp_path / "full")
    for hours in range(5):
        store(folder, manifest(NOW - hours * HOUR, drilled=hours > 1))
    return folder


def file_names(folder: Folder) -> set[str]:
    return set(folder.sizes())


def test_failing_store_is_reported_and_other_stores_are_still_listed(
    five_backups: Folder, tmp_path: Path
) -> None:
    (tmp_path / "file").touch()
    broken = Folder(tmp_path / "file")
    report = list_backups(broken, five_backups)
    assert [(place.url, len(place.verdicts)) for place in report.places] == [
        (broken.url, 0),
        (five_backups.url, 5),
    ]
    assert set(report.store_errors) == {broken.url}
    assert (report.late(report.places[1]), report.ok) == (False, False)


@pytest.mark.parametrize(("hours", "late"), [(24, False), (25, True)])  # the maximum age is 24 h
def test_only_drilled_backups_count_for_the_age_check(tmp_path: Path, hours: int, late: bool) -> None:
    folder = Folder(tmp_path / "backups")
    store(folder, manifest(NOW - hours * HOUR))
    store(folder, manifest(NOW, drilled=None))
    assert list_backups(folder).ok is not late
    assert not list_backups(Folder(tmp_path / "none")).ok


def test_future_dated_backup_does_not_count_for_the_age_check(tmp_path: Path) -> None:
    """Its date says nothing about the newest backup's age. It is listed with a note, and kept."""
    folder = Folder(tmp_path / "backups")
    future = manifest(NOW + 30000 * HOUR)
    store(folder, future)
    store(folder, manifest(NOW - 25 * HOUR))

    report = list_backups(folder)
    assert not report.ok
    text = BackupsView(report).text(plain)
    assert f"does not count: {future.name}: it is dated 2030-05-23 10:15 UTC" in text
    assert "newest drilled backup is 25 h old (maximum age: 24 h)" in text

    write_metrics(tmp_path / "x.prom", report)
    taken = int((NOW - 25 * HOUR).timestamp())
    assert (tmp_path / "x.prom").read_text("utf-8").count(f"}} {taken}\n") == 2  # newest, and newest drilled

    assert run_prune(folder).deleted == ()


def test_prune_keeps_the_newest_by_date_and_the_newest_by_revision(tmp_path: Path) -> None:
    folder = Folder(tmp_path / "backups")
    latest_by_date = manifest(NOW)
    highest_revision = manifest(NOW - HOUR)
    assert highest_revision.content
    store(folder, latest_by_date)
    store(folder, replace(highest_revision, content=replace(highest_revision.content, revision=5000)))
    report = list_backups(folder)
    assert report.places[0].newest_drilled == latest_by_date
    assert run_prune(folder).deleted == ()


def test_metrics_give_the_newest_backup_time_per_store_or_zero(five_backups: Folder, tmp_path: Path) -> None:
    """An empty store gets zero, so that an alert on the age fires."""
    write_metrics(tmp_path / "x.prom", list_backups(five_backups, Folder(tmp_path / "none")))
    text = (tmp_path / "x.prom").read_text("utf-8")
    labels = f'{{cluster="demo",store="{five_backups.url}"}}'
    newest, drilled = (int((NOW - hours * HOUR).timestamp()) for hours in (0, 2))
    assert f"etcdctl_remote_backup_newest_timestamp_seconds{labels} {newest}\n" in text
    assert f"etcdctl_remote_backup_newest_drilled_timestamp_seconds{labels} {drilled}\n" in text
    assert f'drilled_timestamp_seconds{{cluster="demo",store="{tmp_path}/none"}} 0\n' in text
    assert 'etcdctl_remote_backup_max_age_seconds{cluster="demo"} 86400\n' in text


def test_prune_deletes_old_backups_with_their_manifests_oldest_first(five_backups: Folder) -> None:
    events: list[Event] = []
    result = run_prune(five_backups, events=events)
    # The newest (0 hours old) and the newest drilled one (2 hours old) stay.
    gone = [manifest(NOW - hours * HOUR).name for hours in (4, 3, 1)]
    assert [each.name for _, each in result.deleted] == gone
    assert [each.step for each in events if isinstance(each, StepDone)] == [f"delete {name}" for name in gone]
    remaining = {manifest(NOW - hours * HOUR).name for hours in (0, 2)}
    assert file_names(five_backups) == remaining | {f"{name}.json" for name in remaining}
    assert run_prune(five_backups).deleted == ()


def test_prune_deletes_nothing_without_confirmation(five_backups: Folder) -> None:
    before = file_names(five_backups)
    with pytest.raises(Declined):
        prune(list_backups(five_backups), [five_backups], agreed=lambda: False, tell=lambda event: None)
    assert file_names(five_backups) == before

    # If all backups are to be kept, nobody is asked.
    prune(
        list_backups(five_backups, keep=KeepSpec()),
        [five_backups],
        agreed=lambda: pytest.fail("asked"),
        tell=lambda event: None,
    )


@given(
    backups=st.lists(
        # Whether its drill passed (None: it had none), whether it is damaged, and its number of keys.
        st.tuples(st.sampled_from([True, False, None]), st.booleans(), st.sampled_from([10, 1000])),
        max_size=7,
    ),
    last=st.integers(0, 2),
)
def test_prune_keeps_the_newest_intact_backup_and_the_newest_intact_drilled_one(
    tmp_path_factory, backups, last
):
    with in_memory(tmp_path_factory.mktemp("store")) as place:
        folder = Folder(place / "backups")
        intact = []
        for hours, (drilled, is_damaged, keys) in enumerate(backups):
            backup = replace(
                manifest(NOW - hours * HOUR, drilled=drilled),
                content=Content(revision=1234, compacted=0, keys=keys, hash=1),
            )
            store(folder, backup)
            if is_damaged:
                (folder.path / backup.name).write_text(backup.name.upper())  # the same size, another checksum
            elif not backup.failed:
                intact.append(backup)
        assert run_prune(folder, keep=replace(KEEP_ONE, last=last)).problems == ()
        drilled_and_intact = [backup for backup in intact if backup.drilled]
        newest_of_each = intact[:1] + drilled_and_intact[:1]
        assert {backup.name for backup in newest_of_each} <= file_names(folder)


def test_prune_names_and_keeps_a_damaged_backup_and_still_deletes_old_ones(five_backups):
    damaged = manifest(NOW - 2 * HOUR).name
    (five_backups.path / damaged).write_text("")
    (warning,) = describe_unknown_files(
        read_listings(retention_spec(), [five_backups], LATER, check_files=True)
    )
    assert warning.startswith(f"{five_backups.url}: keeping {damaged}: its file has changed")
    # The backup of 3 hours ago stays too: it is now the newest drilled one that is intact.
    assert [each.name for _, each in run_prune(five_backups).deleted] == [
        manifest(NOW - hours * HOUR).name for hours in (4, 1)
    ]


def test_prune_reads_no_backup_if_it_has_nothing_to_delete(five_backups, monkeypatch):
    monkeypatch.setattr(Folder, "checksum", lambda *_: pytest.fail("read"))
    assert run_prune(five_backups, keep=KeepSpec()) == PruneResult((), ())


@pytest.mark.parametrize(
    ("content", "deleted"),
    [
        pytest.param(b"keys", 1, id="intact"),
        pytest.param(b"kexs", 0, id="damaged"),
        pytest.param(None, 0, id="missing"),
    ],
)
def test_prune_keeps_older_certificates_if_the_newest_are_damaged_or_missing(tmp_path, content, deleted):
    folder = Folder(tmp_path / "backups")
    signer = with_signing_key(tmp_path / "certs")
    for each in (manifest(NOW - HOUR), manifest(NOW)):
        backup = replace(each, pki=pki_of(each.name), pki_sha256=hashlib.sha256(b"keys").hexdigest())
        store(folder, sign_manifest(backup, signer))
        (folder.path / backup.pki).write_bytes(b"keys")

    # Give the newest backup's certificates this content. `backup` is the last one of the loop.
    folder.remove(backup.pki)
    if content:
        (folder.path / backup.pki).write_bytes(content)

    assert len(run_prune(folder).deleted) == deleted


class UndeletableStore(Folder):
    """A store that refuses to delete."""

    def remove(self, name: str) -> None:
        raise Refused(f"{self.url}: {name} cannot be deleted")


def test_prune_continues_in_other_stores_when_a_delete_fails(five_backups: Folder, tmp_path: Path) -> None:
    locked = UndeletableStore(tmp_path / "locked")
    for hours in range(3):
        store(locked, manifest(NOW - hours * HOUR))
    events: list[Event] = []
    result = run_prune(locked, five_backups, events=events)
    assert len(result.deleted) == 3  # all in `five_backups`
    assert [str(problem) for problem in result.problems] == [
        f"{locked.url}: {manifest(NOW - 2 * HOUR).name} cannot be deleted"
    ]
    assert [type(event) for event in events].count(StepFailed) == 1
    assert len(list_backups(locked).places[0].verdicts) == 3


def test_prune_leaves_a_manifest_whose_backup_is_missing(five_backups: Folder) -> None:
    """A killed run has deleted a backup, but not yet its manifest."""
    oldest = manifest(NOW - 4 * HOUR).name
    five_backups.remove(oldest)
    run_prune(five_backups, keep=KeepSpec())
    assert [name for name in file_names(five_backups) if name.startswith(oldest)] == [f"{oldest}.json"]
    assert len(list_backups(five_backups).places[0].verdicts) == 4


@dataclass
class InterruptingStore(Folder):
    """A store that interrupts the run after a number of deletions."""

    deletions_left: int = 0

    def remove(self, name: str) -> None:
        if not self.deletions_left:
            raise KeyboardInterrupt
        self.deletions_left -= 1
        super().remove(name)


@pytest.mark.parametrize("removed", [0, 1, 2])
def test_interrupted_prune_leaves_no_certificate_archive_after_a_rerun(
    five_backups: Folder, removed: int
) -> None:
    """The old backup has three files: the snapshot, its manifest and its certificates. `removed` of them are deleted."""
    old = manifest(NOW - 9 * HOUR)
    for each in (old, manifest(NOW + HOUR)):
        store(five_backups, replace(each, pki=pki_of(each.name)))
        (five_backups.path / pki_of(each.name)).touch()
    with pytest.raises(KeyboardInterrupt):
        run_prune(InterruptingStore(five_backups.path, deletions_left=removed))
    run_prune(five_backups)
    assert file_names(five_backups).isdisjoint({old.name, pki_of(old.name)})


def test_prune_ignores_a_manifest_that_points_outside_the_store(five_backups: Folder, tmp_path: Path) -> None:
    (tmp_path / "inventory.yaml").touch()
    store(five_backups, replace(manifest(NOW - 9 * HOUR), pki="../inventory.yaml"))
    run_prune(five_backups)
    assert (tmp_path / "inventory.yaml").exists()
    assert [name for name in file_names(five_backups) if name.startswith(manifest(NOW - 9 * HOUR).name)]


UNRELATED_NAMES = st.sampled_from(
    [
        "film.db",
        "demo.db",
        "demo-20261220T101500Z.db.bak",
        "demo-20261220T101500Z.txt",
        "demo-20261220.db",
        "demo-20261219T081500Z.db",
        "other-20261219T081500Z.db",
        "other-20261219T081500Z.db.json",
        "demo-2-20261219T081500Z.db",
        "notes.json",
    ]
)


@pytest.mark.slow
@settings(deadline=None, max_examples=60)
@given(st.sets(UNRELATED_NAMES), st.lists(st.integers(0, 4000), unique=True, max_size=12), st.integers(0, 3))
def test_prune_never_deletes_unrelated_files(
    tmp_path_factory: pytest.TempPathFactory, strangers: set[str], ages: Sequence[int], last: int
) -> None:
    with in_memory(tmp_path_factory.mktemp("store")) as place:
        folder = Folder(place / "backups")
        folder.path.mkdir()
        for age in ages:
            store(folder, manifest(NOW + timedelta(minutes=1 + age)))
        store(folder, manifest(NOW, cluster="demo-3"))
        for name in strangers:
            (folder.path / name).write_text(f"{name} is mine")
        before = file_names(folder)

        result = run_prune(folder, keep=replace(KEEP_ONE, last=last))

        deleted_files = {f"{each.name}{suffix}" for _, each in result.deleted for suffix in ("", ".json")}
        assert before - file_names(folder) == deleted_files
        assert deleted_files.isdisjoint(strangers)
        assert all((folder.path / name).read_text() == f"{name} is mine" for name in strangers)


def test_unsigned_backups_stop_counting_once_a_signing_key_exists(tmp_path: Path) -> None:
    folder = Folder(tmp_path / "backups")
    spec = replace(retention_spec(), source=tmp_path / "inventory.yaml")
    for hours in range(5):
        store(folder, manifest(NOW - hours * HOUR))

    # Without a key, they count, with a note.
    report = read_listings(spec, [folder], NOW)
    names = ", ".join(manifest(NOW - hours * HOUR).name for hours in range(3))
    expected = f"cannot verify the origin of {names} and 2 more"
    assert report.ok
    assert f"\n{expected}\n" in BackupsView(report).text(plain)

    # With a key, they do not.
    signer = with_signing_key(tmp_path / "certs" / "demo")
    report = read_listings(spec, [folder], NOW)
    text = BackupsView(report).text(plain)
    assert not report.ok
    assert f"does not count: {expected}" in text
    assert "there is no drilled backup signed with this cluster's key" in text
    assert json.dumps(document(report)).count('"doubt": "it is not signed"') == 5

    # Only the signed backup counts, although it is the oldest. It is not pruned.
    ours = manifest(NOW - 26 * HOUR)
    store(folder, sign_manifest(ours, signer))
    report = read_listings(spec, [folder], NOW)
    assert "newest drilled backup is 26 h old" in BackupsView(report).text(plain)
    _, _, unverified = BackupsView(report).text(plain).partition("cannot verify the origin")
    assert ours.name not in unverified
    result = prune(
        read_listings(spec, [folder], LATER), [folder], agreed=lambda: True, tell=lambda event: None
    )
    assert ours.name not in {each.name for _, each in result.deleted}
    assert len(result.deleted) == 4  # all but the newest of the five unsigned ones
