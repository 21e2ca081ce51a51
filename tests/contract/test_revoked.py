"""Our revocation lists against a real etcd, for each release that honours them."""

import os
import socket
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.features.certificates import acceptance
from etcdctl_remote.features.certificates.acceptance import Acceptance, probe
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.features.certificates.revocation_check import PROTOCOLS
from etcdctl_remote.pki import crl
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.crl import Port, Revoked
from etcdctl_remote.pki.csr import new_credential
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.profiles import Kind, Profile, node_profiles
from etcdctl_remote.pki.store import Store
from etcdctl_remote.values.secret import Secret
from tests.lab.fixture_types import Release
from tests.ports import free_port
from tests.waiting import PATIENCE

pytestmark = pytest.mark.contract

RELEASES = ("3.4.23", "3.5.16", "3.6.18", "3.7.5")
"""One of each minor version. The first two ignore the lists if `listen-client-http-urls` is set, which we never do."""


@dataclass(frozen=True)
class SocketTunnel:
    """A TCP connection of this machine, as a tunnel."""

    socket: socket.socket

    def send(self, data: bytes) -> None:
        self.socket.sendall(data)

    def recv(self, size: int) -> bytes:
        return self.socket.recv(size)

    def settimeout(self, seconds: float) -> None:
        self.socket.settimeout(seconds)

    def close(self) -> None:
        self.socket.close()


class Loopback:
    """A host that only opens connections, from this machine."""

    name = "n1"

    def dial(self, address: str, port: int, timeout: float) -> SocketTunnel:
        return SocketTunnel(socket.create_connection((address, port), timeout))


@dataclass
class Member:
    """A running etcd, and the certificates beside it."""

    cluster: ClusterSpec
    pki: Path
    ports: dict[Port, int]
    generation: Generation  # the CAs, the node's certificates and the revocation lists

    def present(self, port: Port, credential: Credential) -> list[Acceptance]:
        """Present a certificate to a port, once for each of its protocols."""
        host: Any = Loopback()
        return [
            probe(host, "127.0.0.1", self.ports[port], credential, protocol) for protocol in PROTOCOLS[port]
        ]

    def accepts(self, port: Port, credential: Credential) -> set[bool | None]:
        """Return `{True}` if all of the port's protocols accept, and `{False}` if all refuse. None is inconclusive."""
        return {answer.accepted for answer in self.present(port, credential)}

    def revoke(self, serial: str) -> None:
        """Add a serial to the revocation lists that the running etcd reads."""
        entry = Revoked(serial, name="", when=datetime.now(UTC), until=None, ports=("client", "peer"))
        authorities = self.generation.authorities
        signers: dict[Port, Any] = {"client": authorities.client, "peer": authorities.peer}
        lists = crl.revoke(self.generation.revocations, (entry,), signers, datetime.now(UTC))
        self.generation = replace(self.generation, revocations=lists)
        self.write_files()

    def write_files(self) -> None:
        """Write n1's certificates, keys and revocation lists to where etcd reads them."""
        for name, content in self.generation.node_files("n1").items():
            (self.pki / name).write_bytes(content.reveal if isinstance(content, Secret) else content)


@pytest.fixture(scope="module", autouse=True)
def long_timeouts() -> Iterator[None]:
    """Raise the timeout, so that a slow member does not count as refusing a certificate."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(acceptance, "DIAL_SECONDS", PATIENCE)
        yield


@pytest.fixture(scope="module", params=RELEASES)
def member(
    request: pytest.FixtureRequest, programs: Release, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Member]:
    """Start a member whose revocation lists have one serial that belongs to no certificate."""
    place = tmp_path_factory.mktemp("etcd")
    version = str(request.param)
    release = programs(version)
    node = NodeSpec("n1", "127.0.0.1", address="127.0.0.1")
    cluster = ClusterSpec("demo", Version.parse(version), (node,), place / "inventory.yaml")
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, datetime.now(UTC)))
    generation = store.load()
    assert generation is not None
    ports: dict[Port, int] = {"client": free_port(), "peer": free_port()}
    etcd = Member(cluster, place, ports, generation)
    etcd.revoke(serial="1")  # this also writes the files that etcd needs to start
    with (place / "log").open("wb") as log:
        process = subprocess.Popen(
            [str(release / "etcd"), *flags(etcd)],
            stdout=log,
            stderr=log,
            env={"PATH": os.environ["PATH"], "ETCD_UNSUPPORTED_ARCH": "arm64"},
        )
    try:
        end = time.monotonic() + PATIENCE
        while etcd.accepts("client", generation.client("n1")) != {True}:
            assert process.poll() is None, (place / "log").read_text()[-3000:]
            assert time.monotonic() < end, (place / "log").read_text()[-3000:]
        yield etcd
    finally:
        process.terminate()
        process.wait(PATIENCE)


def flags(member: Member) -> list[str]:
    client, peer = (f"https://127.0.0.1:{port}" for port in member.ports.values())
    pki = member.pki
    return [
        "--name=n1",
        f"--data-dir={pki}/data",
        f"--listen-client-urls={client}",
        f"--advertise-client-urls={client}",
        f"--listen-peer-urls={peer}",
        f"--initial-advertise-peer-urls={peer}",
        f"--initial-cluster=n1={peer}",
        f"--cert-file={pki}/server.crt",
        f"--key-file={pki}/server.key",
        f"--trusted-ca-file={pki}/ca.crt",
        f"--client-crl-file={pki}/ca.crl",
        "--client-cert-auth",
        f"--peer-cert-file={pki}/peer.crt",
        f"--peer-key-file={pki}/peer.key",
        f"--peer-trusted-ca-file={pki}/peer-ca.crt",
        f"--peer-crl-file={pki}/peer-ca.crl",
        "--peer-client-cert-auth",
    ]


def test_revoked_client_certificate_is_refused_without_a_restart(member: Member) -> None:
    client = issue(member.cluster, IssueOptions("app"), datetime.now(UTC)).certificate
    assert client.credential
    assert member.accepts("client", client.credential) == {True}

    member.revoke(client.leaf.serial)
    assert member.accepts("client", client.credential) == {False}
    assert member.accepts("client", member.generation.client("n1")) == {True}
    assert member.accepts("peer", member.generation.credential("n1", Kind.PEER)) == {True}


def test_revoked_peer_certificate_is_refused_on_the_peer_port(member: Member) -> None:
    good = member.generation.credential("n1", Kind.PEER)
    stolen = new_credential(
        member.generation.authorities.peer,
        replace(peer_profile(member), common_name="etcd-peer-gone"),
        datetime.now(UTC),
    )
    assert member.accepts("peer", stolen) == {True}

    member.revoke(f"{serial(stolen):x}")
    assert member.accepts("peer", stolen) == {False}
    assert member.accepts("peer", good) == {True}
    assert member.accepts("client", member.generation.client("n1")) == {True}


def test_unreadable_crl_makes_etcd_refuse_a_valid_client(member: Member) -> None:
    original = (member.pki / "ca.crl").read_bytes()
    (member.pki / "ca.crl").write_bytes(b"garbage")
    assert member.accepts("client", member.generation.client("n1")) == {False}
    (member.pki / "ca.crl").write_bytes(original)
    assert member.accepts("client", member.generation.client("n1")) == {True}


def peer_profile(member: Member) -> Profile:
    return node_profiles(member.cluster, member.cluster.nodes[0])[Kind.PEER]


def serial(credential: Credential) -> int:
    return x509.load_pem_x509_certificate(credential.certificate_pem).serial_number
