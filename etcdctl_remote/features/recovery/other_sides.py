"""A *side* is a host whose data has diverged from the data that a recovery keeps. Each side is saved as a backup."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from itertools import takewhile
from pathlib import Path

from ...desired.inventory.model import ClusterSpec
from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...errors import Damaged, Failed, Problem
from ...etcd.files.bbolt import Malformed
from ...etcd.files.revisions import Revisions
from ...etcd.files.stored_cluster import stored_cluster
from ...local import presence
from ...observed.diagnosis.split import describe_split
from ...observed.state import ClusterState
from ...plan.steps.snapshot import fetch_file
from ...values import untrusted
from ...values.groups import grouped
from ...values.quantities import pluralize
from ..backups.save import back_up_stopped_member
from ..backups.stored.manifest import name_of
from ..backups.stored.seal import SUFFIX as SEALED
from ..backups.surviving_logs import Survivor
from ..compare.differences import History, differences

LONGEST_PREFIX = 60  # in bytes; the advised command cuts a longer one, and so selects more keys
Digests = dict[bytes, bytes]
"""The digest of each key's value."""


@dataclass(frozen=True)
class Side:
    """A host that may have writes which the chosen member, whose data is kept, never had."""

    node: str
    own_keys: OtherKeys | None
    """Its keys that the chosen member lacks, or has with another value. None if the databases could not be compared."""
    saved_at: datetime
    """The date of its backup. It is fixed beforehand, so that the plan can name the backup."""

    def describe(self, cluster: ClusterSpec, chosen: str) -> str:
        """Count the keys that only this side has, and say how they come back."""
        saved = f"This run saves its data as {self._backup(cluster)}"
        if self.own_keys is None:
            return f"{self.node} may have keys that {chosen} lacks. {saved}"
        if not self.own_keys:
            return f"{self.node} had no v3 key that {chosen} lacks, except with a lease. {saved}"
        own_keys = f"{self.node} has {_count_keys(self.own_keys, chosen)}"
        return f"{own_keys}. This run saves its data as a backup. {self.advice(cluster)}"

    def advice(self, cluster: ClusterSpec) -> str:
        """Say how the keys of this side come back."""
        prefixes = self.own_keys.prefixes if self.own_keys else [b"/"]
        listed = " --prefix ".join(shlex.quote(untrusted.key(prefix[:LONGEST_PREFIX])) for prefix in prefixes)
        fetch = f"To fetch the missing keys, run `restore --from {self._backup(cluster)} --prefix {listed}`"
        if self.own_keys and self.own_keys.different:
            return f"{fetch}. That also names the keys with another value: take each with `--key` and `--overwrite`"
        return fetch

    def _backup(self, cluster: ClusterSpec) -> str:
        return name_of(cluster.name, self.saved_at) + (SEALED if cluster.backup.encrypt else "")


def find_sides(
    session: Session, state: ClusterState, logs: Mapping[str, Survivor], chosen: str
) -> list[Side]:
    """Download the databases, and find the hosts whose history differs from that of the `chosen` node."""
    began = datetime.now(UTC)
    with work_folder() as folder:
        keys_by_node = dict(_find_diverged_hosts(_Downloads(session, state, folder), logs, chosen))
    # The dates are a second apart, so that each backup gets its own name.
    return [
        Side(node, keys, began + timedelta(seconds=position))
        for position, (node, keys) in enumerate(keys_by_node.items())
    ]


def describe_own_writes(session: Session, state: ClusterState, node: str, chosen: str) -> str:
    """Name the writes of a `node` that the `chosen` member lacks. Count their keys, if both databases can be read."""
    writes = f"the writes that only {node} has"
    if node in state.installed and chosen in state.installed:
        with suppress(Failed, Damaged, Malformed), work_folder() as folder:
            downloads = _Downloads(session, state, folder)
            digests = [read_digests(downloads.database(name).path) for name in (node, chosen)]
            return f"{writes}: its database has {_count_keys(other_keys(*digests), chosen)}"
    return writes


def _count_keys(keys: OtherKeys, chosen: str) -> str:
    missing = pluralize(len(keys.missing), "key")
    return f"{missing} that {chosen} lacks or has deleted, and {len(keys.different)} with another value"


