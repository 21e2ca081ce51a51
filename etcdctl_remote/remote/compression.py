"""Send and receive snapshots, compressed where that is faster.

Data is compressed if the connection (the *line*) is slow and gzip shrinks a sample. Both ends recognise compressed data by
gzip's header, which no snapshot begins with. Callers see only the plain bytes.
"""

import io
import time
import zlib
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, BinaryIO

from .. import scripts
from ..errors import Failed
from ..values import untrusted
from .exchange import PIECE
from .host import Command, Host, Result

SMALL = 4 << 20
"""Bytes below which timing the line costs more than compression can save."""
FAST_LINE = 20e6
"""Bytes a second at which a line is about as fast as gzip. Nothing is compressed for a faster line."""
SAMPLE = 1 << 20
"""The most bytes with which the line is timed. A sample is at most a 64th of the snapshot."""
MAX_TIME_RATIO = 0.8
"""Compressing, and sending the result, may each take at most this share of the time to send the plain data."""
GZIP = 16 + zlib.MAX_WBITS  # zlib's `wbits` for the gzip format
FIRST_BYTE = b"\x1f"  # of gzip's header
PROBE_ABOUT = "time the line"

Take = Callable[[bytes], None]


def upload(host: Host, command: Command, path: Path, sent: Callable[[int], None] | None = None) -> Result:
    """Run a command with a file as its input, read by `gzip -cdf`, which passes plain data on. `sent` counts plain bytes."""
    with path.open("rb") as file:
        if not _is_upload_faster_compressed(host, file, path.stat().st_size):
            return host.run(command, file, sent=sent)
        return host.run(command, io.BufferedReader(_Compressed(file, sent)))


def download(
    host: Host, command: Command, size: int | None, out: Take, err: Take, stdin: BinaryIO | None = None
) -> None:
    """Stream about `size` bytes. On a slow line the script is told the speed, and decides whether to compress.

    The script must print through `lib/compressed.sh`. Raises `zlib.error` for damaged compressed data.
    """
    is_small = size is not None and size < SMALL
    speed = FAST_LINE if is_small else _measure_download_speed(host, _probe_size(size))
    if speed < FAST_LINE:
        command = command.after(scripts.load("transfer/slow_line"), f"{speed:.0f}")
        out = _Decompressor(out).take
    host.stream(command, stdin, out, err)


def _probe_size(size: int | None) -> int:
    return SAMPLE if size is None else min(SAMPLE, size // 64)


def _is_upload_faster_compressed(host: Host, file: BinaryIO, size: int) -> bool:
    """Try gzip on parts from all over the file. The line is timed only for data that shrinks."""
    if size < SMALL:
        return False
    sample = b""
    for part in range(16):
        file.seek(size // 16 * part)
        sample += file.read(_probe_size(size) // 16)
    file.seek(0)
    began = time.monotonic()
    if len(zlib.compress(sample, zlib.Z_BEST_SPEED)) > MAX_TIME_RATIO * len(sample):
        return False
    compressing_seconds = time.monotonic() - began
    probe = Command(
        scripts.load("transfer/probe_up"), about=PROBE_ABOUT, root=False, writes=False, timeout=600
    )
    microseconds = host.run(probe, bytes(len(sample)), check=False).text.strip()  # as the host timed it
    sending_seconds = (untrusted.seconds(microseconds) or 0.0) / 1e6  # `seconds` only parses the number
    is_line_slow = sending_seconds > len(sample) / FAST_LINE
    return is_line_slow and compressing_seconds <= MAX_TIME_RATIO * sending_seconds


def _measure_download_speed(host: Host, size: int) -> float:
    """Measure the bytes a second from a host. The first piece is not counted: its time includes the command's start."""
    arrivals: list[tuple[float, int]] = []
    probe = Command(
        scripts.load("transfer/probe_down"), (str(size),), about=PROBE_ABOUT, root=False, writes=False
    )

    def note_arrival(data: bytes) -> None:
        arrivals.append((time.monotonic(), len(data)))
        if sum(count for _, count in arrivals) > size:
            raise Failed(
                f"{host.name}: {PROBE_ABOUT}: the host sent more than was asked for", "check that host"
            )

    host.stream(probe, None, note_arrival, lambda stderr: None)
    if len(arrivals) < 2:  # too few pieces to time, so do not compress
        return FAST_LINE
    first_time, _ = arrivals[0]
    last_time, _ = arrivals[-1]
    received = sum(count for _, count in arrivals[1:])
    return received / max(last_time - first_time, 1e-9)


class _Compressed(io.RawIOBase):
    """A reader that compresses a file with gzip while it is read."""

    def __init__(self, file: BinaryIO, sent: Callable[[int], None] | None) -> None:
        self._file = file
        self._sent = sent
        self._waiting = bytearray()  # compressed, but not read yet
        self._ended = False
        self._gzip = zlib.compressobj(zlib.Z_BEST_SPEED, wbits=GZIP)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not (self._waiting or self._ended):
            piece = self._file.read(PIECE)
            self._ended = not piece
            self._waiting += self._gzip.compress(piece) if piece else self._gzip.flush()
            if self._sent and piece:
                self._sent(len(piece))
        count = min(len(buffer), len(self._waiting))
        buffer[:count] = self._waiting[:count]
        del self._waiting[:count]
        return count


@dataclass
class _Decompressor:
    """Passes a stream on, and decompresses it if it is gzip data. The pieces stay small, however far the data expands."""

    out: Take
    _first_byte: bytes = b""
    _gunzip: zlib._Decompress = field(default_factory=lambda: zlib.decompressobj(GZIP))

    def take(self, data: bytes) -> None:
        self._first_byte = self._first_byte or data[:1]
        if self._first_byte != FIRST_BYTE:
            self.out(data)
            return
        while piece := self._gunzip.decompress(data, PIECE):
            self.out(piece)
            data = self._gunzip.unconsumed_tail
        if self._gunzip.unused_data:
            raise zlib.error("data after the end")
