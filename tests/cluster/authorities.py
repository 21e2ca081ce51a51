"""Helpers for tests of CAs: replace one of the two, and check the result with openssl and etcdctl."""

import http.client
import re
import shlex
import shutil
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests.unit.pki.openssl import openssl
from tests.waiting import PATIENCE

from . import drive
from .killing import last_run, restarts_in

FILES = {
    "client": {"ca.crt", "server.crt", "server.key", "etcdctl.crt", "etcdctl.key"},
    "peer": {"peer-ca.crt", "peer.crt", "peer.key"},
}
PORTS = {"client": 2379, "peer": 2380}
_PEM = re.compile(rb"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----\n", re.S)


def replace_ca(lab: Lab, which: str, *flags: str) -> None:
    """Replace one CA. Assert two rolling restarts, and that only this CA's files and issuer have changed."""
    before = certificate_hashes(lab)
    starts = drive.start_counts(lab)
    issuers_before = issuers(lab)

    drive.must(lab, "rotate-certs", "--ca-only", which, "-y", "--confirm", lab.name, *flags)

    # Each member has restarted twice.
    plan = next(entry for entry in last_run(lab) if entry["event"] == "plan")
    planned = restarts_in(plan["stages"])
    assert sorted(planned) == sorted([node.name for node in lab.nodes] * 2)
    assert restart_counts(lab, starts) == {2}

    # Only this CA's files and issuer have changed.
    assert changed_files(before, certificate_hashes(lab)) == {node.name: FILES[which] for node in lab.nodes}
    after = issuers(lab)
    (other,) = PORTS.keys() - {which}
    assert after[PORTS[other]] == issuers_before[PORTS[other]]
    assert not after[PORTS[which]] & issuers_before[PORTS[which]]
    assert len(after[PORTS[which]]) == 1

    drive.assert_converged(lab)
    drive.must(lab, "health")


def restart_counts(lab: Lab, before: dict[str, int]) -> set[int]:
    """Return how often the members have started since `before`. The set has one number if all counts are equal."""
    return {count - before[name] for name, count in drive.start_counts(lab).items()}


def issuers(lab: Lab) -> dict[int, set[str]]:
    """Return the issuers of the certificates that the members serve, by port."""
    return {
        port: {drive.served_certificate(node, port).issuer.rfc4514_string() for node in lab.nodes}
        for port in PORTS.values()
    }


def certificate_hashes(lab: Lab) -> dict[str, str]:
    """Return the SHA-256 of each certificate file that a member uses, by `node/file`."""
    script = 'cd "$1" && sha256sum *'
    listings = each(lab.nodes, lambda node: execute(node, script, drive.PKI).splitlines())
    return {
        f"{node.name}/{name}": digest
        for node, lines in zip(lab.nodes, listings, strict=True)
        for digest, name in (line.split() for line in lines)
    }


def changed_files(before: dict[str, str], after: dict[str, str]) -> dict[str, set[str]]:
    """Name the files that changed, by node."""
    files_by_node: dict[str, set[str]] = {}
    for path in drive.changed_paths(before, after):
        node, _, name = path.partition("/")
        files_by_node.setdefault(node, set()).add(name)
    return files_by_node


def served_chain(node: LabNode, port: int) -> list[bytes]:
    """Return all certificates that a port shows, as the openssl program sees them."""
    dial = ["openssl", "s_client", "-showcerts", "-connect", f"{node.address}:{port}"]
    return _PEM.findall(subprocess.run(dial, input=b"", capture_output=True, check=False).stdout)


def verify(node: LabNode, port: int, root: Path, folder: Path) -> None:
    """Have openssl verify the chain that a port serves against `root`."""
    leaf, *rest = served_chain(node, port)
    (folder / "leaf.crt").write_bytes(leaf)
    (folder / "rest.crt").write_bytes(b"".join(rest))
    intermediates = ("-untrusted", folder / "rest.crt") if rest else ()
    strict = ("-x509_strict", "-purpose", "sslserver", "-verify_ip", node.address, "-CAfile", root)
    openssl("verify", "-no-CApath", "-no-CAstore", *strict, *intermediates, folder / "leaf.crt")


def etcdctl(programs: Path, lab: Lab, files: Path, name: str, *words: str) -> str:
    """Use an application's files with a release's etcdctl on this machine, against all members."""
    done = _run_etcdctl(programs, lab, files, name, *words)
    assert done.returncode == 0, (shlex.join(done.args), done)
    return done.stdout


def can_write(programs: Path, lab: Lab, files: Path, name: str) -> bool:
    """Whether an application can write a key with its files."""
    return _run_etcdctl(programs, lab, files, name, "put", name, "written").returncode == 0


def _run_etcdctl(
    programs: Path, lab: Lab, files: Path, name: str, *words: str
) -> subprocess.CompletedProcess[str]:
    urls = ",".join(f"https://{node.address}:2379" for node in lab.nodes)
    tls_flags = (f"--cacert={files}/ca.crt", f"--cert={files}/{name}.crt", f"--key={files}/{name}.key")
    argv = [str(programs / "etcdctl"), f"--endpoints={urls}", *tls_flags, *words]
    return subprocess.run(argv, capture_output=True, text=True, timeout=PATIENCE, check=False)


@contextmanager
def tunnel(lab: Lab, source: LabNode, target: LabNode, port: int) -> Iterator[int]:
    """Open an SSH tunnel to a member through another node, so that it sees that node's address. Yield the local port."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        local_port: int = free.getsockname()[1]
    forwarding = f"{local_port}:{target.address}:{port}"
    options = ["-N", "-i", str(lab.key), "-o", f"UserKnownHostsFile={lab.known_hosts}", "-o", "BatchMode=yes"]
    ssh = [
        "ssh",
        "-F",
        "none",
        *options,
        "-o",
        "ExitOnForwardFailure=yes",
        "-L",
        forwarding,
        f"ops@{source.address}",
    ]
    with subprocess.Popen(ssh, stdin=subprocess.DEVNULL) as process:
        try:
            _await_port(local_port, process)
            yield local_port
        finally:
            process.terminate()


def _await_port(port: int, process: subprocess.Popen[bytes]) -> None:
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline and process.poll() is None:
        try:
            socket.create_connection(("127.0.0.1", port), timeout=1).close()
        except OSError:
            time.sleep(0.05)
        else:
            return
    raise AssertionError("ssh did not forward the port")


def https_get(address: str, port: int, files: tuple[Path, Path], path: str = "/version") -> tuple[int, str]:
    """Request a path with this certificate and key. Return status and body, or 0 and the error if the connection fails."""
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.load_cert_chain(*files)
    connection = http.client.HTTPSConnection(address, port, timeout=PATIENCE, context=context)
    try:
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    except (ssl.SSLError, ConnectionError, http.client.RemoteDisconnected) as error:
        return 0, str(error)
    finally:
        connection.close()


def copy_peer_credentials(lab: Lab, node: LabNode, folder: Path) -> tuple[Path, Path]:
    """Copy a node's peer certificate and key from the store."""
    folder.mkdir()
    stored = lab.state / "certs" / lab.name / "current" / node.name
    files = (folder / "peer.crt", folder / "peer.key")
    for path in files:
        shutil.copyfile(stored / path.name, path)
    return files


def peer_status_from(lab: Lab, source: LabNode, member: LabNode, credentials: tuple[Path, Path]) -> int:
    """Connect to a member's peer port from a node, and return the HTTP status.

    etcd demands that the source address matches the certificate.
    """
    with tunnel(lab, source, member, PORTS["peer"]) as port:
        status, _ = https_get("127.0.0.1", port, credentials)
    return status
