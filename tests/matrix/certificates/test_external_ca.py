"""Certificates signed by an external CA, through a command or a folder.

With a command, the task pipes each request to it. With a folder, the task writes the requests there and stops, until
somebody has put the certificates beside them.
"""

import re
import ssl
from http.client import HTTPSConnection
from pathlib import Path

import pytest
from cryptography import x509

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode
from tests import exit_codes
from tests.cluster import authorities, drive
from tests.lab.fixture_types import NEWEST, Release
from tests.unit.pki import openssl

pytestmark = pytest.mark.cluster

REQUESTS = {"n1-server.csr", "n1-peer.csr", "n1-client.csr"}


@pytest.fixture
def authority(tmp_path: Path) -> openssl.CaFiles:
    """Return an intermediate CA below a root, outside the inventory's folder."""
    return openssl.intermediate(openssl.root(tmp_path, "root"), tmp_path, "signer", kind="rsa")


@pytest.fixture
def peer_authority(tmp_path: Path) -> openssl.CaFiles:
    return openssl.root(tmp_path, "peer-root")


def external_pki(authority: openssl.CaFiles, peer_authority: openssl.CaFiles, extra_keys: str = "") -> str:
    """Return the inventory's `pki` section for these CAs. `extra_keys` is more YAML for `external`, after a comma."""
    root = authority.certificate.with_name("root.crt")
    return f"{{external: {{trust: {root}, peer_trust: {peer_authority.certificate}{extra_keys}}}}}"


def served_certificates(lab: Lab) -> tuple[x509.Certificate, x509.Certificate]:
    """Return the certificates that the member serves to clients and to peers."""
    return drive.served_certificate(lab.nodes[0], 2379), drive.served_certificate(lab.nodes[0], 2380)


def serials(certificates: tuple[x509.Certificate, ...]) -> set[int]:
    return {certificate.serial_number for certificate in certificates}


def issuers(lab: Lab) -> list[str]:
    return [leaf.issuer.rfc4514_string() for leaf in served_certificates(lab)]


@pytest.mark.preinstalled
def test_cluster_runs_on_certificates_signed_by_an_external_command(
    lab1: Lab, authority: openssl.CaFiles, peer_authority: openssl.CaFiles, tmp_path: Path
) -> None:
    lab = lab1
    commands = [openssl.command(ca, tmp_path)[0] for ca in (authority, peer_authority)]
    extra_keys = f", command: [{commands[0]}], peer_command: [{commands[1]}]"
    drive.edit(lab, pki=external_pki(authority, peer_authority, extra_keys))

    # Nothing is signed before the operator agrees.
    notes = "\n".join(drive.ends(lab, exit_codes.CHANGES, "plan").json()["notes"])
    assert list(drive.lines_with(notes, str(commands[0]), "n1-server", "n1-peer", "n1-client"))
    assert not (tmp_path / "log").exists()  # the signing command logs each call there
    drive.ends(lab, exit_codes.USAGE, "deploy", codes="no-terminal")
    assert not (tmp_path / "log").exists(), "nobody agreed"
    assert not (lab.state / "certs").exists()

    # The deploy has the command sign three certificates.
    drive.deploy(lab)
    assert issuers(lab) == ["CN=signer,O=Example", "CN=peer-root,O=Example"]
    address = lab.nodes[0].address
    names = ",".join(sorted(["127.0.0.1", "::1", "localhost", "n1", address]))
    # Each line has the node, the kind of certificate, its usages and its names.
    assert sorted((tmp_path / "log").read_text().splitlines()) == [
        f"n1 client clientAuth urn:etcdctl-remote:{lab.name}:n1",
        f"n1 peer serverAuth,clientAuth {address},n1",
        f"n1 server serverAuth,clientAuth {names}",
    ]
    drive.assert_converged(lab)

    # A renewal restarts nothing, and the store never has a CA key.
    before = served_certificates(lab)
    pids = drive.pids(lab)
    drive.must(lab, "rotate-certs", "--force", "-y", "--confirm", lab.name)
    assert not serials(served_certificates(lab)) & serials(before)
    assert drive.pids(lab) == pids
    drive.must(lab, "health")
    assert not list(lab.state.glob("certs/*/ca/*/*.key*"))

    # An application's certificate is issued and revoked.
    drive.must(lab, "certs.issue", "--name", "app", "--out", str(tmp_path / "app"))
    assert http_status_for_app(lab.nodes[0], tmp_path / "app") == 200
    revoke_with_external_crl(lab, authority, tmp_path)


def http_status_for_app(node: LabNode, folder: Path) -> int:
    """Send a request to the member, using only an application's certificate files."""
    context = ssl.create_default_context(cafile=str(folder / "ca.crt"))
    context.load_cert_chain(folder / "app.crt", folder / "app.key")
    connection = HTTPSConnection(node.address, 2379, timeout=10, context=context)
    connection.request("GET", "/version")
    status = connection.getresponse().status
    connection.close()
    return status


def revoke_with_external_crl(lab: Lab, authority: openssl.CaFiles, folder: Path) -> None:
    """Revoke with a CRL from the issuing intermediate CA. Without that CRL, the task changes nothing."""
    revoke = ("certs.revoke", "--name", "app", "-y", "--confirm", lab.name)
    assert "--crl" in drive.ends(lab, exit_codes.REFUSED, *revoke).json()["hint"]
    assert http_status_for_app(lab.nodes[0], folder / "app") == 200
    crl = openssl.revoke(authority, folder / "app" / "app.crt", folder)
    drive.must(lab, *revoke, "--crl", str(crl))
    with pytest.raises((ConnectionError, ssl.SSLError)):
        http_status_for_app(lab.nodes[0], folder / "app")
    drive.assert_converged(lab)


