"""Certificates for applications from an external CA.

It signs either through a command, or through a folder: the task writes requests there and stops, and a later run finds
the certificates. The register is the store's list of the certificates that were issued to applications.
"""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.features.certificates.export import export
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.features.certificates.revocation_targets import (
    RevokeOptions,
    build_revocations,
    find_targets,
    refuse_bad_input,
)
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.clients.issued import read_register
from etcdctl_remote.pki.store import Store
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.features.certificates.signers import (
    create_store,
    handshake_with_member,
    issue_certificate,
    load_generation,
    revoke_app,
    store_root,
    with_external_ca,
    write_csr,
)
from tests.unit.pki import openssl
from tests.unit.pki.stores import contents


@pytest.fixture
def plain(tmp_path: Path) -> ClusterSpec:
    """Three nodes, and no store."""
    return replace(cluster_spec(), source=tmp_path / "inventory.yaml")


@pytest.fixture
def ca(tmp_path: Path) -> openssl.CaFiles:
    """An intermediate under a root."""
    return openssl.intermediate(openssl.root(tmp_path, "root"), tmp_path, "signer")


def sign_requests(spec: ClusterSpec, ca: openssl.CaFiles) -> None:
    """Sign the pending requests, as the CA's operator would."""
    for csr in (spec.source.parent / "requests").glob("*.csr"):
        leaf = openssl.sign(ca, csr.read_bytes(), ca.key.parent)
        csr.with_suffix(".crt").write_bytes(leaf + ca.chain.read_bytes())


def create_store_by_folder(spec: ClusterSpec, ca: openssl.CaFiles) -> ClusterSpec:
    """Return a cluster whose node certificates have been signed through a folder."""
    with pytest.raises(Refused):  # the first attempt only writes the requests
        create_store(spec)
    sign_requests(spec, ca)
    create_store(spec)
    store = Store.beside(spec)
    store.tidy(spec, tuple(load_generation(spec).credentials.values()))  # removes the answered requests
    return spec


def test_external_command_signs_an_application_certificate(
    plain: ClusterSpec, ca: openssl.CaFiles, tmp_path: Path
) -> None:
    spec = create_store(with_external_ca(plain, ca, command=openssl.command(ca, tmp_path)))
    issuance = issue(spec, IssueOptions("app", days=20, out=str(tmp_path / "app")), datetime.now(UTC))
    output = (tmp_path / "log").read_text().splitlines()[-1]
    # The signing command has logged what it was asked for: the name, the kind, the usage and the URI.
    assert output == "app application clientAuth urn:etcdctl-remote:demo:application:app"
    assert handshake_with_member(spec, tmp_path / "app", "app", tmp_path) == ("etcd-server-n1", "app")
    assert issuance.certificate.authority == "0001"  # the CA's folder in the store
    assert issuance.certificate.leaf.days_left(datetime.now(UTC)) == 19  # 20 days, rounded down

    # An export uses the stored certificate, and the operator's is signed only once.
    export(spec, IssueOptions(out=str(tmp_path / "again"), name="app"), datetime.now(UTC))
    assert contents(tmp_path / "again") == contents(tmp_path / "app")
    for _ in range(2):
        export(spec, IssueOptions(out=str(tmp_path / "out")), datetime.now(UTC))
    assert [entry.name for entry in read_register(store_root(spec))] == ["app", "operator"]


def test_a_command_that_fails_leaves_nothing(plain: ClusterSpec, ca: openssl.CaFiles, tmp_path: Path) -> None:
    spec = create_store(with_external_ca(plain, ca, command=openssl.command(ca, tmp_path)))
    before = contents(store_root(spec))
    log = (tmp_path / "log").read_text()

    # A file in the way is refused before the command runs.
    (tmp_path / "app.key").write_text("mine")
    with pytest.raises(Refused, match="already exists and was not issued here"):
        issue_certificate(spec, out=str(tmp_path))
    assert (tmp_path / "log").read_text() == log

    # Without its key, the command fails.
    ca.key.unlink()
    with pytest.raises(Failed, match="not signed as requested") as caught:
        issue_certificate(spec, out=str(tmp_path / "out"))
    assert list(caught.value.by_host) == ["app-application"]
    assert contents(store_root(spec)) == before
    assert not (tmp_path / "out").exists()


