"""`backup.verify` records only a backup's own faults in its manifest, because `latest` relies on that.

A *drill* is a test restore. A manifest lists its drills, and is `drilled` if the last one passed. `manifest()` has one
that passed. `doubt` says why a backup's origin is not proven.
"""

import hashlib
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.errors import Failed, Locked, Problem, Refused, UsageError
from etcdctl_remote.features.backups.drill import DrillSite
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.locations.store import Sent
from etcdctl_remote.features.backups.stored.listing import read_listing, store_manifest
from etcdctl_remote.features.backups.stored.manifest import Content, Manifest
from etcdctl_remote.features.backups.stored.provenance import sign_manifest
from etcdctl_remote.features.backups.trial_member import DrillResult, NoRoom, Unrestorable
from etcdctl_remote.features.backups.verify import VerifyResult, verify
from tests.simulation.fake_hosts import fake_session
from tests.unit.features.backups.stored.manifests import NOW, manifest, store, with_signing_key

BODY = bytes(range(256)) * 4
SNAPSHOT = BODY + hashlib.sha256(BODY).digest()


def store_backup(folder: Folder, **changes: object) -> Manifest:
    """Store a backup whose checksums are those of a valid snapshot.

    `changes` apply only to the stored manifest, and not to the returned one.
    """
    backup = replace(manifest(), size=len(SNAPSHOT), sha256=hashlib.sha256(SNAPSHOT).hexdigest())
    backup = replace(backup, stored_size=backup.size, stored_sha256=backup.sha256)
    store(folder, replace(backup, **changes))  # type: ignore[arg-type]
    (folder.path / backup.name).write_bytes(SNAPSHOT)
    return backup


@dataclass
class FakeRestore:
    """A fake test restore with a fixed outcome."""

    outcome: Content | Problem

    def __call__(self, at: DrillSite, snapshot: Path, sent: object, compact: int = 0) -> DrillResult:
        if isinstance(self.outcome, Problem):
            raise self.outcome
        return DrillResult(self.outcome, alarms=(), auth=False, where="laptop", seconds=1.0)


VerifyNewest = Callable[[Content | Problem], VerifyResult]


@pytest.fixture
def folder(tmp_path: Path) -> Folder:
    return Folder(tmp_path / "backups")


