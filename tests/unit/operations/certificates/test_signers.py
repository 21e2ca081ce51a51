"""Certificates for applications with each kind of signer: a sealed key, an intermediate CA, an external CA.

A sealed key is a CA key that is stored encrypted. An external CA signs either through a command, or through a folder: the
task writes requests there and stops, and a later run finds the certificates. The register is the store's list of the
certificates that were issued to applications. `export` without a name writes the operator's own certificate.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from etcdctl_remote.desired.inventory.model import CaKeySpec, ClusterSpec, ExternalSpec, PkiSpec
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.observed.certificates.report_model import Survey, Validity
from etcdctl_remote.observed.certificates.report_rows import judge
from etcdctl_remote.operations.certificates.export import export
from etcdctl_remote.operations.certificates.init import Imports, certs_init
from etcdctl_remote.operations.certificates.issue import Issuance, issue
from etcdctl_remote.operations.certificates.revocation_targets import (
    RevokeOptions,
    build_revocations,
    find_targets,
    refuse_bad_input,
)
from etcdctl_remote.pki import chain, crl
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.clients.delivery import holders
from etcdctl_remote.pki.clients.issued import for_listing, read_register
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.keyring import Keyring
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.store import Store
from etcdctl_remote.values.secret import Secret
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.memory_folders import in_memory
from tests.unit.pki import handshakes, openssl
from tests.unit.pki.passphrases import PassphraseTypist
from tests.unit.pki.stores import contents

PASSPHRASE = "correct horse"


@pytest.fixture
def tmp_path(tmp_path: Path) -> Iterator[Path]:
    """Replace pytest's folder by one in memory."""
    with in_memory(tmp_path) as folder:
        yield folder


@pytest.fixture
def plain(tmp_path: Path) -> ClusterSpec:
    """Three nodes, and no store."""
    return replace(cluster_spec(), source=tmp_path / "inventory.yaml")


@pytest.fixture
def sealed(plain: ClusterSpec) -> ClusterSpec:
    """Three nodes whose CA key is sealed by a passphrase."""
    spec = replace(plain, pki=PkiSpec(peer_ca="same", ca_key=CaKeySpec("passphrase")))
    return create_store(spec, Keyring(spec.pki.ca_key, PassphraseTypist()))


@pytest.fixture
def ca(tmp_path: Path) -> openssl.CaFiles:
    """An intermediate under a root."""
    return openssl.intermediate(openssl.root(tmp_path, "root"), tmp_path, "signer")


def with_external_ca(
    spec: ClusterSpec, ca: openssl.CaFiles, *, command: list[str] | None = None
) -> ClusterSpec:
    """Return the cluster with an external CA, which signs through a command or a folder."""
    root = ca.certificate.with_name("root.crt")
    folder = spec.source.parent / "requests"
    external = ExternalSpec(trust=root, folder=None if command else folder, command=tuple(command or ()))
    return replace(spec, pki=PkiSpec(peer_ca="same", external=external))


def create_store(spec: ClusterSpec, keys: Keyring | None = None) -> ClusterSpec:
    store = Store.beside(spec, keys)
    now = datetime.now(UTC)
    store.save(store.sign_pending(store.prepare(spec, now), spec, now))
    return spec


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


def load_generation(spec: ClusterSpec) -> Generation:
    generation = Store.beside(spec).load()
    assert generation is not None
    return generation


def store_root(spec: ClusterSpec) -> Path:
    return Store.beside(spec).root


def keyring_and_typist(spec: ClusterSpec, passphrase: str = PASSPHRASE) -> tuple[Keyring, PassphraseTypist]:
    """Return a keyring, and the simulated person who types its passphrase. `person.asked` collects the prompts."""
    person = PassphraseTypist(passphrase)
    return Keyring(spec.pki.ca_key, person), person


def keyring_with_passphrase(spec: ClusterSpec, passphrase: str = PASSPHRASE) -> Keyring:
    keyring, _ = keyring_and_typist(spec, passphrase)
    return keyring


def issue_certificate(spec: ClusterSpec, name: str = "app", *, out: str = "", csr: str = "") -> Issuance:
    return issue(spec, IssueOptions(name, out=out, csr=csr), datetime.now(UTC))


