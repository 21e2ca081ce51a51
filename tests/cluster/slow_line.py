"""A slow line between this computer and all nodes: relays on loopback that delay and share one bandwidth."""

import queue
import socket
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field

from etcdctl_remote.features.lab.model import Lab, LabNode

from . import drive

PACKET = 1400
BURST = 0.004
"""The relay forwards this many seconds of traffic at once. With single packets, it would slow a fast line down."""


@dataclass
class Direction:
    """One direction of the line, for all hosts together."""

    bits: float
    """The bandwidth, in bits a second."""
    counted: Counter[str] = field(default_factory=Counter)
    """Bytes of each node, SSH's own included."""
    _free_at: float = 0.0
    _lock: threading.Lock = field(default_factory=threading.Lock)

    @property
    def piece(self) -> int:
        return max(PACKET, int(self.bits / 8 * BURST))

    def sent(self, node: str, size: int) -> float:
        """Return when the last of these bytes is on the line."""
        with self._lock:
            self.counted[node] += size
            self._free_at = max(self._free_at, time.monotonic()) + 8 * size / self.bits
            return self._free_at


@dataclass
class Chain:
    """The longest chain of requests in which each was sent only after the previous answer had arrived."""

    round_trips: int = 0


@dataclass
class Line:
    """A slow line: its round-trip time in seconds, and its two directions."""

    round_trip: float
    up: Direction
    down: Direction
    ports: dict[str, int] = field(default_factory=dict)
    """Where each node's sshd is reached on loopback."""
    chain: Chain = field(default_factory=Chain)

    def clear(self) -> None:
        """Count from zero. Connections that are still closing keep the old chain."""
        self.up.counted.clear()
        self.down.counted.clear()
        self.chain = Chain()

    def serve(self, listener: socket.socket, node: LabNode) -> None:
        """Carry each connection to the node's sshd, until the listener is shut down."""
        with suppress(OSError):
            while True:
                near = listener.accept()[0]
                _background(self._carry, near, node)

    def _carry(self, near: socket.socket, node: LabNode) -> None:
        chain = self.chain
        last_request = 0

        def at_node(number: int) -> None:
            nonlocal last_request
            last_request = number

        def here(number: int) -> None:
            chain.round_trips = max(chain.round_trips, number)

        with near, socket.create_connection((node.address, 22)) as far:
            for end in (near, far):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            up = _background(self._one_way, near, far, self.up, node, lambda: chain.round_trips + 1, at_node)
            self._one_way(far, near, self.down, node, lambda: last_request, here)
            up.join()

    def _one_way(
        self, source, sink, direction: Direction, node: LabNode, round_trip_number, on_arrival
    ) -> None:
        """Relay one direction of a connection. Each piece carries the number of its round trip."""
        under_way: queue.Queue[tuple[float, bytes, int]] = queue.Queue()
        delivering = _background(_deliver, under_way, sink, on_arrival)
        with suppress(OSError):
            while data := source.recv(direction.piece):
                arrival = direction.sent(node.name, len(data)) + self.round_trip / 2
                under_way.put((arrival, data, round_trip_number()))
        under_way.put((0.0, b"", 0))  # no data marks the end
        delivering.join()


def _deliver(under_way: queue.Queue[tuple[float, bytes, int]], sink: socket.socket, on_arrival) -> None:
    with suppress(OSError):
        while True:
            arrival, data, round_trip_number = under_way.get()
            if not data:
                break
            time.sleep(max(0.0, arrival - time.monotonic()))
            on_arrival(round_trip_number)
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)


def _background(work, *arguments) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


@contextmanager
def slow_line(lab: Lab, round_trip: float = 0.15, down: float = 2e6, up: float = 1e9) -> Iterator[Line]:
    """Route the inventory's SSH connections through one slow line. `down` and `up` are in bits a second."""
    line = Line(round_trip, Direction(up), Direction(down))
    with ExitStack() as stack:
        for path in (lab.inventory, lab.known_hosts):
            stack.callback(path.write_bytes, path.read_bytes())
        host_keys = [entry.split(" ", 1) for entry in lab.known_hosts.read_text("ascii").splitlines()]
        for node in lab.nodes:
            listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            stack.callback(listener.shutdown, socket.SHUT_RDWR)
            port = line.ports[node.name] = listener.getsockname()[1]
            _background(line.serve, listener, node)
            drive.edit_node(
                lab, node.name, f"{{address: {node.address}, host: 127.0.0.1, ssh: {{port: {port}}}}}"
            )
            with lab.known_hosts.open("a", encoding="ascii") as file:
                file.writelines(
                    f"[127.0.0.1]:{port} {key}\n"
                    for names, key in host_keys
                    if node.address in names.split(",")
                )
        yield line
