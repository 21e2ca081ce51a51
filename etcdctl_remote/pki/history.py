"""Give each state of a certificate store a stamp, and remember the states that it descends from.

Several operators may each have a copy of the store, and the hosts record one stamp. A copy is up to date if the hosts'
stamp is its current state, or is in its history. Clocks play no part.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from ..local import disk, presence
from . import reading
from .clients import issued, passwords
from .generation import Generation

FILE = "history.json"
AUTHORITIES = "cas"
NODES = "nodes"
REVOCATIONS = "revocations"
SECRETS = "secrets"
CLIENTS = "clients"
PASSWORDS = "passwords"
TITLES = {
    AUTHORITIES: "CAs",
    NODES: "node certificates",
    REVOCATIONS: "revocations",
    SECRETS: "secrets for etcd's auth",
    CLIENTS: "client certificates",
    PASSWORDS: "client passwords",
}
"""The parts of a store that hosts depend on. Certificates from `certs.issue` are not among them."""


class Stamp(NamedTuple):
    """The name of one state of a store: a number, and a hash of the content.

    After `rotate-certs --back`, an earlier hash appears again with a new number.
    """

    number: int
    content: str

    @classmethod
    def of(cls, number: int, parts: Mapping[str, str]) -> Stamp:
        return cls(number, digest(parts.get(name, "").encode() for name in TITLES))


@dataclass(frozen=True)
class StoreHistory:
    """The states that a store descends from. Empty if only a release before 0.4.0 has used the store."""

    states: frozenset[Stamp] = frozenset()
    copies: frozenset[str] = frozenset()
    """The file names of the team's shared copies (at `pki.shared.at`) that this store has written or descends from."""

    @property
    def number(self) -> int:
        return max((state.number for state in self.states), default=0)


def digest(contents: Iterable[bytes]) -> str:
    """Hash several contents in their order. All secrets among them are random, so the hash reveals none."""
    return hashlib.sha256(b"".join(hashlib.sha256(content).digest() for content in contents)).hexdigest()[:32]


def parts(root: Path, generation: Generation) -> dict[str, str]:
    """Hash each part of a store. Nothing is decrypted."""
    progress = generation.rotation.state if generation.rotation else ""
    entries = (
        root / issued.FOLDER / name / issued.META for name in reading.list_numbered(root / issued.FOLDER)
    )
    bundles = (generation.ca_bundle, generation.peer_ca_bundle)
    # `"declared": true` marks the entry of a client of the inventory, as opposed to one from `certs.issue`.
    return {
        AUTHORITIES: digest((generation.token.encode(), *bundles, progress.encode())),
        NODES: digest(sorted(pair.certificate_pem for pair in generation.credentials.values())),
        REVOCATIONS: digest(sorted(generation.revocations.files.values())),
        SECRETS: digest(sorted(secret.reveal for secret in generation.auth_secrets.values())),
        CLIENTS: digest(entry for entry in _contents(entries) if b'"declared": true' in entry),
        PASSWORDS: digest(_contents((root / passwords.FILE, root / passwords.SEALED))),
    }


def _contents(paths: Iterable[Path]) -> list[bytes]:
    with reading.explain_disk_errors():
        return [path.read_bytes() for path in paths if presence.exists(path)]


def read(root: Path) -> StoreHistory:
    """Read a store's history; UsageError if it is damaged."""
    if not presence.exists(root / FILE):
        return StoreHistory()
    with reading.explain_disk_errors(), reading.open_record(root / FILE) as fields:
        states = frozenset(Stamp(int(number), str(content)) for number, content in fields["states"])
        return StoreHistory(states, frozenset(map(str, fields["copies"])))


def extend(root: Path, states: Iterable[Stamp] = (), copies: Iterable[str] = ()) -> None:
    """Add to a store's history, durably."""
    stored = read(root)
    extended = StoreHistory(stored.states.union(states), stored.copies.union(copies))
    if extended != stored:
        fields = {
            "format": reading.FORMAT,
            "states": sorted(extended.states),
            "copies": sorted(extended.copies),
        }
        hint = "fix the disk problem, then run the task again"
        with disk.explain_write_errors("the store's history", root, hint):
            disk.put(root / FILE, json.dumps(fields).encode() + b"\n")
