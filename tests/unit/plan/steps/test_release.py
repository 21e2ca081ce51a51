"""The steps of an upgrade that stop no member: the snapshot, the v2 check and the downgrade, on fake hosts or locally.

A `LocalHost` really runs the scripts, on this computer. In the fake programs, `for last; do :; done` puts the last
argument into `$last`: the file to which `etcdctl snapshot save` writes. `Layout.OWN` is our folder on a host.
"""

from __future__ import annotations

import hashlib
import os
import shutil
from dataclasses import dataclass, field
from pathlib import Path
from threading import Timer
from types import SimpleNamespace
from typing import Any

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.local import durable
from etcdctl_remote.plan.steps import snapshot
from etcdctl_remote.plan.steps.release import (
    AwaitSnapshot,
    CancelDowngrade,
    CheckV2Store,
    EnableDowngrade,
    SaveSnapshot,
)
from etcdctl_remote.plan.steps.snapshot import TrailerCheck, main_error_line
from etcdctl_remote.remote import compression
from etcdctl_remote.remote.host import Command
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost, command_result
from tests.unit.plan.steps.stub_hosts import ignore_progress

pytestmark = runs()

BODY = bytes(range(256)) * 4
SNAPSHOT = BODY + hashlib.sha256(BODY).digest()  # a snapshot ends with the SHA-256 of its content


@dataclass
class StreamingHost:
    """A host whose every command prints `pieces` and exits with `code`. Unless that is 0, it also prints etcdctl's error."""

    pieces: list[bytes]
    code: int = 0
    name: str = "n1"
    asked: list[Any] = field(default_factory=list)

    def stream(self, command: Any, stdin: Any, out: Any, err: Any) -> int:
        self.asked.append(command)
        for piece in self.pieces:
            out(piece)
        if self.code:
            err(b'{"level":"warn","error":"context deadline exceeded"}\nError: context deadline exceeded\n')
        return self.code


@dataclass
class BreakingHost(StreamingHost):
    """A host whose stream ends with an exception."""

    end: BaseException = field(default_factory=KeyboardInterrupt)

    def stream(self, command: Any, stdin: Any, out: Any, err: Any) -> int:
        super().stream(command, stdin, out, err)
        raise self.end


def save(host: Any, into: Path, keep: int = 5) -> None:
    SaveSnapshot("n1", ("etcdctl",), into, keep).run(host, ignore_progress)


@pytest.mark.parametrize("size", [1, 31, 32, 33, 100, 5000])
def test_a_snapshot_is_verified_in_pieces_of_any_size(tmp_path: Path, size: int) -> None:
    into = tmp_path / "snapshots" / "a.db"
    save(StreamingHost([SNAPSHOT[at : at + size] for at in range(0, len(SNAPSHOT), size)]), into)
    assert into.read_bytes() == SNAPSHOT
    assert into.stat().st_mode & 0o777 == 0o600
    assert into.parent.stat().st_mode & 0o777 == 0o700
    assert (into.parent / ".gitignore").read_text() == "*\n"


@pytest.mark.parametrize(
    "content", [SNAPSHOT[:-1], SNAPSHOT[1:], b"", BODY, SNAPSHOT[:-1] + b"\0", b"x" + SNAPSHOT]
)
def test_damaged_snapshot_fails_and_leaves_no_file(tmp_path: Path, content: bytes) -> None:
    into = tmp_path / "a.db"
    with pytest.raises(Failed, match="bytes received"):
        save(StreamingHost([content]), into)
    assert not list(tmp_path.glob("a.db*"))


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
    step = SaveSnapshot("n1", ("etcdctl",), tmp_path / "a.db", size=10 << 20)
    with pytest.raises(
        Failed, match=r"^n1: save .*: the download exceeded its limit of 25 MiB; nothing was stopped"
    ):
        step.run(host, ignore_progress)
    assert host.sent == 25 << 20  # twice the database's size, plus GROWTH
    assert not list(tmp_path.glob("a.db*"))

    # If the database's size is unknown or huge, the free space is the limit.
    monkeypatch.setattr(shutil, "disk_usage", lambda place: SimpleNamespace(free=20 << 20))
    for db_size in (None, 1 << 40):
        host = EndlessHost([])
        with pytest.raises(Failed, match="the download exceeded its limit of 19 MiB") as caught:
            snapshot.receive_snapshot(
                host, Command("", about="take"), tmp_path / f"{db_size}.db", lambda size: None, db_size
            )
        assert f"free some space in {tmp_path}" in caught.value.hint
        assert host.sent == 19 << 20  # 5 % of the free space stays free


def test_failed_snapshot_reports_etcds_error(tmp_path: Path) -> None:
    with pytest.raises(
        Failed, match=r"n1: save a snapshot to .*: context deadline exceeded .*; nothing was stopped"
    ):
        save(StreamingHost([], code=5), tmp_path / "a.db")


