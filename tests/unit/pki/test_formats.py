"""A signed certificate is accepted in every format in which CAs return one.

The `leaf` is the certificate that we asked for, and the `signer` is the intermediate CA between it and the `root`.
`accept_answer` checks what the CA has sent against our request, and returns the leaf and its intermediates as PEM.
"""

from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.pki import chain, formats
from etcdctl_remote.pki.authority import Authority
from etcdctl_remote.pki.csr import KeyedCsr
from etcdctl_remote.pki.outgoing_csr import Request, accept_answer
from etcdctl_remote.pki.profiles import Profile

from . import openssl

PROFILE = Profile(
    common_name="",
    dns=(),
    addresses=(),
    usages=("client",),
    days=30,
    uris=("urn:etcdctl-remote:demo:application:app",),
)


def pkcs7(pem: bytes, *options: str) -> bytes:
    """Pack certificates into a PKCS#7 file."""
    return openssl.openssl("crl2pkcs7", "-nocrl", "-certfile", "/dev/stdin", *options, stdin=pem)


def der(pem: bytes) -> bytes:
    """Convert certificates to DER, and concatenate them."""
    return b"".join(
        openssl.openssl("x509", "-outform", "DER", stdin=chain.pem([certificate]))
        for certificate in chain.load(pem)
    )


# Each function builds the file that a CA sends, from the three certificates as PEM.
FORMS: dict[str, Callable[[bytes, bytes, bytes], bytes]] = {
    "PEM": lambda leaf, signer, root: leaf + signer,
    "the root appended": lambda leaf, signer, root: leaf + signer + root,
    "the root first": lambda leaf, signer, root: root + signer + leaf,
    "line ends of Windows": lambda leaf, signer, root: (leaf + signer).replace(b"\n", b"\r\n"),
    "UTF-16": lambda leaf, signer, root: (leaf + signer).decode("latin-1").encode("utf-16"),
    "DER": lambda leaf, signer, root: der(leaf + signer),
    "DER, the rest as PEM": lambda leaf, signer, root: der(leaf) + b"\n" + signer,
    "PKCS#7": lambda leaf, signer, root: pkcs7(root + leaf + signer),
    "PKCS#7 as DER": lambda leaf, signer, root: pkcs7(root + leaf + signer, "-outform", "DER"),
    "PKCS#7 as Windows has it": lambda leaf, signer, root: pkcs7(leaf + signer).replace(
        b"PKCS7", b"CERTIFICATE"
    ),
}


@pytest.fixture
def keyed_csr() -> KeyedCsr:
    """Return a new private key with its signing request."""
    return KeyedCsr.make(PROFILE)


def request_trusting(*roots: openssl.CaFiles) -> Request:
    """A request of a cluster that trusts these roots."""
    trusted = Authority(b"".join(root.certificate.read_bytes() for root in roots), key=None, is_external=True)
    return Request("app", "application", PROFILE, trusted)


@pytest.mark.filterwarnings("ignore:PKCS#7 certificates could not be parsed as DER")
@pytest.mark.parametrize("form", FORMS)
def test_every_certificate_format_gives_the_same_pem_chain(
    form: str, keyed_csr: KeyedCsr, ca: openssl.CaFiles, tmp_path: Path
) -> None:
    root = openssl.CaFiles(tmp_path / "root.crt", tmp_path / "root.key", tmp_path / "root.crt")
    leaf = openssl.sign(ca, keyed_csr.csr, tmp_path)
    sent = FORMS[form](leaf, ca.certificate.read_bytes(), root.certificate.read_bytes())
    certificates = formats.parse_certificates(sent)
    credential = accept_answer(keyed_csr, request_trusting(root), certificates, datetime.now(UTC))
    assert credential.certificate_pem == leaf + ca.certificate.read_bytes()


def test_a_missing_intermediate_is_named(keyed_csr: KeyedCsr, tmp_path: Path) -> None:
    root = openssl.root(tmp_path, "root")
    middle = openssl.intermediate(root, tmp_path, "middle")
    signer = openssl.intermediate(middle, tmp_path, "signer")
    # `chain.load` returns a sequence of certificates, so `+` joins them.
    leaf = chain.load(openssl.sign(signer, keyed_csr.csr, tmp_path))
    certificate_of = {ca: chain.load(ca.certificate.read_bytes()) for ca in (signer, middle)}
    now = datetime.now(UTC)
    request = request_trusting(root)
    for sent, missing in (
        (leaf, "signer"),
        (leaf + certificate_of[signer], "middle"),
        (leaf + certificate_of[middle], "signer"),
    ):
        with pytest.raises(
            ValueError, match=f"if 'root' signed that CA, append the certificate of '{missing}'"
        ):
            accept_answer(keyed_csr, request, sent, now)
    credential = accept_answer(
        keyed_csr, request, leaf + certificate_of[middle] + certificate_of[signer], now
    )
    assert credential.intermediates == certificate_of[signer] + certificate_of[middle]


def test_chain_follows_the_first_of_two_cross_signed_intermediates(
    keyed_csr: KeyedCsr, tmp_path: Path
) -> None:
    """If two roots have signed one intermediate, the certificate from the trusted root must come first."""
    old = openssl.root(tmp_path, "old")
    new = openssl.root(tmp_path, "new")
    signer = openssl.intermediate(old, tmp_path, "signer")
    csr = openssl.openssl("req", "-new", "-key", signer.key, "-subj", "/O=Example/CN=signer")
    signer_by_new = chain.load(openssl.sign(new, csr, tmp_path, openssl.CA))
    leaf = chain.load(openssl.sign(signer, keyed_csr.csr, tmp_path))
    signer_by_old = chain.load(signer.chain.read_bytes())
    with pytest.raises(ValueError, match="does not chain to 'new': it was signed by 'old'"):
        accept_answer(
            keyed_csr, request_trusting(new), (*leaf, *signer_by_old, *signer_by_new), datetime.now(UTC)
        )
    credential = accept_answer(
        keyed_csr, request_trusting(new), (*leaf, *signer_by_new, *signer_by_old), datetime.now(UTC)
    )
    assert credential.intermediates == signer_by_new


def test_pkcs12_file_is_refused_with_a_working_conversion_command(tmp_path: Path) -> None:
    ca = openssl.root(tmp_path, "ca")
    packed = tmp_path / "app.p12"
    words = ("-export", "-in", ca.certificate, "-inkey", ca.key, "-passout", "pass:x", "-out", packed)
    openssl.openssl("pkcs12", *words)
    request = openssl.openssl("req", "-new", "-key", ca.key, "-subj", "/CN=x")
    for content in (ca.key.read_bytes(), request, b" \n", b"junk", packed.read_bytes()):
        with pytest.raises(
            ValueError, match="contains no certificate in PEM, DER or PKCS#7 format"
        ) as caught:
            formats.parse_certificates(content)
    # The last message, that about the PKCS#12 file, advises a command in backticks. Run it.
    advised_command = str(caught.value).split("`")[1].replace("FILE", str(packed))
    _openssl, *arguments = advised_command.split()
    output = openssl.openssl(*arguments, "-passin", "pass:x")
    assert formats.parse_certificates(output) == chain.load(ca.certificate.read_bytes())
