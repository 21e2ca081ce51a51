"""The register: every certificate that was issued to an application.

    issued/0001/       issued.json NAME.crt, and NAME.key if the key was made here

An entry is written once and never changed. Revocations are stored in the generation.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from ...errors import UsageError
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
    """The directory under `issued/`; empty until it is entered."""
    name: str
    kind: str
    authority: str
    """The directory under `ca/` that signed it."""
    certificate_pem: bytes
    key_pem: Secret | None
    """None: the key never left its owner."""
    leaf: Leaf
    days: int = 0
    """The lifetime that was requested; 0: the inventory's default, or unknown."""
    declared: bool = False
    """Whether it belongs to a client of the inventory, which gets it and its successors from us."""
    carried_over: bool = False
    """Whether it comes from a store that this one has replaced. No client of the inventory gets such a certificate."""

    @property
    def credential(self) -> Credential | None:
        """The certificate and key for connecting; None without the key."""
        return None if self.key_pem is None else Credential(self.certificate_pem, self.key_pem)

    def valid(self, now: datetime) -> bool:
        """Whether it has not expired."""
        return now < self.leaf.not_after

    def accepted(self, held: Generation, now: datetime) -> bool:
        """Whether members accept it: not expired, not revoked, and signed by a CA that they trust."""
        revoked = self.leaf.serial in held.revocations.serials
        return self.valid(now) and not revoked and self.leaf.trusted_by(held.ca_bundle)

    def reissue_command(self, folder: str = "") -> str:
        """The command that issues a certificate like this one, into `folder` if one is given."""
        if self.declared:
            return "rotate-certs"
        words = ["certs.issue", "--name", self.name, *(("--kind", self.kind) if self.kind else ())]
        if self.leaf.usages and self.leaf.usages != ("client",):
            words += ["--usage", ",".join(self.leaf.usages)]
        if names := sorted(name for name in self.leaf.names if not name.startswith("urn:")):
            words += ["--names", ",".join(names)]
        words += ["--days", str(self.days)] if self.days else []
        words += ["--out", folder] if folder else []
        return shlex.join([*words, *(() if self.key_pem else ("--csr", "FILE"))])


def issued(root: Path) -> tuple[Issued, ...]:
    """Read the register of a store, oldest first; UsageError names what is damaged."""
    try:
        return tuple(_entry(root / FOLDER / number) for number in reading.numbered(root / FOLDER))
    except OSError as error:
        raise UsageError(
            f"{error.filename or root} cannot be read: {error.strerror}",
            "restore it from a backup, or make yourself its owner with chown",
        ) from error


def other_than(root: Path, serials: Collection[str]) -> Iterator[Issued]:
    """Read the entries with other serials, oldest first. Damaged ones are skipped."""
    for number in reading.numbered(root / FOLDER):
        folder = root / FOLDER / number
        with suppress(UsageError, OSError), reading.record(folder / META) as about:
            if about["serial"] not in serials:
                yield _entry(folder)


def entry_files(one: Issued) -> Mapping[str, bytes]:
    """The files of an entry, by name."""
    leaf = one.leaf
    # Entries with `declared` are part of the store's state, which must stay that of the hosts.
    declared = "was_declared" if one.carried_over else "declared"
    about = {
        "format": reading.FORMAT,
        "name": one.name,
        "kind": one.kind,
        "usages": list(leaf.usages),
        "serial": leaf.serial,
        "fingerprint": leaf.fingerprint,
        "issuer": leaf.issuer,
        "authority": one.authority,
        "days": one.days,
        **({declared: True} if one.declared else {}),
        **({"carried_over": True} if one.carried_over else {}),
        "not_before": leaf.not_before.isoformat(),
        "not_after": leaf.not_after.isoformat(),
    }
    files = {META: json.dumps(about, indent=1).encode() + b"\n", f"{one.name}.crt": one.certificate_pem}
    return files if one.key_pem is None else files | {f"{one.name}.key": one.key_pem.reveal}


def for_listing(root: Path, revoked: Collection[str], now: datetime) -> tuple[Issued, ...]:
    """Return each application's newest unrevoked certificate, and revoked ones until they expire; by name."""
    register = issued(root)
    in_use = [one for one in register if not (one.declared and one.carried_over)]
    newest = {one.name: one for one in in_use if one.leaf.serial not in revoked}
    gone = [one for one in register if one.leaf.serial in revoked and one.valid(now)]
    return tuple(sorted([*newest.values(), *gone], key=lambda one: one.name))


def named(found: Iterable[Issued], name: str) -> tuple[Issued, ...]:
    """All certificates that were issued under a name, oldest first."""
    return tuple(one for one in found if one.name == name)


def _entry(folder: Path) -> Issued:
    with reading.record(folder / META) as about:
        name = str(about["name"])
        kind = str(about["kind"])
        authority = str(about["authority"])
        serial = str(about["serial"])
        days = int(about.get("days", 0))
        declared = about.get("declared") is True or about.get("was_declared") is True
        carried_over = about.get("carried_over") is True
        if not NAME.fullmatch(name):
            raise ValueError(f"{name!r} is not a valid name")
    if kind not in KINDS:
        raise UsageError(
            f"{folder / META} has the kind {kind!r}, which this version does not support",
            "use the version of etcdctl-remote that wrote it, or a newer one",
        )
    path = folder / f"{name}.crt"
    pem = reading.required(path)
    key = reading.private_key(folder / f"{name}.key", folder.parents[1])
    try:
        leaf = read_leaf(pem, key)
    except ValueError as error:
        raise UsageError(f"{path} or its key cannot be read: {error}", RESTORE) from error
    if leaf.serial != serial or leaf.key_matches is False:
        raise UsageError(f"{path}, {META} and the key do not belong together", RESTORE)
    return Issued(
        folder.name, name, kind, authority, pem, key, leaf, days, declared, carried_over=carried_over
    )
