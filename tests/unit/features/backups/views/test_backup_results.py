"""The output of `backup` claims no more than was checked.

`manifest()` describes a backup from n1 with one passed test restore (a drill) of 1.5 s. A `SavedBackup` takes the
manifest, the locations that have stored it, and the problems.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.backups.publish import SavedBackup
from etcdctl_remote.features.backups.stored.agreement import Agreement, Confirmation
from etcdctl_remote.features.backups.views.backup_results import saved_text
from tests.unit.features.backups.stored.manifests import manifest


@pytest.mark.parametrize(
    # Whether the drill passed, its remark, and the end of the summary's first line.
    ("ok", "why", "proof"),
    [
        (True, "", "test restore passed on this computer in 1.5 s"),
        (True, "HashKV was not compared", "test restore passed on this computer in 1.5 s"),
        (False, "n1 has 57 keys", "TEST RESTORE FAILED: n1 has 57 keys"),
    ],
)
def test_summary_states_the_result_of_the_test_restore(ok: bool, why: str, proof: str) -> None:
    backup = manifest()
    drill = replace(backup.drills[0], ok=ok, said=why)
    lines = saved_text(SavedBackup(replace(backup, drills=(drill,)), ("/backups",))).splitlines()
    assert lines[0].endswith(f"from n1; {proof}")
    assert why in "\n".join(lines)
    assert lines[-1] == "stored in /backups"


@pytest.mark.parametrize(
    ("verdict", "line"),
    [
        ("confirmed", "the data matches n1, n2"),
        ("not-compared", "it was not compared with a majority of the members (a reason)"),
        ("disputed", "it is disputed, and does not count"),
        ("unconfirmed", "it is unconfirmed, and does not count"),
    ],
)
def test_summary_states_which_members_agreed(verdict, line):
    # The agreement is the result of comparing the members' data. A backup that does not count is never the `latest`.
    backup = replace(manifest(), agreement=Agreement(Confirmation(verdict), ("n1", "n2"), why="a reason"))
    assert line in saved_text(SavedBackup(backup, ())).splitlines()


def test_summary_states_that_no_test_restore_ran() -> None:
    assert "no test restore has shown that it can be restored" in saved_text(
        SavedBackup(manifest(drilled=None), ())
    )


def test_summary_ends_with_not_stored_when_every_store_failed() -> None:
    assert saved_text(SavedBackup(manifest(), (), ("no room",))).splitlines()[-1].startswith("not stored")
