"""Import the operator's own CA with a sealed key, deploy with it, issue and revoke.

A *sealed* key is encrypted in the certificate store, here with the passphrase in CA_PHRASE.
"""

from pathlib import Path

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from etcdctl_remote.features.lab.model import Lab, LabNode
from tests.cluster import authorities, drive, secrets
from tests.lab.fixture_types import NEWEST, Release
from tests.unit.pki import openssl

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

PKI = "{ca_key: {protect: passphrase, passphrase: 'env:CA_PHRASE'}}"
PORTS = "{metrics: 2381}"
CONNECTION_FAILED = 0
"""Stands for the HTTP status if the member rejects the connection."""


@pytest.fixture
def passphrase_env(monkeypatch: pytest.MonkeyPatch) -> pytest.MonkeyPatch:
    """Put both passphrases into the environment, and return the means to change it."""
    for name in ("CA_PHRASE", "IMPORT_PHRASE"):
        monkeypatch.setenv(name, f"the {name} of a test")
    secrets.register_opener("the CA_PHRASE of a test")
    return monkeypatch


def encrypt_key(ca: openssl.CaFiles) -> Path:
    """Encrypt a CA's key as openssl does."""
    locked = ca.key.with_suffix(".locked")
    words = ("pkcs8", "-topk8", "-in", ca.key, "-passout", "env:IMPORT_PHRASE", "-out", locked)
    openssl.openssl(*words)
    ca.key.unlink()
    return locked


def test_imported_cas_work_for_deploy_issue_and_revoke(
    lab3: Lab, programs: Release, tmp_path: Path, passphrase_env: pytest.MonkeyPatch
) -> None:
    client_ca = openssl.root(tmp_path, "their-ca")
    root = openssl.root(tmp_path, "their-root", kind="rsa")
    peer_ca = openssl.intermediate(root, tmp_path, "their-peers", kind="rsa")

    import_and_deploy(lab3, client_ca, peer_ca, passphrase_env)
    for node in lab3.nodes:
        authorities.verify(node, 2379, client_ca.certificate, tmp_path)
        authorities.verify(node, 2380, root.certificate, tmp_path)
    assert_intermediates_listed(lab3)
    issue_each_kind(lab3, programs(NEWEST), tmp_path)

    revoke_former_peer_certificate(lab3, tmp_path)
    app = tmp_path / "patroni"  # written by `issue_each_kind`
    assert authorities.etcdctl(programs(NEWEST), lab3, app, "patroni", "put", "k", "after").strip() == "OK"


def import_and_deploy(
    lab: Lab, client_ca: openssl.CaFiles, peer_ca: openssl.CaFiles, passphrase_env: pytest.MonkeyPatch
) -> None:
    """Import the CAs, and deploy twice. The second deploy signs nothing, so it needs no passphrase."""
    drive.edit(lab, pki=PKI, ports=PORTS)
    client_files = f"{client_ca.certificate},{encrypt_key(client_ca)}"
    peer_files = f"{peer_ca.chain},{encrypt_key(peer_ca)}"
    flags = ("--import", client_files, "--import-peer", peer_files, "--passphrase", "env:IMPORT_PHRASE")
    drive.must(lab, "certs.init", *flags)
    store = lab.state / "certs" / lab.name
    assert {path.name for path in store.glob("ca/*/*key*")} == {"ca.key.age", "peer-ca.key.age"}
    drive.deploy(lab)
    passphrase_env.delenv("CA_PHRASE")
    assert drive.document(lab, "deploy", "-y")["stages"] == []
    drive.must(lab, "health")
    passphrase_env.setenv("CA_PHRASE", "the CA_PHRASE of a test")


