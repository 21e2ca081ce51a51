"""Syncing on this computer. Linux has no F_FULLFSYNC, so these tests simulate how macOS answers it.

On macOS, `fsync` does not flush the disk's own cache, and the `fcntl` command F_FULLFSYNC does.
"""

import errno
import fcntl
import os
from contextlib import nullcontext

import pytest

from etcdctl_remote.local import durable

F_FULLFSYNC = 51
DESCRIPTOR = 7


@pytest.mark.parametrize(
    ("error_number", "calls"),
    [
        pytest.param(0, ["full"], id="a disk"),
        pytest.param(errno.ENOTSUP, ["full", "fsync"], id="a network share"),
        pytest.param(errno.EIO, ["full"], id="a failing disk"),
    ],
)
def test_sync_uses_f_fullfsync_on_macos_and_falls_back_to_fsync(error_number, calls, monkeypatch):
    """A file system without the call gets `fsync`; that fallback must not hide an error of the disk."""
    actual_calls = []

    def fake_fcntl(descriptor, command):
        assert (descriptor, command) == (DESCRIPTOR, F_FULLFSYNC)
        actual_calls.append("full")
        if error_number:
            raise OSError(error_number, os.strerror(error_number))

    monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", fake_fcntl)
    monkeypatch.setattr(os, "fsync", lambda descriptor: actual_calls.append("fsync"))
    expectation = pytest.raises(OSError, match="Input/output") if error_number == errno.EIO else nullcontext()
    with expectation:
        durable.sync(DESCRIPTOR)
    assert actual_calls == calls


def test_a_folder_that_cannot_be_synced_fails_only_a_lasting_write(tmp_path, monkeypatch):
    """A *lasting* write, the default, also syncs the file's folder, so that the rename survives a power cut."""

    def denied(folder):
        raise PermissionError

    monkeypatch.setattr(durable, "sync_folder", denied)
    with pytest.raises(PermissionError), durable.atomic(tmp_path / "backup") as file:
        file.write(b"data")
    with durable.atomic(tmp_path / "metrics", lasting=False) as file:
        file.write(b"up 1")
    assert (tmp_path / "metrics").read_bytes() == b"up 1"
