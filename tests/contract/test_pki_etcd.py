"""Our certificates and snapshots against a real etcd: one member on loopback, for each available release."""

import base64
import http.client
import json
import os
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.observed.connectivity.attempt import Reach, connect
from etcdctl_remote.observed.connectivity.setup import Port, Url
from etcdctl_remote.observed.member.etcdctl import listed_by_peer_port
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.store import Store
from etcdctl_remote.remote.tunnels import SshTunnel
from etcdctl_remote.values.secret import Secret
from tests.contract.tls_member import ETCDCTL_TIMEOUTS, tls_flags
from tests.lab.archives import FOR_TESTS
from tests.lab.fixture_types import Release
from tests.ports import free_port
from tests.waiting import PATIENCE

pytestmark = pytest.mark.contract

# Only n1 runs, and the name `n1` does not resolve. All connections come from 127.0.0.1, so n2's certificates
# are always presented from an address that they do not list.
NODES = (
    NodeSpec("n1", "127.0.0.1", address="127.0.0.1"),
    NodeSpec("n2", "192.0.2.2", address="192.0.2.2", names=("n2.invalid",)),
)


@dataclass(frozen=True)
class Member:
    """A running etcd with n1's certificates."""

    cluster: ClusterSpec
    programs: Path
    pki: Path
    generation: Generation  # the CAs, and the certificates of both nodes
    client_port: int
    peer_port: int
    metrics_port: int

    def ask(
        self,
        port: int,
        path: str,
        credential: Credential | None,
        trust: bytes,
        body: str | None = None,
        name: str = "127.0.0.1",
        token: str = "",
    ) -> tuple[int, str]:
        """Send one HTTPS request from this process, and return the status and the body."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata=trust.decode())
        if credential:
            combined = self.pki.parent / "presented.pem"
            combined.write_bytes(credential.certificate_pem + credential.key_pem.reveal)
            context.load_cert_chain(combined)
        connection = http.client.HTTPSConnection(name, port, timeout=PATIENCE, context=context)
        try:
            connection.request(
                "POST" if body else "GET", path, body, {"Authorization": token} if token else {}
            )
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        finally:
            connection.close()

    def etcdctl(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run the release's etcdctl as a person on the node would."""
        env = {
            "PATH": os.environ["PATH"],
            "ETCDCTL_API": "3",
            "ETCDCTL_ENDPOINTS": f"https://localhost:{self.client_port}",
            "ETCDCTL_CACERT": str(self.pki / "ca.crt"),
            "ETCDCTL_CERT": str(self.pki / "etcdctl.crt"),
            "ETCDCTL_KEY": str(self.pki / "etcdctl.key"),
            **ETCDCTL_TIMEOUTS,
        }
        return subprocess.run(
            [str(self.programs / "etcdctl"), *words],
            env=env,
            capture_output=True,
            text=True,
            timeout=PATIENCE,
            check=False,
        )


@pytest.fixture(scope="module", params=FOR_TESTS)
def member(
    request: pytest.FixtureRequest, programs: Release, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Member]:
    """Issue certificates for two nodes, and start the first."""
    version = str(request.param)
    place = tmp_path_factory.mktemp("etcd")
    release = programs(version)
    cluster = ClusterSpec("demo", Version.parse(version), NODES, place / "inventory.yaml")
    store = Store.beside(cluster)
    generation = store.prepare(cluster, datetime.now(UTC))
    store.save(generation)
    pki = place / "pki"
    ports = [free_port() for _ in range(3)]
    pki.mkdir()
    for name, content in generation.node_files("n1").items():
        (pki / name).write_bytes(content.reveal if isinstance(content, Secret) else content)
    running = Member(cluster, release, pki, generation, *ports)
    with (place / "log").open("wb") as log:
        process = subprocess.Popen(
            [str(release / "etcd"), *tls_flags(pki, place / "data", ports)],
            stdout=log,
            stderr=log,
            env={"PATH": os.environ["PATH"], "ETCD_UNSUPPORTED_ARCH": "arm64"},
        )
    try:
        _await_health(running, process, place / "log")
        yield running
    finally:
        process.terminate()
        process.wait(PATIENCE)


def _await_health(member: Member, process: subprocess.Popen[bytes], log: Path) -> None:
    deadline = time.monotonic() + PATIENCE
    last = "never asked"
    while time.monotonic() < deadline and process.poll() is None:
        done = member.etcdctl("endpoint", "health")
        if done.returncode == 0:
            return
        last = done.stderr
        time.sleep(0.1)
    pytest.fail(f"etcd did not become healthy: {last}\n{log.read_text()[-3000:]}")


def test_etcdctl_writes_and_reads(member: Member) -> None:
    assert member.etcdctl("put", "greeting", "hello").stdout == "OK\n"
    assert member.etcdctl("get", "greeting").stdout == "greeting\nhello\n"


def test_health_needs_a_client_certificate(member: Member) -> None:
    trust = member.generation.ca_bundle
    status, answer = member.ask(member.client_port, "/health", member.generation.client("n2"), trust)
    assert (status, json.loads(answer)["health"]) == (200, "true")
    with pytest.raises((ssl.SSLError, ConnectionError)):
        member.ask(member.client_port, "/health", credential=None, trust=trust)


def test_the_json_gateway_works(member: Member) -> None:
    """The gateway connects to etcd with the *server* certificate. Without client usage in it, gRPC is unavailable."""
    trust = member.generation.ca_bundle
    credential = member.generation.client("n1")
    status, answer = member.ask(member.client_port, "/v3/kv/range", credential, trust, body='{"key": "AA=="}')
    assert status == 200, answer
    assert "header" in json.loads(answer)


PASSWORD = "the password of a test"


