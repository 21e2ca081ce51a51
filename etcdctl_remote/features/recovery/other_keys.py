"""Find the keys that one database has and another lacks, whatever their histories."""

from __future__ import annotations

from dataclasses import dataclass
from hashlib import sha256
from os.path import commonprefix
from pathlib import Path

from ...etcd.files.revisions import Revisions

Digests = dict[bytes, bytes]
"""The digest of each key's value."""


@dataclass(frozen=True)
class OtherKeys:
    """The keys that are lost if one database is replaced by another. Falsy if there are none."""

    missing: tuple[bytes, ...]
    different: tuple[bytes, ...]
    """The keys that both databases have, with different values."""

    def __bool__(self) -> bool:
        return bool(self.missing or self.different)

    @property
    def prefixes(self) -> list[bytes]:
        """One prefix for each first byte, as long as possible: `/app/a`, `/app/b` and `x1` give `/app/` and `x1`."""
        by_first_byte: dict[int, list[bytes]] = {}
        for key in (*self.missing, *self.different):
            by_first_byte.setdefault(key[0], []).append(key)
        return sorted(commonprefix(keys) or b"" for keys in by_first_byte.values())  # noqa: RUF071 (keys, not paths)


def read_digests(database: Path) -> Digests:
    """Read the keys that exist at the last revision. Those with a lease are left out: their owners write them again."""
    digests: Digests = {}
    for revision in Revisions(database):
        if revision.deleted or revision.leased:
            digests.pop(revision.key, None)
        else:
            value, _ = revision.content()
            digests[revision.key] = sha256(value).digest()
    return digests


def other_keys(given_up: Digests, retained: Digests) -> OtherKeys:
    missing = sorted(given_up.keys() - retained.keys())
    different = sorted(key for key in given_up.keys() & retained.keys() if given_up[key] != retained[key])
    return OtherKeys(tuple(missing), tuple(different))
