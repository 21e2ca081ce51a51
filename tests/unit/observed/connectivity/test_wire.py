"""The certificates that members serve, tested with real TLS servers on this machine.

`OURS` is the cluster's set of certificates, and `OTHERS` a set for the same nodes from other CAs. The server is n1. A
request returns a `Served` and the response's text. `Served.accepted` means that the port gave an HTTP response, and
`Served.refused` that it rejected our certificate.
"""

import gzip
import socket
import ssl
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from etcdctl_remote.etcd.api.responses import LIMIT
from etcdctl_remote.etcd.api.stream import Stream
from etcdctl_remote.observed.certificates.tls import contexts
from etcdctl_remote.observed.connectivity import wire
from etcdctl_remote.observed.connectivity.wire import active_peers, probe_ports, request_port
from etcdctl_remote.observed.member.member_state import Served
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.remote.tunnels import SshTunnel
from tests.unit.engine.preflight.host_facts import cluster
from tests.unit.observed.certificates.tls_servers import (
    OTHERS,
    OURS,
    LoopbackHost,
    http_response,
    issue_generation,
    tls_server,
)
from tests.waiting import PATIENCE

METRICS = """\
# HELP etcd_network_active_peers The current number of active peer connections.
# TYPE etcd_network_active_peers gauge
etcd_network_active_peers{Local="8211f1d0f64f3269",Remote="91bc3c398fb3c146"} 1
etcd_network_active_peers{Local="8211f1d0f64f3269",Remote="fd422379fda50e48"} 0
# TYPE etcd_server_id gauge
etcd_server_id{server_id="8211f1d0f64f3269"} 1
"""


@pytest.fixture(autouse=True)
def long_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine a good answer may take long."""
    monkeypatch.setattr(wire, "DIAL_SECONDS", PATIENCE)


def request_version(
    context: ssl.SSLContext | None, answer: bytes | None, own: Credential | None = None
) -> tuple[Served, str]:
    """Ask a server that gives `answer`, or stays silent if that is None. Without a context, the server has no TLS.

    `own` is the certificate that we present; by default n2's client certificate.
    """
    with tls_server(context, answer) as port:
        return request_port(LoopbackHost(), "127.0.0.1", port, own or OURS.client("n2"), "/version")  # type: ignore[arg-type]


def server_context(
    generation: Generation = OURS, *, port: str = "client", version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3
) -> ssl.SSLContext:
    """Return n1's TLS context for one of its ports."""
    context = contexts(generation, ["n1"])["n1"].serve[port]
    context.maximum_version = version
    return context


VERSIONS = pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_3, ssl.TLSVersion.TLSv1_2])


@VERSIONS
def test_served_certificate_and_response_are_returned(version: ssl.TLSVersion) -> None:
    served, text = request_version(server_context(version=version), http_response("hello"))
    assert (served.accepted, served.error, text) == (True, "", "hello")
    assert served.fingerprint == OURS.leaf("n1", Kind.SERVER).fingerprint
    assert not served.refused


def gzip_response(body: bytes) -> bytes:
    """Return an HTTP response that declares `body` as gzip."""
    return b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body)


def test_a_compressed_answer_is_unpacked_up_to_the_limit() -> None:
    """A few kilobytes from a member must not fill the memory."""
    _, text = request_version(server_context(), gzip_response(gzip.compress(METRICS.encode())))
    assert text == METRICS
    _, text = request_version(server_context(), gzip_response(gzip.compress(b"x" * 2 * LIMIT)))
    assert len(text) == LIMIT


def test_a_damaged_compressed_answer_is_an_error() -> None:
    served, text = request_version(server_context(), gzip_response(b"this is not gzip"))
    assert (served.accepted, text) == (False, "")


@VERSIONS
def test_served_chain_after_the_leaf_is_returned(version: ssl.TLSVersion) -> None:
    own = OURS.credential("n1", Kind.SERVER)
    rest_of_chain = OTHERS.authorities.client.certificate
    slot = ("n1", Kind.SERVER)
    longer = Credential(own.certificate_pem + rest_of_chain, own.key_pem)
    with_longer_chain = replace(OURS, credentials={**OURS.credentials, slot: longer})
    served, _ = request_version(server_context(with_longer_chain, version=version), http_response("hello"))
    assert (served.sent_chain, served.accepted) == (rest_of_chain, True)


