"""Issue and revoke certificates for applications. Every member refuses a revoked one, and other clients do not notice.

`members_accept` runs an etcdctl command against each member in turn: {True} means that all accept it, and {False} that all
refuse it. The variables `operator`, `app` and `other` are such commands, each with that client's files.
"""

import base64
import shutil
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from http.client import HTTPSConnection
from pathlib import Path

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from etcdctl_remote.features.certificates.revoke import DRIFT
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode
from tests import exit_codes
from tests.cluster import drive, saved_cluster
from tests.cluster.client_access import members_accept, run_printed_etcdctl
from tests.cluster.folders import run_with_confirm
from tests.cluster.traffic import traffic
from tests.lab.fixture_types import NEWEST, Release

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

UNKNOWN_SERIAL = "7F935E19AABBCCDDEEFF0011"
"""A serial that no certificate has."""


@contextmanager
def open_connection(node: LabNode, folder: Path, name: str) -> Iterator[HTTPSConnection]:
    """Keep a connection to a member's client port, with an application's certificate."""
    context = ssl.create_default_context(cafile=str(folder / "ca.crt"))
    context.load_cert_chain(folder / f"{name}.crt", folder / f"{name}.key")
    connection = HTTPSConnection(node.address, 2379, timeout=10, context=context)
    try:
        assert version_status(connection) == 200
        yield connection
    finally:
        connection.close()


def version_status(connection: HTTPSConnection) -> int:
    """Send a request over an open connection, and return its status."""
    connection.request("GET", "/version")
    answer = connection.getresponse()
    answer.read()
    return answer.status


def create_csr(folder: Path, name: str) -> Path:
    """Write a key and a signing request for it, as an application's owner would. Return the request's path."""
    key = ec.generate_private_key(ec.SECP256R1())
    pem = serialization.Encoding.PEM
    pkcs8 = serialization.PrivateFormat.PKCS8
    (folder / f"{name}.key").write_bytes(key.private_bytes(pem, pkcs8, serialization.NoEncryption()))
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "somebody-else")])
    csr = x509.CertificateSigningRequestBuilder(subject).sign(key, hashes.SHA256())
    (folder / f"{name}.csr").write_bytes(csr.public_bytes(pem))
    return folder / f"{name}.csr"


def all_restarted(lab: Lab, pids_before: dict[str, int]) -> bool:
    """Whether every member runs, and in a new process. A stopped member has the pid 0."""
    pids = drive.pids(lab)
    return all(pids[name] not in (0, old_pid) for name, old_pid in pids_before.items())


def test_revoked_application_is_refused_and_other_clients_are_not(
    lab3: Lab, programs: Release, tmp_path: Path
) -> None:
    release = programs(NEWEST)
    out = tmp_path / "client"
    saved_cluster.restore(lab3)

    # The operator's exported certificate works.
    exported = drive.document(lab3, "certs.export", "--out", str(out))
    operator = exported["etcdctl"]
    snippet = yaml.safe_load(exported["kubeadm"])["etcd"]["external"]
    assert snippet["endpoints"] == [f"https://{node.address}:2379" for node in lab3.nodes]
    completed = run_printed_etcdctl(release, operator)
    assert completed.returncode == 0, completed
    assert len(completed.stdout.splitlines()) == 3, completed  # one line for each member

    # An application's certificate works until it is revoked.
    drive.must(lab3, "certs.issue", "--name", "app", "--out", str(out))
    app = operator.replace("operator.", "app.")  # the same command with the files of `app`
    assert members_accept(lab3, release, app) == {True}
    older = shutil.copytree(store_path(lab3), tmp_path / "older", symlinks=True)
    before = drive.pids(lab3)
    with traffic(lab3, lab3.nodes[0]) as writes:
        drive.must(lab3, "certs.revoke", "--name", "app", "-y")
    assert writes.acknowledged > 10
    assert all_restarted(lab3, before)
    assert members_accept(lab3, release, app) == {False}
    assert members_accept(lab3, release, operator) == {True}

    revoke_by_serial(lab3, release, out, operator)
    repair_older_store(lab3, older)
    check_repeated_and_refused_revocations(lab3)

    # The journal has no line of a private key.
    keys = [line for key in out.glob("*.key") for line in key.read_text().splitlines()[1:-1]]
    journal = lab3.inventory.with_suffix(".journal.jsonl").read_text("utf-8")
    assert not [line for line in keys if line in journal]
    drive.assert_converged(lab3)


