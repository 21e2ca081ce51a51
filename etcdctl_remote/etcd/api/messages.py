"""The part of etcd's gRPC API that we use, with requests and answers in the form of the JSON gateway. Pure.

Field numbers: api/etcdserverpb/rpc.proto, the same in 3.4 to 3.7. As in the gateway's JSON, keys and values are
base64, and zero values are left out.
"""

import base64
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from ...values.secret import Secret
from . import protobuf

Shape = Mapping[str, tuple[int, Any]]
"""A message's fields, as `{name: (number, type)}`. A type is int, bool, str, bytes, a shape, or `[type]` if repeated."""


@dataclass(frozen=True)
class Method:
    """One call, by its gRPC service and name."""

    name: str
    request: Shape = field(default_factory=dict)
    answer: Shape = field(default_factory=dict)
    streams: bool = False
    """Whether gRPC answers with a stream of messages. The gateway puts such an answer under `result`."""


_HEADER: Shape = {"header": (1, {"cluster_id": (1, int), "member_id": (2, int), "revision": (3, int)})}
_STATUS: Shape = {
    **_HEADER,
    "version": (2, str),
    "dbSize": (3, int),
    "leader": (4, int),
    "raftIndex": (5, int),
    "raftTerm": (6, int),
    "raftAppliedIndex": (7, int),
    "errors": (8, [str]),
    "dbSizeInUse": (9, int),
    "isLearner": (10, bool),
    "storageVersion": (11, str),
    "downgradeInfo": (13, {"enabled": (1, bool), "targetVersion": (2, str)}),
}
_MEMBER: Shape = {
    "ID": (1, int),
    "name": (2, str),
    "peerURLs": (3, [str]),
    "clientURLs": (4, [str]),
    "isLearner": (5, bool),
}
_PERMISSION: Shape = {"permType": (1, int), "key": (2, bytes), "range_end": (3, bytes)}
_KEY: Shape = {"key": (1, bytes)}
_KEY_VALUE: Shape = {
    **_KEY,
    "create_revision": (2, int),
    "mod_revision": (3, int),
    "value": (5, bytes),
    "lease": (6, int),
}
_PUT: Shape = {**_KEY, "value": (2, bytes), "lease": (3, int)}
_COMPARE: Shape = {"result": (1, int), "target": (2, int), "key": (3, bytes), "mod_revision": (6, int)}
_NAME: Shape = {"name": (1, str)}
_ROLE: Shape = {"role": (1, str)}
_LOGIN: Shape = {**_NAME, "password": (2, str)}

