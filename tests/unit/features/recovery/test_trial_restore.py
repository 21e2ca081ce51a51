"""A backup gets a test restore before any change, which detects a manifest with false claims.

The manifest is the description that is stored with a backup. `manifest()` is of etcd 3.6.14, has 56 keys at revision
1234, and records a passed test restore, which is also called a drill. `doubt` says why a backup's origin is not proven;
with `doubt=""` it is our own. An outcome of `Refused` shows whether the drill was run.
"""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Problem, Refused
from etcdctl_remote.features.backups.drill import DrillSite
from etcdctl_remote.features.backups.fetch import FetchedBackup
from etcdctl_remote.features.backups.salvage.bbolt_writer import write_database
from etcdctl_remote.features.backups.stored.manifest import Manifest
from etcdctl_remote.features.backups.trial_member import DrillResult, NoRoom
from etcdctl_remote.features.recovery.trial_restore import trial_notes, trial_restore
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.events import Event, StepFailed
from tests.simulation.builders import blank_world, deployed_world, desired_cluster
from tests.simulation.fake_hosts import fake_session
from tests.unit.features.backups.stored.manifests import manifest

Trial = Callable[..., DrillResult | None]
VERSION_BUCKET = {b"cluster": [(b"clusterVersion", b"3.6.0")]}  # the content of a minimal database


@pytest.fixture
def events() -> list[Event]:
    return []


@pytest.fixture
def trial(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, events: list[Event]) -> Trial:
    """Return a function that tries a backup whose test restore has a given outcome.

    `outcome` has what the test restore finds, or its error. `recorded` is the manifest that came with the backup.
    """
    desired = desired_cluster(tmp_path)
    write_database(tmp_path / "x.db", VERSION_BUCKET)
    blank = blank_world(desired).observe()
    live = deployed_world(desired).observe()

    def run(
        outcome: Manifest | Problem,
        recorded: Manifest | None = None,
        *,
        running: bool = True,
        dry_run: bool = False,
        doubt: str = "it is not signed",
    ) -> DrillResult | None:
        def restore(at: DrillSite, snapshot: Path, sent: object) -> DrillResult:
            if isinstance(outcome, Problem):
                raise outcome
            assert outcome.content
            return DrillResult(outcome.content, alarms=(), auth=False, where="laptop", seconds=1.0)

        monkeypatch.setattr(DrillSite, "restore", restore)
        monkeypatch.setattr(DrillSite, "has_version", True)
        state: ClusterState = live if running else blank
        session = replace(fake_session(), ui=UserInterface(listen=events.append))
        site = DrillSite(session, state, desired.cluster.version)
        return trial_restore(
            site, FetchedBackup(tmp_path / "x.db", "x.db", recorded, doubt=doubt), dry_run=dry_run
        )

    return run


def test_backup_that_does_not_match_its_manifest_is_refused(trial: Trial) -> None:
    recorded = manifest()
    assert recorded.content
    # Accepted: a manifest that matches, one that says nothing of the content, and none at all.
    for result in (
        trial(recorded, recorded),
        trial(recorded, replace(recorded, content=None)),
        trial(recorded),
    ):
        assert result
        assert result.content == recorded.content

    for false_content in (
        replace(recorded.content, keys=57),
        replace(recorded.content, revision=1),
        replace(recorded.content, hash=1),
    ):
        with pytest.raises(
            Refused, match=r"x\.db does not match its manifest: it has 56 keys at revision 1234"
        ):
            trial(recorded, replace(recorded, content=false_content))


def test_drill_is_not_repeated_for_our_own_backup_of_this_version(trial: Trial, events: list[Event]) -> None:
    recorded = manifest()
    result = trial(Refused("no drill may run"), recorded, doubt="")
    assert result
    assert result.content == recorded.content
    assert not events
    (note,) = trial_notes(FetchedBackup(Path("x.db"), "x.db"), result)
    assert note.startswith("x.db passed a test restore on 2026-12-20 10:15 UTC: 56 keys")


@pytest.mark.parametrize(
    "recorded",
    [
        pytest.param(manifest(drilled=None), id="never tested"),
        pytest.param(manifest(drilled=False), id="failed its drill"),
        pytest.param(replace(manifest(), version="3.5.16"), id="another version"),
    ],
)
def test_our_own_backup_is_tested_if_its_manifest_proves_too_little(trial: Trial, recorded: Manifest) -> None:
    with pytest.raises(Refused, match="the drill ran"):
        trial(Refused("the drill ran"), recorded, doubt="")


def test_backup_with_an_alarm_is_tested_again_so_that_the_plan_names_it(trial: Trial, tmp_path: Path) -> None:
    nospace_alarm = b"\x08\x01\x10\x01"  # protobuf: member 1, alarm type 1
    write_database(tmp_path / "x.db", {**VERSION_BUCKET, b"alarm": [(nospace_alarm, b"")]})
    with pytest.raises(Refused, match="the drill ran"):
        trial(Refused("the drill ran"), manifest(), doubt="")


def test_backup_that_we_cannot_parse_is_tested_again(trial: Trial, tmp_path: Path) -> None:
    (tmp_path / "x.db").write_bytes(b"no database")
    with pytest.raises(Refused, match="the drill ran"):
        trial(Refused("the drill ran"), manifest(), doubt="")


def test_hash_mismatch_is_tolerated_for_a_backup_of_another_release(trial: Trial) -> None:
    """The file's checksum has proved its bytes, so a later upgrade is no reason to refuse the last backup."""
    recorded = manifest()
    assert recorded.content
    older = replace(recorded, version="3.5.16", content=replace(recorded.content, hash=1))
    assert trial(recorded, recorded=older)
    with pytest.raises(Refused):
        trial(recorded, replace(older, content=replace(recorded.content, hash=1, keys=57)))


@pytest.mark.parametrize(
    "problem", [Refused("there is no etcd 3.6.14 to restore it with"), NoRoom("no room")]
)
def test_impossible_trial_is_an_error_only_if_running_members_would_stop(
    trial: Trial, problem: Problem
) -> None:
    with pytest.raises(type(problem)):
        trial(problem)
    assert trial(problem, dry_run=True) is None
    assert trial(problem, running=False) is None


def test_trial_that_could_not_run_is_not_reported_as_done(trial: Trial, events: list[Event]) -> None:
    trial(NoRoom("no room"), running=False)
    assert events[-1] == StepFailed("laptop", "test restore, before anything is changed", "no room")