def revoke_by_serial(lab3: Lab, release: Path, out: Path, operator: str) -> None:
    """Revoke a certificate that was issued for a CSR, by its serial. This second revocation closes its open connection."""
    before = drive.pids(lab3)
    signed = drive.must(lab3, "certs.issue", "--name", "other", "--csr", str(create_csr(out, "other")))
    (out / "other.crt").write_text(signed.out, encoding="utf-8")
    serial = x509.load_pem_x509_certificate(signed.out.encode()).serial_number
    other = operator.replace("operator.", "other.")
    with open_connection(lab3.nodes[1], out, "other") as connection:
        assert members_accept(lab3, release, other) == {True}
        drive.must(lab3, "certs.revoke", "--serial", f"{serial:X}", "-y")
        with pytest.raises((ConnectionError, ssl.SSLError)):
            version_status(connection)
    assert all_restarted(lab3, before)
    assert members_accept(lab3, release, other) == {False}
    assert members_accept(lab3, release, operator) == {True}

    # A serial that the store does not know needs `--allow`.
    revoke_unknown = ("certs.revoke", "--serial", f"serial={UNKNOWN_SERIAL}", "--confirm", lab3.name)
    drive.ends(lab3, exit_codes.REFUSED, *revoke_unknown, codes="unknown-serial")
    before = drive.pids(lab3)
    assert DRIFT not in drive.document(lab3, *revoke_unknown, "--allow", "unknown-serial")["notes"]
    assert all_restarted(lab3, before)
    for node in lab3.nodes:
        mode = execute(node, 'stat -Lc "%a %U" "$1"', f"{drive.PKI}/ca.crl").split()
        assert mode == ["644", "root"]


def store_path(lab: Lab) -> Path:
    return lab.state / "certs" / lab.name


def repair_older_store(lab3: Lab, older: Path) -> None:
    """A store from before all revocations is refused. A node's revocation lists repair it, without a change on any node."""
    shutil.rmtree(store_path(lab3))
    older.rename(store_path(lab3))
    drive.ends(lab3, exit_codes.REFUSED, "plan", codes="store-outdated")

    lists = [lab3.state / name for name in ("ca.crl", "peer-ca.crl")]
    for path in lists:
        path.write_bytes(base64.b64decode(execute(lab3.nodes[0], 'base64 "$1"', f"{drive.PKI}/{path.name}")))
    crl_paths = ",".join(map(str, lists))
    with drive.assert_untouched(lab3, but="/var/lib/etcd"):
        drive.must(lab3, "certs.revoke", "--serial", UNKNOWN_SERIAL, "--crl", crl_paths, "-y")
    drive.assert_converged(lab3)


def check_repeated_and_refused_revocations(lab3: Lab) -> None:
    """Revoking again changes nothing, and a certificate that a node uses cannot be revoked."""
    assert drive.document(lab3, "certs.revoke", "--name", "app", "-y")["stages"] == []
    node_serial = drive.certificates(lab3)["n2/etcdctl"]
    refused = drive.ends(lab3, exit_codes.REFUSED, "certs.revoke", "--serial", f"{node_serial:x}", "-y")
    assert "rotate-certs --node n2 --force" in refused.commands


def test_etcd_3_4_refuses_a_revoked_certificate(
    lab_factory: drive.Factory, programs: Release, tmp_path: Path
) -> None:
    """etcd 3.4 ignores revocation lists on one kind of listener, but our unit never opens such a listener."""
    lab = lab_factory(nodes=1, version="3.4.23")
    drive.deploy(lab)
    drive.must(lab, "certs.issue", "--name", "app", "--out", str(tmp_path))
    # `members_accept` fills in the endpoint.
    command = f"etcdctl --endpoints= --cacert={tmp_path}/ca.crt --cert={tmp_path}/app.crt --key={tmp_path}/app.key get x"
    release = programs(NEWEST)
    assert members_accept(lab, release, command) == {True}
    drive.must(lab, "certs.revoke", "--name", "app", "--confirm", lab.name)
    assert members_accept(lab, release, command) == {False}
    drive.assert_converged(lab)


def test_status_names_the_keys_on_an_uncleaned_host_until_they_are_revoked(lab3, programs, tmp_path):
    n1, n2, n3 = lab3.nodes
    saved_cluster.restore(lab3)
    drive.shorten_connect_timeout(lab3)
    for name in ("ca.crt", "etcdctl.crt", "etcdctl.key"):
        (tmp_path / name).write_text(execute(n3, 'cat "$1"', f"{drive.PKI}/{name}"))
    files = f"--cacert={tmp_path}/ca.crt --cert={tmp_path}/etcdctl.crt --key={tmp_path}/etcdctl.key"
    as_n3 = (replace(lab3, nodes=(n1, n2)), programs(NEWEST), f"etcdctl --endpoints= {files} get probe")
    execute(n3, "systemctl stop etcd ssh")
    run_with_confirm(lab3, "remove-node", "--name", "n3")
    assert members_accept(*as_n3) == {True}
    assert "`certs.revoke --name n3" in " ".join(drive.document(lab3, "status")["advice"])

    run_with_confirm(lab3, "certs.revoke", "--name", "n3")
    assert members_accept(*as_n3) == {False}
    assert "keys-still-work" not in drive.document(lab3, "status")["advice_codes"]