@runs("releases/save_checked")
def test_snapshot_fails_if_the_host_lacks_disk_space(tmp_path: Path) -> None:
    """The member's own data may be on the file system that holds the snapshot. With enough space, the snapshot succeeds."""
    etcdctl = tmp_path / "etcdctl"
    sound_snapshot = tmp_path / "sound"
    sound_snapshot.write_bytes(SNAPSHOT)
    etcdctl.write_text(f'#!/bin/sh\nfor last; do :; done\ncp {sound_snapshot} "$last"\n')
    etcdctl.chmod(0o755)
    own = str(tmp_path / "own")
    host: Any = LocalHost("n1", rename=lambda arg: own if arg == Layout.OWN else arg)

    full = SaveSnapshot("n1", (str(etcdctl),), tmp_path / "a.db", size=10**15)
    # The step demands a fifth more than the database's size.
    with pytest.raises(Failed, match=rf"{own} has \d+ bytes free, and 1200000000000000 are needed"):
        full.run(host, ignore_progress)

    SaveSnapshot("n1", (str(etcdctl),), tmp_path / "a.db", size=len(SNAPSHOT)).run(host, ignore_progress)
    assert (tmp_path / "a.db").read_bytes() == SNAPSHOT
    assert list(Path(own).iterdir()) == []


@pytest.mark.parametrize("tool", ["etcdutl", "etcdctl"])
def test_unreadable_snapshot_is_not_downloaded(tmp_path: Path, tool: str) -> None:
    # `tool` is the program that checks the snapshot: etcdutl, or etcdctl where there is none, as in 3.4.
    failing_status = 'case "$*" in "snapshot status "*) echo "Error: invalid database" >&2; exit 1 ;; esac\n'
    saving = "echo saved; for last; do :; done; echo >$last\n"
    for name in {"etcdctl", tool}:
        script = tmp_path / name
        script.write_text("#!/bin/sh\n" + (failing_status if name == tool else "") + saving)
        script.chmod(0o755)
    step = SaveSnapshot("n1", (str(tmp_path / "etcdctl"),), tmp_path / "a.db")
    host: Any = LocalHost("n1", rename=lambda arg: str(tmp_path / "own") if arg == Layout.OWN else arg)
    with pytest.raises(
        Failed, match=r"the saved snapshot cannot be read: Error: invalid database .*; nothing was stopped"
    ):
        step.run(host, ignore_progress)
    assert not list(tmp_path.glob("a.db*"))


@pytest.mark.parametrize(
    ("end", "expected"), [(KeyboardInterrupt(), KeyboardInterrupt), (OSError(28, "No space left"), Failed)]
)
def test_interrupted_download_leaves_no_partial_file(
    tmp_path: Path, end: BaseException, expected: type[BaseException]
) -> None:
    # The partial file of an earlier, killed run is removed too. A file of the operator stays.
    killed = tmp_path / "a-etcd-3.5.33.db.part"
    mine = tmp_path / "mine.part"
    killed.write_bytes(BODY)
    mine.write_bytes(BODY)
    with pytest.raises(expected):
        save(BreakingHost([BODY], end=end), tmp_path / "b-etcd-3.5.33.db")
    assert {path.name for path in tmp_path.iterdir()} == {".gitignore", "mine.part"}


def test_only_the_newest_snapshots_of_each_release_are_kept(tmp_path: Path) -> None:
    (tmp_path / "mine.db").write_text("mine")
    for name in "abcd":
        save(StreamingHost([SNAPSHOT]), tmp_path / f"{name}-etcd-3.5.33.db", keep=2)
    save(StreamingHost([SNAPSHOT]), tmp_path / "e-etcd-3.6.14.db", keep=1)
    kept = {path.name.partition("-")[0] for path in tmp_path.iterdir()}
    assert kept == {"c", "d", "e", "mine.db", ".gitignore"}


def test_a_snapshot_is_on_the_disk_before_an_older_one_is_deleted(tmp_path, monkeypatch):
    old = tmp_path / "a-etcd-3.5.33.db"
    new = tmp_path / "b-etcd-3.5.33.db"
    save(StreamingHost([SNAPSHOT]), old)
    os.utime(old, (0, 0))
    synced = []

    def sync(descriptor):
        """Record which file or folder is synced, and whether each snapshot exists at that time."""
        synced.append((os.fstat(descriptor).st_ino, old.exists(), new.exists()))

    monkeypatch.setattr(durable, "sync", sync)
    save(StreamingHost([SNAPSHOT]), new, keep=1)
    # First the new file is synced before it has its name, then the folder. The old snapshot exists both times.
    assert synced == [(new.stat().st_ino, True, False), (tmp_path.stat().st_ino, True, True)]
    assert not old.exists()


