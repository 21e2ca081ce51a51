"""Import CAs that openssl made, in every common format. Each is accepted, or refused with reasons.

`init` runs `certs.init` with "CERT,KEY" for the clients' CA and for the peers'. It creates a CA for which it gets no files.
`openssl.root` and `openssl.intermediate` make a CA's files: its `certificate`, its `key`, and its `chain` up to the root.
`openssl.CA` is the text of a CA's usual extensions.
"""

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, PkiSpec, Version
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.certificates.importing import Use, read_candidate
from etcdctl_remote.features.certificates.init import Imports, InitResult, certs_init
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.keyring import Passphrase
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.store import Store
from etcdctl_remote.values.secret import Secret
from tests.unit.pki import handshakes, openssl
from tests.unit.pki.stores import NODES, contents


@pytest.fixture
def cluster(tmp_path: Path) -> ClusterSpec:
    return ClusterSpec("demo", Version(3, 6, 14), NODES, tmp_path / "inventory.yaml")


@pytest.fixture
def shared(cluster: ClusterSpec) -> ClusterSpec:
    """A cluster with one CA for clients and peers."""
    return replace(cluster, pki=PkiSpec(peer_ca="same"))


def init(
    cluster: ClusterSpec, ca_files: str, peer: str = "", passphrase: str = "", *, dry_run: bool = False
) -> InitResult:
    # Without a passphrase there is no prompt, as without a terminal.
    source = Passphrase("ask", (lambda what: Secret(passphrase.encode())) if passphrase else None)
    return certs_init(cluster, Store.beside(cluster), Imports(ca_files, peer, source), dry_run=dry_run)


def next_generation(cluster: ClusterSpec) -> Generation:
    """Return the certificates that the next deploy would use."""
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, datetime.now(UTC)))
    generation = store.load()
    assert generation
    return generation


def import_error(cluster: ClusterSpec, ca_files: str, peer: str = "", passphrase: str = "") -> str:
    """Assert that an import is refused and changes nothing, and return the message."""
    with pytest.raises(UsageError) as caught:
        init(cluster, ca_files, peer, passphrase)
    assert not Store.beside(cluster).root.exists()
    return str(caught.value)


def client_handshake(generation: Generation, folder: Path) -> tuple[str, str]:
    """Do a strict handshake between n2's etcdctl and n1's client port, and return both common names."""
    server = generation.credential("n1", Kind.SERVER)
    client = generation.client("n2")
    return handshakes.handshake(
        folder,
        server=server,
        server_trusts=generation.ca_bundle,
        name="10.0.0.1",
        client=client,
        client_trusts=generation.ca_bundle,
    )


# -- what is accepted ----------------------------------------------------------------------------


def convert_key(path: Path, *words: str) -> Path:
    """Run this openssl command on a key, and return the path of the result."""
    converted = path.with_name(f"{path.stem}-encrypted.key")
    openssl.openssl(*words, "-in", path, "-out", converted)
    return converted


AES = ("-aes256", "-passout", "pass:secret")
AS_IS: Callable[[Path], Path] = lambda path: path  # noqa: E731
# For each format: the kind of key, and a function that converts the key's file.
FORMS: dict[str, tuple[str, Callable[[Path], Path]]] = {
    "SEC1 behind EC PARAMETERS, as ecparam and cfssl write it": ("ec", AS_IS),
    "SEC1 of P-384": ("ec384", AS_IS),
    "PKCS#1, as kubeadm writes it": ("rsa", AS_IS),
    "PKCS#8": ("ec", lambda path: convert_key(path, "pkcs8", "-topk8", "-nocrypt")),
    "PKCS#8 as DER, encrypted": (
        "ec", lambda path: convert_key(path, "pkcs8", "-topk8", "-outform", "DER", "-passout", "pass:secret")
    ),
    "SEC1 as DER": ("ec", lambda path: convert_key(path, "ec", "-outform", "DER")),
    "PKCS#8, encrypted": ("rsa", lambda path: convert_key(path, "pkcs8", "-topk8", "-passout", "pass:secret")),
    "PKCS#1, encrypted as of old": ("rsa", lambda path: convert_key(path, "rsa", "-traditional", *AES)),
    "SEC1, encrypted as of old": ("ec384", lambda path: convert_key(path, "ec", *AES)),
}  # fmt: skip


