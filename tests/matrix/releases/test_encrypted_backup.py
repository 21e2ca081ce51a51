"""With `backup.encrypt`, no plain copy of the data stays on this computer: not after an upgrade, and not after SIGHUP."""

import shutil
import signal

import pyrage
import pytest

from tests import exit_codes
from tests.cluster import drive, invariants, secrets

pytestmark = pytest.mark.cluster

OLD = "3.5.37"
NEW = "3.6.18"


@pytest.mark.timeout(900)
def test_an_upgrade_leaves_only_an_encrypted_backup_which_outlasts_pruning(lab_factory, tmp_path):
    lab = lab_factory(1, version=OLD)
    (node,) = lab.nodes
    confirm = ("--confirm", lab.name)
    identity = pyrage.x25519.Identity.generate()
    (tmp_path / "age.key").write_text(str(identity))
    share = lab.state / "share"
    keep = "{last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0}"
    encryption = f"encrypt: [{identity.to_public()}], identity: {tmp_path}/age.key"
    drive.deploy(lab)
    drive.edit(lab, backup=f"{{to: [share/etcd], keep: {keep}, {encryption}}}")
    drive.put(node, "password", secrets.STORED_VALUE)

    drive.ends(lab, exit_codes.REFUSED, "upgrade", "--to", NEW, *confirm, naming=["--allow no-backup"])
    assert invariants.running_releases(lab) == {node.name: OLD}

    share.mkdir()
    drive.must(lab, "backup", "--with-pki")
    drive.must(lab, "upgrade", "--to", NEW, *confirm)
    _, of_old_version = sorted(share.glob("etcd/*.db.age"))
    assert of_old_version.with_suffix(".pki.age").exists()
    assert secrets.plain_copies(lab) == []
    drive.must(lab, "backup", "--with-pki")
    drive.must(lab, "backup.prune", "-y")
    assert of_old_version.exists()

    # The search finds a plain snapshot. One of an earlier release still restores by its path.
    plain = lab.state / f"snapshots/{lab.name}/20270101T000000Z-etcd-{OLD}.db"
    plain.parent.mkdir(parents=True)
    plain.write_bytes(pyrage.decrypt(of_old_version.read_bytes(), [identity]))
    assert secrets.plain_copies(lab) == [plain]
    drive.put(node, "password", "newer")
    drive.must(lab, "restore", "--from", str(plain), *confirm, "--allow", "unverified-backup")
    assert drive.get(node, "password") == secrets.STORED_VALUE
    shutil.rmtree(lab.state / "snapshots")


def test_sighup_during_the_drill_empties_the_spool(lab_factory, tmp_path):
    lab = lab_factory(1)
    drive.deploy(lab)
    spool = tmp_path / "etcdctl-remote/spool"
    process = drive.start(lab, "backup", env={"XDG_CACHE_HOME": str(tmp_path)})
    drive.await_event(lab, process, "step", "test restore", runs=1)
    drive.suspend(process)
    assert list(spool.rglob("*.db"))
    process.send_signal(signal.SIGHUP)
    process.send_signal(signal.SIGCONT)
    assert drive.finish(process).code == exit_codes.INTERRUPTED
    assert [path for path in spool.rglob("*") if path.is_file() and path.stat().st_size] == []