def write_csr(folder: Path) -> str:
    csr = x509.CertificateSigningRequestBuilder(x509.Name([])).sign(
        ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()
    )
    (folder / "theirs.csr").write_bytes(csr.public_bytes(serialization.Encoding.PEM))
    return str(folder / "theirs.csr")


def handshake_with_member(spec: ClusterSpec, out: Path, name: str, folder: Path) -> tuple[str, str]:
    """Do a TLS handshake with n1, using only the files that the application was given. Return both common names."""
    credential = Credential((out / f"{name}.crt").read_bytes(), Secret((out / f"{name}.key").read_bytes()))
    generation = load_generation(spec)
    server = generation.credential("n1", Kind.SERVER)
    return handshakes.handshake(
        folder,
        server=server,
        server_trusts=generation.ca_bundle,
        name="10.0.0.1",
        client=credential,
        client_trusts=(out / "ca.crt").read_bytes(),
    )


# -- a sealed key --------------------------------------------------------------------------------


def test_a_sealed_key_is_opened_once(sealed: ClusterSpec, tmp_path: Path) -> None:
    now = datetime.now(UTC)
    keys, person = keyring_and_typist(sealed)
    issue(sealed, IssueOptions("app", out=str(tmp_path / "app")), now, keys=keys)
    issue(sealed, IssueOptions("theirs", csr=write_csr(tmp_path)), now, keys=keys)
    export(sealed, IssueOptions(out=str(tmp_path / "out")), now, keys=keys)
    assert [what.split(" of ")[0] for what in person.asked] == ["Passphrase"]  # one prompt for all three
    assert handshake_with_member(sealed, tmp_path / "app", "app", tmp_path) == ("etcd-server-n1", "app")
    assert handshake_with_member(sealed, tmp_path / "out", "operator", tmp_path) == (
        "etcd-server-n1",
        "operator",
    )

    # The operator's certificate exists by now, so another export needs no key.
    keys, person = keyring_and_typist(sealed)
    export(sealed, IssueOptions(out=str(tmp_path / "out")), now, keys=keys)
    assert person.asked == []


def test_a_wrong_passphrase_changes_nothing(sealed: ClusterSpec, tmp_path: Path) -> None:
    issue(sealed, IssueOptions("app"), datetime.now(UTC), keys=keyring_with_passphrase(sealed))
    before = contents(tmp_path)
    for keys, message in (
        (keyring_with_passphrase(sealed, "wrong"), "the passphrase is wrong"),
        (None, "no terminal to ask for it"),
    ):
        with pytest.raises(UsageError, match=message):
            issue(sealed, IssueOptions("other", out=str(tmp_path / "out")), datetime.now(UTC), keys=keys)
        with pytest.raises(UsageError, match=message):
            revoke_app(sealed, keys)
    assert contents(tmp_path) == before


def test_conflicting_files_are_refused_before_asking_for_the_passphrase(
    sealed: ClusterSpec, tmp_path: Path
) -> None:
    (tmp_path / "app.key").write_text("mine")
    keys, person = keyring_and_typist(sealed)
    with pytest.raises(Refused, match=r"app\.key: already exists and was not issued here"):
        issue(sealed, IssueOptions("app", out=str(tmp_path)), datetime.now(UTC), keys=keys)
    assert person.asked == []


def revoke_app(spec: ClusterSpec, keys: Keyring | None, *, planned: bool = False) -> crl.Revocations:
    """Return the lists that revoke `app`, without saving them. With `planned`, they are placeholders for a plan."""
    generation = Store.beside(spec, keys).load()
    now = datetime.now(UTC)
    assert generation is not None
    targets = find_targets(store_root(spec), generation, RevokeOptions("app"), now)
    return build_revocations(generation, targets, RevokeOptions("app"), now, planned=planned)


