"""Rebuilt hosts get certificates that are really signed, and that are in this computer's store.

The CA key is sealed (stored encrypted), so a plan is made with placeholder certificates. A task that rebuilds the cluster
must replace them by signed ones before it writes to the hosts.
"""

from collections.abc import Callable
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.plan_notes import ENCRYPTED_KEY_NOTE
from etcdctl_remote.features.patroni import old_keys
from etcdctl_remote.features.recovery import from_survivor, recover, restore, undo
from tests.simulation.cluster import run
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, new_deployment, parse_inventory
from tests.simulation.parts.snapshots import Snapshots
from tests.unit.features.recovery.restore_plans import BACKUP, plan_restore, survivor_logs


def run_restore(deployment: Deployment, folder: Path) -> None:
    restore.restore(
        deployment.session(), unattended_consent(deployment.shown, confirm="demo"), BACKUP, folder
    )


def run_undo(deployment: Deployment, folder: Path) -> None:
    undo.undo(deployment.session(), unattended_consent(deployment.shown, confirm="demo"), folder)


def run_recover(deployment: Deployment, folder: Path) -> None:
    """Let n2 and n3 lose their data, and recover the cluster from n1."""
    for name in ("n2", "n3"):
        deployment.world.stop(name)
        deployment.world.machines[name].log = None
    recover.recover(deployment.session(), unattended_consent(deployment.shown, confirm="demo"), folder)


@pytest.mark.parametrize("task", [run_restore, run_undo, run_recover])
def test_sealed_key_signs_due_leaves_for_rebuilt_hosts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, task: Callable[[Deployment, Path], None]
) -> None:
    """A name was added since the deploy. Placeholder certificates on all hosts would cost the quorum."""
    monkeypatch.chdir(tmp_path)
    BACKUP.path.touch()
    age_key = pyrage.x25519.Identity.generate()
    (tmp_path / "identity.txt").write_text(f"{age_key}\n")
    sealing = (
        f"ca_key: {{protect: age, recipients: [{age_key.to_public()}], identity: {tmp_path}/identity.txt}}"
    )
    deployment = new_deployment(tmp_path, pki=sealing)
    # The same cluster, in a simulation that knows snapshots. The backup holds the key `first`.
    world = deployment.world
    world.snapshots = Snapshots(world, {BACKUP.path: ["first"]})

    # Skip what needs a real etcd or real files.
    monkeypatch.setattr(restore.rebuild, "verify_members", lambda *args: None)
    for module in (from_survivor, recover, undo):
        monkeypatch.setattr(module, "read_logs", lambda session, state: survivor_logs(world, state))
    monkeypatch.setattr(old_keys, "read_from_host", lambda *args: old_keys.OldKeys(revision=2))
    monkeypatch.setattr(restore, "trial_restore", lambda *args, **kwargs: None)
    monkeypatch.setattr(restore.old_keys, "read_from_file", lambda path: restore.old_keys.OldKeys(revision=1))
    monkeypatch.setattr(from_survivor, "refuse_full", lambda *args: None)

    # An earlier restore, so that there is one to undo.
    desired = DesiredState(deployment.cluster, deployment.session().certs.prepare(), archives={})
    run(plan_restore(desired, world.observe(), BACKUP), world)

    # The new name needs new certificates.
    deployment.cluster = parse_inventory(tmp_path, pki=f"{sealing}, names: [db.example.org]")
    task(deployment, tmp_path)
    assert ENCRYPTED_KEY_NOTE in deployment.shown[0].note_texts
    deployment.assert_converged()
