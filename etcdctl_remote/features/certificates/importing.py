"""Import an existing CA, such as one from cfssl, kubeadm, openssl or easy-rsa.

The checks cover every problem that would otherwise show only when members refuse each other. All problems
are reported at once.
"""

import ipaddress
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID

from ...desired.inventory.encoding import as_ascii, read_bounded
from ...errors import UsageError
from ...pki import chain, formats
from ...pki.authority import Authority, PrivateKey, alternative_names, key_pem, plain_name
from ...pki.inspect import is_ca, key_type
from ...pki.keyring import Ask
from ...pki.profiles import Profile
from ...values.secret import Secret

ACCEPTED = "use RSA with at least 2048 bits, ECDSA P-256 or P-384"


@dataclass
class Candidate:
    """A CA to import. It has an `authority` only if there are no problems."""

    authority: Authority | None = None
    problems: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Use:
    """What an import needs besides the files: the leaves that the CA will sign, the time, and a passphrase prompt."""

    profiles: Sequence[Profile]
    now: datetime
    passphrase: Ask


def parse_pair(text: str, flag: str) -> tuple[Path, Path]:
    """Split `CERT,KEY`."""
    parts = [part.strip() for part in text.split(",")]
    if len(parts) != 2 or not all(parts):
        raise UsageError(
            f"{flag} {text!r}: expected two files, CERT,KEY", f"for example: {flag} ca.crt,ca.key"
        )
    return Path(parts[0]).expanduser(), Path(parts[1]).expanduser()


def read_candidate(certificate: Path, key_file: Path, use: Use) -> Candidate:
    """Read a CA and its key, and check that they are usable."""
    candidate = Candidate()
    certificates = _certificates(certificate, candidate)
    key = _read_key(key_file, use.passphrase, candidate)
    if not certificates:
        return candidate
    signer = certificates[0]
    if key:
        matching = [ca for ca in certificates if ca.public_key() == key.public_key()]
        if matching:
            signer = matching[0]
        else:
            names = ", ".join(repr(plain_name(ca.subject)) for ca in certificates)
            candidate.problems.append(f"{key_file} is not the key of {certificate}, which contains {names}")
    cas = chain.upwards(signer, certificates)  # the signer, then its issuers
    candidate.problems += [f"{certificate}: {error}" for error in _chain_errors(cas, certificates, use)]
    candidate.warnings += [f"{certificate}: {warning}" for warning in _expiry_warnings(cas, use)]
    if key and not candidate.problems:
        candidate.authority = Authority(chain.pem(cas), key_pem(key))
    return candidate


def _certificates(path: Path, candidate: Candidate) -> tuple[x509.Certificate, ...]:
    try:
        return formats.read(path)
    except ValueError as error:
        candidate.problems.append(f"{path} {error}")
        return ()


def _read_key(path: Path, passphrase: Ask, candidate: Candidate) -> PrivateKey | None:
    try:
        content = Secret(as_ascii(read_bounded(path)))
        key = _load_key(content, path, passphrase)
    except OSError as error:
        candidate.problems.append(f"{path} cannot be read: {error.strerror}")
        return None
    except ValueError as error:
        candidate.problems.append(f"{path}: {error}")
        return None
    if isinstance(key, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey):
        return key
    candidate.problems.append(
        f"{path} is a key of type {type(key).__name__.removesuffix('PrivateKey')}; {ACCEPTED}"
    )
    return None


def _load_key(content: Secret, path: Path, passphrase: Ask) -> object:
    """Read a private key. Ask for a passphrase only if the key is encrypted."""
    is_pem = b"-----BEGIN" in content.reveal
    load = serialization.load_pem_private_key if is_pem else serialization.load_der_private_key
    try:
        return load(content.reveal, password=None)
    except TypeError:  # the key is encrypted
        phrase = passphrase(f"of {path}")
    except ValueError:
        raise ValueError(
            "contains no private key (PKCS#1, PKCS#8 or SEC1, as PEM or DER); for a .p12 or .pfx file, "
            "extract the key with `openssl pkcs12 -in FILE -nocerts -out ca.key`"
        ) from None
    try:
        return load(content.reveal, phrase.reveal)
    except ValueError, TypeError:
        raise ValueError("cannot be decrypted: the passphrase is wrong, or the file is damaged") from None