@pytest.fixture
def drill(folder: Folder, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> VerifyNewest:
    """Return a function that verifies the newest backup, with a given outcome of the test restore."""

    def run(outcome: Content | Problem) -> VerifyResult:
        monkeypatch.setattr(DrillSite, "restore", lambda *args: FakeRestore(outcome)(*args))
        (verified,) = verify(fake_session(), [folder], tmp_path).backups
        # The download, which is not encrypted, must be gone.
        assert [path.name for path in tmp_path.iterdir()] == ["backups"], "nothing is left in the clear"
        return verified

    return run


def test_successful_test_restore_is_recorded_in_the_manifest(folder: Folder, drill: VerifyNewest) -> None:
    backup = store_backup(folder, content=None, drills=())
    assert backup.content
    assert drill(backup.content).problem == ""
    (after,) = read_listing(folder, "demo").manifests
    assert (after.drilled, after.content) == (True, backup.content)


def test_failed_test_restore_is_recorded_in_the_manifest(folder: Folder, drill: VerifyNewest) -> None:
    backup = store_backup(folder)
    assert backup.content

    # Each failure is recorded, and a later success too.
    for outcome, message in (
        (Unrestorable("etcd does not take it"), "does not take it"),
        (replace(backup.content, keys=1), "it holds 1 key "),
    ):
        assert message in drill(outcome).problem
        assert not read_listing(folder, "demo").manifests[0].drilled
        assert drill(backup.content).problem == ""
        assert read_listing(folder, "demo").manifests[0].drilled

    # So is a damaged file.
    (folder.path / backup.name).write_bytes(SNAPSHOT[:-1] + b"x")
    assert "not a complete snapshot" in drill(backup.content).problem
    assert not read_listing(folder, "demo").manifests[0].drilled


@pytest.mark.parametrize(
    "problem",
    [NoRoom("no room"), Refused("there is no etcd 3.6.14 to restore it with"), Locked("somebody is at work")],
)
def test_failure_unrelated_to_the_backup_is_reported_but_not_recorded(
    folder: Folder, drill: VerifyNewest, problem: Problem
) -> None:
    backup = store_backup(folder)
    assert drill(problem).problem == problem.message
    assert read_listing(folder, "demo").manifests == (backup,)


def test_failing_store_is_reported_and_other_stores_are_still_verified(
    folder: Folder, drill: VerifyNewest, tmp_path: Path
) -> None:
    backup = store_backup(folder)
    assert backup.content
    drill(backup.content)  # leaves the fake test restore in place
    unmounted = Folder(tmp_path / "not mounted" / "backups")
    report = verify(fake_session(), [unmounted, folder], tmp_path)
    assert [each.problem for each in report.backups] == [""]
    assert "not mounted does not exist" in report.store_errors[0]
    assert not report.ok
    with pytest.raises(Failed, match="not mounted does not exist"):
        verify(fake_session(), [unmounted], tmp_path)


def test_verify_skips_a_backup_dated_in_the_future(folder: Folder, drill: VerifyNewest) -> None:
    """Otherwise it would be chosen each time, and no other backup would be tested for years."""
    backup = store_backup(folder)
    assert backup.content
    store(folder, manifest(datetime.now(UTC) + timedelta(days=1000)))
    assert drill(backup.content).manifest.name == backup.name


def test_verify_without_a_matching_backup_is_a_usage_error(folder: Folder, tmp_path: Path) -> None:
    store(folder, manifest(NOW, cluster="demo-eu"))
    for name in ("", manifest(cluster="demo-eu").name):
        with pytest.raises(UsageError, match="no backup location has"):
            verify(fake_session(), [folder], tmp_path, name)


def recorded_drill(folder: Folder) -> tuple[bool, str]:
    """Return whether the only backup's last test restore passed, and its signature."""
    (backup,) = read_listing(folder, "demo").manifests
    return backup.drilled, backup.signature


def test_verify_does_not_sign_unsigned_or_foreign_backups(
    folder: Folder,
    drill: VerifyNewest,
    tmp_path_factory: pytest.TempPathFactory,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    laptop = tmp_path_factory.mktemp("laptop")
    monkeypatch.chdir(laptop)
    backup = store_backup(folder)
    assert backup.content
    signer = with_signing_key(laptop / "certs" / "demo")

    # An unsigned backup gets the result, but no signature.
    for restorable in (False, True):
        verified = drill(backup.content if restorable else Unrestorable("etcd does not take it"))
        assert (verified.doubt, recorded_drill(folder)) == ("it is not signed", (restorable, ""))

    # A manifest that another key has signed is not changed.
    theirs = sign_manifest(backup, with_signing_key(laptop / "theirs"))
    store_manifest(folder, theirs)
    verified = drill(Unrestorable("etcd does not take it"))
    assert verified.doubt == "it is not signed with this cluster's key"
    assert read_listing(folder, "demo").manifests == (theirs,)

    # Our own manifest is signed again.
    store_manifest(folder, sign_manifest(backup, signer))
    for restorable in (False, True):
        assert drill(backup.content if restorable else Unrestorable("etcd does not take it")).doubt == ""
        (after,) = read_listing(folder, "demo").manifests
        assert after.drilled is restorable
        assert signer.has_signed(after.text, after.signature)


class ChangingStore(Folder):
    """A store that returns another manifest after the first download."""

    def get(self, name: str, into: Path, sent: Sent, check=None) -> None:
        super().get(name, into, sent, check)
        if name.endswith(".json"):
            document = Manifest.decode((self.path / name).read_bytes(), name)
            (self.path / name).write_bytes(replace(document, seconds=document.seconds + 1).encode())


def test_result_is_not_recorded_if_the_manifest_changes_during_verify(
    folder: Folder, drill: VerifyNewest, tmp_path: Path
) -> None:
    backup = store_backup(folder)
    assert backup.content
    drill(backup.content)  # leaves the fake test restore in place
    (verified,) = verify(fake_session(), [ChangingStore(folder.path)], tmp_path).backups
    assert verified.problem == "its manifest changed during the check; run the task again"
    assert len(read_listing(folder, "demo").manifests[0].drills) == 2  # the original and `drill()`'s
