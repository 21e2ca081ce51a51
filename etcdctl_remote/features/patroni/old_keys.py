"""Find the keys that clients act on when old data is restored: those with a lease (locks, leaders), and Patroni's."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...errors import Damaged, Failed
from ...etcd.files.revisions import KeyCounter, Revisions
from ...etcd.files.stored_cluster import StoredCluster, stored_cluster
from ...observed.clients import patroni
from ...observed.clients.patroni import Scopes
from ...observed.data.keys import KeyValue
from ...plan.step import Note
from ...plan.steps.snapshot import fetch_file
from ...values import untrusted
from ...values.quantities import pluralize

MAX_KEYS_SHOWN = 5


@dataclass(frozen=True)
class OldKeys:
    """What a database holds. Without a `revision` it could not be read."""

    revision: int | None = None
    """The revision of the last write."""
    key_count: int = 0  # of all keys
    leased: frozenset[bytes] = frozenset()
    scopes: Scopes = field(default_factory=dict)  # the keys of each Patroni cluster, by their prefix
    cluster: StoredCluster = field(default_factory=StoredCluster)
    path: Path | None = field(default=None, compare=False)
    """The file that was read."""

    def notes(self, *, with_patroni: bool) -> Iterator[str | Note]:
        """Count the keys with a lease that come back. Patroni's keys are among them only `with_patroni`."""
        returning = sorted(
            key for key in self.leased if with_patroni or patroni.prefix_of(key) not in self.scopes
        )
        if self.revision is None:
            yield "keys with a lease (locks, leaders) were not counted, nor Patroni's: the data cannot be read"
        elif returning:
            more = " …" if len(returning) > MAX_KEYS_SHOWN else ""
            names = " ".join(map(untrusted.key, returning[:MAX_KEYS_SHOWN])) + more
            yield (
                f"{pluralize(len(returning), 'key')} with a lease (locks, leaders) will come back, with the owners of that "
                f"time, until each lease expires: {names}"
            )
        else:
            yield Note.fact("the data has no key with a lease (a lock, a leader) that could come back")
        if left_out := len(self.leased) - len(returning):
            yield Note.fact(f"left out as Patroni's: {pluralize(left_out, 'key')} with a lease")


def read_from_file(path: Path) -> OldKeys:
    """Read a snapshot or a database file. Values are read in a second pass, and only where Patroni may be."""
    revisions = Revisions(path)
    counter = KeyCounter()
    leased: set[bytes] = set()
    signs_of_patroni: set[bytes] = set()
    try:
        for revision in revisions:
            counter.add(revision)
            _set_presence(leased, revision.key, present=not revision.deleted and revision.leased)
            if patroni.is_sign(revision.key):  # its name ends like that of one of Patroni's keys
                _set_presence(signs_of_patroni, revision.key, present=not revision.deleted)
        scopes = _read_scopes(revisions, patroni.prefixes(signs_of_patroni))
    except Damaged:
        return OldKeys()
    return OldKeys(revisions.last, counter.total(), frozenset(leased), scopes, stored_cluster(path), path)


def _set_presence(keys: set[bytes], key: bytes, *, present: bool) -> None:
    if present:
        keys.add(key)
    else:
        keys.discard(key)


def _read_scopes(revisions: Revisions, prefixes: set[bytes]) -> Scopes:
    if not prefixes:
        return {}
    starts = tuple(prefixes)
    candidates = (revision for revision in revisions if revision.key.startswith(starts))
    final = {revision.key: revision for revision in candidates if patroni.prefix_of(revision.key) in prefixes}
    return patroni.scopes(
        KeyValue(key, *revision.content()) for key, revision in final.items() if not revision.deleted
    )


def newest(session: Session, directories: Mapping[str, Sequence[str]]) -> OldKeys:
    """Return the newest of the members' databases. That matters only for Patroni's keys: without any, the first will do."""
    latest = OldKeys()
    for node, places in sorted(directories.items()):
        on_node = read_from_host(session, node, *places)
        latest = max(on_node, latest, key=lambda database: database.revision or 0)
        if latest.revision is not None and not latest.scopes:
            break
    return latest


def read_from_host(session: Session, node: str, *directories: str) -> OldKeys:
    """Read the database file in the first of these data directories that has one."""
    for data in directories:
        with suppress(Failed), work_folder() as folder:
            fetch_file(session.fleet.hosts[node], data, folder / "db", lambda size: None)  # no progress
            return read_from_file(folder / "db")
    return OldKeys()