def save_sides(session: Session, state: ClusterState, sides: Sequence[Side], aside: str) -> list[Side]:
    """Back up each side, and return the saved ones. A failure only warns: the data stays on its host, in `aside`."""
    saved = []
    for side in sides:
        try:
            back_up_stopped_member(session, state, side.node, side.saved_at)
        except Problem as problem:
            session.ui.warn(
                f"the data of {side.node} could not be saved as a backup: {problem.message}. To fetch its keys, run "
                f"`restore --from {side.node}:{aside} --prefix PREFIX` after the recovery"
            )
        else:
            saved.append(side)
    return saved


@dataclass(frozen=True)
class _Downloads:
    session: Session
    state: ClusterState
    folder: Path

    def database(self, node: str) -> History:
        path = self.folder / node
        if not presence.exists(path):
            fetch_file(
                self.session.fleet.hosts[node], self.state.installed[node].data, path, lambda size: None
            )
        return History.read(node, path)


def _find_diverged_hosts(
    downloads: _Downloads, logs: Mapping[str, Survivor], chosen: str
) -> Iterator[tuple[str, OtherKeys | None]]:
    """Yield each host with another history, and the keys that only it has; None for keys that cannot be compared."""
    chosen_tail = logs[chosen].tail
    for node in sorted(logs.keys() - {chosen}):
        tail = logs[node].tail
        # Always a side: a log of another cluster, or one with the chosen member's own ID, as from a copied disk.
        apart_by_ids = tail.cluster != chosen_tail.cluster or tail.member == chosen_tail.member
        try:
            kept = downloads.database(chosen)
            given_up = downloads.database(node)
            has_older_log = logs[node].rank < logs[chosen].rank
            if apart_by_ids or _have_diverged(kept, given_up, has_older_log=has_older_log):
                yield node, other_keys(read_digests(given_up.path), read_digests(kept.path))
        except Failed, Damaged, Malformed:
            if apart_by_ids or describe_split(downloads.state):
                yield node, None


def _have_diverged(kept: History, given_up: History, *, has_older_log: bool) -> bool:
    """Whether keys or member lists differ. `--force-new-cluster` keeps the IDs, but changes the member list.

    A member that has missed a member change has another list too. It has not diverged if `kept` has all its writes.
    """
    if any(differences(kept, given_up)):
        return True
    if has_older_log and kept.compacted < given_up.last <= kept.last:  # `kept` covers its last revision
        return False
    return stored_cluster(kept.path).peer_urls != stored_cluster(given_up.path).peer_urls


@dataclass(frozen=True)
class OtherKeys:
    """The keys that are lost if one database is replaced by another. Falsy if there are none."""

    missing: tuple[bytes, ...]
    different: tuple[bytes, ...]
    """The keys that both databases have, with different values."""

    def __bool__(self) -> bool:
        return bool(self.missing or self.different)

    @property
    def prefixes(self) -> list[bytes]:
        """One prefix for each first byte, as long as possible: `/app/a`, `/app/b` and `x1` give `/app/` and `x1`."""
        by_first_byte = grouped((key[0], key) for key in (*self.missing, *self.different))
        return sorted(map(_common_prefix, by_first_byte.values()))


def _common_prefix(keys: Sequence[bytes]) -> bytes:
    agreeing = takewhile(lambda pair: pair[0] == pair[1], zip(min(keys), max(keys), strict=False))
    return bytes(byte for byte, _ in agreeing)


def read_digests(database: Path) -> Digests:
    """Read the keys that exist at the last revision. Those with a lease are left out: their owners write them again."""
    digests: Digests = {}
    for revision in Revisions(database):
        if revision.deleted or revision.leased:
            digests.pop(revision.key, None)
        else:
            value, _ = revision.content()
            digests[revision.key] = sha256(value).digest()
    return digests


def other_keys(given_up: Digests, retained: Digests) -> OtherKeys:
    missing = sorted(given_up.keys() - retained.keys())
    different = sorted(key for key in given_up.keys() & retained.keys() if given_up[key] != retained[key])
    return OtherKeys(tuple(missing), tuple(different))
