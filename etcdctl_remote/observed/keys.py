"""Read keys from a member, page by page."""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from .gateway import MemberApi

PAGE = 100
"""Keys in one answer. Each may have the size of etcd's largest request."""
NAMES_PAGE = 10_000
LARGEST_ANSWER = 256 << 20


@dataclass(frozen=True)
class Selection:
    """Some prefixes, and some single keys."""

    prefixes: tuple[bytes, ...] = ()
    keys: tuple[bytes, ...] = ()

    def __contains__(self, key: bytes) -> bool:
        return key.startswith(self.prefixes) or key in self.keys

    @property
    def ranges(self) -> list[tuple[bytes, bytes]]:
        """The first key of each, and the first behind it."""
        return [
            *((each, _behind(each)) for each in self.prefixes),
            *((key, key + b"\0") for key in self.keys),
        ]


@dataclass(frozen=True, slots=True)
class KeyValue:
    """A key as a member or a snapshot has it."""

    key: bytes
    value: bytes
    leased: bool = False
    modified: int = 0
    """The revision of its last write; only known from a member."""


def read(etcd: MemberApi, selection: Selection, revision: int = 0) -> Iterator[KeyValue]:
    """List the selected keys as they are now, or were at a revision. Raises `gateway.ERRORS`."""
    return _pages(etcd, selection, {"limit": PAGE, "revision": revision})


def names(etcd: MemberApi) -> Iterator[bytes]:
    """List all keys without their values. Raises `gateway.ERRORS`."""
    return (each.key for each in _pages(etcd, Selection((b"",)), {"limit": NAMES_PAGE, "keys_only": True}))


def _pages(etcd: MemberApi, selection: Selection, options: Mapping[str, int]) -> Iterator[KeyValue]:
    for start, end in selection.ranges:
        more = True
        while more:
            asked = {"key": text(start or b"\0"), "range_end": text(end), **options}
            answer, more = etcd.ask("/v3/kv/range", asked), False
            for pair in answer.get("kvs", ()):
                key, value = (b64decode(pair.get(name, "")) for name in ("key", "value"))
                if key < start or key not in selection:
                    raise ValueError("the member returned a key that was not asked for")
                yield KeyValue(key, value, bool(pair.get("lease")), pair.get("mod_revision", 0))
                start, more = key + b"\0", answer.get("more", False)


def text(data: bytes) -> str:
    """Encode a key or a value for a request."""
    return b64encode(data).decode()


def _behind(prefix: bytes) -> bytes:
    """Return the end of a prefix's range. For etcd, a zero byte means that there is none."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else b"\0"
