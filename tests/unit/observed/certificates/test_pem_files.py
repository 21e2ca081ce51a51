"""A PEM file that Go can read is never reported as broken. One that no parser can read always is.

etcd is written in Go, which accepts more than our library does. A file that only Go can parse is *unknown*: it has
`pem`, which TLS can use, but no parsed `leaves`. `dated` has the certificates whose subject and dates could still be
read.
"""

import ssl

import pytest
from cryptography.hazmat.primitives import serialization

from etcdctl_remote.observed.certificates.pem_files import read_ca_file, read_certificate_file, read_key
from etcdctl_remote.observed.certificates.tls import unverified_context
from etcdctl_remote.values.secret import Secret
from tests.matrix.mistakes.certificates import Certificate, key_pem
from tests.matrix.unusual.changes import EXPLICIT_CA_FALSE, pkcs8

CA = Certificate("the CA")
LEAF = Certificate("peer", CA, ("10.0.0.11",))
SPELLINGS = {
    "blank lines": lambda pem: pem.replace(b"\n", b"\n\n"),
    "Windows": lambda pem: pem.replace(b"\n", b"\r\n"),
    "text around": lambda pem: b"Bag Attributes\n" + pem + b"exported",
    "a header": lambda pem: pem.replace(b"-----\n", b"-----\nComment: made-by-hand\n\n", 1),
    "no last line end": bytes.rstrip,
}


@pytest.mark.parametrize("spelling", SPELLINGS)
def test_white_space_and_other_text_are_ignored(spelling):
    pem = LEAF.pem()
    file = read_certificate_file(SPELLINGS[spelling](pem))
    key = read_key(Secret(SPELLINGS[spelling](key_pem(LEAF.key))))
    assert (file.pem, [leaf.names for leaf in file.leaves]) == (pem, [{"10.0.0.11"}])
    assert file.with_key(key).key_pem.reveal == pkcs8(LEAF.key)


@pytest.mark.parametrize("label", [b"TRUSTED CERTIFICATE", b"X509 CERTIFICATE"])
def test_only_a_ca_may_have_another_label(label):
    relabelled = CA.pem().replace(b"CERTIFICATE", label)
    assert [leaf.subject for leaf in read_ca_file(relabelled).leaves] == ["the CA"]
    assert read_certificate_file(relabelled).pem == b""


def test_a_ca_with_the_trust_settings_of_openssl_is_broken():
    with_settings = ssl.DER_cert_to_PEM_cert(ssl.PEM_cert_to_DER_cert(CA.pem().decode()) + b"\x30\x00")
    assert read_ca_file(with_settings.replace("CERTIFICATE", "TRUSTED CERTIFICATE").encode()).pem == b""


def test_a_ca_file_is_unknown_if_a_block_has_stayed_on_the_host():
    pem = CA.pem()
    file = read_ca_file(pem + b"-----BEGIN AUTHORITY-----\n")
    assert (file.is_unknown, file.pem) == (True, pem)


def test_an_extension_that_is_not_der_makes_the_file_unknown_and_leaves_it_usable():
    """The extension writes `CA:FALSE` explicitly, although DER must omit a default value."""
    file = read_certificate_file(
        Certificate("peer", CA, key=LEAF.key, extensions=(EXPLICIT_CA_FALSE,)).pem() + CA.pem()
    )
    assert (file.is_unknown, file.leaves) == (True, ())
    assert [leaf.subject for leaf in file.dated] == ["peer", "the CA"]
    assert (file.has_key(LEAF.key), file.has_key(CA.key)) == (True, False)
    assert unverified_context(file.with_key(LEAF.key))  # OpenSSL can load the file


# `cut` is the number of bytes that are removed from the middle of the file.
@pytest.mark.parametrize(
    "cut",
    [pytest.param(40, id="not base64"), pytest.param(65, id="a line less"), pytest.param(1000, id="no end")],
)
def test_a_garbled_file_has_no_certificate(cut):
    pem = LEAF.pem()
    file = read_certificate_file(pem[:93] + pem[93 + cut :])  # 93 bytes: the BEGIN line and one line of 65
    assert (file.pem, file.is_unknown) == (b"", False)


@pytest.mark.parametrize(
    "form", [serialization.PrivateFormat.PKCS8, serialization.PrivateFormat.TraditionalOpenSSL]
)
def test_an_encrypted_key_is_no_key(form):
    encrypted = LEAF.key.private_bytes(
        serialization.Encoding.PEM, form, serialization.BestAvailableEncryption(b"x")
    )
    assert read_key(Secret(encrypted)) is None
