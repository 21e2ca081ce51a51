"""What the journey of the released versions leaves out, for each of them."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests import released
from tests.cluster import compatibility, drive

pytestmark = pytest.mark.cluster


@pytest.mark.parametrize("former", released.COMMITS, indirect=True)
def test_json_exit_codes_and_backups_of_a_released_version_still_work(
    lab_factory: drive.Factory, former: released.Installed, tmp_path: Path
) -> None:
    """Here the released version also installs etcd itself."""
    lab3 = lab_factory(version=compatibility.ETCD)
    drive.must(lab3, "deploy", "-y", program=compatibility.program(former))
    drive.put(lab3.nodes[0], "before", "kept")
    drive.must(lab3, "backup", program=compatibility.program(former))
    documents = compatibility.documents(lab3, former)

    compatibility.deploy_without_restart(lab3, former, tmp_path)
    compatibility.assert_fields_remain(lab3, documents)
    compatibility.assert_same_ends(lab3, former)

    drive.put(lab3.nodes[0], "before", "overwritten")
    drive.must(lab3, "restore", "--from", "latest", "--confirm", lab3.name)
    assert {drive.get(node, "before") for node in lab3.nodes} == {"kept"}
    drive.assert_converged(lab3)
