"""A path that cannot be seen is not taken for a missing one."""

import errno
import os
import re
from dataclasses import replace
from pathlib import Path

import pytest
from invoke.exceptions import Exit

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.salvage.files import find_member_files
from etcdctl_remote.features.backups.save import refuse_locked_out
from etcdctl_remote.local import disk, presence
from etcdctl_remote.tasks.runner.flags import report_problems
from tests import exit_codes
from tests.unit.syntax import package_sources

QUESTIONS = (presence.exists, presence.is_file, presence.is_dir, presence.is_symlink)


@pytest.fixture
def break_disk(monkeypatch):
    """Return a function after which `stat` fails for one path, as on a failing disk."""
    real_stat = os.stat

    def break_at(broken: Path) -> None:
        def stat(path, **options):
            if str(path) == str(broken):
                raise OSError(errno.EIO, os.strerror(errno.EIO), str(path))
            return real_stat(path, **options)

        monkeypatch.setattr(os, "stat", stat)

    return break_at


def test_answers_are_those_of_pathlib_where_all_can_be_seen(tmp_path):
    (tmp_path / "file").touch()
    for link, target in (("link", "file"), ("dangling", "missing"), ("loop", "loop")):
        (tmp_path / link).symlink_to(target)
    for name in (".", "file", "link", "dangling", "loop", "missing", "file/below", "x" * 300, "a\0b"):
        path = tmp_path / name
        expected = [path.exists(), path.is_file(), path.is_dir(), path.is_symlink()]
        assert [ask(path) for ask in QUESTIONS] == expected, name


@pytest.mark.parametrize("pattern", ["*", "*/*.key", "a/ca.key", "[0-9]*/*", "file/*", "missing/*"])
def test_matches_are_those_of_pathlib_where_all_can_be_seen(tmp_path, pattern):
    for name in ("a/ca.key", "a/ca.key.age", "1/.hidden.key", "file"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    assert presence.matching(tmp_path, pattern) == sorted(tmp_path.glob(pattern))


def test_a_backup_folder_that_cannot_be_seen_is_not_empty(tmp_path, break_disk):
    break_disk(tmp_path / "backups")
    with pytest.raises(Failed, match="cannot be listed: Input/output error"):
        Folder(tmp_path / "backups").sizes()


@pytest.mark.parametrize("broken", ["member/wal", "member/wal/0000000000000000-0000000000000000.wal"])
def test_a_salvage_does_not_pass_over_a_log_that_cannot_be_seen(tmp_path, break_disk, broken):
    for name in ("member/snap/db", "member/wal/0000000000000000-0000000000000000.wal"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_bytes(b"data")
    break_disk(tmp_path / broken)
    with pytest.raises(Refused, match="cannot be read: Input/output error"):
        find_member_files(tmp_path)


def test_a_key_that_cannot_be_seen_does_not_count_as_deleted(tmp_path, break_disk):
    break_disk(tmp_path / "ca.key")
    with pytest.raises(OSError, match="Input/output error"):
        disk.delete_key(tmp_path / "ca.key")


def test_a_backup_goes_on_if_its_identity_cannot_be_seen(tmp_path, break_disk):
    """As for a cron user, with the identity in an administrator's home."""
    text = "cluster: demo\nversion: 3.6.18\nnodes: {n1: 10.0.0.1}\n"
    cluster = reader.parse(text, tmp_path / "inventory.yaml")
    identity = tmp_path / "identity"
    identity.write_text("no identity")
    cluster = replace(cluster, backup=replace(cluster.backup, encrypt=("age1",), identity=identity))
    with pytest.raises(UsageError):
        refuse_locked_out(cluster)
    break_disk(identity)
    refuse_locked_out(cluster)


def test_a_path_that_cannot_be_seen_is_no_bug(tmp_path, break_disk, capsys):
    break_disk(tmp_path / "x.db")
    with pytest.raises(Exit) as caught, report_problems("text"):
        presence.exists(tmp_path / "x.db")
    assert caught.value.code == exit_codes.FAILED
    assert capsys.readouterr().err.startswith(f"error: {tmp_path}/x.db: Input/output error\n")


def test_the_package_does_not_ask_pathlib():
    """The loader of scripts may: it lies below `local/`, and looks only at the package's own files."""
    question = re.compile(
        r"\.(exists|is_file|is_dir|is_symlink)\(\)|Path\.(exists|is_file|is_dir|is_symlink)\b"
    )
    asking = [path for path, source in package_sources().items() if question.search(source)]
    assert asking == ["scripts/__init__.py"]
