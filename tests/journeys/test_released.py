"""An operator deployed with a released version, and continues with this checkout.

The fixture `former` installs the released version that the test's parameter names. Only the latest runs on nodes here.
`tests/matrix/deploy/test_released.py` has every version, with its backups.
`test_released_unfinished.py` beside it has the other changes that can be left unfinished.
"""

import json
from pathlib import Path

import pytest

from tests import released
from tests.cluster import compatibility, drive, folders

pytestmark = pytest.mark.cluster

*_, LATEST = released.COMMITS


@pytest.mark.preinstalled
@pytest.mark.parametrize("former", [LATEST], indirect=True)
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


@pytest.mark.preinstalled
@pytest.mark.parametrize("former", [LATEST], indirect=True)
def test_restore_and_replacement_that_the_released_commit_left_unfinished_are_finished(lab3, former):
    program = compatibility.program(former)
    confirm = ("--confirm", lab3.name)
    drive.must(lab3, "deploy", "-y", program=program)
    drive.put(lab3.nodes[0], "precious", "kept")
    backup = drive.must(lab3, "backup", "--no-drill", "-o", "json", program=program).json()
    assert backup["format"] == 4  # without a test restore, the manifest has a key count, which needs format 4
    listed = compatibility.listed_backups(lab3)[backup["name"]]
    assert (listed["keys"], listed["doubt"]) == (1, None)  # this checkout reads and trusts it
    drive.put(lab3.nodes[0], "precious", "later")

    # The released version is killed in a restore, and this checkout finishes it.
    restore = ("restore", "--from", backup["name"], *confirm)
    compatibility.kill_after(lab3, former, compatibility.MOVED_ASIDE, *restore)
    assert "restore-unfinished" in compatibility.advice_codes(lab3)
    drive.must(lab3, *restore)

    # The same for the replacement of a member.
    replacement = ("replace-node", "--name", "n3", *confirm)
    compatibility.kill_after(lab3, former, compatibility.STARTED, *replacement)
    compatibility.await_learner(lab3, "n3")
    members = compatibility.member_ids(lab3)
    assert "member-change-unfinished" in compatibility.advice_codes(lab3)
    drive.must(lab3, *replacement)
    assert compatibility.member_ids(lab3) == members  # the learner was kept, and not added again
    compatibility.assert_finished(lab3, "kept")
