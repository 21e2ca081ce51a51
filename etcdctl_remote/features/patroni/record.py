"""Tell our pause of a scope (one Patroni cluster) from the operator's, and record in etcd what a run needs to end it."""

import json
from collections.abc import Collection
from dataclasses import dataclass

from ...desired.layout import PAUSE_RECORD
from ...etcd.api.gateway import MemberApi
from ...observed.clients.patroni import CONFIG, LEADER, PatroniScope, document, position
from ...observed.data import keys
from ...observed.data.keys import KeyValue, Selection

OUR_PAUSE = "on"
"""Our value of `pause`, which Patroni reads as true. `patronictl` writes `true`, so an operator's pause differs."""
RECORD = PAUSE_RECORD.encode()
"""The start of the key that lists a paused scope's members, one a line. The scope's prefix, as /service/pg/, follows."""
_PRIMARY = RECORD + b"-primary"
"""The start of the key that names a paused scope's leader."""


@dataclass(frozen=True)
class PauseRecord:
    """What was known of a scope when it was paused."""

    members: Collection[bytes]
    primary: bytes = b""
    timeline: int = 0
    """The timeline on which `primary` led. Every promotion begins a higher one."""

    @classmethod
    def of(cls, *scopes: PatroniScope) -> PauseRecord:
        """Build a record from several states of one scope: the members of all, and the leader of the first that has one."""
        members = {name for scope in scopes for name in scope.members}
        for scope in scopes:
            if leader := scope.value(LEADER):
                return cls(members, leader, position(scope.members.get(leader, {})).timeline)
        return cls(members)

    def as_keys(self, prefix: bytes) -> dict[bytes, bytes]:
        """Return the keys to write, with their values."""
        values = {RECORD + prefix: b"\n".join(sorted(self.members))}
        if self.primary:
            primary = {"name": self.primary.decode(errors="replace"), "timeline": self.timeline}
            values[_PRIMARY + prefix] = json.dumps(primary).encode()
        return values


def paused_by_us(scope: PatroniScope) -> bool:
    """Whether a task has paused the scope, and not the operator."""
    return scope.config.get("pause") == OUR_PAUSE


def config_key(scope: PatroniScope, *, paused: bool) -> KeyValue:
    """Return the scope's configuration with or without our pause, for a compare-and-swap."""
    config = {name: value for name, value in scope.config.items() if name != "pause"}
    if paused:
        config["pause"] = OUR_PAUSE
    return KeyValue(scope.prefix + CONFIG, json.dumps(config).encode(), modified=scope.keys[CONFIG].modified)


def read_records(etcd: MemberApi) -> dict[bytes, PauseRecord]:
    """Read the record of each scope, by its prefix. Without our pause, a record has no effect."""
    values = {entry.key: entry.value for entry in keys.read(etcd, Selection((RECORD,)))}
    records = {}
    for key, members in values.items():
        if key.startswith(RECORD + b"/"):  # a list of members, not a `_PRIMARY` key
            prefix = key.removeprefix(RECORD)
            primary = document(values.get(_PRIMARY + prefix, b""))  # JSON: name and timeline
            name = str(primary.get("name", "")).encode(errors="replace")
            records[prefix] = PauseRecord(members.splitlines(), name, position(primary).timeline)
    return records


def write_record(etcd: MemberApi, scope: PatroniScope) -> None:
    """Record the present members and leader of a scope."""
    for key, value in PauseRecord.of(scope).as_keys(scope.prefix).items():
        etcd.ask("/v3/kv/put", {"key": keys.to_base64(key), "value": keys.to_base64(value)})


def delete_record(etcd: MemberApi, prefix: bytes) -> None:
    for key in (_PRIMARY + prefix, RECORD + prefix):
        etcd.ask("/v3/kv/deleterange", {"key": keys.to_base64(key)})
