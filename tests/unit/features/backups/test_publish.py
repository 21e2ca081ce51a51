"""A snapshot is encrypted during its drill.

The *drill* is the test restore. Both need room on this computer's disk; `ROOM` is what the drill needs besides the
database.
"""

import hashlib
import os
from dataclasses import replace

import pyrage
import pytest

from etcdctl_remote.features.backups import publish
from etcdctl_remote.features.backups.publish import SnapshotFile
from tests.simulation.fake_hosts import fake_session
from tests.unit.features.backups.stored.manifests import manifest

IDENTITY = pyrage.x25519.Identity.generate()


@pytest.fixture
def snapshot(tmp_path):
    session = fake_session()
    settings = replace(session.cluster.backup, encrypt=(str(IDENTITY.to_public()),))
    path = tmp_path / "run" / manifest().name
    path.parent.mkdir()
    path.write_bytes(b"snapshot")
    return SnapshotFile(replace(session, cluster=replace(session.cluster, backup=settings)), path)


@pytest.mark.parametrize(
    ("room_for_drill", "files_after_drill"),
    [pytest.param(0, 2, id="enough room"), pytest.param(1 << 60, 1, id="a small disk")],
)
def test_encryption_waits_for_the_drill_only_on_a_small_disk(
    snapshot, monkeypatch, room_for_drill, files_after_drill
):
    monkeypatch.setattr(publish, "ROOM", room_for_drill)
    with snapshot.encrypting():
        pass  # the drill would run here
    assert len(list(snapshot.path.parent.iterdir())) == files_after_drill  # 2 if it is encrypted already

    # Either way, the stores get the encrypted file.
    stored = snapshot.prepare_for_stores(manifest())
    sealed = snapshot.path.with_name(stored.name).read_bytes()
    assert stored.stored_sha256 == hashlib.sha256(sealed).hexdigest()
    assert pyrage.decrypt(sealed, [IDENTITY]) == b"snapshot"


def test_an_interrupted_drill_ends_the_encryption(snapshot):
    os.truncate(snapshot.path, 1 << 30)  # so large that the encryption is still running
    with pytest.raises(KeyboardInterrupt), snapshot.encrypting():
        raise KeyboardInterrupt
    assert list(snapshot.path.parent.iterdir()) == [snapshot.path]
