"""What each version of etcd logs of a client with a bad certificate."""

from __future__ import annotations

import socket
import ssl
from contextlib import suppress

import pytest

from etcdctl_remote.lab.releases import FOR_TESTS
from etcdctl_remote.observed.member import log_events
from etcdctl_remote.observed.member.rejected_clients import rejections
from tests.contract.tls_member import running_member
from tests.simulation.fake_hosts import LocalHost
from tests.unit.scripts.programs import Programs
from tests.waiting import PATIENCE, until

pytestmark = pytest.mark.contract


def connect(port, stem):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.load_cert_chain(f"{stem}.crt", f"{stem}.key")
    plain = socket.create_connection(("127.0.0.1", port), PATIENCE)
    with suppress(ssl.SSLError, ConnectionError), context.wrap_socket(plain) as connection:
        connection.recv(1)


@pytest.mark.slow
@pytest.mark.parametrize("version", FOR_TESTS)
def test_a_certificate_of_another_ca_is_read_from_the_log(tmp_path, programs, version):
    log = tmp_path / "log"
    with running_member(programs(version), tmp_path, version) as member:
        ports = member.cluster.ports
        socket.create_connection(("127.0.0.1", ports.client)).close()
        connect(ports.client, tmp_path / "pki/peer")
        connect(ports.peer, tmp_path / "pki/etcdctl")
        until(lambda: log.read_text().count("unknown authority") == 2)
    host = Programs(tmp_path / "data")
    host.add("journalctl", f"sed 's/^/1.000000 n1 etcd[7]: /' {log}")
    found = rejections(member.cluster, "n1", log_events.read(LocalHost("n1", host.path), 60))
    expected = ("127.0.0.1", "certificate signed by unknown authority")
    both_ports = version.startswith("3.4.")
    assert [(each.address, each.reason) for each in found] == [expected] * (2 if both_ports else 1)
