"""Find the certificates to revoke, and make the lists that refuse them. Asks no host."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from ...desired.inventory import reader
from ...errors import Refused, UsageError
from ...pki import crl, issued
from ...pki.crl import Port, Revocations, Revoked, Target
from ...pki.generation import Generation
from ...pki.issued import Issued
from ...pki.profiles import Kind
from ...pki.reading import former_leaf
from ...pki.store import Store
from .issue import load_existing
from .revocation_lists import import_lists


@dataclass(frozen=True)
class RevokeOptions:
    """What was asked for, as it was typed."""

    name: str = ""
    serial: str = ""
    crl: str = ""
    """Lists that were not made here: by the owner of the CA, or copied from a node."""


def refuse_bad_input(source: Path, wanted: RevokeOptions) -> None:
    """Say what the laptop alone can tell to be wrong, before any host is asked."""
    cluster = reader.load(source)
    held, now = load_existing(cluster), datetime.now(UTC)
    targets = found(Store.beside(cluster).root, held, wanted, now)
    if wanted.crl:
        listed(held, targets, wanted, now)
    else:
        _refuse_unsigned(held, _new(held, targets))


def found(root: Path, held: Generation, wanted: RevokeOptions, now: datetime) -> tuple[Target, ...]:
    """Find what is to be revoked; UsageError if there is no such certificate, Refused if a node needs it."""
    if bool(wanted.name) == bool(wanted.serial):
        raise UsageError("give one of --name and --serial", "`certs.list` shows both")
    register = issued.issued(root)
    if wanted.serial:
        return (_by_serial(root, held, register, wanted, now),)
    known = issued.named(register, wanted.name)
    if not known:
        names = ", ".join(dict.fromkeys(one.name for one in register)) or "none"
        raise UsageError(
            f"no certificate was issued to {wanted.name!r}; there are: {names}",
            "what is not in the register is revoked by its --serial; a node's certificate is replaced by `rotate-certs`",
        )
    valid = [one for one in known if one.valid(now)]
    if not valid:
        raise _expired(known[-1])
    return tuple(_issued(one, held, now) for one in valid)


def listed(
    held: Generation,
    targets: Sequence[Target],
    wanted: RevokeOptions,
    now: datetime,
    *,
    planned: bool = False,
) -> Revocations:
    """Add the targets to what is revoked: by a list of our own, or by the one that was given.

    One that is only `planned` opens no key that is sealed: a stand-in signs it.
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
    held: Generation, targets: Sequence[Target], revocations: Revocations, wanted: RevokeOptions
) -> tuple[Target, ...]:
    """Of what only the serial is known, the lists tell where it is refused; and one that was given knows it."""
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


def _new(held: Generation, targets: Sequence[Target]) -> list[Revoked]:
    return [target.revoked for target in targets if target.revoked.serial not in held.revocations.serials]


def _refuse_unsigned(held: Generation, new: Sequence[Revoked]) -> None:
    """Refuse to revoke without a list where the key that would sign one is not here."""
    signers = held.authorities.by_port
    lacking = {port: signers[port] for one in new for port in one.ports if signers[port].key is None}
    if not lacking:
        return
    names = ", ".join(sorted({repr(signer.common_name) for signer in lacking.values()}))
    elsewhere = " (`pki.external`)" if any(signer.outside for signer in lacking.values()) else ""
    raise Refused(
        f"the key of {names} is not here{elsewhere}: no list can be signed; nothing was changed",
        f"have its owner revoke {', '.join(one.serial for one in new)}, and give the list by --crl FILE",
    )


def _by_serial(
    root: Path, held: Generation, register: Sequence[Issued], wanted: RevokeOptions, now: datetime
) -> Target:
    serial = _hex(wanted.serial)
    in_use = [slot for slot, leaf in held.leaves.items() if leaf.serial == serial]
    if in_use:
        node, kind = in_use[0]
        raise Refused(
            f"{serial} is the {kind.value} certificate that {node} uses: revoked, it would be cut off; "
            "nothing was changed",
            f"replace it first: `rotate-certs --node {node} --force`; then revoke it",
        )
    if serial in {f"{ca.parsed.serial_number:x}" for ca in (held.authorities.client, held.authorities.peer)}:
        raise Refused(f"{serial} is a CA; nothing was changed", "replace it: `rotate-certs --ca`")
    one = next((one for one in register if one.leaf.serial == serial), None)
    if one:
        if not (one.valid(now) or wanted.crl):
            raise _expired(one)
        return _issued(one, held, now)
    former = former_leaf(root, serial)
    if former is None:
        return Target(Revoked(serial, "", now, None, ("client", "peer")), None, accounted=False, known=False)
    (node, kind), credential, leaf = former
    name = f"the former {kind.value} certificate of {node}"
    return Target(Revoked(serial, name, now, leaf.not_after, _ports(kind, held)), credential, accounted=False)


def _issued(one: Issued, held: Generation, now: datetime) -> Target:
    """What is no client's can dial nobody: a twin has to."""
    credential = one.credential if "client" in one.leaf.usages else None
    revoked = Revoked(one.leaf.serial, one.name, now, one.leaf.not_after, _ports(Kind.CLIENT, held))
    return Target(revoked, credential)


def _ports(kind: Kind, held: Generation) -> tuple[Port, ...]:
    """Where a certificate is accepted: with one CA for all, everywhere."""
    if held.authorities.own_peer is None:
        return ("client", "peer")
    return ("peer",) if kind is Kind.PEER else ("client",)


def _hex(text: str) -> str:
    """Read a serial as openssl and browsers write it: hex, with colons or without, `serial=` before it."""
    digits = text.strip().lower().removeprefix("serial=").removeprefix("0x").replace(":", "")
    try:
        number = int(digits, 16) if digits.isalnum() else 0
    except ValueError:
        number = 0
    if not 0 < number < 1 << 160:
        raise UsageError(
            f"--serial {text} is no serial of a certificate", "hex, as `openssl x509 -serial` shows it"
        )
    return f"{number:x}"


def _expired(one: Issued) -> UsageError:
    return UsageError(
        f"the certificate of {one.name} (serial {one.leaf.serial}) ended on {one.leaf.not_after:%Y-%m-%d}: "
        "every member refuses it already",
        "nothing is to do",
    )
