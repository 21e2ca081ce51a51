"""Import revocation lists: from the owner of the CA, or copied from a node."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from cryptography import x509

from ...desired.inventory.encoding import whole
from ...errors import Refused, UsageError
from ...pki import crl
from ...pki.authority import Authority
from ...pki.crl import Port, Revocations, Revoked, ToRevoke
from ...pki.generation import Generation


def import_lists(
    held: Generation,
    targets: Sequence[ToRevoke],
    paths: str,
    signers: Mapping[Port, Authority],
    now: datetime,
) -> Revocations:
    """Import lists from comma-separated files. Each must also contain all earlier revocations.

    The lists decide on which port a certificate is refused: each CA has its own list.
    """
    carried = {one for leaf in held.leaves.values() for one in leaf.carried}
    for target in targets:
        carried |= set(target.credential.carried if target.credential else ())
    lists = _by_port(paths, signers, tuple(carried))
    holds = {port: crl.serials(der) for port, der in lists.items()}
    if wrong := list(_wrong(held, targets, holds, now)):
        raise UsageError(
            f"{paths}: {'; '.join(wrong)}; nothing was changed", "ask the owner of the CA for a complete list"
        )
    ports = {
        serial: tuple(port for port in crl.FILES if serial in holds.get(port, ()))
        for serial in sorted(frozenset().union(*holds.values()))
    }
    used = sorted(
        f"{slot[1].value} of {slot[0]}" for slot, leaf in held.leaves.items() if leaf.serial in ports
    )
    if used:
        raise Refused(
            f"{paths} revokes certificates that nodes use: {', '.join(used)}; nothing was changed",
            "replace them first with `rotate-certs --force`",
        )
    files = {crl.FILES[port]: der for port, der in lists.items()}
    return Revocations(_entries(held.revocations, targets, ports, now), {**held.revocations.files, **files})


def _by_port(
    paths: str, signers: Mapping[Port, Authority], carried: Sequence[x509.Certificate]
) -> dict[Port, bytes]:
    """Read each list; its signer decides which ports it is for."""
    found: dict[Port, bytes] = {}
    for path in paths.split(","):
        ports, der = crl.imported(_read(path), path, signers, carried)
        for port in ports:
            if port in found and crl.serials(found[port]) != crl.serials(der):
                raise UsageError(
                    f"--crl {paths}: two different lists are from the same CA", "give only the newer one"
                )
            found[port] = der
    return found


def _wrong(
    held: Generation, targets: Sequence[ToRevoke], holds: Mapping[Port, frozenset[str]], now: datetime
) -> Iterator[str]:
    """Say what the lists lack."""
    for target in targets:
        serial = target.revoked.serial
        lacking = [port for port in target.revoked.ports if serial not in holds.get(port, ())]
        if not any(serial in each for each in holds.values()):
            yield f"{target} is not in the list"
        elif target.revoked.name and lacking:
            yield f"{target} would still be accepted on the {' and '.join(lacking)} port"
    for port, serials in holds.items():
        for serial in held.revocations.listed(port, now):
            if serial not in serials:
                yield f"{serial} was revoked earlier, but is not in the list"


def _entries(
    before: Revocations, targets: Sequence[ToRevoke], ports: Mapping[str, tuple[Port, ...]], now: datetime
) -> tuple[Revoked, ...]:
    """Add the new entries. Earlier ones also get every port whose list now contains them."""
    known = {target.revoked.serial: target.revoked for target in targets}
    old = tuple(
        replace(entry, ports=tuple(p for p in crl.FILES if p in (*entry.ports, *ports.get(entry.serial, ()))))
        for entry in before.entries
    )
    new = (
        replace(known.get(serial, Revoked(serial, "", now, None, where)), ports=where)
        for serial, where in ports.items()
        if serial not in before.serials
    )
    return (*old, *new)


def _read(path: str) -> bytes:
    try:
        return whole(Path(path).expanduser())
    except OSError as error:
        raise UsageError(
            f"--crl {path}: {error.strerror}", "give the file with the revocation list"
        ) from error
