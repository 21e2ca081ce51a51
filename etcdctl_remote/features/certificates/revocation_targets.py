"""Find the certificates to revoke (the *targets*), and create the revocation list of each port. Contacts no host."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from ...desired.inventory import reader
from ...errors import Refused, UsageError
from ...pki import left_behind
from ...pki.clients import issued
from ...pki.clients.issued import Issued
from ...pki.crl import Revocations, Revoked, ToRevoke
from ...pki.generation import Generation
from ...pki.reading import former_leaf
from ...pki.revoking import accepting_ports, signed_lists, target_of
from ...pki.store import Store
from .issue import load_existing
from .revocation_import import import_lists


@dataclass(frozen=True)
class RevokeOptions:
    """The flags of `certs.revoke`, as typed."""

    name: str = ""
    serial: str = ""
    crl: str = ""
    """Lists to import: from the owner of the CA, or copied from a node."""


def refuse_bad_input(source: Path, options: RevokeOptions) -> None:
    """Refuse mistakes that can be found without contacting a host."""
    cluster = reader.load(source)
    generation = load_existing(cluster)
    now = datetime.now(UTC)
    targets = find_targets(Store.beside(cluster).root, generation, options, now)
    if options.crl:
        build_revocations(generation, targets, options, now)
    else:
        _require_signing_keys(generation, _not_yet_revoked(generation, targets))


def find_targets(
    root: Path, generation: Generation, options: RevokeOptions, now: datetime
) -> tuple[ToRevoke, ...]:
    """Find what is to be revoked; UsageError if there is no such certificate, Refused if a node needs it."""
    if bool(options.name) == bool(options.serial):
        raise UsageError(
            "give either --name or --serial", "`certs.list` shows the names; add `-o json` for the serials"
        )
    register = issued.read_register(root)  # all certificates that were issued to applications
    if options.serial:
        return (_find_by_serial(root, generation, register, options, now),)
    of_name = issued.issued_under(register, options.name)
    of_node = [entry for entry in left_behind.read_valid(root, generation, now) if entry.node == options.name]
    if of_node:
        of_applications = (target_of(entry, generation, now) for entry in of_name if entry.valid(now))
        return (*(_left_behind_target(root, entry, generation, now) for entry in of_node), *of_applications)
    if not of_name:
        names = ", ".join(dict.fromkeys(entry.name for entry in register)) or "none"
        raise UsageError(
            f"no certificate was issued to {options.name!r}; known names: {names}",
            "use --serial for a certificate that is not in the register of applications; "
            "to replace a node certificate, run `rotate-certs`",
        )
    valid = [entry for entry in of_name if entry.valid(now)]
    if not valid:
        raise _expired_error(of_name[-1])
    return tuple(target_of(entry, generation, now) for entry in valid)


def build_revocations(
    generation: Generation,
    targets: Sequence[ToRevoke],
    options: RevokeOptions,
    now: datetime,
    *,
    planned: bool = False,
) -> Revocations:
    """Add the targets to the revocations, with the list that was given, or with one from `signed_lists`."""
    signers = generation.authorities.by_port
    if options.crl:
        return import_lists(generation, targets, options.crl, signers, now)
    new = _not_yet_revoked(generation, targets)
    if not new:
        return generation.revocations
    _require_signing_keys(generation, new)
    return signed_lists(generation, new, now, planned=planned)


def with_listed_ports(
    generation: Generation, targets: Sequence[ToRevoke], revocations: Revocations, options: RevokeOptions
) -> tuple[ToRevoke, ...]:
    """For each serial that the store never issued, take the ports from its entry in `revocations`."""
    entries = {entry.serial: entry for entry in revocations.entries}

    def fill_in_ports(target: ToRevoke) -> ToRevoke:
        if target.known:
            return target
        serial = target.revoked.serial
        known = bool(options.crl) or serial in generation.revocations.serials  # in a list, so no typo
        return replace(target, revoked=entries[serial], known=known)

    return tuple(map(fill_in_ports, targets))


def _not_yet_revoked(generation: Generation, targets: Sequence[ToRevoke]) -> list[Revoked]:
    return [
        target.revoked for target in targets if target.revoked.serial not in generation.revocations.serials
    ]


def _require_signing_keys(generation: Generation, new: Sequence[Revoked]) -> None:
    """Refuse to revoke without `--crl` if the key that would sign a list is not here."""
    signers = generation.authorities.by_port
    without_key = {
        port: signers[port] for revoked in new for port in revoked.ports if signers[port].key is None
    }
    if not without_key:
        return
    names = ", ".join(sorted({repr(signer.common_name) for signer in without_key.values()}))
    elsewhere = " (`pki.external`)" if any(signer.is_external for signer in without_key.values()) else ""
    raise Refused.unchanged(
        f"the key of {names} is not on this computer{elsewhere}, so no revocation list can be signed",
        f"ask the owner of the CA to revoke {', '.join(revoked.serial for revoked in new)}, "
        "then give the new list with --crl FILE",
    )


def _find_by_serial(
    root: Path, generation: Generation, register: Sequence[Issued], options: RevokeOptions, now: datetime
) -> ToRevoke:
    serial = _parse_serial(options.serial)
    if in_use := [slot for slot, leaf in generation.leaves.items() if leaf.serial == serial]:
        node, kind = in_use[0]
        raise Refused.unchanged(
            f"{serial} is the {kind.value} certificate that {node} uses now, "
            "and revoking it would lock that node out",
            f"replace it first with `rotate-certs --node {node} --force`, then revoke it",
        )
    ca_serials = {f"{ca.parsed.serial_number:x}" for ca in generation.authorities.by_port.values()}
    if serial in ca_serials:
        raise Refused.unchanged(
            f"{serial} is a CA and cannot be revoked", "replace it with `rotate-certs --ca`"
        )
    if entry := next((entry for entry in register if entry.leaf.serial == serial), None):
        if not (entry.valid(now) or options.crl):
            raise _expired_error(entry)
        return target_of(entry, generation, now)
    former = former_leaf(root, serial)  # a certificate that a node had earlier
    if former is None:
        unknown = Revoked(serial, name="", when=now, until=None, ports=("client", "peer"))
        return ToRevoke(unknown, credential=None, in_register=False, known=False)
    (node, kind), credential, leaf = former
    name = f"the former {kind.value} certificate of {node}"
    revoked = Revoked(serial, name, when=now, until=leaf.not_after, ports=accepting_ports(kind, generation))
    return ToRevoke(revoked, credential, in_register=False)


def _left_behind_target(
    root: Path, entry: left_behind.LeftBehind, generation: Generation, now: datetime
) -> ToRevoke:
    name = f"the former {entry.kind.value} certificate of {entry.node}"
    ports = accepting_ports(entry.kind, generation)
    revoked = Revoked(entry.leaf.serial, name, when=now, until=entry.leaf.not_after, ports=ports)
    former = former_leaf(root, entry.leaf.serial)
    return ToRevoke(revoked, former[1] if former and "client" in entry.leaf.usages else None)


def _parse_serial(text: str) -> str:
    """Parse a serial as openssl and browsers write it: hex, with optional colons and `serial=` prefix."""
    digits = text.strip().lower().removeprefix("serial=").removeprefix("0x").replace(":", "")
    try:
        number = int(digits, 16) if digits.isalnum() else 0
    except ValueError:
        number = 0
    if not 0 < number < 1 << 160:  # a serial has at most 20 bytes
        raise UsageError(
            f"--serial {text} is not a certificate serial number",
            "give it in hex, as `openssl x509 -serial` shows it",
        )
    return f"{number:x}"


def _expired_error(entry: Issued) -> UsageError:
    return UsageError(
        f"the certificate of {entry.name} (serial {entry.leaf.serial}) expired on {entry.leaf.not_after:%Y-%m-%d}, "
        "so every member already refuses it",
        "nothing to do",
    )
