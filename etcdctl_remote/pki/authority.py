"""A certificate authority (CA), which signs leaf certificates. No host ever gets its key."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import cached_property

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from ..desired.inventory.model import KeyType
from ..errors import Refused, UsageError
from ..values.secret import Secret
from . import chain
from .keyring import Sealed
from .profiles import Profile, Usage

PrivateKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey
PublicKey = ec.EllipticCurvePublicKey | rsa.RSAPublicKey | ed25519.Ed25519PublicKey
Critical = bool  # the flag of an X.509 extension

BACKDATE = timedelta(minutes=5)
"""How far a node's clock may lag behind the laptop's before a new certificate is refused there."""

RESTORE = "restore the file from a backup of the certificate store"
"""The hint for a damaged file of the store."""
_MAX_CA_NAME = 55  # a blank and eight digits follow, which makes the 64 characters that RFC 5280 allows

USAGES: dict[Usage, x509.ObjectIdentifier] = {
    "server": ExtendedKeyUsageOID.SERVER_AUTH,
    "client": ExtendedKeyUsageOID.CLIENT_AUTH,
}


@dataclass(frozen=True)
class Credential:
    """A leaf and its private key, both PEM; the key is PKCS#8. Intermediates follow the leaf."""

    certificate_pem: bytes
    key_pem: Secret
    csr_pem: bytes = field(default=b"", compare=False)
    """The request that was signed. No host gets it. Empty if the leaf is from another installer, or an older release."""

    @property
    def intermediates(self) -> tuple[x509.Certificate, ...]:
        return chain.load(self.certificate_pem)[1:]


