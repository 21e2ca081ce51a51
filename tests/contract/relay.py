"""A TCP proxy that resets connections, corrupts a byte or shuts down after a given number of bytes."""

import socket
import struct
import threading
from contextlib import suppress
from dataclasses import dataclass, field

RESET = struct.pack("ii", 1, 0)
"""The SO_LINGER value that turns a close into a reset."""


@dataclass
class Relay:
    """Forwards connections to a port of `host`. It counts the bytes sent there, or on request those received."""

    target: int
    resets_at: list[int] = field(default_factory=list)
    """The byte counts at which all connections are reset."""
    dies_at: int | None = None
    """The byte count at which all connections are reset, and new ones are refused."""
    corrupts_at: int | None = None
    """The position of the byte that is corrupted."""
    counts_received: bool = False
    host: str = "127.0.0.1"
    count: int = 0
    _open: list[socket.socket] = field(default_factory=list)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def __post_init__(self) -> None:
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def die(self) -> None:
        """Reset every connection, and refuse new ones."""
        with suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        self._reset()

    def _accept(self) -> None:
        while True:
            try:
                near, _ = self._listener.accept()
            except OSError:
                return
            far = socket.create_connection((self.host, self.target))
            with self._lock:
                self._open += [near, far]
            for source, sink, counted in (
                (near, far, not self.counts_received),
                (far, near, self.counts_received),
            ):
                threading.Thread(target=self._pump, args=(source, sink, counted), daemon=True).start()

    def _pump(self, source: socket.socket, sink: socket.socket, counted: bool) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                sink.sendall(self._count_and_disturb(data) if counted else data)
        for end in (source, sink):
            with suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def _count_and_disturb(self, data: bytes) -> bytes:
        with self._lock:
            before = self.count
            self.count = self.count + len(data)
            cut = bool(self.resets_at) and self.count >= self.resets_at[0]
            if cut:
                self.resets_at.pop(0)
        if self.dies_at is not None and self.count >= self.dies_at:
            self.die()
        elif cut:
            self._reset()
        if self.corrupts_at is not None and before <= self.corrupts_at < self.count:
            at = self.corrupts_at - before
            return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]
        return data

    def _reset(self) -> None:
        with self._lock:
            ends = self._open
            self._open = []
        for end in ends:
            with suppress(OSError):
                end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
                end.shutdown(socket.SHUT_RDWR)
