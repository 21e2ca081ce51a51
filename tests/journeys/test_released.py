"""An operator deployed with the last release, and continues with this checkout. `tests/matrix/released/` has more."""

import json
from pathlib import Path

import pytest

from tests import released
from tests.cluster import compatibility, drive, folders

pytestmark = pytest.mark.cluster


@pytest.mark.preinstalled
@pytest.mark.parametrize("former", [released.LAST], indirect=True)
def test_cluster_deployed_by_the_released_commit_needs_no_restart(
    lab_factory: drive.Factory, former: released.Installed, tmp_path: Path
) -> None:
    lab3 = lab_factory(version=compatibility.ETCD)
    compatibility.share_store(lab3, tmp_path)
    drive.must(lab3, "deploy", "-y", program=compatibility.program(former))
    drive.must(lab3, "backup", program=compatibility.program(former))
    last_change = compatibility.last_change(lab3, former)

    # A new laptop has to fetch the shared store, which has the key that signed the backup.
    # Its folder is a copy without the certificate store and the journal.
    laptop = folders.copy(lab3, tmp_path / "laptop", "certs", "*.jsonl")
    assert drive.document(laptop, "status")["last_change"] == last_change
    (manifest,) = laptop.state.glob("backups/**/*.db.json")
    assert json.loads(manifest.read_text())["format"] == 3  # the format of a backup with a test restore
    assert "cannot verify" not in drive.must(laptop, "backup.list", "--check").out

    compatibility.deploy_without_restart(lab3)
