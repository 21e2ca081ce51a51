"""Find out how a cluster uses the v2 API, and refuse while clients still write through it."""

import re
import time
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from functools import partial

from ...engine.session.session import Session
from ...errors import Refused, mark_unchanged
from ...observed.data.v2_store import V2Api, V2Files, V2Key, is_v2_on, read_files, serves_v2
from ...observed.state import ClusterState
from ...values import untrusted
from ...values.codes import Coded
from ...values.quantities import join_first, pluralize
from ..auth import admin
from .steps.v2_keys import changed_keys
from .v2_keys_file import V2KeysFile

WATCH_SECONDS = 11
"""Seconds to watch for writes. Patroni writes every 10 s by default."""
MAX_KEYS_SHOWN = 20
PATRONI_ADVICE = (
    "move Patroni to the v3 API; PostgreSQL keeps running. 1. Run `patronictl pause --wait`. 2. On each of its hosts, "
    "rename the section `etcd:` of Patroni's configuration to `etcd3:`. 3. Run `sudo systemctl restart patroni` on the "
    "primary, and once `patronictl list` shows it as the leader, on the others. 4. Wait for Patroni's `ttl` "
    "(30 s by default), and run the task again. 5. When the upgrade is done, run `patronictl resume`. Whatever reads "
    "Patroni's keys, such as vip-manager or confd, must move to the v3 API in step 3"
)


@dataclass(frozen=True)
class V2Usage:
    """The cluster's use of the v2 API, as it was seen before the upgrade was planned."""

    api: V2Api
    keys_file: V2KeysFile
    """The file in which the removed keys are saved."""
    enabled: bool
    keys: tuple[V2Key, ...]
    """The present keys if the v2 API is enabled; otherwise those of the last raft snapshots."""

    @property
    def notes(self) -> Iterator[str]:
        """Describe the state of the v2 API and its keys, for the plan."""
        if self.enabled:
            yield (
                f"the v2 API is on, and no client wrote through it in {WATCH_SECONDS} s. "
                "Clients that only read are not seen"
            )
            yield "that API does not list keys whose name begins with an underscore; they are saved and removed too"
        else:
            yield "the v2 API is off, so no client writes through it, but the members' files still have its data"
        if self.keys:
            yield f"keys of the v2 API{'' if self.enabled else ', as of the last raft snapshot'}: {format_keys(self.keys)}"
        if earlier := self.keys_file.list_earlier():
            yield f"keys that an earlier run removed are only in {', '.join(earlier)}: keep that too"
        if expiring := [key for key in self.keys if key.expires and self.enabled]:
            yield f"these keys have a time to live, so a client may still renew them: {format_keys(expiring)}"


def find_usage(session: Session, state: ClusterState, into: V2KeysFile) -> V2Usage | None:
    """Find the v2 keys, to be saved `into` that file later. Return None if that API is off, and none of its data is left."""
    v2_nodes = [name for name, host in state.hosts.items() if serves_v2(host)]
    node = min(v2_nodes or state.hosts)
    api = V2Api(node, partial(admin.connect_http_as_node, session, node))
    if v2_nodes:
        session.ui.tell(f"watching the v2 API for {WATCH_SECONDS} s")
        return V2Usage(api, into, enabled=True, keys=_read_unused_keys(api))
    files = read_v2_files(session, state.hosts)
    keys = {key.key: key for member in files for key in member.keys}
    has_traces = keys or any(member.has_logged_requests or member.accounts for member in files)
    if has_traces or is_v2_on(session.cluster, state.hosts.values()):
        return V2Usage(api, into, enabled=False, keys=tuple(keys.values()))
    return None


def read_v2_files(session: Session, nodes: Iterable[str]) -> list[V2Files]:
    paths = session.cluster.paths
    read = partial(read_files, data=paths.data, log=paths.wal_dir)
    return list(session.fleet.each(read, tuple(nodes), doing="look for v2 data").values())


def _read_unused_keys(api: V2Api) -> tuple[V2Key, ...]:
    """List the keys. Refused, even with `--confirm`, if a client writes meanwhile: Patroni would demote its primary."""
    before = api.listed()
    writes_before = api.writes()
    time.sleep(WATCH_SECONDS)
    keys = api.listed()
    writes = api.writes() - writes_before
    patroni = _patroni_members(keys)
    if writes or patroni:
        message = f"etcd 3.6 has no v2 API, and clients still write through it ({writes} times in {WATCH_SECONDS} s)"
        lines = (
            f"  in use: {format_keys({*changed_keys(before, keys), *patroni}) or 'keys that are hidden, or deleted again'}",
            f"  listed keys: {format_keys(keys) or 'none'}",
        )
        hint = (
            PATRONI_ADVICE
            if patroni
            else "move those clients to the v3 API, or stop them. Then run the task again"
        )
        raise mark_unchanged(Refused(Coded("v2-clients", message), hint), *lines)
    return keys


def _patroni_members(keys: Iterable[V2Key]) -> list[V2Key]:
    """Find the keys of Patroni's members. They expire unless a Patroni still runs."""
    members = (key for key in keys if key.expires and re.search("/members/[^/]+$", key.key))
    return [key for key in members if "api_url" in str(key.value)]


def format_keys(keys: Collection[V2Key]) -> str:
    """Name the keys and the empty directories. If they are many, count them by their top directory."""
    parents = {key.key.rpartition("/")[0] for key in keys}
    names = sorted(untrusted.line(key.key, 100).replace("`", "'") for key in keys if key.key not in parents)
    if len(names) > MAX_KEYS_SHOWN:
        top_folders = Counter(name.lstrip("/").partition("/")[0] for name in names)
        names = [f"/{top} ({pluralize(count, 'key')})" for top, count in top_folders.items()]
    return join_first(names, MAX_KEYS_SHOWN)
