"""A new key and its certificate signing request (CSR). Every node's certificate begins here.

A signer then answers the request: our own CA (`sign_request`), or a command or a folder (`external.py`).

Our CA takes only the public key from the request, and the names and usages from the profile. The CSR is no part of a
store's stamp, so a version that drops it does not look outdated. For an encrypted or external CA, the plan has
placeholders; the real key and CSR are made after the operator's yes.
"""

from dataclasses import dataclass
from datetime import datetime

from cryptography import x509
from cryptography.hazmat.primitives import serialization

from ..values.secret import Secret
from .authority import (
    Authority,
    Credential,
    PublicKey,
    digest_for,
    key_pem,
    load_key,
    new_key,
    requested_extensions,
    x509_name,
)
from .profiles import Profile


@dataclass(frozen=True)
class KeyedCsr:
    """A request (PEM), and its private key."""

    csr: bytes
    key: Secret

    @classmethod
    def make(cls, profile: Profile) -> KeyedCsr:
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


def sign_request(request: KeyedCsr, authority: Authority, profile: Profile, now: datetime) -> Credential:
    """Sign the public key of a request. The names and usages come from `profile`, whatever the request asks for."""
    return Credential(authority.certify(profile, request.public_key, now), request.key, request.csr)


def new_credential(authority: Authority, profile: Profile, now: datetime) -> Credential:
    """Make a new key and a request for it, and have a CA of this computer sign that request."""
    return sign_request(KeyedCsr.make(profile), authority, profile, now)
