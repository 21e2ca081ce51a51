"""A phone's line between this computer and all nodes: relays on loopback that delay and share one bandwidth."""

from __future__ import annotations

import queue
import socket
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field

from etcdctl_remote.lab.model import Lab, LabNode

from . import drive

PACKET = 1400


@dataclass
class Line:
    """Seconds of a round trip, and bits a second towards this computer, for all hosts together."""

    round_trip: float
    bits: float
    received: Counter[str] = field(default_factory=Counter)
    """Bytes that came from each node, SSH's own included."""
    _free: float = 0.0
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def serve(self, listener: socket.socket, node: LabNode) -> None:
        """Carry each connection to the node's sshd, until the listener is shut down."""
        with suppress(OSError):
            while True:
                near = listener.accept()[0]
                _background(self._carry, near, node)

    def _carry(self, near: socket.socket, node: LabNode) -> None:
        with near, socket.create_connection((node.address, 22)) as far:
            for end in (near, far):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            up = _background(self._one_way, near, far, "")
            self._one_way(far, near, node.name)
            up.join()

    def _one_way(self, source: socket.socket, sink: socket.socket, sender: str) -> None:
        under_way: queue.Queue[tuple[float, bytes]] = queue.Queue()
        delivering = _background(_deliver, under_way, sink)
        with suppress(OSError):
            while data := source.recv(PACKET):
                under_way.put((self._sent(sender, len(data)) + self.round_trip / 2, data))
        under_way.put((0.0, b""))
        delivering.join()

    def _sent(self, sender: str, size: int) -> float:
        """Return when the last of these bytes is on the line. Only those from a node have to queue."""
        if not sender:
            return time.monotonic()
        with self._lock:
            self.received[sender] += size
            self._free = max(self._free, time.monotonic()) + 8 * size / self.bits
            return self._free


def _deliver(under_way: queue.Queue[tuple[float, bytes]], sink: socket.socket) -> None:
    with suppress(OSError):
        while (packet := under_way.get())[1]:
            time.sleep(max(0.0, packet[0] - time.monotonic()))
            sink.sendall(packet[1])
        sink.shutdown(socket.SHUT_WR)


def _background(work, *arguments) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


@contextmanager
def slow_line(lab: Lab, round_trip: float = 0.15, bits: float = 2e6) -> Iterator[Line]:
    """Have the inventory reach every node over one slow line."""
    line = Line(round_trip, bits)
    with ExitStack() as stack:
        for path in (lab.inventory, lab.known_hosts):
            stack.callback(path.write_bytes, path.read_bytes())
        known = [each.split(" ", 1) for each in lab.known_hosts.read_text("ascii").splitlines()]
        for node in lab.nodes:
            listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            stack.callback(listener.shutdown, socket.SHUT_RDWR)
            port = listener.getsockname()[1]
            _background(line.serve, listener, node)
            drive.edit_node(
                lab, node.name, f"{{address: {node.address}, host: 127.0.0.1, ssh: {{port: {port}}}}}"
            )
            with lab.known_hosts.open("a", encoding="ascii") as file:
                file.writelines(
                    f"[127.0.0.1]:{port} {key}\n" for names, key in known if node.address in names.split(",")
                )
        yield line