@VERSIONS
def test_refused_client_certificate_is_reported(version: ssl.TLSVersion) -> None:
    """With TLS 1.3, the served certificate is seen too. With 1.2, only the refusal is."""
    served, text = request_version(
        server_context(version=version), http_response("hello"), OTHERS.client("n2")
    )
    assert (served.accepted, text) == (False, "")
    assert "alert" in served.error
    assert served.sent_tls_alert
    assert served.refused
    if version is ssl.TLSVersion.TLSv1_3:
        assert served.fingerprint == OURS.leaf("n1", Kind.SERVER).fingerprint


def test_the_peer_port_refuses_the_client_certificate() -> None:
    own = OURS.credential("n2", Kind.PEER)
    with_peer_certificate, _ = request_version(server_context(port="peer"), http_response("x"), own)
    assert with_peer_certificate.accepted
    with_client_certificate, _ = request_version(server_context(port="peer"), http_response("x"))
    assert with_client_certificate.refused


def test_an_expired_server_certificate_is_seen() -> None:
    old = issue_generation(days_ago=100)
    context = server_context(old)
    context.verify_mode = ssl.CERT_NONE  # our own certificate is from another CA
    served, _ = request_version(context, http_response("x"))
    assert served.accepted
    leaf = old.leaf("n1", Kind.SERVER)
    assert served.fingerprint == leaf.fingerprint
    assert leaf.not_after < datetime.now(UTC)


def test_a_certificate_of_ours_that_has_expired_is_refused() -> None:
    old = issue_generation(days_ago=100)
    served, _ = request_version(server_context(old), http_response("x"), old.client("n2"))
    assert served.refused
    assert "expired" in served.error


def test_connection_reset_before_the_alert_counts_as_a_refusal() -> None:
    with tls_server(server_context(), http_response("x"), abrupt=True) as port:
        served, _ = request_port(LoopbackHost(), "127.0.0.1", port, OTHERS.client("n2"), "/version")  # type: ignore[arg-type]
    assert served.refused
    assert served.error


def test_closed_port_is_not_a_refusal_of_the_certificate() -> None:
    # Find a port on which nothing listens.
    with socket.create_server(("127.0.0.1", 0)) as closed:
        port = closed.getsockname()[1]
    served, text = request_port(LoopbackHost(), "127.0.0.1", port, OURS.client("n2"), "/version")  # type: ignore[arg-type]
    assert (served, text) == (Served(error="Connection refused"), "")
    assert not served.refused
    assert served.fingerprint == ""


def test_dropped_packets_name_the_firewall():
    """A host may block connections to its own port, while all members reach each other."""

    class FirewalledHost:
        name = "n1"

        def dial(self, address, port, seconds):
            raise TimeoutError

    served, _ = request_port(FirewalledHost(), "10.0.0.1", 2380, None, "/version")
    assert served.error == "n1 cannot connect to 10.0.0.1 port 2380: timed out; check its firewall"


def test_close_without_a_response_is_not_accepted() -> None:
    served, _ = request_version(server_context(), b"")
    assert (served.accepted, served.error) == (False, "it closed the connection")
    assert served.certificate


def test_close_before_the_handshake_is_an_error_not_a_refusal() -> None:
    served, _ = request_version(context=None, answer=b"")
    assert not served.accepted
    assert served.error
    assert not served.refused


@pytest.mark.parametrize("answer", [b"SSH-2.0-OpenSSH_9.2\r\n", b"HTTP/1.1 400 Bad Request\r\n\r\n"])
def test_port_without_tls_gives_an_error_and_no_certificate(answer: bytes) -> None:
    served, _ = request_version(context=None, answer=answer)
    assert not served.accepted
    assert not served.certificate
    assert served.error


def test_non_http_response_gives_an_error_and_the_certificate() -> None:
    served, text = request_version(server_context(), b"220 mail ready\r\n")
    assert (served.error, text) == ("it responds, but not with HTTP", "")
    assert served.certificate