def test_unwritable_snapshot_folder_is_reported_as_a_failure(tmp_path: Path) -> None:
    (tmp_path / "snapshots").write_text("a file")
    with pytest.raises(Failed, match="nothing was stopped"):
        save(StreamingHost([SNAPSHOT]), tmp_path / "snapshots" / "a.db")


def test_trailer_check_of_empty_input_is_not_valid() -> None:
    """The trailer is the SHA-256 at the end of a snapshot."""
    assert not TrailerCheck().sound


def test_v2_data_is_refused() -> None:
    step = CheckV2Store("n1", "etcd", "/opt/etcd/v3.5.33/etcdutl", "/var/lib/etcd", "/wal/wal")
    host = CannedHost(
        "n1",
        {"check for v2": command_result(stderr="Error: detected custom v2 content in WAL records\n", exit=1)},
    )
    with pytest.raises(
        Refused, match=r"n1: etcd 3\.6 would not start .*: detected custom v2 content in WAL records"
    ):
        step.run(host, ignore_progress)  # type: ignore[arg-type]
    assert host.asked[0].args[-1] == "--wal-dir=/wal/wal"


def test_a_program_without_the_v2_check_is_not_taken_for_v2_data():
    # This etcdutl does not know the check. The step must not fail.
    step = CheckV2Store("n1", "etcd", "/opt/etcd/v3.5.33/etcdutl", "/var/lib/etcd")
    host = CannedHost(
        "n1", {"check for v2": command_result(stderr="Error: unknown flag: --data-dir\n", exit=1)}
    )
    step.run(host, ignore_progress)
    assert [command.args[2:4] for command in host.asked] == [("check", "v2store")]


def fake_etcdctl(folder: Path, status: str) -> tuple[str, ...]:
    """Create a fake etcdctl that logs its arguments, and answers `endpoint status` with `status`. Return its command."""
    program = folder / "etcdctl"
    program.write_text(
        f"#!/bin/sh\necho \"$*\" >>{folder}/asked\ncase $* in *status*) echo '{status}' ;; esac\n"
    )
    program.chmod(0o755)
    return (str(program), "--endpoints=x")


DOWNGRADING = '[{"Status":{"downgradeInfo":{"enabled":true,"targetVersion":"3.6.0"}}}]'


def logged_calls(folder: Path) -> list[str]:
    return [line.removeprefix("--endpoints=x ") for line in (folder / "asked").read_text().splitlines()]


@pytest.mark.parametrize(
    ("status", "calls"),
    [
        (DOWNGRADING, ["endpoint status -w json"]),
        ('[{"Status":{}}]', ["endpoint status -w json", "downgrade validate 3.6", "downgrade enable 3.6"]),
    ],
)
@runs("releases/enable_downgrade")
def test_a_downgrade_is_enabled_once(tmp_path: Path, status: str, calls: list[str]) -> None:
    EnableDowngrade("n1", "3.6", fake_etcdctl(tmp_path, status)).run(LocalHost("n1"), ignore_progress)  # type: ignore[arg-type]
    assert logged_calls(tmp_path) == calls


@pytest.mark.parametrize(("status", "count"), [(DOWNGRADING, 2), ('[{"Status":{}}]', 1)])
@runs("releases/cancel_downgrade")
def test_a_downgrade_is_cancelled_if_there_is_one(tmp_path: Path, status: str, count: int) -> None:
    CancelDowngrade("n1", fake_etcdctl(tmp_path, status)).run(LocalHost("n1"), ignore_progress)  # type: ignore[arg-type]
    assert len(logged_calls(tmp_path)) == count  # the status, and perhaps the cancellation


@runs("releases/await_snapshot")
def test_a_snapshot_beyond_an_index_is_awaited(tmp_path: Path) -> None:
    place = tmp_path / "member" / "snap"
    place.mkdir(parents=True)
    # A name is TERM-INDEX.snap, in hexadecimal.
    (place / "0000000000000009-00000000000000fe.snap").touch()
    next_snapshot = place / "0000000000000009-00000000000000ff.snap"
    later = Timer(0.3, next_snapshot.touch)
    later.start()
    AwaitSnapshot("n1", str(tmp_path), beyond=0xFE).run(LocalHost("n1"), ignore_progress)  # type: ignore[arg-type]
    assert next_snapshot.exists()


def test_most_relevant_line_of_etcd_output_is_picked() -> None:
    assert (
        main_error_line('{"level":"info"}\n{"level":"warn","error":"unknown cipher"}\n') == "unknown cipher"
    )
    no_route = '{"level":"info","msg":"failed to detect default host","error":"could not find default route"}'
    assert main_error_line(f'{no_route}\n{{"level":"fatal","error":"unknown cipher"}}\n') == "unknown cipher"
    assert main_error_line("bad value\nUsage:\n") == "bad value"
    assert main_error_line("") == "no message"
