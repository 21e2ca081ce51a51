"""What the request in a log entry is about (api/etcdserverpb/raft_internal.proto). Only etcd applies it. Pure."""

import re
from collections.abc import Iterator

from ..api import protobuf
from ..api.protobuf import by_number, bytes_at

_V2 = 2  # these numbers are fields of `InternalRaftRequest`
_FIRST_ABOUT_MEMBERS = 1300  # the fields from here on set versions and members' attributes
_PUT_OR_DELETE = (4, 5)
_TRANSACTION = 6
_LEASE_REVOCATION = 9
_NEW_USER = 1100
_BRANCHES = (2, 3)  # the fields `success` and `failure` of a transaction
_WRITES_IN_TRANSACTION = (2, 3)  # a put and a deletion in one of its operations
_NESTED = 4  # a transaction in one of its operations
_DEEPEST = 8  # the most levels of nested transactions that are read
_V2_WRITE = re.compile(
    rb"\x08[\x80-\xff]{0,9}[\0-\x7f]\x12(?:\x03PUT|\x04POST)\x1a[\x80-\xff]{0,4}[\0-\x7f]/1"
)
"""A v2 write (etcdserver.proto): any ID, the method PUT or POST, and a path that begins with /1, as clients' keys do."""


def changes_data(request: bytes) -> bool:
    """Whether a request is about keys, leases, alarms or auth, and not about members, versions or the v2 API."""
    numbers = {number for number, _ in protobuf.fields(request)}
    return bool(numbers) and _V2 not in numbers and max(numbers) < _FIRST_ABOUT_MEMBERS


def may_raise_revision(request: bytes) -> bool:
    """Whether a request may write keys, or ends a lease and so deletes its keys."""
    ends_lease = any(number == _LEASE_REVOCATION for number, _ in _messages(request))
    return ends_lease or any(True for _ in written_keys(request))


def adds_user(request: bytes) -> bool:
    return any(number == _NEW_USER for number, _ in _messages(request))


def writes_v2_key(request: bytes) -> bool:
    return _V2_WRITE.match(request) is not None


def written_keys(request: bytes) -> Iterator[bytes]:
    """List the keys that a request may put or delete. A range is named by its first key."""
    for number, message in _messages(request):
        if number in _PUT_OR_DELETE:
            yield _key(message)
        elif number == _TRANSACTION:
            yield from _in_transaction(message, depth=1)


def _in_transaction(transaction: bytes, depth: int) -> Iterator[bytes]:
    operations = (operation for number, operation in _messages(transaction) if number in _BRANCHES)
    for operation in operations:
        for number, message in _messages(operation):
            if number in _WRITES_IN_TRANSACTION:
                yield _key(message)
            elif number == _NESTED and depth < _DEEPEST:
                yield from _in_transaction(message, depth + 1)


def _messages(message: bytes) -> Iterator[tuple[int, bytes]]:
    return ((number, value) for number, value in protobuf.fields(message) if isinstance(value, bytes))


def _key(write: bytes) -> bytes:
    return bytes_at(by_number(write), field=1)
