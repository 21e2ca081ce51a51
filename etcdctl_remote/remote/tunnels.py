"""TCP connections through an SSH connection: from the host outwards, and from the host to us."""

import queue
from dataclasses import dataclass
from typing import Protocol

from .connection import Link
from .exchange import hang_up
from .host import Tunnel


class TunnelChannel(Protocol):
    """What we use of a forwarded TCP connection."""

    def sendall(self, s: bytes) -> None: ...
    def recv(self, nbytes: int) -> bytes: ...
    def settimeout(self, timeout: float | None) -> None: ...
    def close(self) -> None: ...


@dataclass(frozen=True)
class SshTunnel:
    """A TCP connection made by the host, as bytes; see `Tunnel`."""

    channel: TunnelChannel
    host: str = ""

    def __str__(self) -> str:
        return self.host

    def send(self, data: bytes) -> None:
        self.channel.sendall(data)

    def recv(self, size: int) -> bytes:
        return self.channel.recv(size)

    def settimeout(self, seconds: float) -> None:
        self.channel.settimeout(seconds)

    def close(self) -> None:
        hang_up(self.channel)


class SshListener:
    """A port of the host whose connections come to us; see `Listener`."""

    def __init__(self, link: Link, address: str) -> None:
        self._link = link
        self._address = address
        self._arrived: queue.Queue[TunnelChannel] = queue.Queue()
        self.port = link.listen(address, self._arrived.put)  # each new connection goes into the queue

    def accept(self, timeout: float) -> Tunnel:
        try:
            return SshTunnel(self._arrived.get(timeout=timeout), self._link.host)
        except queue.Empty as empty:
            self._link.require_alive()  # a lost connection is the better explanation
            raise TimeoutError(
                f"{self._link.host}: no connection arrived on port {self.port} within {timeout:g} s"
            ) from empty

    def close(self) -> None:
        """Stop listening, and close the connections that were not accepted."""
        self._link.unlisten(self._address, self.port)
        while not self._arrived.empty():
            self._arrived.get_nowait().close()