@pytest.mark.parametrize("form", FORMS)
def test_ca_keys_in_every_format_are_imported(form: str, shared: ClusterSpec, tmp_path: Path) -> None:
    """The certificate file begins with openssl's text, as easy-rsa leaves it. The imported CA signs from then on."""
    kind, convert = FORMS[form]
    ca = openssl.root(tmp_path, "theirs", kind=kind)
    assert b"Certificate:" in ca.certificate.read_bytes()[:40]
    result = init(shared, f"{ca.certificate},{convert(ca.key)}", passphrase="secret")
    assert "CA 'theirs' for clients, servers and peers (imported" in result.changes[0]
    generation = next_generation(shared)
    assert b"BEGIN PRIVATE KEY" in (Store.beside(shared).root / "ca/0001/ca.key").read_bytes()
    assert generation.leaf("n1", Kind.SERVER).issuer == "theirs"
    assert client_handshake(generation, tmp_path) == ("etcd-server-n1", "etcdctl-n2")


def test_an_intermediate_signs_and_the_root_is_trusted(cluster: ClusterSpec, tmp_path: Path) -> None:
    root = openssl.root(tmp_path, "root")
    middle = openssl.intermediate(root, tmp_path, "middle")
    signer = openssl.intermediate(
        middle, tmp_path, "signer", kind="ec384", extensions=openssl.CA.replace("TRUE", "TRUE,pathlen:0")
    )
    # The file has the chain in no useful order.
    mixed = tmp_path / "mixed.crt"
    mixed.write_bytes(
        root.chain.read_bytes() + signer.certificate.read_bytes() + middle.certificate.read_bytes()
    )

    result = init(cluster, f"{mixed},{signer.key}")
    # A line has `(imported, ...` or `(created, ...`. No CA was given for the peers, so one is created.
    assert [line.split("(")[1].split(",")[0] for line in result.changes] == ["imported", "created"]

    generation = next_generation(cluster)
    assert generation.ca_bundle.count(b"BEGIN CERTIFICATE") == 1  # only the root is trusted
    # A server's certificate comes with both intermediates.
    assert generation.credential("n1", Kind.SERVER).certificate_pem.count(b"BEGIN CERTIFICATE") == 3
    assert generation.credential("n1", Kind.PEER).certificate_pem.count(b"BEGIN CERTIFICATE") == 1
    assert generation.authorities.client.not_after < root_expiry(generation)
    assert client_handshake(generation, tmp_path) == ("etcd-server-n1", "etcdctl-n2")
    assert Store.beside(cluster).prepare(cluster, datetime.now(UTC)).unsaved_changes == ()

    check = openssl.openssl(
        "verify",
        "-CAfile",
        root.certificate,
        "-untrusted",
        signer.chain,
        write_server_leaf(generation, tmp_path),
    )
    assert b": OK" in check


def root_expiry(generation: Generation) -> datetime:
    return generation.authorities.client.chain[-1].not_valid_after_utc


def write_server_leaf(generation: Generation, folder: Path) -> Path:
    path = folder / "leaf.pem"
    path.write_bytes(generation.credential("n1", Kind.SERVER).certificate_pem)
    return path


def test_kubeadm_and_cfssl_cas_are_imported(cluster: ClusterSpec, tmp_path: Path) -> None:
    """kubeadm: a SAN on the CA and no path length. cfssl: path length, no authority key, `O` beside `CN`."""
    usage = "keyUsage=critical,digitalSignature,keyEncipherment,keyCertSign\nsubjectKeyIdentifier=hash\n"
    kubeadm = f"basicConstraints=critical,CA:TRUE\n{usage}subjectAltName=DNS:etcd-ca\n"
    cfssl = openssl.CA.replace("TRUE", "TRUE,pathlen:1")
    kubeadm_ca = openssl.root(tmp_path, "etcd-ca", kind="rsa", extensions=kubeadm)
    cfssl_ca = openssl.root(tmp_path, "cfssl-peer", extensions=cfssl)
    init(cluster, f"{kubeadm_ca.certificate},{kubeadm_ca.key}", peer=f"{cfssl_ca.certificate},{cfssl_ca.key}")
    generation = next_generation(cluster)
    assert generation.leaf("n1", Kind.SERVER).issuer == "etcd-ca"
    assert generation.leaf("n1", Kind.PEER).issuer == "cfssl-peer"
    assert client_handshake(generation, tmp_path) == ("etcd-server-n1", "etcdctl-n2")