METHODS: Mapping[str, Method] = {
    "/v3/maintenance/status": Method("Maintenance/Status", answer=_STATUS),
    "/v3/cluster/member/list": Method(
        "Cluster/MemberList", {"linearizable": (1, bool)}, {**_HEADER, "members": (2, [_MEMBER])}
    ),
    "/v3/maintenance/alarm": Method(
        "Maintenance/Alarm",
        {"action": (1, int), "memberID": (2, int), "alarm": (3, int)},
        {"alarms": (2, [{"memberID": (1, int), "alarm": (2, int)}])},
    ),
    "/v3/maintenance/defragment": Method("Maintenance/Defragment"),
    "/v3/maintenance/hashkv": Method(
        "Maintenance/HashKV",
        {"revision": (1, int)},
        {**_HEADER, "hash": (2, int), "compact_revision": (3, int)},
    ),
    "/v3/maintenance/snapshot": Method("Maintenance/Snapshot", streams=True),
    "/v3/maintenance/transfer-leadership": Method("Maintenance/MoveLeader", {"targetID": (1, int)}),
    "/v3/cluster/member/add": Method("Cluster/MemberAdd", {"peerURLs": (1, [str]), "isLearner": (2, bool)}),
    "/v3/cluster/member/promote": Method("Cluster/MemberPromote", {"ID": (1, int)}),
    "/v3/cluster/member/remove": Method("Cluster/MemberRemove", {"ID": (1, int)}),
    "/v3/kv/compaction": Method("KV/Compact", {"revision": (1, int), "physical": (2, bool)}),
    "/v3/kv/range": Method(
        "KV/Range",
        {
            **_KEY,
            "range_end": (2, bytes),
            "limit": (3, int),
            "revision": (4, int),
            "serializable": (7, bool),
            "keys_only": (8, bool),
            "min_create_revision": (12, int),
        },
        {**_HEADER, "kvs": (2, [_KEY_VALUE]), "more": (3, bool), "count": (4, int)},
    ),
    "/v3/kv/put": Method("KV/Put", _PUT),
    "/v3/kv/deleterange": Method("KV/DeleteRange", {**_KEY, "range_end": (2, bytes)}),
    "/v3/kv/txn": Method(
        "KV/Txn",
        {"compare": (1, [_COMPARE]), "success": (2, [{"request_put": (2, _PUT)}])},
        {**_HEADER, "succeeded": (2, bool)},
    ),
    "/v3/lease/grant": Method("Lease/LeaseGrant", {"TTL": (1, int), "ID": (2, int)}),
    "/v3/lease/revoke": Method("Lease/LeaseRevoke", {"ID": (1, int)}),
    "/v3/lease/keepalive": Method("Lease/LeaseKeepAlive", {"ID": (1, int)}, {"TTL": (3, int)}, streams=True),
    "/v3/lease/timetolive": Method(
        "Lease/LeaseTimeToLive",
        {"ID": (1, int)},
        {"header": (1, {"raft_term": (4, int)}), "TTL": (3, int), "grantedTTL": (4, int)},
    ),
    "/v3/auth/authenticate": Method("Auth/Authenticate", _LOGIN, {"token": (2, str)}),
    "/v3/auth/enable": Method("Auth/AuthEnable"),
    "/v3/auth/disable": Method("Auth/AuthDisable"),
    "/v3/auth/user/list": Method("Auth/UserList", answer={"users": (2, [str])}),
    "/v3/auth/user/get": Method("Auth/UserGet", _NAME, {"roles": (2, [str])}),
    "/v3/auth/user/add": Method("Auth/UserAdd", {**_LOGIN, "options": (3, {"no_password": (1, bool)})}),
    "/v3/auth/user/changepw": Method("Auth/UserChangePassword", _LOGIN),
    "/v3/auth/user/delete": Method("Auth/UserDelete", _NAME),
    "/v3/auth/user/grant": Method("Auth/UserGrantRole", {"user": (1, str), "role": (2, str)}),
    "/v3/auth/user/revoke": Method("Auth/UserRevokeRole", {**_NAME, "role": (2, str)}),
    "/v3/auth/role/list": Method("Auth/RoleList", answer={"roles": (2, [str])}),
    "/v3/auth/role/get": Method("Auth/RoleGet", _ROLE, {"perm": (2, [_PERMISSION])}),
    "/v3/auth/role/add": Method("Auth/RoleAdd", _NAME),
    "/v3/auth/role/delete": Method("Auth/RoleDelete", _ROLE),
    "/v3/auth/role/grant": Method("Auth/RoleGrantPermission", {**_NAME, "perm": (2, _PERMISSION)}),
    "/v3/auth/role/revoke": Method(
        "Auth/RoleRevokePermission", {**_ROLE, "key": (2, bytes), "range_end": (3, bytes)}
    ),
}
"""The calls, by their path in the JSON gateway."""


def encode(shape: Shape, body: Mapping[str, Any]) -> bytes:
    """Write a request. A password may be a `Secret`."""
    written = []
    for name, value in body.items():
        number, kind = shape[name]
        if isinstance(kind, list):
            (item_kind,) = kind
            written += [protobuf.message({number: _encode_value(item_kind, item)}) for item in value]
        else:
            written.append(protobuf.message({number: _encode_value(kind, value)}))
    return b"".join(written)


def _encode_value(kind: Any, value: Any) -> int | bytes:
    if isinstance(value, Secret):
        return value.reveal
    if kind in (int, bool):
        return int(value)
    if kind in (str, bytes):
        return str(value).encode() if kind is str else base64.b64decode(value)
    return encode(kind, value)


def answer_shape(method: Method, body: Mapping[str, Any]) -> Shape:
    """Return what to read of an answer. With `keys_only`, skip the revisions: decoding them takes most of the time."""
    return {**method.answer, "kvs": (2, [_KEY])} if body.get("keys_only") else method.answer


def decode(shape: Shape, data: bytes) -> dict[str, Any]:
    """Read an answer. Unknown fields are skipped; ValueError if a known one has another type."""
    names = {number: name for name, (number, _) in shape.items()}
    answer: dict[str, Any] = {}
    for number, value in protobuf.fields(data):
        if name := names.get(number):
            _, kind = shape[name]
            if isinstance(kind, list):
                answer.setdefault(name, []).append(_decode_value(kind[0], value))
            else:
                answer[name] = _decode_value(kind, value)
    return answer


def _decode_value(kind: Any, value: int | bytes) -> Any:
    expects_number = kind in (int, bool)
    if isinstance(value, int) != expects_number:
        raise ValueError("a field of the response has another type than etcd gives it")
    if isinstance(value, int):
        return kind(value)
    if kind in (str, bytes):
        return value.decode("utf-8", "replace") if kind is str else base64.b64encode(value).decode()
    return _decode_key(value) if kind is _KEY else decode(kind, value)  # a shortcut for `keys_only`


def _decode_key(message: bytes) -> dict[str, str]:
    number, key = next(protobuf.fields(message), (0, b""))
    if number != 1 or isinstance(key, int):
        raise ValueError("an entry of the response does not start with a key")
    return {"key": base64.b64encode(key).decode()}
