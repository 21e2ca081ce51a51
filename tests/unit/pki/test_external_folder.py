"""Signing requests wait in a folder until the CA's operator has signed them.

A task writes NAME.csr to requests/, keeps its key in pending/, and is refused until requests/ has the answer, NAME.crt.
`sign_requests` plays the CA's operator. `deploy` only signs and saves the certificates, three for each of three nodes.
`deploy_error` expects it to fail, and the error's `hosts` has one reason for each file. `ca` is the intermediate "signer",
and `peer_ca` is "peer-root".
"""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.store import Store
from tests import exit_codes

from . import openssl
from .external_ca import assert_mutual_trust, deploy, deploy_error, planned_generation, sign_requests
from .stores import contents


def test_first_run_writes_requests_and_second_run_takes_the_certificates(
    folder_cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles, tmp_path: Path
) -> None:
    planned_generation(folder_cluster)
    root = Store.beside(folder_cluster).root
    assert not root.exists()

    # The first run writes the requests.
    problem = deploy_error(folder_cluster, Refused)
    assert problem.exit_code == exit_codes.REFUSED
    assert "9 of 9 certificates must be signed by the external CA" in problem.message
    assert (
        problem.hosts["n1-peer.csr"]
        == "CN etcd-peer-n1; names n1, 10.0.0.1; usages serverAuth, clientAuth; 365 days"
    )
    requests = contents(root / "requests")
    assert sorted(requests) == sorted(
        f"n{i}-{kind}.csr" for i in (1, 2, 3) for kind in ("server", "peer", "client")
    )
    assert {path.stat().st_mode & 0o777 for path in root.glob("pending/*.key")} == {0o600}
    assert len(list(root.glob("pending/*.key"))) == 9

    # Later runs wait until all are signed.
    deploy_error(folder_cluster, Refused)
    assert contents(root / "requests") == requests, "the same requests wait"
    sign_requests(folder_cluster, ca, peer_ca, "n[12]-*")
    problem = deploy_error(folder_cluster, Refused)
    assert sorted(problem.hosts) == ["n3-client.csr", "n3-peer.csr", "n3-server.csr"]
    sign_requests(folder_cluster, ca, peer_ca, "n3-*")
    assert_mutual_trust(deploy(folder_cluster), folder_cluster, tmp_path)
    assert not list(root.glob("pending/*"))
    assert not list(root.glob("requests/*.csr"))

    # A renewal does not take the old answer.
    problem = deploy_error(folder_cluster, Refused, Due(kinds=(Kind.SERVER,), only=("n1",), force=True))
    assert (
        "not signed yet: the existing n1-server.crt answers an earlier request"
        in problem.hosts["n1-server.csr"]
    )


def test_signed_requests_are_kept_beside_their_certificates(
    folder_cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles
) -> None:
    deploy_error(folder_cluster, Refused)
    root = Store.beside(folder_cluster).root
    request = (root / "requests/n1-peer.csr").read_bytes()
    sign_requests(folder_cluster, ca, peer_ca)
    deploy(folder_cluster)
    assert (root / "current/n1/peer.csr").read_bytes() == request


def test_used_certificate_is_not_reused_after_a_killed_run(
    folder_cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles
) -> None:
    """The run was killed after it saved the certificate, and before it removed the request. The next renewal asks again."""
    deploy_error(folder_cluster, Refused)
    sign_requests(folder_cluster, ca, peer_ca)
    pending = Store.beside(folder_cluster).root / "pending"
    before = contents(pending)
    generation = deploy(folder_cluster)
    # Put back the pending files, as the kill would have left them.
    for name, content in before.items():
        (pending / name).write_bytes(content)
    problem = deploy_error(folder_cluster, Refused, Due(kinds=(Kind.PEER,), only=("n2",), force=True))
    assert "not signed yet" in problem.hosts["n2-peer.csr"]
    assert (pending / "n2-peer.key").read_bytes() not in before.values()
    assert Store.beside(folder_cluster).load() == generation


def test_changed_names_need_new_requests(
    folder_cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles
) -> None:
    deploy_error(folder_cluster, Refused)
    sign_requests(folder_cluster, ca, peer_ca)
    with_new_name = replace(folder_cluster, pki=replace(folder_cluster.pki, names=("etcd.example",)))
    problem = deploy_error(with_new_name, Refused)
    assert len(problem.hosts) == 6  # the server and peer certificates; a client's has no host names
    assert all("earlier request" in line for line in problem.hosts.values())
    sign_requests(with_new_name, ca, peer_ca)
    assert "etcd.example" in deploy(with_new_name).leaf("n1", Kind.SERVER).names


