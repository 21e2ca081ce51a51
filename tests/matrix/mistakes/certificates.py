"""Certificates, right and wrong, made without any code of the product."""

import datetime
import ipaddress
from dataclasses import dataclass, field

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

SERVER = ExtendedKeyUsageOID.SERVER_AUTH
CLIENT = ExtendedKeyUsageOID.CLIENT_AUTH
# Values for `Certificate.days`: one that has expired, and one that is not yet valid.
PAST = (-400, -2)
FUTURE = (2, 400)


def new_key():
    return ec.generate_private_key(ec.SECP256R1())


@dataclass(frozen=True)
class Certificate:
    """The content of a certificate. `dataclasses.replace` gives another certificate for the same key."""

    name: str
    """Its common name; with none, its subject is only an organisation."""
    issuer: Certificate | None = None
    """None for a CA."""
    addresses: tuple = ()
    usages: tuple = (SERVER, CLIENT)
    days: tuple = (-500, 3650)
    """Its first and its last day, counted from today."""
    key: object = field(default_factory=new_key)
    names: tuple = ()
    extensions: tuple = ()
    """Further extensions. Each replaces the usual one of its kind, if there is one."""

    def pem(self):
        signer = self.issuer or self
        first, last = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(days) for days in self.days)
        builder = x509.CertificateBuilder(
            _subject(signer), _subject(self), self.key.public_key(), x509.random_serial_number(), first, last
        )
        # By OID, so that a further extension replaces the usual one of its kind.
        by_oid = {extension.oid: extension for extension in (*self._usual_extensions(), *self.extensions)}
        for extension in by_oid.values():
            builder = builder.add_extension(extension, critical=isinstance(extension, x509.BasicConstraints))
        return builder.sign(signer.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)

    def _usual_extensions(self):
        yield x509.BasicConstraints(ca=self.issuer is None, path_length=None)
        if self.issuer and self.usages:
            yield x509.ExtendedKeyUsage(self.usages)
        addresses = (x509.IPAddress(ipaddress.ip_address(address)) for address in self.addresses)
        if names := [*addresses, *map(x509.DNSName, self.names)]:
            yield x509.SubjectAlternativeName(names)


def key_pem(key):
    return key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.TraditionalOpenSSL,
        serialization.NoEncryption(),
    )


def _subject(certificate):
    if not certificate.name:
        return x509.Name([x509.NameAttribute(NameOID.ORGANIZATION_NAME, "lab")])
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, certificate.name)])