def awaited_requests(lab: Lab, *words: str) -> set[str]:
    """Run a task that must stop to wait for signatures, and return the requests that it names."""
    return set(drive.ends(lab, exit_codes.REFUSED, *words).hosts)


def sign_pending_requests(lab: Lab, authority: openssl.CaFiles, peer_authority: openssl.CaFiles) -> None:
    """Sign the pending requests, as the CA's operator would."""
    for csr in (lab.state / "certs" / lab.name / "requests").glob("*.csr"):
        signer = peer_authority if csr.stem.endswith("-peer") else authority
        leaf = openssl.sign(signer, csr.read_bytes(), authority.key.parent)
        csr.with_suffix(".crt").write_bytes(leaf + signer.chain.read_bytes())


def test_deploy_waits_for_an_external_ca_to_sign_through_a_folder(
    lab1: Lab, authority: openssl.CaFiles, peer_authority: openssl.CaFiles, programs: Release
) -> None:
    lab = lab1
    drive.edit(lab, pki=external_pki(authority, peer_authority))

    # The first deploy only writes the requests. Once they are signed, the second one succeeds.
    assert awaited_requests(lab, "deploy", "-y") == REQUESTS
    assert execute(lab.nodes[0], "ls -d /etc/etcd /opt/etcd /var/lib/etcd 2>/dev/null || :") == ""
    sign_pending_requests(lab, authority, peer_authority)
    drive.deploy(lab)
    assert issuers(lab) == ["CN=signer,O=Example", "CN=peer-root,O=Example"]
    drive.assert_converged(lab)

    # A renewal waits in the same way.
    before = served_certificates(lab)
    pids = drive.pids(lab)
    assert awaited_requests(lab, "rotate-certs", "--force", "-y", "--confirm", lab.name) == REQUESTS
    assert served_certificates(lab) == before
    sign_pending_requests(lab, authority, peer_authority)
    drive.must(lab, "rotate-certs", "--force", "-y", "--confirm", lab.name)
    assert not serials(served_certificates(lab)) & serials(before)
    assert drive.pids(lab) == pids
    assert not list(lab.state.glob(f"certs/{lab.name}/pending/*"))
    drive.must(lab, "health")

    issue_application_certificate(lab, authority, peer_authority, programs(NEWEST))
    drive.edit(lab, pki="{}")
    check_application_is_not_locked_out(lab, programs(NEWEST))
    switch_to_own_cas_and_back(lab, authority, peer_authority)


def check_application_is_not_locked_out(lab: Lab, programs: Path) -> None:
    """With `--confirm` alone, a CA replacement stops where the members trust both CAs, and a second run changes nothing."""
    replace_ca = ("rotate-certs", "--ca", "--confirm", lab.name)
    paused = drive.ends(lab, exit_codes.REFUSED, *replace_ca)
    with drive.assert_untouched(lab, but="/var/lib/etcd/member"):
        again = drive.ends(lab, exit_codes.REFUSED, *replace_ca)
    for done in (paused, again):
        assert re.search(r"\bapp\b", done.json()["error"]), done
        assert "--allow locks-out" in done.json()["hint"], done
    assert authorities.etcdctl(programs, lab, lab.state / "app", "app", "put", "app", "2").strip() == "OK"


def switch_to_own_cas_and_back(lab: Lab, authority: openssl.CaFiles, peer_authority: openssl.CaFiles) -> None:
    """Finish the move to our own CAs, and go back. The way back pauses for the signatures, and then continues."""
    external_issuers = issuers(lab)
    drive.must(lab, "rotate-certs", "--ca", "--confirm", lab.name, "--allow", "locks-out")  # of `app`
    assert not set(issuers(lab)) & set(external_issuers)
    drive.assert_converged(lab)
    drive.edit(lab, pki=external_pki(authority, peer_authority))

    planned = drive.must(lab, "rotate-certs", "--ca", "-n").out
    assert f"certs/{lab.name}/requests" in planned
    assert "stand-in" not in planned  # the name of the temporary CA that signs a plan's placeholders
    assert awaited_requests(lab, "rotate-certs", "--ca", "-y", "--confirm", lab.name) == REQUESTS
    assert "ca-replacement-unfinished" in drive.document(lab, "status")["advice_codes"]
    sign_pending_requests(lab, authority, peer_authority)
    drive.must(lab, "rotate-certs", "--ca", "-y", "--confirm", lab.name)
    assert issuers(lab) == external_issuers
    drive.assert_converged(lab)


def issue_application_certificate(
    lab: Lab, authority: openssl.CaFiles, peer_authority: openssl.CaFiles, programs: Path
) -> None:
    """Issue an application's certificate: the request waits in the folder, and once it is signed, members accept it."""
    out = lab.state / "app"
    issue = ("certs.issue", "--name", "app", "--out", str(out))
    assert awaited_requests(lab, *issue) == {"app-application.csr"}
    assert not out.exists()
    csr = lab.state / "certs" / lab.name / "requests" / "app-application.csr"
    assert openssl.openssl("req", "-verify", "-noout", "-subject", "-in", csr).strip().endswith(b"CN = app")
    sign_pending_requests(lab, authority, peer_authority)
    drive.must(lab, *issue)
    assert not csr.exists()
    assert authorities.etcdctl(programs, lab, out, "app", "put", "app", "1").strip() == "OK"


@pytest.fixture
def lab1(lab_factory: drive.Factory) -> Lab:
    return lab_factory(nodes=1)
