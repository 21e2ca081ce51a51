"""Restore an attached cluster, which another tool still manages.

`changed_after_backup` attaches the cluster, backs it up while the key `precious` is `kept`, and then sets it to `later`.
At the end of its block it asserts that the files of the other tool, the *owner*, are unchanged.
"""

import pytest

from tests.cluster.attached import changed_after_backup, run

pytestmark = pytest.mark.cluster


def test_a_restore_and_its_undo_leave_the_owners_files_as_they_were(lab3, tmp_path):
    with changed_after_backup(lab3, "kubespray", tmp_path) as etcdctl:
        run(lab3, f"restore --from latest --confirm {lab3.name}")
        assert etcdctl("get", "precious") == "kept"
        run(lab3, f"restore --undo --confirm {lab3.name}")
        assert etcdctl("get", "precious") == "later"
