"""Read rejected clients from the log of each version of etcd."""

import re
import socket
import ssl
import struct
from contextlib import suppress

import pytest

from etcdctl_remote.features.applications.client_port import PortClient
from etcdctl_remote.features.status import log_events
from etcdctl_remote.features.status.rejections import rejections
from etcdctl_remote.observed.connectivity.setup import Url
from tests.contract.tls_member import LoopbackHost, running_member
from tests.lab.archives import FOR_TESTS
from tests.simulation.fake_hosts import LocalHost
from tests.unit.scripts.programs import Programs
from tests.waiting import PATIENCE, until

pytestmark = pytest.mark.contract


def connect(port, stem=None):
    """Try a TLS handshake: with the files `stem`.crt and `stem`.key, or without a certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if stem:
        context.load_cert_chain(f"{stem}.crt", f"{stem}.key")
    plain = socket.create_connection(("127.0.0.1", port), PATIENCE)
    with suppress(ssl.SSLError, ConnectionError), context.wrap_socket(plain) as connection:
        connection.recv(1)


def read_rejections(member):
    """Return who was rejected and why. A fake journalctl prints the member's log file."""
    fake_programs = Programs(member.place / "data")
    # Each line gets the prefix that journalctl prints: the time, the host and the process.
    fake_programs.add("journalctl", f"sed 's/^/1.000000 n1 etcd[7]: /' {member.place}/log")
    log = log_events.read(LocalHost("n1", fake_programs.path), since=60)
    return [(rejection.who, rejection.reason) for rejection in rejections(member.cluster, "n1", log)]


def await_logged(member, text, count):
    """Wait until the member's log has the text at least `count` times."""
    until(lambda: (member.place / "log").read_text().count(text) >= count)


@pytest.mark.slow
@pytest.mark.parametrize("version", FOR_TESTS)
def test_rejections_exclude_our_own_probes_and_connections_that_only_close(tmp_path, programs, version):
    with running_member(programs(version), tmp_path, version) as member:
        port = member.cluster.ports.client
        for _ in range(4):  # connections that only close, or reset (SO_LINGER with 0 seconds)
            socket.create_connection(("127.0.0.1", port)).close()
            with socket.create_connection(("127.0.0.1", port)) as reset:
                reset.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        # Two clients without a certificate. etcd logs both, but the first is our own probe and must not count.
        PortClient(LoopbackHost(), Url("https", "localhost", port), "127.0.0.1", None).greet()
        connect(port)
        await_logged(member, "didn't provide a certificate", count=2)
        with socket.create_connection(("127.0.0.1", port)) as plain:
            plain.sendall(b"GET / HTTP/1.0\r\n\r\n")
            await_logged(member, "first record", count=1)
    assert sorted(reason for _, reason in read_rejections(member)) == [
        "tls: client didn't provide a certificate",
        "tls: first record does not look like a TLS handshake",
    ]


@pytest.mark.slow
@pytest.mark.parametrize("version", FOR_TESTS)
def test_a_certificate_of_another_ca_is_read_from_the_log(tmp_path, programs, version):
    with running_member(programs(version), tmp_path, version) as member:
        ports = member.cluster.ports
        # Clients and peers have separate CAs. Show each port the certificate that is meant for the other.
        connect(ports.client, tmp_path / "pki/peer")
        connect(ports.peer, tmp_path / "pki/etcdctl")
        await_logged(member, "unknown authority", count=2)

    # Make the connections seem to come from another host.
    log = tmp_path / "log"
    log.write_text(re.sub(r'(from |addr":)"127.0.0.1:', r'\1"10.0.9.9:', log.read_text()))

    both_ports = version.startswith(
        "3.4."
    )  # 3.4's log does not name the port, so the peer's attempt counts too
    who = "a client or peer at 10.0.9.9" if both_ports else "the client at 10.0.9.9"
    count = 2 if both_ports else 1
    assert read_rejections(member) == [(who, "certificate signed by unknown authority")] * count


@pytest.mark.slow
@pytest.mark.parametrize("version", FOR_TESTS)
def test_failed_logins_and_denied_writes_are_read_from_the_log(tmp_path, programs, version):
    with running_member(programs(version), tmp_path, version) as member:
        for words in ("user add root:x", "user grant-role root root", "user add pg:x", "auth enable"):
            assert member.etcdctl(*words.split())
        assert not member.etcdctl("--user", "pg:wrong", "get", "a")
        assert not member.etcdctl("--user", "pg:x", "put", "a", "b")
        await_logged(member, "failed to apply request", count=1)
    reasons = {(who, reason.partition(",")[0]) for who, reason in read_rejections(member)}
    assert reasons == {
        ('the user "pg"', "auth: authentication failed"),
        ('the user "pg"', "auth: permission denied"),
    }
