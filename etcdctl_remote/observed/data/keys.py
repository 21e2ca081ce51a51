"""Read keys from a member, page by page."""

from base64 import b64decode, b64encode
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from ...etcd.api.gateway import MemberApi

FIRST_PAGE = 16  # keys in the first answer; few, as each may be as large as etcd's largest request
PAGE = 100  # the most keys in a later answer
PAGE_BYTES = 4 << 20
"""The size that pages aim at. A member builds a whole page in memory before it sends anything."""
NAMES_PAGE = 10_000  # keys in an answer without values
LARGEST_ANSWER = 256 << 20  # bytes; the limit for connections that read values

Range = tuple[bytes, bytes]
"""The first key of a range, and the first key behind it."""
_NO_END = b"\0"  # as the end of a range, it tells etcd that the range has none


@dataclass(frozen=True)
class Selection:
    prefixes: tuple[bytes, ...] = ()
    keys: tuple[bytes, ...] = ()

    def __contains__(self, key: bytes) -> bool:
        return key.startswith(self.prefixes) or key in self.keys

    def without_any_of(self, existing: Collection[bytes]) -> Selection:
        """Return those prefixes and keys that match none of these keys."""
        prefixes = (prefix for prefix in self.prefixes if not any(key.startswith(prefix) for key in existing))
        return Selection(tuple(prefixes), tuple(key for key in self.keys if key not in existing))

    @property
    def ranges(self) -> list[Range]:
        return [
            *((prefix, _range_end(prefix)) for prefix in self.prefixes),
            *((key, key + b"\0") for key in self.keys),
        ]


def outside(prefix: bytes) -> list[Range]:
    """Return the ranges of all keys that do not have this prefix."""
    return [(b"", prefix), (_range_end(prefix), _NO_END)]


@dataclass(frozen=True, slots=True)
class KeyValue:
    """A key as a member or a snapshot has it."""

    key: bytes
    value: bytes
    leased: bool = False
    modified: int = 0
    """The revision of its last write; only known from a member."""
    created: int = 0
    """The revision at which it was created; only known from a member."""


Keys = Mapping[bytes, KeyValue]


def read(etcd: MemberApi, selection: Selection, revision: int = 0) -> Iterator[KeyValue]:
    """List the selected keys as they are now, or were at a revision. Raises `gateway.ERRORS`."""
    return _fetch_pages(etcd, selection.ranges, {"limit": FIRST_PAGE, "revision": revision}, most=PAGE)


def names(etcd: MemberApi, selection: Selection, revision: int = 0) -> Iterator[bytes]:
    """List keys without their values. Raises `gateway.ERRORS`."""
    return _fetch_names(etcd, selection.ranges, {"revision": revision})


def names_created_after(etcd: MemberApi, part: Range, revision: int) -> Iterator[bytes]:
    """List the keys of a range that were created after a revision; after 0, all. Raises `gateway.ERRORS`.

    Unlike a read at an old revision, this works after a compaction. But to filter a range, etcd loads all its values at
    once, whatever the limit. So the range should not have many more keys than `NAMES_PAGE`.
    """
    return _fetch_names(etcd, [part], {"min_create_revision": revision + 1} if revision else {})


def present_revision(etcd: MemberApi) -> tuple[int, int]:
    """Return the cluster's id and its revision. Raises `gateway.ERRORS`."""
    header = etcd.ask("/v3/kv/range", {"key": to_base64(b"\0"), "keys_only": True}).get("header", {})
    return header.get("cluster_id", 0), header.get("revision", 0)


def _fetch_names(etcd: MemberApi, ranges: Iterable[Range], filters: Mapping[str, int]) -> Iterator[bytes]:
    options = {"limit": NAMES_PAGE, "keys_only": True, **filters}
    return (pair.key for pair in _fetch_pages(etcd, ranges, options, most=NAMES_PAGE))


def _fetch_pages(
    etcd: MemberApi, ranges: Iterable[Range], options: Mapping[str, int], most: int
) -> Iterator[KeyValue]:
    """Ask for each range. The largest key of a page decides the length of the next, up to `most` keys."""
    for start, end in ranges:
        more = True
        limit = options["limit"]
        while more:
            bounds = {"key": to_base64(start or b"\0"), "range_end": to_base64(end)}
            answer = etcd.ask("/v3/kv/range", {**bounds, **options, "limit": limit})
            more = False
            largest = 1
            for pair in answer.get("kvs", ()):
                key = b64decode(pair.get("key", ""))
                value = b64decode(pair["value"]) if "value" in pair else b""
                if key < start or (end != _NO_END and key >= end):
                    raise ValueError("the member returned a key that was not asked for")
                modified = pair.get("mod_revision", 0)
                created = pair.get("create_revision", 0)
                yield KeyValue(key, value, leased=bool(pair.get("lease")), modified=modified, created=created)
                start = key + b"\0"  # the smallest key after this one
                more = answer.get("more", False)
                largest = max(largest, len(key) + len(value))
            limit = max(1, min(most, PAGE_BYTES // largest))


def to_base64(data: bytes) -> str:
    return b64encode(data).decode()


def _range_end(prefix: bytes) -> bytes:
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else _NO_END