def _chain_errors(
    cas: Sequence[x509.Certificate], in_file: Sequence[x509.Certificate], use: Use
) -> Iterator[str]:
    """Yield every reason why members would refuse certificates from `cas[0]`. Its issuers follow it in `cas`."""
    for depth, ca in enumerate(cas):
        yield from (f"{plain_name(ca.subject)!r} {error}" for error in _ca_errors(ca, depth, use.now))
    if not chain.is_root(cas[-1]):
        yield (
            f"the chain ends at {plain_name(cas[-1].subject)!r}: append the certificate of its issuer "
            f"{plain_name(cas[-1].issuer)!r}, and any others up to the root"
        )
    if unrelated := [plain_name(ca.subject) for ca in in_file if ca not in cas]:
        yield f"{', '.join(map(repr, unrelated))} is not part of this chain: remove it from the file"
    for ca in cas:
        yield from (f"{plain_name(ca.subject)!r} {error}" for error in constraint_errors(ca, use.profiles))


def _ca_errors(ca: x509.Certificate, depth: int, now: datetime) -> Iterator[str]:
    if not is_ca(ca):
        yield "is not a CA (basicConstraints)"
    yield from _extension_errors(ca, depth)
    if ca.not_valid_after_utc <= now:
        yield f"expired on {ca.not_valid_after_utc:%Y-%m-%d %H:%M} UTC"
    if ca.not_valid_before_utc > now:
        yield f"is not valid before {ca.not_valid_before_utc:%Y-%m-%d %H:%M} UTC"
    kind = key_type(ca)
    if kind not in ("ecdsa-p256", "ecdsa-p384") and not _has_long_rsa_key(ca):
        yield f"has a key of type {kind}; {ACCEPTED}"
    if not chain.is_root(ca) and chain.weak_hash(ca):
        yield f"is signed with {chain.weak_hash(ca)}, which is too weak to be accepted"


def _has_long_rsa_key(ca: x509.Certificate) -> bool:
    key = ca.public_key()
    return isinstance(key, rsa.RSAPublicKey) and key.key_size >= 2048


def _extension_errors(ca: x509.Certificate, depth: int) -> Iterator[str]:
    """Report extensions that forbid what we need: signing, `depth` CAs below this one, and server and client use."""
    both = {ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH}
    for extension in ca.extensions:
        match extension.value:
            case x509.KeyUsage(key_cert_sign=False):
                yield "may not sign certificates (keyUsage lacks keyCertSign)"
            case x509.BasicConstraints(path_length=int(length)) if length < depth:
                yield f"allows {length} CAs below it, but the chain has {depth} (path length)"
            case x509.ExtendedKeyUsage() as usages:
                if not both <= set(usages) and ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE not in usages:
                    yield "does not allow certificates for both server and client use (extendedKeyUsage)"


def _expiry_warnings(cas: Sequence[x509.Certificate], use: Use) -> Iterator[str]:
    """Warn about a CA that expires before new leaves would."""
    end = min(ca.not_valid_after_utc for ca in cas)
    days = max((profile.days for profile in use.profiles), default=0)
    if use.now < end < use.now + timedelta(days=days):
        yield (
            f"expires on {end:%Y-%m-%d}, so certificates will be valid only until then, "
            f"not for {days} days (`pki.leaf_days`)"
        )


def constraint_errors(ca: x509.Certificate, profiles: Iterable[Profile]) -> Iterator[str]:
    """Report the names in `profiles` that a CA forbids, each once."""
    limits = chain.extension(ca, x509.NameConstraints)
    if limits is None:
        return
    allowed = list(limits.permitted_subtrees or ())
    excluded = list(limits.excluded_subtrees or ())
    names = dict.fromkeys(name for profile in profiles for name in alternative_names(profile))
    if refused := [str(name.value) for name in names if not _is_permitted(name, allowed, excluded)]:
        yield f"forbids the names {', '.join(refused)} (nameConstraints)"


def _is_permitted(
    name: x509.GeneralName, allowed: Sequence[x509.GeneralName], excluded: Sequence[x509.GeneralName]
) -> bool:
    """Whether the constraints permit a name. A URI is permitted only if URIs are not constrained at all."""
    allowed_of_type = [limit for limit in allowed if type(limit) is type(name)]
    if isinstance(name, x509.UniformResourceIdentifier):
        return not allowed_of_type and not any(type(limit) is type(name) for limit in excluded)
    if allowed_of_type and not any(_within(name, limit) for limit in allowed_of_type):
        return False
    return not any(_within(name, limit) for limit in excluded)


def _within(name: x509.GeneralName, limit: x509.GeneralName) -> bool:
    if isinstance(name, x509.DNSName) and isinstance(limit, x509.DNSName):
        base = limit.value.lower().removeprefix(".")
        return not base or name.value == base or name.value.endswith(f".{base}")
    if isinstance(name, x509.IPAddress) and isinstance(limit, x509.IPAddress):
        network_types = (ipaddress.IPv4Network, ipaddress.IPv6Network)
        if isinstance(limit.value, network_types) and not isinstance(name.value, network_types):
            return name.value in limit.value  # x509.IPAddress can hold either an address or a network
    return False
