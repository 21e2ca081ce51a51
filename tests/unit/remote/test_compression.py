"""Snapshots are compressed in transit only if that is faster, and arrive unchanged.

The *line* is the connection to a host. Before a snapshot of at least `compression.SMALL` bytes, a *probe* times the line
with a sample. The hosts here run the real scripts on this machine, and only pretend the speed.
"""

import gzip
import hashlib
import os
import zlib
from dataclasses import dataclass
from pathlib import Path

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.errors import Failed
from etcdctl_remote.plan.steps import snapshot
from etcdctl_remote.remote import compression
from etcdctl_remote.remote.exchange import PIECE
from etcdctl_remote.remote.host import Command
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost, command_result

SIZE = compression.SMALL + 12345
# SIZE bytes that compress well, and SIZE bytes that do not. The leading zero keeps both from looking like gzip.
DATA = {
    "text": b"\0" + b"".join(b"key %09d: value\n" % n for n in range(SIZE // 20))[: SIZE - 1],
    "random": b"\0" + os.urandom(SIZE - 1),
}
SLOW = 1e3
FAST = 1e9
"""Speeds in bytes a second. Even on a busy machine, gzip is faster than `SLOW`."""


@dataclass
class HostBehindLine(LocalHost):
    """This machine behind a line of a given speed."""

    speed: float = SLOW
    last_input: bytes = b""  # as it crossed the line
    last_output: bytes = b""

    def run(self, command, stdin=b"", *, check=True, sent=None):
        data = stdin if isinstance(stdin, bytes) else stdin.read()
        result = super().run(command, data, check=check, sent=sent)
        if command.script == scripts.load("transfer/probe_up"):
            assert int(result.text) >= 0
            # The probe answers with the microseconds that the upload took.
            return command_result(f"{len(data) / self.speed * 1e6:.0f}\n")
        self.last_input = data
        self.last_output = result.stdout
        return result


def discard(data: bytes) -> None:
    pass


def download_file(host, path: Path, size: int | None, monkeypatch) -> bytes:
    monkeypatch.setattr(compression, "_measure_download_speed", lambda host, size: host.speed)
    pieces: list[bytes] = []
    compression.download(
        host,
        Command(scripts.load("lib/compressed") + 'compressed <"$1"', (str(path),)),
        size,
        pieces.append,
        discard,
    )
    return b"".join(pieces)


# The kind of data, the speed of the line, and whether the data is compressed.
CASES = [("text", SLOW, True), ("text", FAST, False), ("random", SLOW, False)]


@runs()
@pytest.mark.parametrize(("kind", "speed", "compressed"), CASES)
def test_upload_is_compressed_only_if_that_is_faster(tmp_path, kind, speed, compressed) -> None:
    (tmp_path / "db").write_bytes(DATA[kind])
    host = HostBehindLine("n1", speed=speed)
    sent = []
    # `gzip -cdf` unpacks compressed input, and passes plain input on.
    assert compression.upload(host, Command("gzip -cdf"), tmp_path / "db", sent.append).stdout == DATA[kind]
    if compressed:
        assert len(host.last_input) < SIZE / 3
    else:
        assert host.last_input == DATA[kind]
    assert sum(sent) == SIZE
    assert len(host.asked) == (1 if kind == "random" else 2)  # the line is timed only for data that shrinks


@runs()
@pytest.mark.parametrize(("kind", "speed", "compressed"), CASES)
def test_download_is_compressed_only_if_that_is_faster(
    tmp_path, monkeypatch, kind, speed, compressed
) -> None:
    (tmp_path / "db").write_bytes(DATA[kind])
    host = HostBehindLine("n1", speed=speed)
    assert download_file(host, tmp_path / "db", SIZE, monkeypatch) == DATA[kind]
    if compressed:
        assert len(host.last_output) < SIZE / 3
    else:
        assert host.last_output == DATA[kind]


@runs()
def test_a_host_whose_gzip_is_slower_than_the_line_sends_plain_data(tmp_path, monkeypatch) -> None:
    (tmp_path / "db").write_bytes(DATA["text"])
    (tmp_path / "gzip").write_text('#!/bin/sh\nsleep 0.2; exec /bin/gzip "$@"\n')
    (tmp_path / "gzip").chmod(0o755)
    host = HostBehindLine("n1", path=f"{tmp_path}:{LocalHost.path}", speed=10e6)
    assert download_file(host, tmp_path / "db", SIZE, monkeypatch) == host.last_output == DATA["text"]


@runs()
@pytest.mark.parametrize("content", [b"", b"\0" * 1000])
def test_output_that_is_shorter_than_the_sample_arrives(tmp_path, monkeypatch, content) -> None:
    (tmp_path / "db").write_bytes(content)
    assert download_file(HostBehindLine("n1"), tmp_path / "db", None, monkeypatch) == content


@runs("transfer/probe_up", "transfer/probe_down")
def test_the_line_is_timed_with_a_small_part_and_only_for_a_large_snapshot(tmp_path) -> None:
    host = LocalHost("n1")
    path = tmp_path / "db"
    for size, probes in ((compression.SMALL - 1, 0), (SIZE, 2)):
        host.asked.clear()
        path.write_bytes(DATA["text"][:size])
        compression.upload(host, Command("cat"), path)
        compression.download(host, Command("true"), size, out=discard, err=discard)
        timed = [command for command in host.asked if command.about == "time the line"]
        assert [(command.root, command.writes) for command in timed] == [(False, False)] * probes
    assert timed[1].args == (str(SIZE // 64),)  # the sample is a 64th of the snapshot


def test_a_host_that_answers_the_probe_without_end_is_stopped() -> None:
    # The host gives this answer to the command `time the line`.
    host = CannedHost("n1", {"time": command_result("0" * (compression.SAMPLE + 1))})
    with pytest.raises(Failed, match=r"^n1: time the line: the host sent more than was asked for"):
        compression.download(host, Command("", about="save"), size=None, out=discard, err=discard)


def host_that_sends(data: bytes, monkeypatch) -> CannedHost:
    monkeypatch.setattr(compression, "_measure_download_speed", lambda host, size: SLOW)
    host = CannedHost("n1")
    monkeypatch.setattr(host, "stream", lambda command, stdin, out, err: out(data))
    return host


def test_data_that_expands_a_thousandfold_is_passed_on_in_small_pieces(monkeypatch) -> None:
    sizes: list[int] = []
    host = host_that_sends(gzip.compress(bytes(32 << 20)), monkeypatch)
    compression.download(host, Command(""), size=None, out=lambda data: sizes.append(len(data)), err=discard)
    assert (sum(sizes), max(sizes)) == (32 << 20, PIECE)


def test_data_after_the_end_is_not_kept(monkeypatch) -> None:
    with pytest.raises(zlib.error):
        compression.download(
            host_that_sends(gzip.compress(b"a") + b"more", monkeypatch),
            Command(""),
            size=None,
            out=discard,
            err=discard,
        )


@pytest.mark.parametrize(
    "damage",
    [lambda data: data[:-9000], lambda data: data[:9000] + bytes(50) + data[9050:]],
    ids=["truncated", "overwritten"],
)
def test_a_compressed_snapshot_has_the_plain_checksum_and_damage_is_refused(
    tmp_path, monkeypatch, damage
) -> None:
    pages = DATA["text"][: 1 << 20]
    # A snapshot ends with the SHA-256 of its pages.
    whole = pages + hashlib.sha256(pages).digest()
    packed = gzip.compress(whole)
    save = Command("", about="save")
    sums = snapshot.receive_snapshot(
        host_that_sends(packed, monkeypatch), save, tmp_path / "sound", lambda size: None
    )
    assert (tmp_path / "sound").read_bytes() == whole
    assert sums == snapshot.Sums(len(whole), hashlib.sha256(whole).hexdigest())
    with pytest.raises(snapshot.Incomplete, match="incomplete or damaged"):
        snapshot.receive_snapshot(
            host_that_sends(damage(packed), monkeypatch), save, tmp_path / "damaged", lambda size: None
        )


@runs("transfer/slow_line")
def test_the_speed_of_the_line_is_passed_on_without_its_argument() -> None:
    host = LocalHost("n1")
    set_speed = scripts.load("transfer/slow_line")
    assert host.run(Command(set_speed, ("7",))).exit == 0

    # `after` puts `set_speed` before the command. It exports the speed, and leaves the command its own $1.
    show = Command("""sh -c 'echo "$LINE_SPEED $1"' sh "$1" """, ("own",))
    assert host.run(show.after(set_speed, "7")).text == "7 own\n"