def test_reimporting_a_ca_changes_nothing_and_a_different_ca_is_refused(
    shared: ClusterSpec, tmp_path: Path
) -> None:
    one = openssl.root(tmp_path, "one")
    two = openssl.root(tmp_path, "two")

    assert init(shared, f"{one.certificate},{one.key}", dry_run=True).changes
    assert not Store.beside(shared).root.exists()

    init(shared, f"{one.certificate},{one.key}")
    before = contents(Store.beside(shared).root)
    for ca_files in (f"{one.certificate},{one.key}", ""):
        assert init(shared, ca_files).changes == ()

    with pytest.raises(Refused, match="already has the CA 'one'") as caught:
        init(shared, f"{two.certificate},{two.key}")
    assert "rotate-certs --ca" in caught.value.hint
    assert contents(Store.beside(shared).root) == before


def test_deploy_uses_the_cas_created_by_init(cluster: ClusterSpec) -> None:
    result = init(cluster, ca_files="")
    # Two lines, one for each CA, and both have the word "created".
    assert [line.rpartition("created")[1] for line in result.changes] == ["created"] * 2
    assert next_generation(cluster).authorities.client.common_name == result.authorities.client.common_name


def test_a_ca_that_expires_soon_is_imported_with_a_warning(shared: ClusterSpec, tmp_path: Path) -> None:
    root = openssl.root(tmp_path, "root")
    signer = openssl.intermediate(root, tmp_path, "signer", days=30)
    result = init(shared, f"{signer.chain},{signer.key}")
    assert "valid only until then, not for 365 days" in result.warnings[0]
    assert (
        next_generation(shared).leaf("n1", Kind.SERVER).not_after
        == next_generation(shared).authorities.client.not_after
    )


# -- what is refused -----------------------------------------------------------------------------

# A part of the expected message, and the CA's extensions that cause it.
UNFIT = {
    "is not a CA (basicConstraints)": "basicConstraints=CA:FALSE\n",
    "may not sign certificates (keyUsage": "basicConstraints=critical,CA:TRUE\nkeyUsage=cRLSign\n",
    "does not allow certificates for both server and client use": f"{openssl.CA}extendedKeyUsage=serverAuth\n",
    # The certificates need the nodes' addresses, but this CA permits only 127.0.0.0/8 and ::1.
    "forbids the names 10.0.0.1, 10.0.0.2, 10.0.0.3 (nameC": f"{openssl.CA}nameConstraints=permitted;IP:127.0.0.0/255.0.0.0,"
    f"permitted;IP:0:0:0:0:0:0:0:1/{':'.join(['FFFF'] * 8)}\n",
    "forbids the names n2 (nameC": f"{openssl.CA}nameConstraints=excluded;DNS:n2\n",
}  # fmt: skip


@pytest.mark.parametrize("reason", UNFIT)
def test_an_unfit_ca_is_refused(reason: str, shared: ClusterSpec, tmp_path: Path) -> None:
    ca = openssl.root(tmp_path, "unfit", extensions=UNFIT[reason])
    assert reason in import_error(shared, f"{ca.certificate},{ca.key}")


@pytest.mark.parametrize(
    ("kind", "reason"), [("rsa1024", "rsa-1024"), ("ec521", "secp521r1"), ("ed25519", "ed25519")]
)
def test_unsupported_key_type_is_refused_with_the_supported_types(
    kind: str, reason: str, shared: ClusterSpec, tmp_path: Path
) -> None:
    ca = openssl.root(tmp_path, "odd", kind=kind)
    message = import_error(shared, f"{ca.certificate},{ca.key}")
    assert reason in message
    assert "use RSA with at least 2048 bits, ECDSA P-256 or P-384" in message


def test_all_problems_of_both_cas_are_reported_together(cluster: ClusterSpec, tmp_path: Path) -> None:
    one = openssl.root(tmp_path, "one", extensions="basicConstraints=CA:FALSE\nkeyUsage=cRLSign\n")
    other = openssl.key(tmp_path / "other.key")
    message = import_error(
        cluster, f"{one.certificate},{other}", peer=f"{tmp_path}/none.crt,{one.certificate}"
    )
    assert f"{other} is not the key of {one.certificate}, which contains 'one'" in message
    assert "'one' is not a CA" in message
    assert "'one' may not sign" in message
    assert "none.crt cannot be read: No such file" in message
    assert f"{one.certificate}: contains no private key" in message


