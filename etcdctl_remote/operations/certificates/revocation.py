"""Find the certificates to revoke, and create the revocation lists. Contacts no host."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from ...desired.inventory import reader
from ...errors import Refused, UsageError
from ...pki import crl
from ...pki.clients import issued
from ...pki.clients.issued import Issued
from ...pki.crl import Port, Revocations, Revoked, ToRevoke
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...pki.reading import former_leaf
from ...pki.store import Store
from .issue import load_existing
from .revocation_lists import import_lists


@dataclass(frozen=True)
class RevokeOptions:
    """The flags of `certs.revoke`, as typed."""

    name: str = ""
    serial: str = ""
    crl: str = ""
    """Lists to import: from the owner of the CA, or copied from a node."""


def refuse_bad_input(source: Path, wanted: RevokeOptions) -> None:
    """Refuse mistakes that can be found without contacting a host."""
    cluster = reader.load(source)
    held = load_existing(cluster)
    now = datetime.now(UTC)
    targets = found(Store.beside(cluster).root, held, wanted, now)
    if wanted.crl:
        listed(held, targets, wanted, now)
    else:
        _refuse_unsigned(held, _new(held, targets))


def found(root: Path, held: Generation, wanted: RevokeOptions, now: datetime) -> tuple[ToRevoke, ...]:
    """Find what is to be revoked; UsageError if there is no such certificate, Refused if a node needs it."""
    if bool(wanted.name) == bool(wanted.serial):
        raise UsageError(
            "give either --name or --serial", "`certs.list` shows the names; add `-o json` for the serials"
        )
    register = issued.issued(root)
    if wanted.serial:
        return (_by_serial(root, held, register, wanted, now),)
    known = issued.named(register, wanted.name)
    if not known:
        names = ", ".join(dict.fromkeys(one.name for one in register)) or "none"
        raise UsageError(
            f"no certificate was issued to {wanted.name!r}; known names: {names}",
            "use --serial for a certificate that is not in the register of applications; "
            "to replace a node certificate, run `rotate-certs`",
        )
    valid = [one for one in known if one.valid(now)]
    if not valid:
        raise _expired(known[-1])
    return tuple(_issued(one, held, now) for one in valid)


def listed(
    held: Generation,
    targets: Sequence[ToRevoke],
    wanted: RevokeOptions,
    now: datetime,
    *,
    planned: bool = False,
) -> Revocations:
    """Add the targets to the revocations, with a list that we sign or with the one that was given.

    If only `planned`, no encrypted key is decrypted: a placeholder CA signs the list.
    """
    signers = held.authorities.by_port
    if wanted.crl:
        return import_lists(held, targets, wanted.crl, signers, now)
    new = _new(held, targets)
    if not new:
        return held.revocations
    _refuse_unsigned(held, new)
    if planned:
        signers = {
            port: ca.placeholder(now) if ca.signs_after_consent else ca for port, ca in signers.items()
        }
    return crl.revoke(held.revocations, new, signers, now)


def where_listed(
    held: Generation, targets: Sequence[ToRevoke], revocations: Revocations, wanted: RevokeOptions
) -> tuple[ToRevoke, ...]:
    """Fill in the ports of unknown serials from the lists. A serial in an imported list counts as known."""
    entries = {entry.serial: entry for entry in revocations.entries}
    return tuple(
        target
        if target.known
        else replace(
            target,
            revoked=entries[target.revoked.serial],
            known=bool(wanted.crl) or target.revoked.serial in held.revocations.serials,
        )
        for target in targets
    )


def _new(held: Generation, targets: Sequence[ToRevoke]) -> list[Revoked]:
    return [target.revoked for target in targets if target.revoked.serial not in held.revocations.serials]


def _refuse_unsigned(held: Generation, new: Sequence[Revoked]) -> None:
    """Refuse to revoke without `--crl` if the key that would sign a list is not here."""
    signers = held.authorities.by_port
    lacking = {port: signers[port] for one in new for port in one.ports if signers[port].key is None}
    if not lacking:
        return
    names = ", ".join(sorted({repr(signer.common_name) for signer in lacking.values()}))
    elsewhere = " (`pki.external`)" if any(signer.outside for signer in lacking.values()) else ""
    raise Refused(
        f"the key of {names} is not on this computer{elsewhere}, so no revocation list can be signed; "
        "nothing was changed",
        f"ask the owner of the CA to revoke {', '.join(one.serial for one in new)}, "
        "then give the new list with --crl FILE",
    )


def _by_serial(
    root: Path, held: Generation, register: Sequence[Issued], wanted: RevokeOptions, now: datetime
) -> ToRevoke:
    serial = _hex(wanted.serial)
    if in_use := [slot for slot, leaf in held.leaves.items() if leaf.serial == serial]:
        node, kind = in_use[0]
        raise Refused(
            f"{serial} is the {kind.value} certificate that {node} uses now, "
            "and revoking it would lock that node out; "
            "nothing was changed",
            f"replace it first with `rotate-certs --node {node} --force`, then revoke it",
        )
    if serial in {f"{ca.parsed.serial_number:x}" for ca in (held.authorities.client, held.authorities.peer)}:
        raise Refused(
            f"{serial} is a CA and cannot be revoked; nothing was changed",
            "replace it with `rotate-certs --ca`",
        )
    if one := next((one for one in register if one.leaf.serial == serial), None):
        if not (one.valid(now) or wanted.crl):
            raise _expired(one)
        return _issued(one, held, now)
    former = former_leaf(root, serial)
    if former is None:
        return ToRevoke(
            Revoked(serial, "", now, None, ("client", "peer")), None, accounted=False, known=False
        )
    (node, kind), credential, leaf = former
    name = f"the former {kind.value} certificate of {node}"
    return ToRevoke(
        Revoked(serial, name, now, leaf.not_after, _ports(kind, held)), credential, accounted=False
    )


def _issued(one: Issued, held: Generation, now: datetime) -> ToRevoke:
    """Build the target. A certificate without client usage cannot connect, so it is tested with a twin."""
    credential = one.credential if "client" in one.leaf.usages else None
    revoked = Revoked(one.leaf.serial, one.name, now, one.leaf.not_after, _ports(Kind.CLIENT, held))
    return ToRevoke(revoked, credential)


def _ports(kind: Kind, held: Generation) -> tuple[Port, ...]:
    """Return the ports that accept a certificate; with a shared CA, both."""
    if held.authorities.own_peer is None:
        return ("client", "peer")
    return ("peer",) if kind is Kind.PEER else ("client",)


def _hex(text: str) -> str:
    """Parse a serial as openssl and browsers write it: hex, with optional colons and `serial=` prefix."""
    digits = text.strip().lower().removeprefix("serial=").removeprefix("0x").replace(":", "")
    try:
        number = int(digits, 16) if digits.isalnum() else 0
    except ValueError:
        number = 0
    if not 0 < number < 1 << 160:
        raise UsageError(
            f"--serial {text} is not a certificate serial number",
            "give it in hex, as `openssl x509 -serial` shows it",
        )
    return f"{number:x}"


def _expired(one: Issued) -> UsageError:
    return UsageError(
        f"the certificate of {one.name} (serial {one.leaf.serial}) expired on {one.leaf.not_after:%Y-%m-%d}, "
        "so every member already refuses it",
        "nothing to do",
    )
