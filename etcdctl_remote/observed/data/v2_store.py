"""Read the keys of etcd's v2 API: from a member's files, or through that API."""

import json
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...errors import Failed
from ...etcd.api import protobuf
from ...etcd.api.gateway import ERRORS, Gateway
from ...remote.host import Command, Host
from ...values import untrusted
from ..state import ClusterState, HostState

SNAPSHOT_COUNT = 100
"""The `snapshot-count` that members run with temporarily while `upgrade` takes them off the v2 API."""
HOLDS_NO_V2 = "holds none of the keys of the v2 API"
_KEYS = "1"  # this and the next are the top directories of the v2 store
_ACCOUNTS = "2"
_MALFORMED = (ValueError, LookupError, TypeError, AttributeError, RecursionError)
_WRITES = ("sets", "create", "update", "delete", "compareAndSwap", "compareAndDelete")


@dataclass(frozen=True)
class V2Key:
    """A key, or a directory if it has no value."""

    key: str
    value: str | None
    modified: int
    expires: str | None


@dataclass(frozen=True)
class V2Files:
    keys: tuple[V2Key, ...]
    """The keys in the newest raft snapshot, including the hidden ones, whose name begins with `_`."""
    has_logged_requests: bool
    """Whether the log has requests of the v2 API, before or after the snapshot."""
    accounts: bool = False
    """Whether the snapshot has users or roles of the v2 API."""


def serves_v2(host: HostState) -> bool:
    """Whether the host's member runs with the v2 API."""
    return "--enable-v2=true" in (host.unit.flags or ())


def is_v2_on(cluster: ClusterSpec, hosts: Iterable[HostState]) -> bool:
    """Whether a member runs with the v2 API, or has it in its settings."""
    in_settings = any(node.settings.get("enable-v2") == "true" for node in cluster.nodes)
    return in_settings or any(map(serves_v2, hosts))


def leaving_v2(cluster: ClusterSpec, state: ClusterState) -> list[str]:
    """Name the members that still run with the settings which `upgrade` gave them to leave the v2 API."""
    names = []
    for name, host in state.hosts.items():
        flags = host.unit.settings
        has_temporary_flags = "enable-v2" in flags and flags.get("snapshot-count") == str(SNAPSHOT_COUNT)
        if has_temporary_flags and cluster.node(name).settings.get("snapshot-count") != str(SNAPSHOT_COUNT):
            names.append(name)
    return names


def read_files(host: Host, data: str, log: str, tries: int = 3) -> V2Files:
    """Read the v2 keys from a member's files. It may keep running, so a half-written snapshot is read again."""
    about = "look for data of the v2 API"
    command = Command(scripts.load("releases/read_v2"), (data, log), about=about, writes=False, timeout=300)
    answer = scripts.sections(host.run(command).text)
    encoded = "".join(answer.get("snapshot", []))
    try:
        directories = _top_directories(untrusted.from_base64(encoded) or b"") if "snapshot" in answer else {}
        keys = tuple(_keys_in_snapshot(directories.get(_KEYS, {})))
        auth_entries = _keys_in_snapshot(directories.get(_ACCOUNTS, {}))
        accounts = any(entry.key.count("/") > 2 for entry in auth_entries)  # /2/users/NAME or /2/roles/NAME
    except _MALFORMED:
        if tries > 1:
            return read_files(host, data, log, tries - 1)
        raise Failed(
            f"{host.name}: the newest file {data}/member/snap/*.snap cannot be read",
            f"if that lasts, the file is damaged: run `replace-node --name {host.name}`. If it is the only member, "
            "run `backup`, and if that succeeds, `restore --from latest`",
        ) from None
    return V2Files(keys, has_logged_requests="requests" in answer.get("log", []), accounts=accounts)


def snapshot_has_keys(file: bytes) -> bool | None:
    """Whether a `.snap` file has keys of the v2 API; None if it cannot be read."""
    try:
        keys = _keys_in_snapshot(_top_directories(file).get(_KEYS, {}))
        return any(key.value is not None for key in keys)
    except _MALFORMED:
        return None


def _top_directories(file: bytes) -> Any:
    """Return the top directories of the v2 store in a `.snap` file.

    The file's field 2 is raft's snapshot, whose field 1 is the store in JSON.
    """
    content: Any = file
    for number in (2, 1):
        content = protobuf.by_number(content)[number]
    return json.loads(content)["Root"]["Children"]


def _keys_in_snapshot(directory: Any) -> Iterator[V2Key]:
    for node in (directory.get("Children") or {}).values():
        value = node["Value"] if node["Children"] is None else None
        expires = None if node["ExpireTime"].startswith("0001-") else node["ExpireTime"]  # Go's zero time
        yield V2Key(node["Path"].removeprefix("/1"), value, int(node["ModifiedIndex"]), expires)
        yield from _keys_in_snapshot(node)


@dataclass(frozen=True)
class V2Api:
    node: str
    connect: Callable[[], Gateway]

    def listed(self) -> tuple[V2Key, ...]:
        """List all keys but the hidden ones."""
        path = "/v2/keys/?recursive=true&sorted=true"
        return tuple(self.ask("GET", path, lambda answer: [*_keys_in_answer(answer["node"])]))

    def writes(self) -> int:
        """Count the successful writes so far, through any member."""
        counters = [f"{kind}Success" for kind in _WRITES]  # as /v2/stats/store names them
        return int(self.ask("GET", "/v2/stats/store", lambda answer: sum(answer[name] for name in counters)))

    def ask(self, method: str, path: str, read: Callable[[Any], Any]) -> Any:
        """Send one request, and `read` its answer. Raises Failed if that is not possible."""
        text = ""
        try:
            with closing(self.connect()) as etcd:
                text = etcd.get(path, method)
            return read(json.loads(text))
        except (*ERRORS, *_MALFORMED) as error:
            raise Failed(
                f"{self.node}: the v2 API did not answer {method} {path}: {untrusted.line(text or str(error), 200)}",
                "see `health`. If the v2 API has auth of its own, or more than 8 MiB of keys, remove those with a v2 client",
            ) from error


def _keys_in_answer(directory: Any) -> Iterator[V2Key]:
    for node in directory.get("nodes", ()):
        yield V2Key(str(node["key"]), node.get("value"), int(node["modifiedIndex"]), node.get("expiration"))
        yield from _keys_in_answer(node)
