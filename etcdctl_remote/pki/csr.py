"""A new key and its certificate signing request (CSR). Every node's certificate begins here.

A signer then answers the request: our own CA (`authority.py`), or a command or a folder (`external.py`).
"""

from __future__ import annotations

from dataclasses import dataclass

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from ..values.secret import Secret
from .keys import PublicKey, digest_for, key_pem, load_key, new_key
from .profiles import Profile, Usage

USAGES: dict[Usage, x509.ObjectIdentifier] = {
    "server": ExtendedKeyUsageOID.SERVER_AUTH,
    "client": ExtendedKeyUsageOID.CLIENT_AUTH,
}


@dataclass(frozen=True)
class KeyedCsr:
    """A request (PEM), and its private key."""

    csr: bytes
    key: Secret

    @classmethod
    def make(cls, profile: Profile) -> KeyedCsr:
        """Make a new key, and the request for it."""
        key = new_key(profile.key)
        builder = x509.CertificateSigningRequestBuilder(x509_name(profile.common_name))
        for extension, critical in requested_extensions(profile, key.public_key()):
            builder = builder.add_extension(extension, critical)
        csr = builder.sign(key, digest_for(key))
        return cls(csr.public_bytes(serialization.Encoding.PEM), key_pem(key))

    @property
    def public_key(self) -> PublicKey:
        """The key that the request asks to have certified."""
        key = x509.load_pem_x509_csr(self.csr).public_key()
        if not isinstance(key, PublicKey):
            raise ValueError(f"the request has an unsupported key: {type(key).__name__}")
        return key

    def is_for(self, certificate: x509.Certificate) -> bool:
        """Whether this key is the certificate's."""
        return load_key(self.key).public_key() == certificate.public_key()


def requested_extensions(profile: Profile, key: PublicKey) -> list[tuple[x509.ExtensionType, bool]]:
    """Return the extensions of a leaf, each with its critical flag."""
    rsa_key = isinstance(key, rsa.RSAPublicKey)
    names_are_critical = not profile.common_name  # RFC 5280, 4.2.1.6
    return [
        (x509.BasicConstraints(ca=False, path_length=None), True),
        (key_usage(key_encipherment=rsa_key), True),
        (x509.ExtendedKeyUsage([USAGES[usage] for usage in profile.usages]), False),
        (x509.SubjectAlternativeName(alternative_names(profile)), names_are_critical),
    ]


def alternative_names(profile: Profile) -> list[x509.GeneralName]:
    dns = map(x509.DNSName, profile.dns)
    addresses = map(x509.IPAddress, profile.addresses)
    return [*dns, *addresses, *map(x509.UniformResourceIdentifier, profile.uris)]


def x509_name(common: str) -> x509.Name:
    """Build a name that has only a common name, or is empty."""
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common)] if common else [])


def key_usage(
    *, key_encipherment: bool = False, key_cert_sign: bool = False, crl_sign: bool = False
) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        content_commitment=False,
        key_encipherment=key_encipherment,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=key_cert_sign,
        crl_sign=crl_sign,
        encipher_only=False,
        decipher_only=False,
    )