def test_all_wrong_certificates_are_reported_together(
    folder_cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles
) -> None:
    deploy_error(folder_cluster, Refused)
    sign_requests(folder_cluster, peer_ca, ca)  # the two CAs are swapped
    requests = Store.beside(folder_cluster).root / "requests"
    (requests / "n3-client.crt").write_text("junk")
    problem = deploy_error(folder_cluster, UsageError)
    assert problem.exit_code == exit_codes.USAGE
    assert len(problem.hosts) == 9
    assert problem.hosts["n1-peer.crt"].startswith("does not chain to 'peer-root': it was signed by")
    assert problem.hosts["n3-client.crt"].startswith("contains no certificate in PEM, DER or PKCS#7 format")
    assert Store.beside(folder_cluster).load() is None


def test_a_missing_intermediate_is_appended(
    folder_cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles, tmp_path: Path
) -> None:
    deploy_error(folder_cluster, Refused)
    requests = Store.beside(folder_cluster).root / "requests"
    # Each answer has only the leaf, as DER.
    for csr in requests.glob("*.csr"):
        signer = peer_ca if csr.stem.endswith("-peer") else ca
        leaf = openssl.sign(signer, csr.read_bytes(), tmp_path)
        csr.with_suffix(".crt").write_bytes(openssl.openssl("x509", "-outform", "DER", stdin=leaf))

    problem = deploy_error(folder_cluster, UsageError)
    assert len(problem.hosts) == 6  # server and client certificates; the peers' CA has no intermediate
    assert "append the certificate of 'signer'" in problem.hosts["n1-server.crt"]

    # Follow that advice.
    for name in problem.hosts:
        (requests / name).write_bytes((requests / name).read_bytes() + ca.certificate.read_bytes())
    assert_mutual_trust(deploy(folder_cluster), folder_cluster, tmp_path)


def test_private_keys_are_only_in_the_pending_folder(folder_cluster: ClusterSpec, tmp_path: Path) -> None:
    deploy_error(folder_cluster, Refused)
    root = Store.beside(folder_cluster).root
    # Outside the store, the test's own CAs have key files too.
    for path, content in contents(tmp_path).items():
        if b"PRIVATE KEY" in content and not path.endswith((".key", "sign.cnf")):
            raise AssertionError(path)
        if b"PRIVATE KEY" in content and str(root.relative_to(tmp_path)) in path:
            assert path.startswith("certs/demo/pending/"), path
    assert (root / "pending").stat().st_mode & 0o777 == 0o700


def test_application_certificate_is_signed_by_the_external_ca(
    folder_cluster: ClusterSpec, command_cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles
) -> None:
    options = IssueOptions("app", days=30)
    now = datetime.now(UTC)

    # Through a command. Both clusters have the same store, so this deploy serves the folder's case too.
    deploy(command_cluster)
    issuance = issue(command_cluster, options, now)
    assert issuance.certificate.leaf.issuer == "signer"
    assert issuance.certificate.credential

    # Through a folder.
    with pytest.raises(Refused, match="must be signed by the external CA") as caught:
        issue(folder_cluster, options, now)
    assert list(caught.value.hosts) == ["app-application.csr"]
    sign_requests(folder_cluster, ca, peer_ca)
    assert issue(folder_cluster, options, now).certificate.leaf.serial != issuance.certificate.leaf.serial
    assert not list(Store.beside(folder_cluster).root.glob("pending/*"))


def test_used_application_certificate_is_not_reused_after_a_killed_run(
    folder_cluster: ClusterSpec, command_cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles
) -> None:
    """The run was killed after it registered the certificate, and before it removed the request. The next one asks again."""
    options = IssueOptions("app")
    now = datetime.now(UTC)
    deploy(command_cluster)
    with pytest.raises(Refused):
        issue(folder_cluster, options, now)
    sign_requests(folder_cluster, ca, peer_ca)
    pending = Store.beside(folder_cluster).root / "pending"
    before = contents(pending)
    issue(folder_cluster, options, now)
    # Put back the pending files, as the kill would have left them.
    for name, content in before.items():
        (pending / name).write_bytes(content)
    with pytest.raises(Refused) as caught:
        issue(folder_cluster, options, now)
    assert "not signed yet" in caught.value.hosts["app-application.csr"]
