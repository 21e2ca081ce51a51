"""One real etcd member on loopback that serves TLS with our certificates."""

import json
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, PortsSpec, Version
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.events import Event
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.tunnels import SshTunnel
from etcdctl_remote.values.secret import Secret
from tests.contract.plain_member import member_environment
from tests.ports import free_port
from tests.waiting import PATIENCE, until

NODES = (NodeSpec("n1", "127.0.0.1", address="127.0.0.1", settings={"election-timeout": "500"}),)
ETCDCTL_TIMEOUTS = {"ETCDCTL_DIAL_TIMEOUT": "20s", "ETCDCTL_COMMAND_TIMEOUT": "60s"}
"""etcdctl's defaults are two and five seconds, which is too short on a busy machine."""


def tls_flags(pki: Path, data: Path, ports: list[int]) -> list[str]:
    client, peer, metrics = (f"https://127.0.0.1:{port}" for port in ports)
    return [
        "--name=n1",
        f"--data-dir={data}",
        f"--listen-client-urls={client}",
        f"--advertise-client-urls={client}",
        f"--listen-peer-urls={peer}",
        f"--initial-advertise-peer-urls={peer}",
        f"--initial-cluster=n1={peer}",
        f"--listen-metrics-urls={metrics}",
        f"--cert-file={pki}/server.crt",
        f"--key-file={pki}/server.key",
        f"--trusted-ca-file={pki}/ca.crt",
        "--client-cert-auth",
        f"--peer-cert-file={pki}/peer.crt",
        f"--peer-key-file={pki}/peer.key",
        f"--peer-trusted-ca-file={pki}/peer-ca.crt",
        "--peer-client-cert-auth",
    ]


class LoopbackHost:
    """A host that opens its connections from this machine."""

    name = "n1"

    def dial(self, address: str, port: int, timeout: float) -> SshTunnel:
        return SshTunnel(socket.create_connection((address, port), timeout))


@dataclass
class TlsMember:
    """A running member with one node's certificates."""

    programs: Path
    place: Path
    cluster: ClusterSpec
    process: subprocess.Popen[bytes]

    def session(self, events: list[Event]) -> Session:
        hosts = {"n1": LoopbackHost()}
        ui = UserInterface(listen=events.append, canary=True)
        return Session(self.cluster, Fleet(hosts), None, ui)  # type: ignore[arg-type]

    def etcdctl(self, *words: str) -> str:
        """Run etcdctl, and return its output; empty if it fails."""
        pki = self.place / "pki"
        env = {
            **member_environment(),
            "ETCDCTL_API": "3",
            "ETCDCTL_ENDPOINTS": f"https://127.0.0.1:{self.cluster.ports.client}",
            "ETCDCTL_CACERT": str(pki / "ca.crt"),
            "ETCDCTL_CERT": str(pki / "etcdctl.crt"),
            "ETCDCTL_KEY": str(pki / "etcdctl.key"),
            **ETCDCTL_TIMEOUTS,
        }
        run = [str(self.programs / "etcdctl"), *words]
        done = subprocess.run(run, env=env, capture_output=True, text=True, timeout=PATIENCE, check=False)
        return done.stdout if done.returncode == 0 else ""

    def keys_and_leases(self) -> list[str]:
        """List all keys and leases."""
        leases = json.loads(self.etcdctl("lease", "list", "-w", "json")).get("leases") or []
        return [*self.etcdctl("get", "", "--prefix", "--keys-only").split(), *map(str, leases)]


@contextmanager
def running_member(programs: Path, place: Path, version: str, *flags: str) -> Iterator[TlsMember]:
    """Start a member with certificates from a real store."""
    ports = [free_port() for _ in range(3)]
    cluster = ClusterSpec(
        "demo",
        Version.parse(version),
        NODES,
        place / "inventory.yaml",
        ports=PortsSpec(client=ports[0], peer=ports[1]),
    )
    store = Store.beside(cluster)
    generation = store.prepare(cluster, datetime.now(UTC))
    store.save(generation)
    pki = place / "pki"
    pki.mkdir()
    for name, content in generation.node_files("n1").items():
        (pki / name).write_bytes(content.reveal if isinstance(content, Secret) else content)
    with (place / "log").open("wb") as log:
        process = subprocess.Popen(
            [str(programs / "etcd"), *tls_flags(pki, place / "data", ports), *flags],
            stdout=log,
            stderr=log,
            env=member_environment(),
        )
    member = TlsMember(programs, place, cluster, process)
    try:
        until(lambda: member.etcdctl("endpoint", "status") or process.poll() is not None)
        assert process.poll() is None, (place / "log").read_text()[-3000:]
        yield member
    finally:
        process.send_signal(signal.SIGCONT)
        process.kill()
        process.wait(PATIENCE)
