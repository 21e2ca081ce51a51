"""Restore an attached cluster, which another tool still manages."""

from __future__ import annotations

import pytest

from tests.cluster.attached import changed_after_backup, run

pytestmark = pytest.mark.cluster


def test_a_restore_and_its_undo_leave_the_owners_files_as_they_were(lab3, tmp_path):
    with changed_after_backup(lab3, "kubespray", tmp_path) as etcdctl:
        run(lab3, f"restore --from latest --confirm {lab3.name}")
        assert etcdctl("get", "precious") == "kept"
        run(lab3, f"restore --undo --confirm {lab3.name}")
        assert etcdctl("get", "precious") == "later"
