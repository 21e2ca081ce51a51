"""Write a new bbolt file from sorted entries. `bbolt.py` describes the format."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, pairwise
from pathlib import Path
from typing import BinaryIO

from ....etcd.files.bbolt import (
    BRANCH,
    BUCKET,
    BUCKET_HEAD,
    CHILD,
    ELEMENT,
    LEAF,
    PAGE,
    PAGE_SIZES,
    DatabaseState,
)

Pair = tuple[bytes, bytes]
_Child = tuple[bytes, int]
"""The first key of a page, and its number."""
_PAGE_SIZE = PAGE_SIZES[0]
_CHILDREN = 100
"""The most children that one branch gets."""


def write_database(path: Path, buckets: Mapping[bytes, Iterable[Pair]]) -> DatabaseState:
    """Write a database with these buckets. The entries of each bucket must come in the order of their keys."""
    with path.open("wb") as file:
        file.seek(2 * _PAGE_SIZE)  # leave room for the two meta pages
        roots = {name: _write_tree(file, buckets[name], flags=0) for name in sorted(buckets)}
        heads = [(name, BUCKET_HEAD.pack(page)) for name, page in roots.items()]
        root = _write_tree(file, heads, flags=BUCKET)
        state = DatabaseState(transaction=1, page_size=_PAGE_SIZE, root=root, pages=file.tell() // _PAGE_SIZE)
        file.seek(0)
        file.write(state.meta_pages())
    return state


def _write_tree(file: BinaryIO, pairs: Iterable[Pair], flags: int) -> int:
    """Write a tree, and return the number of its root page."""
    level = [_write_leaf(file, leaf, flags) for leaf in _leaves(pairs)]
    while len(level) > 1:
        # The children are spread evenly, because bbolt expects at least two in each branch.
        branches = len(level) // _CHILDREN + 1
        borders = [len(level) * number // branches for number in range(branches + 1)]
        level = [_write_branch(file, level[start:end]) for start, end in pairwise(borders)]
    _, root = level[0]
    return root


def _leaves(pairs: Iterable[Pair]) -> Iterator[list[Pair]]:
    leaf: list[Pair] = []
    filled = PAGE.size
    for key, value in pairs:
        size = ELEMENT.size + len(key) + len(value)
        if leaf and filled + size > _PAGE_SIZE:
            yield leaf
            leaf = []
            filled = PAGE.size
        leaf.append((key, value))
        filled += size
    yield leaf


def _write_leaf(file: BinaryIO, pairs: Sequence[Pair], flags: int) -> _Child:
    table = []
    offset = len(pairs) * ELEMENT.size
    for key, value in pairs:
        table.append(ELEMENT.pack(flags, offset, len(key), len(value)))
        offset += len(key) + len(value) - ELEMENT.size  # each offset counts from its own element
    first_key, _ = pairs[0] if pairs else (b"", b"")
    return first_key, _write_page(file, LEAF, table, chain(*pairs))


def _write_branch(file: BinaryIO, children: Sequence[_Child]) -> _Child:
    table = []
    offset = len(children) * CHILD.size
    for key, page in children:
        table.append(CHILD.pack(offset, len(key), page))
        offset += len(key) - CHILD.size  # each offset counts from its own element
    first_key, _ = children[0]
    return first_key, _write_page(file, BRANCH, table, (key for key, _ in children))


def _write_page(file: BinaryIO, kind: int, table: Sequence[bytes], data: Iterable[bytes]) -> int:
    number = file.tell() // _PAGE_SIZE
    body = b"".join((*table, *data))
    overflow = (PAGE.size + len(body) - 1) // _PAGE_SIZE  # the pages needed besides the first
    page = PAGE.pack(number, kind, len(table), overflow) + body
    file.write(page.ljust((1 + overflow) * _PAGE_SIZE, b"\0"))
    return number