@dataclass(frozen=True)
class Authority:
    """A CA certificate (PEM) followed by its chain up to a root, and its key if that is available."""

    certificate: bytes
    """The signing certificate comes first. An external CA signs elsewhere, so this then holds all its trusted roots."""
    key: Secret | Sealed | None  # unencrypted; encrypted; external or lost
    key_file: str = field(default="", compare=False)
    """The path of the key, even if it is missing; for messages."""
    is_external: bool = False
    """Whether this is an external CA (`pki.external`): only its roots are known here."""

    @classmethod
    def create(cls, name: str, key_type: KeyType, days: int, now: datetime) -> Authority:
        """Create a self-signed CA that may sign leaves, but no further CA.

        The common name ends with part of the serial, so that logs distinguish the old and the new CA
        of a cluster.
        """
        return cls.until(name, key_type, now, _whole_seconds(now) + timedelta(days=days))

    @classmethod
    def until(cls, name: str, key_type: KeyType, now: datetime, end: datetime) -> Authority:
        """Create a self-signed CA that expires at `end`."""
        key = new_key(key_type)
        serial = x509.random_serial_number()
        subject = x509_name(f"{name[:_MAX_CA_NAME]}{_name_suffix(serial)}")
        start = _whole_seconds(now) - BACKDATE
        usage = _key_usage(key_cert_sign=True, crl_sign=True)
        identifier = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
        builder = (
            x509.CertificateBuilder(subject, subject, key.public_key(), serial)
            .not_valid_before(start)
            .not_valid_after(end)
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(usage, critical=True)
            .add_extension(identifier, critical=False)
            .add_extension(_authority_key(identifier), critical=False)
        )
        return cls(chain.pem([builder.sign(key, digest_for(key))]), key_pem(key))

    def certify(self, profile: Profile, key: PublicKey, now: datetime, serial: int = 0) -> bytes:
        """Sign a leaf (PEM) for a given public key; it never outlives this CA."""
        self.refuse_outside_lifetime(now)
        start = max(_whole_seconds(now) - BACKDATE, *(ca.not_valid_before_utc for ca in self.chain))
        end = min(_whole_seconds(now) + timedelta(days=profile.days), self.not_after)
        builder = x509.CertificateBuilder(
            self.parsed.subject, x509_name(profile.common_name), key, serial or x509.random_serial_number()
        )
        builder = builder.not_valid_before(start).not_valid_after(end)
        for extension, critical in self._leaf_extensions(profile, key):
            builder = builder.add_extension(extension, critical)
        return chain.pem([builder.sign(self._signer, digest_for(self._signer))]) + self.intermediates

    def placeholder(self, now: datetime) -> Authority:
        """Create a throw-away CA with the same expiry. It signs the leaves that a plan shows, which are never saved.

        So no passphrase and no external CA is needed before the operator has confirmed the plan.
        """
        self.refuse_outside_lifetime(now)
        return self.until("stand-in", "ecdsa-p256", now, self.not_after)

    def sign_list(self, builder: x509.CertificateRevocationListBuilder) -> x509.CertificateRevocationList:
        return builder.sign(self._signer, digest_for(self._signer))

    def _leaf_extensions(self, profile: Profile, key: PublicKey) -> list[tuple[x509.ExtensionType, Critical]]:
        return [
            *requested_extensions(profile, key),
            (x509.SubjectKeyIdentifier.from_public_key(key), False),
            (_authority_key(self.identifier), False),
        ]

    def refuse_outside_lifetime(self, now: datetime) -> None:
        """Refuse to sign while this CA, or one above it, is not valid yet or has expired."""
        for ca in self.chain:
            # An external CA may have several roots, and counts as expired only when the last of them has expired.
            has_valid_root = self.is_external and now < self.not_after
            if now >= ca.not_valid_after_utc and not has_valid_root:
                raise Refused(
                    f"the CA {plain_name(ca.subject)!r} expired on {ca.not_valid_after_utc:%Y-%m-%d %H:%M} UTC",
                    "an expired CA cannot sign certificates: replace it with `rotate-certs --ca`",
                )
            if now < ca.not_valid_before_utc:
                raise Refused(
                    f"the CA {plain_name(ca.subject)!r} is not valid before "
                    f"{ca.not_valid_before_utc:%Y-%m-%d %H:%M} UTC, "
                    f"but the clock of this computer shows {now:%Y-%m-%d %H:%M} UTC",
                    "check `date` and correct the clock. If the clock is right, "
                    "the CA was created with a clock that was ahead. "
                    "In that case, and only before the first `deploy`, "
                    "move the cluster's folder in certs/ aside to get a new CA",
                )

    @cached_property
    def parsed(self) -> x509.Certificate:
        """The signing certificate, parsed; ValueError if it is not a PEM certificate."""
        return self.chain[0]

    @cached_property
    def chain(self) -> tuple[x509.Certificate, ...]:
        """The certificate that signs, and those above it. For an external CA: its roots."""
        return chain.load(self.certificate)

    @cached_property
    def root_pem(self) -> bytes:
        """PEM for trust bundles: only the root."""
        return chain.pem(chain.roots(self.chain))

    @cached_property
    def intermediates(self) -> bytes:
        """PEM of the intermediates. Leaves must include them, because no bundle does."""
        return chain.pem(ca for ca in self.chain if not chain.is_root(ca))

    @property
    def common_name(self) -> str:
        """The CA's common name, which its leaves show as their issuer."""
        return plain_name(self.parsed.subject)

    @cached_property
    def identifier(self) -> x509.SubjectKeyIdentifier:
        """The key identifier that leaves point to; computed for a CA that does not state one."""
        stated = chain.extension(self.parsed, x509.SubjectKeyIdentifier)
        return stated or x509.SubjectKeyIdentifier.from_public_key(self.parsed.public_key())

    @property
    def not_after(self) -> datetime:
        """When this CA, or one above it, expires. Everything that it signed is invalid from then on."""
        ends = [ca.not_valid_after_utc for ca in self.chain]
        return max(ends) if self.is_external else min(ends)

    def has_signed(self, leaf: x509.Certificate, carried: Sequence[x509.Certificate] = ()) -> bool:
        """Whether a certificate in this CA's chain signed `leaf`. The signature counts, not the name.

        An external CA may sign through its own intermediates. `carried` are those that follow the leaf in its file.
        """
        if self.is_external:
            return chain.leads_to(leaf, carried, self.chain)
        return any(chain.is_signed_by(leaf, ca) for ca in self.chain)

    @property
    def key_lost(self) -> bool:
        """Whether the key should be here but is missing, as after a restore from the hosts."""
        return self.key is None and not self.is_external

    @property
    def is_imported(self) -> bool:
        """Whether another tool has created this CA, and may have signed with it. Ours are known by their names."""
        is_ours = self.common_name.endswith(_name_suffix(self.parsed.serial_number))
        return not (is_ours or self.is_external)

    @property
    def signs_after_consent(self) -> bool:
        """Whether signing needs an external CA or an encrypted key. If so, it waits until a plan is confirmed."""
        return self.is_external or isinstance(self.key, Sealed)

    @cached_property
    def decrypted_key(self) -> Secret:
        """The private key (PEM), decrypted if necessary. Refused if the key is not here."""
        if isinstance(self.key, Sealed):
            return self._require_matching(self.key.open())
        if self.key is not None:
            return self.key
        if self.is_external:
            raise Refused(
                f"cannot sign: the key of the CA {self.common_name!r} is not on this computer "
                "(`pki.external`)",
                "have the external CA sign it",
            )
        raise Refused(
            f"{self.key_file or 'ca.key'} is missing: "
            f"the CA {self.common_name!r} cannot sign without its key",
            "restore the key from a backup. If there is no backup, "
            "`rotate-certs --ca` moves every member to a new CA. "
            "That task needs certificates that match the inventory: if you added names, "
            "remove them and add them again afterwards",
        )

    def _require_matching(self, key: Secret) -> Secret:
        """Check a decrypted key against the certificate, which was impossible while it was encrypted."""
        try:
            fits = load_key(key).public_key() == self.parsed.public_key()
        except (ValueError, TypeError) as error:
            raise UsageError(f"{self.key_file} does not contain a private key: {error}", RESTORE) from error
        if not fits:
            raise UsageError(f"{self.key_file} is not the key of the CA {self.common_name!r}", RESTORE)
        return key

    @cached_property
    def _signer(self) -> PrivateKey:
        return load_key(self.decrypted_key)


