"""The register: every certificate that was issued to an application.

    issued/0001/       issued.json NAME.crt, and NAME.key if the key was made here

An entry is written once and never changed. So revocations are kept elsewhere: in the store's current `Generation`.
"""

import json
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from ...errors import UsageError
from ...values.commands import TaskCall
from ...values.secret import Secret
from .. import reading
from ..authority import RESTORE, Credential
from ..generation import Generation
from ..inspect import Leaf, read_leaf
from .applications import KINDS, NAME

FOLDER = "issued"
META = "issued.json"


@dataclass(frozen=True)
class Issued:
    """One certificate that an application holds."""

    number: str
    """The directory under `issued/`; empty for an entry that was not read from there."""
    name: str
    kind: str
    authority: str
    """The directory under `ca/` that holds the CA which signed it."""
    certificate_pem: bytes
    key_pem: Secret | None
    """None: the key never left its owner."""
    leaf: Leaf
    days: int = 0
    """The lifetime that was requested; 0: the inventory's default, or unknown."""
    from_inventory: bool = False
    """Whether it belongs to a client of the inventory. Tasks deliver and renew such a certificate."""
    carried_over: bool = False
    """Whether it was copied from a replaced store, so that it can be revoked. No client of the inventory gets it."""
    ends_earlier: bool = False
    """Whether a deleted host of the client has its earlier certificates, so that they must be revoked."""

    @property
    def credential(self) -> Credential | None:
        """The certificate and key for connecting; None without the key."""
        return None if self.key_pem is None else Credential(self.certificate_pem, self.key_pem)

    def valid(self, now: datetime) -> bool:
        return now < self.leaf.not_after

    def accepted(self, generation: Generation, now: datetime) -> bool:
        """Whether members accept it: not expired, not revoked, and signed by a CA that they trust."""
        revoked = self.leaf.serial in generation.revocations.serials
        return self.valid(now) and not revoked and self.leaf.trusted_by(generation.ca_bundle)

    def reissue_command(self, folder: str = "") -> TaskCall:
        """The command that issues a certificate like this one, into `folder` if one is given."""
        if self.from_inventory:
            return TaskCall("rotate-certs")
        return TaskCall.of(
            "certs.issue",
            name=self.name,
            kind=self.kind,
            usage=None if self.leaf.usages == ("client",) else ",".join(self.leaf.usages),
            names=",".join(sorted(name for name in self.leaf.names if not name.startswith("urn:"))),
            days=self.days,
            out=folder,
            csr=None if self.key_pem else "FILE",
        )


def read_register(root: Path) -> tuple[Issued, ...]:
    """Read the register of a store, oldest first; UsageError names what is damaged."""
    try:
        return tuple(_read_entry(root / FOLDER / number) for number in reading.list_numbered(root / FOLDER))
    except OSError as error:
        raise UsageError(
            f"{error.filename or root} cannot be read: {error.strerror}",
            "restore it from a backup, or make yourself its owner with chown",
        ) from error


def read_entries_except(root: Path, serials: Collection[str]) -> Iterator[Issued]:
    """Read the entries whose serial is not among `serials`, oldest first. Damaged entries are skipped."""
    for number in reading.list_numbered(root / FOLDER):
        folder = root / FOLDER / number
        with suppress(UsageError, OSError), reading.open_record(folder / META) as fields:
            if fields["serial"] not in serials:
                yield _read_entry(folder)


def entry_files(entry: Issued) -> Mapping[str, bytes]:
    leaf = entry.leaf
    flags = {}
    if entry.from_inventory:
        # `from_inventory` is stored as "declared", and `history` hashes the entries with that key to tell the store's
        # state. A carried-over entry must not change that hash, so it gets another key.
        flags["was_declared" if entry.carried_over else "declared"] = True
    if entry.carried_over:
        flags["carried_over"] = True
    if entry.ends_earlier:
        flags["ends_earlier"] = True
    fields = {
        "format": reading.FORMAT,
        "name": entry.name,
        "kind": entry.kind,
        "usages": list(leaf.usages),
        "serial": leaf.serial,
        "fingerprint": leaf.fingerprint,
        "issuer": leaf.issuer,
        "authority": entry.authority,
        "days": entry.days,
        **flags,
        "not_before": leaf.not_before.isoformat(),
        "not_after": leaf.not_after.isoformat(),
    }
    files = {META: json.dumps(fields, indent=1).encode() + b"\n", f"{entry.name}.crt": entry.certificate_pem}
    return files if entry.key_pem is None else files | {f"{entry.name}.key": entry.key_pem.reveal}


def for_listing(register: Sequence[Issued], revoked: Collection[str], now: datetime) -> tuple[Issued, ...]:
    """Return each application's newest unrevoked certificate, and revoked ones until they expire; by name."""
    # The inventory's clients never get a certificate that was carried over.
    in_use = [entry for entry in register if not (entry.from_inventory and entry.carried_over)]
    newest = {entry.name: entry for entry in in_use if entry.leaf.serial not in revoked}
    revoked_entries = [entry for entry in register if entry.leaf.serial in revoked and entry.valid(now)]
    return tuple(sorted([*newest.values(), *revoked_entries], key=lambda entry: entry.name))


def issued_under(register: Iterable[Issued], name: str) -> tuple[Issued, ...]:
    """All certificates that were issued under a name, oldest first."""
    return tuple(entry for entry in register if entry.name == name)


def _read_entry(folder: Path) -> Issued:
    with reading.open_record(folder / META) as fields:
        name = str(fields["name"])
        kind = str(fields["kind"])
        authority = str(fields["authority"])
        serial = str(fields["serial"])
        days = int(fields.get("days", 0))
        from_inventory = fields.get("declared") is True or fields.get("was_declared") is True
        carried_over = fields.get("carried_over") is True
        ends_earlier = fields.get("ends_earlier") is True
        if not NAME.fullmatch(name):
            raise ValueError(f"{name!r} is not a valid name")
    if kind not in KINDS:
        raise UsageError(
            f"{folder / META} has the kind {kind!r}, which this version does not support",
            "use the version of etcdctl-remote that wrote it, or a newer one",
        )
    path = folder / f"{name}.crt"
    pem = reading.read_required(path)
    key = reading.read_private_key(folder / f"{name}.key", store=folder.parents[1])  # STORE/issued/NUMBER
    try:
        leaf = read_leaf(pem, key)
    except ValueError as error:
        raise UsageError(f"{path} or its key cannot be read: {error}", RESTORE) from error
    if leaf.serial != serial or leaf.key_matches is False:
        raise UsageError(f"{path}, {META} and the key do not belong together", RESTORE)
    return Issued(
        number=folder.name,
        name=name,
        kind=kind,
        authority=authority,
        certificate_pem=pem,
        key_pem=key,
        leaf=leaf,
        days=days,
        from_inventory=from_inventory,
        carried_over=carried_over,
        ends_earlier=ends_earlier,
    )