def assert_intermediates_listed(lab: Lab) -> None:
    """`certs` lists the intermediate CAs on disk and on the wire, with the fingerprint that openssl sees."""
    report = drive.document(lab, "certs", "--fail-within", "30d")
    rows = [row for row in report["authorities"] if row["subject"] == "their-peers"]
    places = [("n1", "disk"), ("n1", "wire:2380"), ("n2", "disk"), ("n2", "wire:2380")]
    places += [("n3", "disk"), ("n3", "wire:2380")]
    assert [(row["node"], row["place"]) for row in rows] == [(None, "laptop"), *places]
    assert {(row["verdict"], row["signs"]) for row in rows} == {("ok", True)}
    leaf, intermediate_pem = authorities.served_chain(lab.nodes[0], 2380)
    intermediate = x509.load_pem_x509_certificate(intermediate_pem)
    assert {row["serial"] for row in rows} == {f"{intermediate.serial_number:x}"}
    assert x509.load_pem_x509_certificate(leaf).issuer == intermediate.subject


def issue_each_kind(lab: Lab, programs: Path, folder: Path) -> None:
    """Each kind of certificate is for clients only, and a member accepts it for its purpose."""
    for kind, common_name in (
        ("apiserver", "kube-apiserver-etcd-client"),
        ("prometheus", "prometheus"),
        ("patroni", ""),
    ):
        out = folder / kind
        issued = drive.must(lab, "certs.issue", "--kind", kind, "--out", str(out), "-o", "json").json()
        assert (issued["common_name"], issued["usages"]) == (common_name, ["client"])
        (path,) = (path for path in out.glob("*.crt") if path.name != "ca.crt")
        leaf = x509.load_pem_x509_certificate(path.read_bytes())
        usages = leaf.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
        assert list(usages) == [ExtendedKeyUsageOID.CLIENT_AUTH]
        openssl.openssl("verify", "-purpose", "sslclient", "-CAfile", folder / "their-ca.crt", path)
        if kind == "prometheus":
            # Two ports of three nodes.
            assert [scrape(node, path, port) for node in lab.nodes for port in (2379, 2381)] == [200] * 6
        else:
            assert authorities.etcdctl(programs, lab, out, path.stem, "put", kind, "1").strip() == "OK"
            assert authorities.etcdctl(programs, lab, out, path.stem, "get", kind).split() == [kind, "1"]


def scrape(node: LabNode, certificate: Path, port: int) -> int:
    """Read the metrics as Prometheus does."""
    files = (certificate, certificate.with_suffix(".key"))
    status, text = authorities.https_get(node.address, port, files, "/metrics")
    assert "etcd_server_has_leader 1" in text
    return status


def revoke_former_peer_certificate(lab: Lab, folder: Path) -> None:
    """All members refuse n2's former peer certificate, even from n2's address, and accept the current ones."""
    n1, n2, _ = lab.nodes
    former = authorities.copy_peer_credentials(lab, n2, folder / "former")
    before = authorities.certificate_hashes(lab)
    pids = drive.pids(lab)

    # Renew only n2's peer certificate.
    drive.must(lab, "rotate-certs", "--node", "n2", "--only", "peer", "--within", "400d", "-y")
    assert authorities.changed_files(before, authorities.certificate_hashes(lab)) == {
        "n2": {"peer.crt", "peer.key"}
    }
    assert drive.pids(lab) == pids
    # With nothing due, `--if-needed` prints nothing.
    quiet = drive.run(lab, "rotate-certs", "--if-needed", "-y")
    assert (quiet.code, quiet.out, quiet.err) == (0, "", "")
    for member in lab.nodes:
        assert authorities.peer_status_from(lab, n2, member, former) == 200, "valid until it is revoked"

    # Revoke the former one.
    former_certificate, _ = former
    serial = x509.load_pem_x509_certificate(former_certificate.read_bytes()).serial_number
    drive.must(lab, "certs.revoke", "--serial", f"{serial:X}", "-y")
    current = {node: authorities.copy_peer_credentials(lab, node, folder / node.name) for node in (n1, n2)}
    for member in lab.nodes:
        assert authorities.peer_status_from(lab, n2, member, former) == CONNECTION_FAILED
        for node, files in current.items():
            assert authorities.peer_status_from(lab, node, member, files) == 200
    drive.must(lab, "health")
    drive.assert_converged(lab)
