"""Find Patroni's prefixes in a running cluster, with only one full listing of its keys in a run.

A Patroni may start while a plan waits for confirmation. So each later search asks for the keys that were created since the
last one. That downloads only their names, and its result is as fresh as that of a new listing. A restore brings
other keys with old revisions, but also a new cluster id, which begins a new search.
"""

from dataclasses import dataclass

from ...etcd.api.gateway import MemberApi
from ..data import keys
from ..data.keys import Range
from . import patroni


@dataclass(frozen=True)
class Search:
    """The progress of a search through a cluster's keys. With the defaults, it has not begun."""

    revision: int = 0
    """Every key that was created up to this revision, and still exists, has been seen."""
    signs: frozenset[bytes] = frozenset()
    """The keys that end in `/initialize` or `/leader`, and so suggest a Patroni cluster. Some may be deleted by now."""
    parts: tuple[Range, ...] = tuple(keys.outside(patroni.KUBERNETES))
    """The ranges to search, split so that a member can filter each of them with little memory."""


def find_scopes(etcd: MemberApi, searches: dict[int, Search]) -> patroni.Scopes:
    """Read all Patroni clusters. `searches` keeps the progress by cluster id for the next call. Raises `gateway.ERRORS`."""
    cluster_id, revision = keys.present_revision(etcd)
    search = searches.get(cluster_id, Search())
    if revision < search.revision:  # the cluster has older data now
        search = Search()
    is_up_to_date = revision > 0 and revision == search.revision
    if not is_up_to_date:
        search = searches[cluster_id] = _continue_search(etcd, search, revision)
    return patroni.read(etcd, patroni.prefixes(search.signs))


def _continue_search(etcd: MemberApi, search: Search, revision: int) -> Search:
    """Add the new keys. `revision` was read before them, so the next search covers whatever is created meanwhile."""
    signs = set(search.signs)
    parts = []
    for part in search.parts:
        start, end = part
        for count, key in enumerate(keys.names_created_after(etcd, part, search.revision)):
            if patroni.is_sign(key):
                signs.add(key)
            if count and count % keys.NAMES_PAGE == 0:  # split a long range here, for the next search
                parts.append((start, key))
                start = key
        parts.append((start, end))
    return Search(revision, frozenset(signs), tuple(parts))