def test_silent_port_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wire, "DIAL_SECONDS", 0.2)
    served, _ = request_version(context=None, answer=None)
    assert (served.accepted, served.error, served.certificate) == (False, "no response in 0.2 s", b"")


def test_port_that_is_silent_after_the_handshake_times_out_with_its_certificate(monkeypatch):
    """Only the wait for the response is cut short: a busy machine may need long for the handshake."""
    monkeypatch.setattr(wire, "DIAL_SECONDS", 120.0)
    # `begin` runs after the handshake. The error still names DIAL_SECONDS, though the test waits only 0.01 s.
    monkeypatch.setattr(Stream, "begin", lambda stream: stream._plain.tunnel.settimeout(0.01))
    served, _ = request_version(server_context(), answer=None)
    assert (served.accepted, served.error) == (False, "no response in 120 s")
    assert served.certificate


@pytest.mark.parametrize("chunked", [True, False])
def test_long_answers_are_read_whole(chunked: bool) -> None:
    """Metrics are larger than a TLS record, and etcd sends them in chunks."""
    body = "".join(f"metric_{number} {number}\n" for number in range(9000))
    assert len(body) > 1 << 17  # 128 KiB; a TLS record holds 16 KiB
    served, text = request_version(server_context(), http_response(body, chunked=chunked))
    assert served.accepted
    assert text == body


def test_member_is_probed_on_both_ports() -> None:
    with (
        tls_server(server_context(), http_response(METRICS, chunked=True)) as client,
        tls_server(server_context(port="peer"), http_response("{}")) as peer,
    ):
        host = LoopbackHost(ports={2379: client, 2380: peer})
        ports = probe_ports(cluster(), OURS, host)  # type: ignore[arg-type]
    assert (ports.client.accepted, ports.peer.accepted) == (True, True)
    assert ports.client.fingerprint == OURS.leaf("n1", Kind.SERVER).fingerprint
    assert ports.peer.fingerprint == OURS.leaf("n1", Kind.PEER).fingerprint
    assert ports.links == frozenset((0x91BC3C398FB3C146,))  # the only active peer in METRICS
    assert sorted(host.dialled) == [("10.226.82.11", 2379), ("10.226.82.11", 2380)]  # n1 in `cluster()`


def test_a_member_that_is_down_raises_nothing() -> None:
    with socket.create_server(("127.0.0.1", 0)) as closed:
        port = closed.getsockname()[1]
    ports = probe_ports(cluster(), OURS, LoopbackHost(ports={2379: port, 2380: port}))  # type: ignore[arg-type]
    assert ports.client == ports.peer == Served(error="Connection refused")
    assert ports.links is None


@pytest.mark.parametrize(
    ("text", "links"),
    [
        pytest.param(METRICS, {0x91BC3C398FB3C146}, id="one peer active"),
        pytest.param(
            METRICS.replace("} 0", "} 1"), {0x91BC3C398FB3C146, 0xFD422379FDA50E48}, id="both active"
        ),
        pytest.param(METRICS.replace('"} 1', '"} 0'), set(), id="none active"),
        pytest.param('etcd_server_id{server_id="8211f1d0f64f3269"} 1\n', set(), id="no peers"),
        pytest.param("", None, id="empty"),
        pytest.param("404 page not found\n", None, id="no metrics"),
        pytest.param("go_goroutines 7\n", None, id="not etcd's metrics"),
    ],
)
def test_links_are_read_from_the_metrics(text: str, links: set[int] | None) -> None:
    assert active_peers(text) == links


def test_a_failure_of_any_kind_closes_the_tunnel(monkeypatch: pytest.MonkeyPatch) -> None:
    """An SSH connection has few channels."""
    closed: list[bool] = []
    close: Callable[[SshTunnel], None] = SshTunnel.close

    def record_and_close(tunnel: SshTunnel) -> None:
        closed.append(True)
        close(tunnel)

    monkeypatch.setattr(SshTunnel, "close", record_and_close)
    request_version(server_context(), http_response("x"))
    request_version(server_context(), http_response("x"), OTHERS.client("n2"))
    request_version(context=None, answer=b"")
    assert closed == [True] * 3
