"""The certificates of removed nodes whose hosts could not be cleaned, and so still have the keys.

    left/0001/NODE/    server.crt peer.crt etcdctl.crt

They get a record of their own, because the store keeps only its last few generations.
"""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from .generation import Generation
from .inspect import Leaf, read_leaf
from .profiles import Kind

FOLDER = "left"


@dataclass(frozen=True)
class LeftBehind:
    node: str
    kind: Kind
    leaf: Leaf


def record_files(generation: Generation, node: str) -> dict[str, bytes]:
    return {
        f"{node}/{kind.stem}.crt": credential.certificate_pem
        for (owner, kind), credential in generation.credentials.items()
        if owner == node
    }


def read_valid(root: Path, generation: Generation, now: datetime) -> list[LeftBehind]:
    """Return those that have not expired, and whose CA the members trust. Some may be revoked."""
    in_use = {leaf.serial for leaf in generation.leaves.values()}  # after `rotate-certs --back`
    trusted = generation.ca_bundle + generation.peer_ca_bundle
    by_serial = {entry.leaf.serial: entry for entry in _read(root)}  # a repeated run records them twice
    return [
        entry
        for serial, entry in by_serial.items()
        if serial not in in_use and now < entry.leaf.not_after and entry.leaf.trusted_by(trusted)
    ]


def _read(root: Path) -> Iterator[LeftBehind]:
    """Damaged files are skipped: they must not stop `status` or a revocation."""
    for kind in Kind:
        for path in sorted(root.glob(f"{FOLDER}/[0-9]*/*/{kind.stem}.crt")):
            with suppress(OSError, ValueError):
                yield LeftBehind(path.parent.name, kind, read_leaf(path.read_bytes()))
