"""The lab's tasks create an inventory that works at once, list the labs, and leave nothing behind.

`owners.me()` is `PID:START TIME` of this process; its PID makes a lab's name unique. The fixture `lab_pool` removes the
labs that killed runs have left.
"""

import os
import subprocess
from pathlib import Path

import pytest

from etcdctl_remote.features.lab import nodes
from tests.cluster.drive import PROGRAM, ROOT
from tests.lab import owners

pytestmark = pytest.mark.cluster


def run(folder: Path, *words: str) -> str:
    """Run one task in a folder; it has to succeed."""
    path = os.pathsep.join(filter(None, [str(ROOT), os.environ.get("PYTHONPATH", "")]))
    environ = {**os.environ, "PYTHONPATH": path}
    done = subprocess.run(
        [*PROGRAM, *words], cwd=folder, env=environ, capture_output=True, text=True, timeout=200, check=False
    )
    assert done.returncode == 0, done
    return done.stdout


def test_lab_tasks_create_list_and_remove_a_usable_lab(tmp_path: Path, lab_pool: object) -> None:
    name = f"tasks-{owners.me().partition(':')[0]}"
    inventory = str(tmp_path / ".lab" / name / "inventory.yaml")
    try:
        assert f"`deploy -i {inventory}`" in run(tmp_path, "lab.up", "--nodes", "1", "--name", name)
        (node,) = nodes.find(name, tmp_path / ".lab").nodes  # type: ignore[union-attr]
        listed = [line for line in run(tmp_path, "lab.list").splitlines() if name in line]
        assert len(listed) == 1
        assert node.address in listed[0]
        run(tmp_path, "deploy", "-y", "-i", inventory)
        assert f"https://{node.address}:2379" in run(tmp_path, "health", "-i", inventory)
        run(tmp_path, "lab.down", "--name", name)
        assert name not in run(tmp_path, "lab.list")
        assert not Path(inventory).exists()
    finally:
        nodes.down(name, state=tmp_path / ".lab")


def test_a_lab_belongs_to_its_folder(tmp_path: Path, lab_pool: object) -> None:
    """Two checkouts each have a lab of the same name. Neither sees, reuses or removes the other's."""
    name = f"both-{owners.me().partition(':')[0]}"
    ours = tmp_path / "ours"
    theirs = tmp_path / "theirs"
    try:
        for folder in (ours, theirs):
            folder.mkdir()
            run(folder, "lab.up", "--nodes", "1", "--name", name)
        (node,) = nodes.find(name, theirs / ".lab").nodes  # type: ignore[union-attr]
        assert [line for line in run(ours, "lab.list").splitlines() if node.address in line] == []
        for _ in range(2):  # the second run finds no lab, and takes no other
            run(ours, "lab.down", "--name", name)
            assert nodes.find(name, ours / ".lab") is None
        assert node.address in run(theirs, "lab.list")
        assert node.handle().status == "running"
        assert (theirs / ".lab" / name / "inventory.yaml").is_file()
    finally:
        for folder in (ours, theirs):
            nodes.down(name, state=folder / ".lab")