@pytest.fixture
def auth(member: Member) -> Iterator[None]:
    """Enable etcd's auth during the test, with a user for Patroni."""
    for words in (
        ("user", "add", f"root:{PASSWORD}"),
        ("user", "grant-role", "root", "root"),
        ("role", "add", "patroni"),
        ("role", "grant-permission", "patroni", "readwrite", "/service/", "--prefix"),
        ("user", "add", f"patroni:{PASSWORD}"),
        ("user", "grant-role", "patroni", "patroni"),
        ("auth", "enable"),
    ):
        done = member.etcdctl(*words)
        assert done.returncode == 0 or "already" in done.stderr, done.stderr
    yield
    done = member.etcdctl(f"--user=root:{PASSWORD}", "auth", "disable")
    assert done.returncode == 0, done.stderr


@pytest.mark.usefixtures("auth")
def test_patroni_logs_in_where_auth_is_enabled(member: Member) -> None:
    """Patroni uses the JSON gateway, which refuses every certificate that has a common name, whichever user logs in."""
    trust = member.generation.ca_bundle
    port = member.client_port
    login = json.dumps({"name": "patroni", "password": PASSWORD})

    def ask_as(kind: str, path: str, body: str, token: str = "") -> tuple[int, str]:
        credential = issue(
            member.cluster, IssueOptions("app", kind), datetime.now(UTC)
        ).certificate.credential
        return member.ask(port, path, credential, trust, body, token=token)

    # The default kind of certificate has a common name.
    status, answer = ask_as(kind="", path="/v3/auth/authenticate", body=login)
    assert status == 400
    assert "CommonName" in answer

    # These kinds have none.
    for kind in ("patroni", "gateway"):
        status, answer = ask_as(kind, "/v3/auth/authenticate", login)
        assert status == 200, answer
        token = json.loads(answer)["token"]
        key = base64.b64encode(b"/service/demo/leader").decode()
        put = json.dumps({"key": key, "value": "bjE="})  # "n1" in base64
        status, _ = ask_as(kind, "/v3/kv/put", put, token)
        assert status == 200
        status, _ = ask_as(kind, "/v3/kv/put", put)
        assert status in (400, 403), "without the token, the certificate alone may not write"


def test_peer_connecting_from_its_own_address_is_accepted(member: Member) -> None:
    """The certificate has the source address, so its unresolvable DNS name does not matter."""
    credential = member.generation.credential("n1", Kind.PEER)
    status, answer = member.ask(member.peer_port, "/members", credential, member.generation.peer_ca_bundle)
    assert (status, [entry["name"] for entry in json.loads(answer)]) == (200, ["n1"])


def test_peer_certificate_of_another_node_is_refused(member: Member) -> None:
    credential = member.generation.credential("n2", Kind.PEER)
    with pytest.raises((ssl.SSLError, ConnectionError, http.client.RemoteDisconnected)):
        member.ask(member.peer_port, "/members", credential, member.generation.peer_ca_bundle)


@pytest.mark.parametrize("kind", [Kind.CLIENT, Kind.SERVER])
def test_the_peer_port_refuses_the_client_ca(member: Member, kind: Kind) -> None:
    credential = member.generation.credential("n1", kind)
    with pytest.raises((ssl.SSLError, ConnectionError)):
        member.ask(member.peer_port, "/members", credential, member.generation.peer_ca_bundle)


def test_the_client_port_refuses_the_peer_ca(member: Member) -> None:
    credential = member.generation.credential("n1", Kind.PEER)
    with pytest.raises((ssl.SSLError, ConnectionError)):
        member.ask(member.client_port, "/health", credential, member.generation.ca_bundle)


def test_https_metrics_take_a_client_of_any_node(member: Member) -> None:
    """On that port, etcd checks a client's DNS and IP names against its source address, but ignores a URI."""
    credential = member.generation.client("n2")
    trust = member.generation.ca_bundle
    status, answer = member.ask(member.metrics_port, "/metrics", credential, trust)
    assert status == 200
    assert "etcd_server_has_leader 1" in answer


# An etcdctl that zeroes nine pages of each snapshot that it saves. The empty loop leaves the last argument in `file`.
class ThisHost:
    """Connects from this machine, as a host's sshd would."""

    def dial(self, address, port, timeout):
        return SshTunnel(socket.create_connection((address, port), timeout))


def test_a_new_connection_tells_how_far_it_got(member: Member) -> None:
    def reply(side, port, node, kind, scheme="https"):
        credential = member.generation.credential(node, kind)
        return connect(ThisHost(), side, Url(scheme, "127.0.0.1", port), "127.0.0.1", credential)

    # On the peer port, `connect` asks for the member list.
    as_peer = reply(Port.PEER, member.peer_port, "n1", Kind.PEER)
    assert [entry.started for entry in listed_by_peer_port(as_peer.body)] == [True]
    assert as_peer.chain[0].fingerprint == member.generation.leaf("n1", Kind.PEER).fingerprint

    assert reply(Port.CLIENT, member.client_port, "n1", Kind.CLIENT).outcome is Reach.OK
    assert reply(Port.CLIENT, free_port(), "n1", Kind.CLIENT).outcome is Reach.REFUSED
    assert reply(Port.CLIENT, member.client_port, "n1", Kind.CLIENT, scheme="http").outcome is Reach.CLOSED

    # A certificate from the wrong CA: etcd's TLS alert may be lost when it closes the connection.
    assert reply(Port.PEER, member.peer_port, "n1", Kind.CLIENT).outcome in (Reach.REJECTED, Reach.CLOSED)
    from_another_address = reply(Port.PEER, member.peer_port, "n2", Kind.PEER)
    assert from_another_address.outcome is Reach.CLOSED
