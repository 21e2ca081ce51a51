"""Certificate revocation lists (CRL), as etcd reads them.

etcd compares only serials; it ignores a list's issuer, signature and dates. It reads the file at each
connection, and refuses every connection while the file is missing or unreadable. So every list is parsed
again before it is uploaded, by the rules of Go's `x509.ParseRevocationList`: version 2, and DER (3.6 and
later do not accept PEM).
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, Literal

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from ..errors import UsageError
from ..local import presence
from . import chain
from .authority import RESTORE, Authority, Credential
from .inspect import is_ca

Port = Literal["client", "peer"]

FILES: Mapping[Port, str] = {"client": "ca.crl", "peer": "peer-ca.crl"}
"""The file of each port, beside its bundle of CAs."""
NEXT_UPDATE_AFTER = timedelta(days=36500)
"""The time until a list's next update. etcd ignores it. It is long so that no other reader finds the list outdated."""


@dataclass(frozen=True)
class Revoked:
    """One revoked certificate."""

    serial: str
    """Hex, as in `Leaf.serial`."""
    name: str
    """Its holder; empty if only the serial is known."""
    when: datetime
    until: datetime | None
    """When it expires and can be dropped from the list; None if unknown."""
    ports: tuple[Port, ...]
    """The ports that would accept the certificate if it were not revoked."""


@dataclass(frozen=True)
class ToRevoke:
    """A certificate to revoke."""

    revoked: Revoked
    credential: Credential | None
    """None: its key is not here."""
    in_register: bool = True
    """Whether the store lists it as an application's certificate. If so, no node uses it."""
    known: bool = True
    """Whether this serial is known, from the certificate store or from a revocation list."""

    def __str__(self) -> str:
        return f"{self.revoked.name or 'the certificate'} (serial {self.revoked.serial})"


@dataclass(frozen=True)
class Revocations:
    """All that was ever revoked, and the lists that members read."""

    entries: tuple[Revoked, ...] = ()
    files: Mapping[str, bytes] = field(default_factory=dict)
    """DER by file name; a port for which nothing was ever revoked has none."""

    @property
    def serials(self) -> frozenset[str]:
        return frozenset(entry.serial for entry in self.entries)

    def document(self) -> list[dict[str, object]]:
        """Return the entries as `generation.json` holds them."""
        return [
            {
                "serial": entry.serial,
                "name": entry.name,
                "when": entry.when.isoformat(),
                "until": entry.until and entry.until.isoformat(),
                "ports": list(entry.ports),
            }
            for entry in self.entries
        ]

    def listed(self, port: Port, now: datetime) -> dict[str, Revoked]:
        """Return the entries that a port's list must contain: the certificates for that port that have not expired."""
        return {
            entry.serial: entry
            for entry in self.entries
            if port in entry.ports and (entry.until is None or now < entry.until)
        }

    def would_unrevoke(self, port: Port, on_node: frozenset[str]) -> frozenset[str]:
        """Return the serials of a node's list (`on_node`) that the port would accept again with this store's list.

        This compares serials, not CRL numbers. An external CA numbers its lists differently, and a list with a
        higher number may come from a store that lacks a revocation.
        """
        in_our_list = parse_serials(self.files[FILES[port]]) if FILES[port] in self.files else frozenset()
        ever_revoked_here = {entry.serial for entry in self.entries if port in entry.ports}
        return on_node - in_our_list - ever_revoked_here  # those that we dropped from our list have expired


def revoke(
    revocations: Revocations, new: Iterable[Revoked], signers: Mapping[Port, Authority], now: datetime
) -> Revocations:
    """Add revocations, and sign new lists for the affected ports."""
    added = tuple(new)
    extended = replace(revocations, entries=(*revocations.entries, *added))
    ports: dict[Port, None] = {port: None for entry in added for port in entry.ports}
    files = {FILES[port]: _sign_list(signers[port], extended.listed(port, now), now) for port in ports}
    return replace(extended, files={**revocations.files, **files})


def _sign_list(signer: Authority, listed: Mapping[str, Revoked], now: datetime) -> bytes:
    start = now.replace(microsecond=0)
    issuer_key = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(signer.identifier)
    builder = (
        x509.CertificateRevocationListBuilder()
        .issuer_name(signer.parsed.subject)
        .last_update(start)
        .next_update(start + NEXT_UPDATE_AFTER)
        .add_extension(x509.CRLNumber(int(now.timestamp() * 1_000_000)), critical=False)
        .add_extension(issuer_key, critical=False)
    )
    for serial, entry in listed.items():
        revoked_at = entry.when.replace(microsecond=0)
        revoked = x509.RevokedCertificateBuilder().serial_number(int(serial, 16)).revocation_date(revoked_at)
        builder = builder.add_revoked_certificate(revoked.build())
    der = signer.sign_list(builder).public_bytes(Encoding.DER)
    if parse_serials(der) != frozenset(listed):
        raise ValueError("the signed revocation list does not contain the expected serials")
    return der


