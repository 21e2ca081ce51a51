"""A snapshot is checked while it arrives, and its size is limited."""

import hashlib
import shutil
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from etcdctl_remote.errors import Failed
from etcdctl_remote.plan.steps import snapshot
from etcdctl_remote.plan.steps.snapshot import TrailerCheck
from etcdctl_remote.remote import compression
from etcdctl_remote.remote.host import Command

BODY = bytes(range(256)) * 4
SNAPSHOT = BODY + hashlib.sha256(BODY).digest()  # a snapshot ends with the SHA-256 of its content


@dataclass
class StreamingHost:
    """A host whose every command prints `pieces` and exits with `code`. Unless that is 0, it also prints etcdctl's error."""

    pieces: list[bytes]
    code: int = 0
    name: str = "n1"

    def stream(self, command: Any, stdin: Any, out: Any, err: Any) -> int:
        for piece in self.pieces:
            out(piece)
        if self.code:
            err(b'{"level":"warn","error":"context deadline exceeded"}\nError: context deadline exceeded\n')
        return self.code


def receive(host: Any, into: Path, size: int | None = None) -> None:
    snapshot.receive_snapshot(host, Command("", about="take"), into, lambda size: None, size)


@pytest.mark.parametrize("size", [1, 31, 32, 33, 100, 5000])
def test_a_snapshot_is_verified_in_pieces_of_any_size(tmp_path: Path, size: int) -> None:
    into = tmp_path / "a.db"
    receive(StreamingHost([SNAPSHOT[at : at + size] for at in range(0, len(SNAPSHOT), size)]), into)
    assert into.read_bytes() == SNAPSHOT
    assert into.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    "content", [SNAPSHOT[:-1], SNAPSHOT[1:], b"", BODY, SNAPSHOT[:-1] + b"\0", b"x" + SNAPSHOT]
)
def test_a_damaged_snapshot_fails(tmp_path: Path, content: bytes) -> None:
    with pytest.raises(Failed, match="bytes received"):
        receive(StreamingHost([content]), tmp_path / "a.db")


@dataclass
class EndlessHost(StreamingHost):
    """A host that sends endless output. `sent` counts how much was read."""

    sent: int = 0

    def stream(self, command: Any, stdin: Any, out: Any, err: Any) -> int:
        # The step first asks the host about compression. Only that command ends.
        while command.about != compression.PROBE_ABOUT:
            out(bytes(1 << 20))
            self.sent += 1 << 20
        return 0


def test_endless_snapshot_download_stops_at_a_size_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(snapshot, "GROWTH", 5 << 20)
    host: Any = EndlessHost([])
    with pytest.raises(Failed, match=r"^n1: take: the download exceeded its limit of 25 MiB"):
        receive(host, tmp_path / "a.db", size=10 << 20)
    assert host.sent == 25 << 20  # twice the database's size, plus GROWTH

    # If the database's size is unknown or huge, the free space is the limit.
    monkeypatch.setattr(shutil, "disk_usage", lambda place: SimpleNamespace(free=20 << 20))
    for db_size in (None, 1 << 40):
        host = EndlessHost([])
        with pytest.raises(Failed, match="the download exceeded its limit of 19 MiB") as caught:
            receive(host, tmp_path / f"{db_size}.db", db_size)
        assert f"free some space in {tmp_path}" in caught.value.hint
        assert host.sent == 19 << 20  # 5 % of the free space stays free


def test_failed_snapshot_reports_etcds_error(tmp_path: Path) -> None:
    with pytest.raises(Failed, match="n1: take: context deadline exceeded"):
        receive(StreamingHost([], code=5), tmp_path / "a.db")


def test_trailer_check_of_empty_input_is_not_valid() -> None:
    """The trailer is the SHA-256 at the end of a snapshot."""
    assert not TrailerCheck().sound
