"""Whether a port accepts a certificate: it may answer, refuse, or stay silent.

`probe` connects with a client certificate and sends a request. Its `accepted` is True, False, or None if the result is
inconclusive. The port is a thread with real TLS, and a `Behave` function says what it does after the handshake.
"""

import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest

from etcdctl_remote.etcd.api.stream import Stream
from etcdctl_remote.features.certificates import acceptance
from etcdctl_remote.features.certificates.acceptance import Acceptance, Protocol, probe
from etcdctl_remote.observed.certificates.tls import contexts
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.remote.tunnels import SshTunnel
from tests.unit.engine.preflight.host_facts import certificates
from tests.waiting import PATIENCE

STORED = certificates()
SERVE = contexts(STORED, ["n1"])["n1"].serve
# The first frame that an HTTP/2 server sends.
SETTINGS = b"\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00\x05\x00\x00\x40\x00"

Behave = Callable[[Stream], None]


@pytest.fixture(autouse=True)
def long_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine a good answer may take long."""
    monkeypatch.setattr(acceptance, "DIAL_SECONDS", PATIENCE)


class Port:
    """A host with one port, which calls `behave` after the handshake. Without `behave`, the port is closed."""

    name = "n1"

    def __init__(self, behave: Behave | None, kind: str = "client") -> None:
        self.behave = behave
        self.kind = kind
        self.done = threading.Event()

    def dial(self, address: str, port: int, timeout: float) -> Any:
        if self.behave is None:
            raise ConnectionRefusedError(111, "Connection refused")
        ours, theirs = (SshTunnel(end) for end in socket.socketpair())
        threading.Thread(target=self._serve, args=(theirs,), daemon=True).start()
        return ours

    def _serve(self, tunnel: SshTunnel) -> None:
        assert self.behave
        with suppress(OSError, EOFError):
            stream = Stream(tunnel, SERVE[self.kind], None, PATIENCE)
            stream.handshake()
            self.behave(stream)
        tunnel.close()


def probe_port(behave: Behave | None, protocol: Protocol = "http/1.1", kind: str = "client") -> Acceptance:
    """Probe with n1's client certificate. `kind` selects the server's certificate and CA: client or peer."""
    host: Any = Port(behave, kind)
    return probe(host, "10.0.0.1", 2379, STORED.credential("n1", Kind.CLIENT), protocol)


def answers_with(data: bytes) -> Behave:
    def behave(stream: Stream) -> None:
        stream.receive()
        stream.send(data)

    return behave


def closes(stream: Stream) -> None:
    """Close the connection, as etcd does for a revoked certificate."""


@pytest.mark.parametrize(("protocol", "answer"), [("http/1.1", b"HTTP/1.1 200 OK\r\n\r\n"), ("h2", SETTINGS)])
def test_any_http_or_grpc_answer_counts_as_accepted(protocol: Protocol, answer: bytes) -> None:
    assert probe_port(answers_with(answer), protocol).accepted is True


@pytest.mark.parametrize("protocol", ["http/1.1", "h2"])
def test_a_close_after_the_handshake_is_a_refusal(protocol: Protocol) -> None:
    """etcd checks the revocation list only after the handshake."""
    assert probe_port(closes, protocol).accepted is False


def test_an_alert_is_a_refusal() -> None:
    """The peer port does not trust the client CA, so it sends a TLS alert before it could answer."""
    assert probe_port(answers_with(b"HTTP/1.1 200 OK\r\n\r\n"), kind="peer").accepted is False


def test_silence_or_a_foreign_protocol_is_inconclusive(monkeypatch: pytest.MonkeyPatch) -> None:
    """A busy member must not be mistaken for one that refuses the certificate."""
    finished = threading.Event()

    def silent(stream: Stream) -> None:
        finished.wait(PATIENCE)

    with monkeypatch.context() as patch:
        patch.setattr(acceptance, "DIAL_SECONDS", 0.2)
        assert probe_port(silent) == Acceptance(accepted=None, detail="it did not respond in time")
    finished.set()
    assert probe_port(answers_with(b"SSH-2.0-x\r\n")).accepted is None
    assert probe_port(behave=None) == Acceptance(accepted=None, detail="cannot connect: Connection refused")


def test_close_before_the_handshake_is_inconclusive() -> None:
    """Something else may listen there."""

    class ClosesAtOnce(Port):
        def _serve(self, tunnel: SshTunnel) -> None:
            tunnel.close()

    host: Any = ClosesAtOnce(closes)
    own = STORED.credential("n1", Kind.CLIENT)
    assert probe(host, "10.0.0.1", 2379, own, "h2").accepted is None
