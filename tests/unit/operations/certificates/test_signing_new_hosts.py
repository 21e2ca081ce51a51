"""Hosts that are made anew get certificates that are really signed, and that this computer has."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.operations.recovery import recover, restore, undo
from etcdctl_remote.operations.rollout.desired_state import DesiredState
from etcdctl_remote.operations.rollout.plan_notes import SEALED
from tests.unit.operations.certificates.test_store import consent
from tests.unit.operations.recovery.test_restore import BACKUP
from tests.unit.operations.restoring import Archive
from tests.unit.operations.rotating import Town, spec, town
from tests.unit.operations.undoing import logs, plan_restore
from tests.unit.operations.world import run


def restoring(found: Town, folder: Path) -> None:
    restore.restore(found.session(), consent(found.shown, confirm="demo"), BACKUP)


def undoing(found: Town, folder: Path) -> None:
    undo.undo(found.session(), consent(found.shown, confirm="demo"), folder)


def recovering(found: Town, folder: Path) -> None:
    for name in ("n2", "n3"):
        found.world.stop(name)
        found.world.machines[name].log = None
    recover.recover(found.session(), consent(found.shown, confirm="demo"), folder)


@pytest.mark.parametrize("task", [restoring, undoing, recovering])
def test_a_leaf_that_is_due_and_a_key_that_is_sealed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, task: Callable[[Town, Path], None]
) -> None:
    """A name was added since: stand-ins on all hosts would be the end of the quorum."""
    made = pyrage.x25519.Identity.generate()
    (tmp_path / "identity.txt").write_text(f"{made}\n")
    sealing = f"ca_key: {{protect: age, recipients: [{made.to_public()}], identity: {tmp_path}/identity.txt}}"
    found = town(tmp_path, pki=sealing)
    world = found.world = Archive(**vars(found.world), snapshots={BACKUP.path: ["first"]})
    for module in (restore, recover, undo):
        monkeypatch.setattr(module, "verify_members", lambda *given: None)
    for each in (recover, undo):
        monkeypatch.setattr(each, "read_logs", lambda session, now: logs(world, now))
    monkeypatch.setattr(restore, "trial_restore", lambda *given, **more: None)
    monkeypatch.setattr(recover, "refuse_full", lambda *given: None)
    want = DesiredState(found.cluster, found.session().prepare(), {})
    run(plan_restore(want, world.observe(), BACKUP), world)

    found.cluster = spec(tmp_path, pki=f"{sealing}, names: [db.example.org]")
    task(found, tmp_path)
    assert SEALED in found.shown[0].notes
    found.assert_whole()
