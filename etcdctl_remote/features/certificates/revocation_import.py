"""Import revocation lists (`--crl`), from the CA's owner or from a node. Each of etcd's ports, client and peer, has one."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from cryptography import x509

from ...errors import Refused, UsageError
from ...pki import crl
from ...pki.authority import Authority
from ...pki.crl import Port, Revocations, Revoked, ToRevoke
from ...pki.generation import Generation
from .issue import read_flag_file


def import_lists(
    generation: Generation,
    targets: Sequence[ToRevoke],
    paths: str,
    signers: Mapping[Port, Authority],
    now: datetime,
) -> Revocations:
    """Import the lists in `paths`, separated by commas. They must have the `targets`, and all earlier revocations.

    The lists decide on which port a certificate is refused: each CA has its own list.
    """
    intermediates = {ca for leaf in generation.leaves.values() for ca in leaf.intermediates}
    for target in targets:
        intermediates |= set(target.credential.intermediates if target.credential else ())
    lists = _read_lists(paths, signers, tuple(intermediates))
    serials_by_port = {port: crl.parse_serials(der) for port, der in lists.items()}
    if omissions := list(_omissions(generation, targets, serials_by_port, now)):
        raise UsageError.unchanged(
            f"{paths}: {'; '.join(omissions)}", "ask the owner of the CA for a complete list"
        )
    ports_by_serial = {
        serial: tuple(port for port in crl.FILES if serial in serials_by_port.get(port, ()))
        for serial in sorted(frozenset().union(*serials_by_port.values()))
    }
    in_use = sorted(
        f"{kind.value} of {node}"
        for (node, kind), leaf in generation.leaves.items()
        if leaf.serial in ports_by_serial
    )
    if in_use:
        raise Refused.unchanged(
            f"{paths} revokes certificates that nodes use: {', '.join(in_use)}",
            "replace them first with `rotate-certs --force`",
        )
    files = {crl.FILES[port]: der for port, der in lists.items()}
    entries = _entries(generation.revocations, targets, ports_by_serial, now)
    return Revocations(entries, {**generation.revocations.files, **files})


def _read_lists(
    paths: str, signers: Mapping[Port, Authority], intermediates: Sequence[x509.Certificate]
) -> dict[Port, bytes]:
    """Read each list; its signer decides which ports it is for."""
    lists: dict[Port, bytes] = {}
    for path in paths.split(","):
        content = read_flag_file("--crl", path, "give the file with the revocation list")
        ports, der = crl.import_list(content, path, signers, intermediates)
        for port in ports:
            if port in lists and crl.parse_serials(lists[port]) != crl.parse_serials(der):
                raise UsageError(
                    f"--crl {paths}: two different lists are from the same CA", "give only the newer one"
                )
            lists[port] = der
    return lists


def _omissions(
    generation: Generation,
    targets: Sequence[ToRevoke],
    serials_by_port: Mapping[Port, frozenset[str]],
    now: datetime,
) -> Iterator[str]:
    for target in targets:
        serial = target.revoked.serial
        lacking = [port for port in target.revoked.ports if serial not in serials_by_port.get(port, ())]
        if not any(serial in listed for listed in serials_by_port.values()):
            yield f"{target} is not in the list"
        elif target.revoked.name and lacking:  # a bare serial has only guessed ports
            yield f"{target} would still be accepted on the {' and '.join(lacking)} port"
    for port, serials in serials_by_port.items():
        for serial in generation.revocations.listed(port, now):
            if serial not in serials:
                yield f"{serial} was revoked earlier, but is not in the list"


def _entries(
    before: Revocations,
    targets: Sequence[ToRevoke],
    ports_by_serial: Mapping[str, tuple[Port, ...]],
    now: datetime,
) -> tuple[Revoked, ...]:
    """Return an entry for each revoked serial, old or new, with the ports that now refuse it."""
    targets_by_serial = {target.revoked.serial: target.revoked for target in targets}
    entries = []
    for entry in before.entries:
        listed_on = (*entry.ports, *ports_by_serial.get(entry.serial, ()))
        entries.append(replace(entry, ports=tuple(port for port in crl.FILES if port in listed_on)))
    for serial, listed_on in ports_by_serial.items():
        if serial not in before.serials:
            unknown = Revoked(serial, name="", when=now, until=None, ports=listed_on)
            entries.append(replace(targets_by_serial.get(serial, unknown), ports=listed_on))
    return tuple(entries)