def test_chains_are_checked(shared: ClusterSpec, tmp_path: Path) -> None:
    root = openssl.root(tmp_path, "root", extensions=openssl.CA.replace("TRUE", "TRUE,pathlen:0"))
    signer = openssl.intermediate(root, tmp_path, "signer")
    stranger = openssl.root(tmp_path, "stranger")
    assert "chain ends at 'signer'" in import_error(shared, f"{signer.certificate},{signer.key}")
    assert "'root' allows 0 CAs below it, but the chain has 1" in import_error(
        shared, f"{signer.chain},{signer.key}"
    )
    both = tmp_path / "both.crt"
    both.write_bytes(stranger.certificate.read_bytes() + root.certificate.read_bytes())
    assert "'stranger' is not part of this chain" in import_error(shared, f"{both},{root.key}")


def test_a_weak_signature_below_the_root_is_refused(shared: ClusterSpec, tmp_path: Path) -> None:
    """A root is trusted as such, so its own signature does not matter."""
    root = openssl.root(tmp_path, "root", kind="rsa", options=("-sha1",))
    signer = openssl.intermediate(root, tmp_path, "signer")
    init(shared, f"{root.certificate},{root.key}", dry_run=True)
    weak = tmp_path / "weak.crt"
    csr = openssl.openssl("req", "-new", "-key", signer.key, "-subj", "/CN=weak")
    (tmp_path / "ext").write_text(openssl.CA)
    pem = openssl.openssl(
        "x509",
        "-req",
        "-sha1",
        "-CA",
        root.certificate,
        "-CAkey",
        root.key,
        "-extfile",
        tmp_path / "ext",
        stdin=csr,
    )
    weak.write_bytes(pem + root.certificate.read_bytes())
    assert "'weak' is signed with sha1, which is too weak to be accepted" in import_error(
        shared, f"{weak},{signer.key}"
    )


def test_an_expired_and_a_future_ca_are_refused(shared: ClusterSpec, tmp_path: Path) -> None:
    signer = openssl.intermediate(openssl.root(tmp_path, "root"), tmp_path, "signer", days=-1)
    message = import_error(shared, f"{signer.chain},{signer.key}")
    assert "'signer' expired on" in message
    assert "'root'" not in message

    # 400 days ago, neither was valid yet.
    # `Use` says what the CA is needed for, and when.
    early = Use(profiles=(), now=datetime.now(UTC) - timedelta(days=400), passphrase=Passphrase().get)
    candidate = read_candidate(signer.chain, signer.key, early)
    # A line reads "FILE: 'NAME' is not valid before DATE TIME ZONE". Only the middle is compared.
    assert [line.rpartition(": ")[2].rsplit(" ", 3)[0] for line in candidate.problems] == [
        "'signer' is not valid before",
        "'root' is not valid before",
    ]
    assert candidate.authority is None


@pytest.mark.parametrize("form", ["PKCS#8, encrypted", "PKCS#1, encrypted as of old"])
def test_wrong_or_unavailable_passphrase_is_reported(form: str, shared: ClusterSpec, tmp_path: Path) -> None:
    kind, convert = FORMS[form]
    ca = openssl.root(tmp_path, "theirs", kind=kind)
    key = convert(ca.key)
    assert "cannot be decrypted: the passphrase is wrong" in import_error(
        shared, f"{ca.certificate},{key}", passphrase="wrong"
    )
    assert "there is no terminal to ask for it" in import_error(shared, f"{ca.certificate},{key}")


def test_flags_that_contradict_the_inventory_are_refused(shared: ClusterSpec, tmp_path: Path) -> None:
    ca = openssl.root(tmp_path, "ca")
    pair = f"{ca.certificate},{ca.key}"
    assert "clients and peers share one CA" in import_error(shared, pair, peer=pair)
    assert "expected two files, CERT,KEY" in import_error(shared, str(ca.certificate))
    separate = replace(shared, pki=PkiSpec())
    assert "both CAs have the same key" in import_error(separate, pair, peer=pair)
