"""Saving an edited inventory keeps the file's mode, owner and encoding, and overwrites nobody's change.

With `trial=True`, a function of `editing` only checks that the edit would work.
"""

import errno
import os
from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import editing, reader
from etcdctl_remote.desired.inventory.model import ClusterSpec, Version
from etcdctl_remote.errors import Failed
from tests.unit.desired.inventory.inventory_texts import addresses


def test_edit_that_changes_nothing_does_not_rewrite_the_file(write_inventory: Callable[[str], Path]) -> None:
    path = write_inventory("nodes:\n  n1: 10.0.0.1\n  n2: {address: 10.0.0.2}\n")
    inode = path.stat().st_ino
    assert not editing.set_version(path, Version(3, 6, 14))
    assert not editing.drop_node(path, "n9")
    assert not editing.set_address(path, "n1", "10.0.0.1")
    assert path.stat().st_ino == inode  # a rewrite would replace the file


def test_mode_owner_and_link_stay(write_inventory: Callable[[str], Path], tmp_path: Path) -> None:
    path = write_inventory("nodes:\n  n1: 10.0.0.1\n  n2: 10.0.0.2\n")
    path.chmod(0o640)
    owner = (1234, 1234) if os.geteuid() == 0 else (path.stat().st_uid, path.stat().st_gid)
    os.chown(path, *owner)
    link = tmp_path / "link.yaml"
    link.symlink_to("inventory.yaml")
    assert editing.drop_node(link, "n1")
    assert link.is_symlink()
    stat = path.stat()
    assert (stat.st_mode & 0o777, stat.st_uid, stat.st_gid) == (0o640, *owner)
    assert "n1" not in path.read_text()


def test_edit_succeeds_when_the_owner_cannot_be_preserved(
    write_inventory: Callable[[str], Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Only root can change a file's owner, but anybody who can write to the folder may replace the file."""
    path = write_inventory("nodes:\n  n1: 10.0.0.1\n  n2: 10.0.0.2\n")
    path.chmod(0o640)

    def denied(*_: int) -> None:
        raise PermissionError(errno.EPERM, "Operation not permitted")

    monkeypatch.setattr(os, "fchown", denied)
    assert editing.drop_node(path, "n1")
    assert path.stat().st_mode & 0o777 == 0o640
    assert "n1" not in path.read_text()


def test_a_trial_fails_in_a_folder_that_cannot_be_written_to(
    write_inventory: Callable[[str], Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The new text is written beside the file, and then renamed."""
    path = write_inventory("nodes:\n  n1: 10.0.0.1\n  n2: 10.0.0.2\n")
    monkeypatch.setattr(os, "access", lambda path, mode: False)  # root may write everywhere
    with pytest.raises(Failed, match="is not writable"):
        editing.drop_node(path, "n1", trial=True)


def test_concurrent_change_to_the_file_is_not_overwritten(
    write_inventory: Callable[[str], Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    path = write_inventory("nodes:\n  n1: 10.0.0.1\n  n2: 10.0.0.2\n")
    parse = reader.parse

    def saved_meanwhile(text: str, where: Path) -> ClusterSpec:
        cluster = parse(text, where)
        if "n1" not in text:  # the editor is checking its new text
            path.write_text("# mine\n" + text)
        return cluster

    monkeypatch.setattr(reader, "parse", saved_meanwhile)
    with pytest.raises(Failed, match="another process is changing the file"):
        editing.drop_node(path, "n1")
    assert path.read_text().startswith("# mine")


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize(
    ("byte_order_mark", "encoding"),
    [
        (b"\xff\xfe", "utf-16-le"),  # Out-File of Windows PowerShell
        (b"\xfe\xff", "utf-16-be"),
        (b"\xef\xbb\xbf", "utf-8"),
    ],
)
def test_a_file_stays_in_its_encoding(
    byte_order_mark: bytes, encoding: str, newline: str, tmp_path: Path
) -> None:
    path = tmp_path / "inventory.yaml"
    text = 'cluster: demo\nversion: "3.6.14" # für alle\nnodes:\n  n1: 10.0.0.1\n  n2: 10.0.0.2 # Keller\n'
    path.write_bytes(byte_order_mark + text.replace("\n", newline).encode(encoding))
    assert addresses(reader.load(path)) == {"n1": "10.0.0.1", "n2": "10.0.0.2"}

    assert editing.set_address(path, "n2", "10.0.0.9")
    assert editing.drop_node(path, "n1")
    assert editing.set_version(path, Version(3, 7, 1))

    expected = 'cluster: demo\nversion: "3.7.1" # für alle\nnodes:\n  n2: 10.0.0.9 # Keller\n'
    assert path.read_bytes() == byte_order_mark + expected.replace("\n", newline).encode(encoding)