def test_issue_waits_for_an_external_ca_to_sign_through_a_folder(
    plain: ClusterSpec, ca: openssl.CaFiles, tmp_path: Path
) -> None:
    spec = create_store_by_folder(with_external_ca(plain, ca), ca)
    folder = tmp_path / "requests"
    serials = []
    for _ in range(2):  # the second round renews the certificate
        # Until the request is signed, each run stops.
        with pytest.raises(Refused, match="must be signed by the external CA") as caught:
            issue_certificate(spec, out=str(tmp_path / "out"))
        assert "in the same folder as app-application.crt, then run the task again" in caught.value.hint
        assert list(caught.value.by_host) == ["app-application.csr"]
        assert b"PRIVATE" not in b"".join(contents(folder).values())
        assert (store_root(spec) / "pending/app-application.key").stat().st_mode & 0o777 == 0o600
        with pytest.raises(Refused):
            issue_certificate(spec, out=str(tmp_path / "out"))

        sign_requests(spec, ca)
        serials.append(issue_certificate(spec, out=str(tmp_path / "out")).certificate.leaf.serial)
        assert not list(folder.glob("*.csr"))
        assert not list((store_root(spec) / "pending").iterdir())

    assert [entry.leaf.serial for entry in read_register(store_root(spec))] == serials
    assert len(set(serials)) == 2
    assert handshake_with_member(spec, tmp_path / "out", "app", tmp_path) == ("etcd-server-n1", "app")


def test_externally_signed_certificate_is_imported_only_once(
    plain: ClusterSpec, ca: openssl.CaFiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    """This also holds if a run was killed after it registered the certificate, and before it removed the request."""
    spec = create_store_by_folder(with_external_ca(plain, ca), ca)
    with pytest.raises(Refused):
        issue_certificate(spec)
    sign_requests(spec, ca)
    with monkeypatch.context() as patch:
        # `tidy` would remove the answered request.
        patch.setattr(Store, "tidy", lambda *_: None)
        issue_certificate(spec)
    with pytest.raises(Refused, match="must be signed by the external CA"):
        issue_certificate(spec)
    assert len(read_register(store_root(spec))) == 1


def test_external_ca_cannot_sign_a_supplied_csr_or_a_revocation_list(
    plain: ClusterSpec, ca: openssl.CaFiles, tmp_path: Path
) -> None:
    spec = create_store_by_folder(with_external_ca(plain, ca), ca)
    with pytest.raises(Refused):
        issue_certificate(spec)
    sign_requests(spec, ca)
    issue_certificate(spec)
    before = contents(tmp_path)

    csr = write_csr(tmp_path)
    with pytest.raises(Refused, match="cannot be signed here") as caught:
        issue_certificate(spec, "theirs", csr=csr)
    assert "CN theirs and the usages clientAuth" in caught.value.hint
    (tmp_path / "theirs.csr").unlink()

    with pytest.raises(Refused, match=r"no revocation list can be signed") as caught:
        revoke_app(spec, keys=None)
    assert "--crl FILE" in caught.value.hint
    assert contents(tmp_path) == before


def test_revoke_with_an_external_ca_and_no_list_is_refused_early(
    plain: ClusterSpec, ca: openssl.CaFiles, tmp_path: Path
) -> None:
    (script,) = openssl.command(ca, tmp_path)
    text = f"""
cluster: demo
version: "3.6.14"
nodes: {{n1: 10.0.0.1, n2: 10.0.0.2, n3: 10.0.0.3}}
pki: {{peer_ca: same, external: {{trust: {ca.certificate.with_name("root.crt")}, command: [{script}]}}}}
"""
    plain.source.write_text(text)
    issue_certificate(create_store(with_external_ca(plain, ca, command=[script])))
    with pytest.raises(
        Refused, match=r"`pki.external`\), so no revocation list can be signed; nothing was changed"
    ):
        refuse_bad_input(plain.source, RevokeOptions("app"))


def test_only_the_issuing_cas_revocation_list_is_accepted(
    plain: ClusterSpec, ca: openssl.CaFiles, tmp_path: Path
) -> None:
    spec = create_store(with_external_ca(plain, ca, command=openssl.command(ca, tmp_path)))
    issued = issue_certificate(spec, out=str(tmp_path / "app")).certificate
    now = datetime.now(UTC)
    generation = load_generation(spec)
    options = RevokeOptions("app", crl=str(openssl.revoke(ca, tmp_path / "app/app.crt", tmp_path)))
    revocations = build_revocations(
        generation, find_targets(store_root(spec), generation, options, now), options, now
    )
    assert revocations.serials == {issued.leaf.serial}
    assert revocations.files.keys() == {"ca.crl", "peer-ca.crl"}

    # Another CA with the same names.
    other = tmp_path / "other"
    other.mkdir()
    impostor = openssl.intermediate(openssl.root(other, "root"), other, "signer")
    options = RevokeOptions("app", crl=str(openssl.revoke(impostor, tmp_path / "app/app.crt", other)))
    with pytest.raises(UsageError, match="was not signed by 'root'"):
        build_revocations(generation, find_targets(store_root(spec), generation, options, now), options, now)
