"""`init` never overwrites a file, and reports an unsuitable folder without a traceback."""

import errno
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.init import SshFlags
from etcdctl_remote.errors import UsageError
from etcdctl_remote.features.deploy import init as operation
from tests import exit_codes
from tests.unit.program import run

FLAGS = ("--cluster", "demo", "--node", "n1=10.0.0.11")


def init_at(path: Path) -> None:
    operation.init(str(path), cluster="demo", nodes=["n1=10.0.0.11"], version="", login=SshFlags())


def test_init_does_not_overwrite_an_existing_file(tmp_path: Path) -> None:
    path = tmp_path / "inventory.yaml"
    init_at(path)
    path.write_text("mine")
    with pytest.raises(UsageError, match="already exists"):
        init_at(path)
    assert path.read_text() == "mine"


def test_an_inventory_that_would_be_refused_is_not_written(tmp_path: Path) -> None:
    """A loopback address is refused only if there are several nodes. A leftover file would block the corrected command."""
    process = run(
        "init", "--cluster", "demo", "--node", "n1=127.0.0.1", "--node", "n2=127.0.0.2", folder=tmp_path
    )
    assert (process.returncode, list(tmp_path.iterdir())) == (exit_codes.USAGE, [])
    assert "--node n2=127.0.0.2: 127.0.0.2 is a loopback address" in process.stderr
    assert run("init", *FLAGS, folder=tmp_path).returncode == 0


def test_inventory_with_too_many_nodes_is_not_written(tmp_path: Path) -> None:
    """The limit on the number of nodes is in the schema, not in the checks of the flags."""
    nodes = [f"n{number}=10.0.0.{number}" for number in range(1, 52)]
    with pytest.raises(UsageError, match="expected at most 50") as caught:
        operation.init(
            str(tmp_path / "inventory.yaml"), cluster="demo", nodes=nodes, version="", login=SshFlags()
        )
    assert caught.value.hint == "nothing was written: correct the flags, and run the task again"
    assert list(tmp_path.iterdir()) == []


def test_a_full_disk_leaves_no_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The next `init` would mistake a leftover file for an existing inventory."""

    def fail_with_full_disk(*args, **kwargs):
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(Path, "write_text", fail_with_full_disk)
    with pytest.raises(UsageError, match="No space left on device"):
        init_at(tmp_path / "inventory.yaml")
    assert list(tmp_path.iterdir()) == []


def test_missing_folder_is_a_usage_error(tmp_path: Path) -> None:
    process = run("init", "-i", "sub dir/b.yaml", *FLAGS, folder=tmp_path)
    assert (process.returncode, process.stdout) == (exit_codes.USAGE, "")
    assert process.stderr.splitlines() == [
        "error: sub dir/b.yaml cannot be written: No such file or directory",
        "  → choose another path with --inventory, in a folder that exists and is writable",
    ]
    assert list(tmp_path.iterdir()) == []


def test_unwritable_folder_is_a_usage_error() -> None:
    """Not even root can create a file in sysfs."""
    with pytest.raises(UsageError, match=r"/sys/b\.yaml cannot be written: ") as caught:
        init_at(Path("/sys/b.yaml"))
    assert (
        caught.value.hint == "choose another path with --inventory, in a folder that exists and is writable"
    )