def _name_suffix(serial: int) -> str:
    """Return the end of the common name of a CA that we create. Stored CAs have it: never change it."""
    return f" {serial % 16**8:08x}"


def requested_extensions(profile: Profile, key: PublicKey) -> list[tuple[x509.ExtensionType, Critical]]:
    is_rsa = isinstance(key, rsa.RSAPublicKey)
    names_are_critical = not profile.common_name  # required with an empty subject: RFC 5280, 4.2.1.6
    return [
        (x509.BasicConstraints(ca=False, path_length=None), True),
        (_key_usage(key_encipherment=is_rsa), True),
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


def _key_usage(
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


def new_key(kind: KeyType) -> PrivateKey:
    if kind == "ecdsa-p256":
        return ec.generate_private_key(ec.SECP256R1())
    if kind == "ecdsa-p384":
        return ec.generate_private_key(ec.SECP384R1())
    return rsa.generate_private_key(public_exponent=65537, key_size=int(kind.removeprefix("rsa-")))


def key_pem(key: PrivateKey) -> Secret:
    """Write a key as PKCS#8 PEM, which etcd and everything else reads."""
    encoding = serialization.Encoding.PEM
    layout = serialization.PrivateFormat.PKCS8
    return Secret(key.private_bytes(encoding, layout, serialization.NoEncryption()))


def load_key(pem: Secret) -> PrivateKey:
    """Read an unencrypted PEM key (PKCS#8, PKCS#1, SEC1); ValueError or TypeError if it is not one.

    OpenSSL's primality checks on RSA keys are skipped because they cost tens of milliseconds. A swapped
    or truncated file is detected when the key is checked against its certificate.
    """
    key = serialization.load_pem_private_key(pem.reveal, password=None, unsafe_skip_rsa_key_validation=True)
    if not isinstance(key, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey):
        raise ValueError(f"neither an ECDSA nor an RSA key: {type(key).__name__}")
    return key


def digest_for(signer: PrivateKey) -> hashes.SHA256 | hashes.SHA384:
    return hashes.SHA384() if signer.key_size == 384 else hashes.SHA256()  # a P-384 key


def plain_name(name: x509.Name) -> str:
    """The common name where there is one, else the whole name."""
    return common_name(name) or name.rfc4514_string()


def common_name(name: x509.Name) -> str:
    """The common name, which etcd uses as the user name; empty if there is none."""
    common = name.get_attributes_for_oid(NameOID.COMMON_NAME)
    return str(common[0].value) if common else ""


def _whole_seconds(moment: datetime) -> datetime:
    if moment.tzinfo is None:
        raise ValueError("a time without its zone")
    return moment.replace(microsecond=0)


def _authority_key(identifier: x509.SubjectKeyIdentifier) -> x509.AuthorityKeyIdentifier:
    return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(identifier)
