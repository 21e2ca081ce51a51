"""Certificates for applications that a sealed key or an intermediate CA signs.

A sealed key is a CA key that is stored encrypted. The register is the store's list of the certificates that were issued
to applications. `export` without a name writes the operator's own certificate.
"""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509

from etcdctl_remote.desired.inventory.model import CaKeySpec, ClusterSpec, PkiSpec
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.certificates.export import export
from etcdctl_remote.features.certificates.init import Imports, certs_init
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.features.certificates.report_rows import judge
from etcdctl_remote.observed.certificates.report_model import Survey, Validity
from etcdctl_remote.pki import chain
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.clients.delivery import holders
from etcdctl_remote.pki.clients.issued import for_listing, read_register
from etcdctl_remote.pki.keyring import Keyring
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
from tests.unit.pki.passphrases import PassphraseTypist
from tests.unit.pki.stores import contents

PASSPHRASE = "correct horse"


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


def keyring_and_typist(spec: ClusterSpec, passphrase: str = PASSPHRASE) -> tuple[Keyring, PassphraseTypist]:
    """Return a keyring, and the simulated person who types its passphrase. `person.asked` collects the prompts."""
    person = PassphraseTypist(passphrase)
    return Keyring(spec.pki.ca_key, person), person


def keyring_with_passphrase(spec: ClusterSpec, passphrase: str = PASSPHRASE) -> Keyring:
    keyring, _ = keyring_and_typist(spec, passphrase)
    return keyring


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
    applications = for_listing(read_register(store_root(spec)), revoked=(), now=now)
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
