"""What `backup` says: no more than was seen."""

from __future__ import annotations

from dataclasses import replace

import pytest

from etcdctl_remote.console.backup_results import saved
from etcdctl_remote.operations.backups.save import Saved
from tests.unit.backups.manifests import manifest


@pytest.mark.parametrize(
    ("ok", "why", "proof"),
    [
        (True, "", "test restore passed on this computer in 1.5 s, and the data matches n1"),
        (True, "HashKV was not compared", "test restore passed on this computer in 1.5 s"),
        (False, "n1 has 57 keys", "TEST RESTORE FAILED: n1 has 57 keys"),
    ],
)
def test_summary_states_the_result_of_the_test_restore(ok: bool, why: str, proof: str) -> None:
    """Restored and compared; only restored, and why; something else."""
    found = manifest()
    lines = saved(
        Saved(replace(found, drills=(replace(found.drills[0], ok=ok, said=why),)), ("/backups",))
    ).splitlines()
    assert lines[0].endswith(f"from n1; {proof}")
    assert why in "\n".join(lines)
    assert lines[-1] == "stored in /backups"


def test_summary_states_that_no_test_restore_ran() -> None:
    """Which is said."""
    assert "no test restore has shown that it can be restored" in saved(Saved(manifest(drilled=None), ()))


def test_summary_ends_with_not_stored_when_every_store_failed() -> None:
    """A snapshot that was good, and is gone: the last line is not one of success."""
    assert saved(Saved(manifest(), (), ("no room",))).splitlines()[-1].startswith("not stored")