def test_revoking_opens_the_key_once_and_planning_does_not_open_it(sealed: ClusterSpec) -> None:
    issued = issue(
        sealed, IssueOptions("app"), datetime.now(UTC), keys=keyring_with_passphrase(sealed)
    ).certificate
    planned = revoke_app(sealed, keys=None, planned=True)
    keys, person = keyring_and_typist(sealed)
    revocations = revoke_app(sealed, keys)
    assert len(person.asked) == 1
    assert planned.serials == revocations.serials == {issued.leaf.serial}
    assert planned.files.keys() == revocations.files.keys()
    signed = x509.load_der_x509_crl(revocations.files["ca.crl"])
    assert signed.is_signature_valid(load_generation(sealed).authorities.client.parsed.public_key())  # type: ignore[arg-type]


# -- an intermediate -----------------------------------------------------------------------------


def test_certificate_files_include_the_intermediate_ca(
    plain: ClusterSpec, ca: openssl.CaFiles, tmp_path: Path
) -> None:
    spec = replace(plain, pki=PkiSpec(peer_ca="same"))
    certs_init(spec, Store.beside(spec), Imports(f"{ca.chain},{ca.key}"), dry_run=False)
    create_store(spec)

    issue_certificate(spec, out=str(tmp_path / "app"))
    issue_certificate(spec, "theirs", csr=write_csr(tmp_path), out=str(tmp_path / "theirs"))
    export(spec, IssueOptions(out=str(tmp_path / "out")), datetime.now(UTC))
    export(spec, IssueOptions(out=str(tmp_path / "out")), datetime.now(UTC))

    assert [entry.name for entry in read_register(store_root(spec))] == ["app", "theirs", "operator"]
    for path in (tmp_path / "app/app.crt", tmp_path / "theirs/theirs.crt", tmp_path / "out/operator.crt"):
        _, *intermediates = chain.load(path.read_bytes())
        assert chain.pem(intermediates) == chain.pem(chain.load(ca.certificate.read_bytes()))
    trusted = chain.load((tmp_path / "app/ca.crt").read_bytes())
    assert trusted == chain.load(ca.certificate.with_name("root.crt").read_bytes())
    assert handshake_with_member(spec, tmp_path / "app", "app", tmp_path) == ("etcd-server-n1", "app")


@pytest.mark.parametrize("external", [False, True])
def test_certificate_signed_by_an_intermediate_is_listed_as_ok(
    plain: ClusterSpec, ca: openssl.CaFiles, tmp_path: Path, *, external: bool
) -> None:
    if external:
        spec = create_store(with_external_ca(plain, ca, command=openssl.command(ca, tmp_path)))
    else:
        spec = replace(plain, pki=PkiSpec(peer_ca="same"))
        certs_init(spec, Store.beside(spec), Imports(f"{ca.chain},{ca.key}"), dry_run=False)
        create_store(spec)
    issue_certificate(spec)
    now = datetime.now(UTC)
    applications = for_listing(store_root(spec), revoked=(), now=now)
    # The application's row is the last of the report.
    *_, row = judge(
        Survey(
            spec,
            load_generation(spec),
            nodes={},
            unreachable={},
            now=now,
            within=timedelta(0),
            applications=applications,
        )
    )
    assert (row.node, row.verdict) == ("app", Validity.OK)


# -- an external CA ------------------------------------------------------------------------------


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


# -- before a CA is removed ------------------------------------------------------------------------


def test_holders_are_the_newest_valid_certificates_of_each_application(plain: ClusterSpec) -> None:
    """A holder is an application with a certificate that members accept, which the removal of its CA would cut off."""
    now = datetime.now(UTC)
    spec = create_store(plain)
    assert holders(store_root(spec), load_generation(spec), now) == ()

    issue(spec, IssueOptions("old", days=50), now)
    issue(spec, IssueOptions("old", days=1), now)
    issued = issue(spec, IssueOptions("old", days=50), now).certificate
    issue(spec, IssueOptions("short", days=1), now)
    revoked = issue_certificate(spec).certificate
    lists = revoke_app(spec, keys=None)
    Store.beside(spec).save(replace(load_generation(spec), revocations=lists, unsaved_changes=("revoked",)))
    assert revoked.leaf.serial in lists.serials

    in_two_days = holders(store_root(spec), load_generation(spec), now + timedelta(days=2))
    assert [each.entry.leaf for each in in_two_days] == [issued.leaf]
    today = holders(store_root(spec), load_generation(spec), now)
    assert [each.entry.name for each in today] == ["old", "short"]
