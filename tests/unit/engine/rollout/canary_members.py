"""Fake members that answer the canary as etcd's JSON gateway does, with the faults that a test sets."""

import threading
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.etcd.api.gateway import STATUS, from_base64


@dataclass
class Store:
    """The data that all fake members share, the faults that a test sets, and a record of the canary's requests."""

    keys: dict[str, str] = field(default_factory=dict)
    unavailable: dict[str, Exception] = field(default_factory=dict)
    """The exception that a request to each unavailable member raises."""
    missed: set[str] = field(default_factory=set)
    """The members that were unavailable when their status was requested."""
    dialled: list[str] = field(default_factory=list)  # the member of each attempt to connect
    asked: list[tuple[str, str]] = field(default_factory=list)  # the member and the path of each request
    stalled: set[str] = field(default_factory=set)
    """The members that accept requests, but apply them only in `resume_stalled`."""
    pending: list[tuple[FakeConnection, str, Mapping[str, Any]]] = field(default_factory=list)
    alone: set[str] = field(default_factory=set)
    """The members that run as a cluster of their own: each has another leader, and none of the keys."""
    next_read_is_empty: bool = False
    leases: set[str] = field(default_factory=set)
    lock: threading.Lock = field(default_factory=threading.Lock)

    def resume_stalled(self) -> None:
        """Have the stalled members apply their pending requests."""
        self.stalled.clear()
        for fake, path, body in self.pending:
            with suppress(ConnectionError):
                fake.ask(path, body)
        self.pending.clear()

    def connect(self, session: Session, name: str) -> FakeConnection:
        self.dialled.append(name)
        if error := self.unavailable.get(name):
            raise error
        return FakeConnection(self, name)


@dataclass
class FakeConnection:
    """A connection to one fake member."""

    store: Store
    name: str
    closed: bool = False

    def ask(self, path: str, body: Mapping[str, Any]) -> dict[str, Any]:
        if error := self.store.unavailable.get(self.name):
            if path == STATUS:
                self.store.missed.add(self.name)
            raise error
        if self.name in self.store.stalled and path != STATUS:
            self.store.pending.append((self, path, body))
            raise TimeoutError("timed out")
        with self.store.lock:
            self.store.asked.append((self.name, path))
            if self.name in self.store.alone:
                return {"raftTerm": "5", "leader": "1"} if path == STATUS else {}
            return self._answer(path.rpartition("/")[2], body)

    def _keys_in_range(self, body: Mapping[str, Any]) -> list[str]:
        """List the stored keys that a request names: its `key`, and all from there to before its `range_end`."""
        start = str(body.get("key", ""))

        def is_named(key: str) -> bool:
            if key == start:
                return True
            if "range_end" not in body:
                return False
            return from_base64(start) <= from_base64(key) < from_base64(body["range_end"])

        return [key for key in sorted(self.store.keys, key=from_base64) if is_named(key)]

    def _answer(self, verb: str, body: Mapping[str, Any]) -> dict[str, Any]:
        """Answer as etcd's JSON gateway does. `verb` is the last part of the path, such as `put` in /v3/kv/put."""
        keys = self.store.keys
        start = str(body.get("key", ""))
        keys_in_range = self._keys_in_range(body)
        match verb:
            case "put" if body["lease"] not in self.store.leases:
                raise ConnectionError('HTTP 404: {"error":"etcdserver: requested lease not found"}')
            case "put":
                keys[start] = str(body["value"])
            case "range" if self.store.next_read_is_empty:
                self.store.next_read_is_empty = False
            case "range":
                return {"kvs": [{"key": key, "value": keys[key]} for key in keys_in_range]}
            case "grant" if body["ID"] in self.store.leases:
                raise ConnectionError('HTTP 400: {"error":"etcdserver: lease already exists"}')
            case "grant":
                self.store.leases.add(body["ID"])
                return {"ID": body["ID"]}
            case "revoke" if body["ID"] not in self.store.leases:
                raise ConnectionError('HTTP 404: {"error":"etcdserver: requested lease not found"}')
            case "revoke":
                self.store.leases.discard(body["ID"])
                keys.clear()
            case "status":
                return {"raftTerm": "2", "leader": "9"}
        return {}

    def close(self) -> None:
        self.closed = True