def parse_serials(der: bytes) -> frozenset[str]:
    """Parse a list as strictly as etcd does; ValueError says why etcd would refuse every connection."""
    if not _is_version_2(der):
        raise ValueError("not a version 2 CRL in DER format, the only format that etcd 3.6 reads")
    revocation_list = x509.load_der_x509_crl(der)
    # Extensions are parsed only when they are read, and damaged ones raise then.
    tuple(revocation_list.extensions)
    for entry in revocation_list:
        tuple(entry.extensions)
    return frozenset(f"{entry.serial_number:x}" for entry in revocation_list)


def _is_version_2(der: bytes) -> bool:
    """Whether the signed part begins with a version; without one it is version 1 (RFC 5280, 5.1)."""
    outer = _sequence_content(der)
    inner = _sequence_content(outer) if outer else None
    return inner is not None and inner.startswith(b"\x02\x01\x01")  # INTEGER 1, which means version 2


def _sequence_content(der: bytes) -> bytes | None:
    """The content of a DER sequence; None if this is not one."""
    if len(der) < 2 or der[0] != 0x30:  # the tag of a sequence
        return None
    if der[1] < 0x80:  # the length itself; otherwise its low bits count the bytes of the length
        return der[2:]
    return der[2 + (der[1] & 0x7F) :]


def import_list(
    content: bytes,
    source: str,
    signers: Mapping[Port, Authority],
    carried: Sequence[x509.Certificate] = (),
) -> tuple[tuple[Port, ...], bytes]:
    """Import a list from the owner of the CA, PEM or DER; return its ports and its DER.

    UsageError unless etcd can read the list, and it is signed by one of `signers` or by an intermediate below
    them. `carried` has the intermediates that the leaves include.
    """
    try:
        is_pem = b"-----BEGIN" in content
        revocation_list = x509.load_pem_x509_crl(content) if is_pem else x509.load_der_x509_crl(content)
        der = revocation_list.public_bytes(Encoding.DER)
        parse_serials(der)  # raises if etcd could not read it
    except ValueError as error:
        raise UsageError(
            f"{source} is not a revocation list that etcd can read: {error}",
            "create a version 2 list (openssl ca -gencrl with crl_extensions), as PEM or DER",
        ) from error
    ports = tuple(port for port, signer in signers.items() if _is_signed_by(revocation_list, signer, carried))
    if not ports:
        names = " or ".join(dict.fromkeys(repr(signer.common_name) for signer in signers.values()))
        raise UsageError(f"{source} was not signed by {names}", "ask the owner of that CA for the list")
    return ports, der


def _is_signed_by(
    revocation_list: x509.CertificateRevocationList, trusted: Authority, carried: Sequence[x509.Certificate]
) -> bool:
    """Whether the list was signed by this CA, or by an intermediate below it."""
    intermediates = (ca for ca in carried if is_ca(ca) and chain.leads_to(ca, carried, trusted.chain))
    keys: list[Any] = [ca.public_key() for ca in (*trusted.chain, *intermediates)]
    return any(map(revocation_list.is_signature_valid, keys))


def read(directory: Path, document: object) -> Revocations:
    """Read the lists in `directory`, and the entries that `Revocations.document` wrote; UsageError if damaged.

    A damaged list would make the members refuse every connection, so it is refused here.
    """
    files = {name: path.read_bytes() for name in FILES.values() if presence.exists(path := directory / name)}
    try:
        entries = tuple(_entry(fields) for fields in document) if isinstance(document, list) else ()
    except (ValueError, KeyError, TypeError) as error:
        raise UsageError(
            f"{directory}: the record of revoked certificates is damaged: {error!r}", RESTORE
        ) from error
    for port, name in FILES.items():
        if name not in files and any(port in entry.ports for entry in entries):
            raise UsageError(
                f"{directory / name} is missing: the certificate store may be an incomplete copy", RESTORE
            )
    for name, der in files.items():
        try:
            parse_serials(der)
        except ValueError as error:
            raise UsageError(f"{directory / name} is damaged: {error}", RESTORE) from error
    return Revocations(entries, files)


def _entry(fields: Mapping[str, Any]) -> Revoked:
    until = fields["until"]
    ports: list[Port] = [port for port in FILES if port in fields["ports"]]
    return Revoked(
        serial=f"{int(fields['serial'], 16):x}",
        name=str(fields["name"]),
        when=datetime.fromisoformat(fields["when"]),
        until=until and datetime.fromisoformat(until),  # None stays None
        ports=tuple(ports),
    )
