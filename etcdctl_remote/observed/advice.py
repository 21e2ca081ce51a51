"""What an operator should do about what `status` shows: one line each, the gravest first."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from ..desired.inventory.model import ClusterSpec, Version
from . import auth
from .alarms import standing
from .clusters import others
from .data_loss import (
    BLANK,
    advise_start_or_replace,
    majority_readdressed,
    moved,
    never_deployed,
    quorum_has_data,
    silent,
    unowned_data,
)
from .diagnosis import Diagnosis, Fault, diagnose
from .quota import NEARLY, quota_of
from .rows import StatusRow, endpoints
from .state import ClusterState, quorum

LAG = 1000
"""Raft entries behind that are worth a word: etcd itself refuses to promote a learner only
below 90 % of the leader's index, and a loaded cluster is always a few hundred apart."""

CERT_DAYS = 30
"""Days before a certificate's expiry from which to renew it."""


def advise(
    cluster: ClusterSpec,
    now: ClusterState,
    rows: Sequence[StatusRow],
    served: str = "",
    pending: Collection[str] = (),
) -> tuple[str, ...]:
    """Return every line worth an operator's time; nothing for a healthy cluster.

    `served` is what the laptop remembers of a cluster of which no host knows. Members whose certificates have expired
    look dead, and are not: they go on over the connections they have, until somebody restarts them.
    `pending` are the nodes of an unfinished removal or replacement: any other task for them could undo it.
    """
    expired = [row for row in rows if row.cert_days is not None and row.cert_days < 0]
    mute = {row.node for row in expired} & {*silent(now)}
    found = [each for each in diagnose(cluster, now) if each.row.node not in pending]
    return (
        *_certificates(expired),
        *_told(found, Fault.DATA_GONE),
        *_quorum(cluster, now, served),
        *_denied(cluster, now),
        *_told([each for each in found if each.row.node not in mute], Fault.DOWN),
        *(_upkeep(cluster, now, rows, found) if now.has_quorum or now.denied else ()),
        *(_even(now) if (now.has_quorum or now.denied) and not pending else ()),
        *_certificates([row for row in rows if row not in expired]),
    )


def _told(found: Sequence[Diagnosis], fault: Fault) -> Iterable[str]:
    """Return the advice on one kind of fault; what settles two members at once is told once."""
    return dict.fromkeys(each.advice for each in found if each.fault is fault)


def _upkeep(
    cluster: ClusterSpec, now: ClusterState, rows: Sequence[StatusRow], found: Sequence[Diagnosis]
) -> Iterator[str]:
    """What only a cluster with a quorum can be helped with."""
    yield from map(str, standing(now, rows))
    if away := moved(cluster, now):
        yield f"the inventory has other addresses than {', '.join(away)} serve at: `readdress` takes them there"
    yield from _told(found, Fault.MEMBERSHIP)
    yield from _versions(cluster, now)
    yield from _room(cluster, now)
    yield from _lag(rows)


def _even(now: ClusterState) -> Iterator[str]:
    voters = len(now.voters)
    if voters and voters % 2 == 0:
        yield (
            f"{voters} voters bear the loss of {voters - quorum(voters)}, no more than {voters - 1} do: name another "
            "node in the inventory, then `add-node`"
        )


def _quorum(cluster: ClusterSpec, now: ClusterState, served: str) -> Iterator[str]:
    if len(now.cluster_ids) > 1:
        found = ", ".join(f"{id:x} on {' '.join(nodes)}" for id, nodes in now.cluster_ids.items())
        yield f"more than one cluster answers: {found}; only one can be the inventory's"
        yield from (f"{name} {what}" for name, what in others(now).items())
    if now.has_quorum or now.denied:
        return
    if served:
        yield f"no host says that it was ever a member, though certs/{cluster.name} knows {served}: {BLANK}"
    elif strays := unowned_data(now):
        yield (
            f"{cluster.paths.data} on {' '.join(strays)} holds the data of an etcd, and nothing there says whose: it "
            "may be all that is left of it, so leave it as it is, and name other hosts in `nodes` for a new cluster"
        )
    elif now.hosts and len(never_deployed(now)) == len(now.hosts):
        yield f"etcd is not installed on {' '.join(never_deployed(now))}: `deploy`"
    elif not now.hosts:
        yield "no host can be looked at, so nothing is known of the cluster"
    elif not endpoints(now):
        yield f"no member answers: {advise_start_or_replace(cluster, now)}; `logs` shows what etcd said last"
    elif not any(endpoint.leader for endpoint in endpoints(now).values()):
        way = "a majority of the voters must run and reach each other on the peer port"
        wait = quorum_has_data(cluster, now) and not majority_readdressed(cluster, now)
        yield f"there is no leader: {way if wait else advise_start_or_replace(cluster, now)}"
    else:
        yield "no member answers a linearizable read: writes have stopped until a majority is back"


def _denied(cluster: ClusterSpec, now: ClusterState) -> Iterator[str]:
    if now.denied:
        yield (
            f"etcd's auth denies us {', '.join(now.denied)}: versions, sizes and lag cannot be seen, and `deploy` "
            f"restarts nobody until it can; {auth.advise_users(now.denied, cluster.paths.etcdctl)}"
        )


def _versions(cluster: ClusterSpec, now: ClusterState) -> Iterator[str]:
    found: dict[str, list[str]] = {}
    for node, endpoint in sorted(endpoints(now).items()):
        found.setdefault(endpoint.version, []).append(node)
    if len(found) > 1:
        seen = ", ".join(f"{version} on {' '.join(found[version])}" for version in sorted(found, key=order))
        releases = [Version(*order(version)) for version in found if order(version)] or [cluster.version]
        way = "" if any(under_way(now)) else f": {together(releases, cluster.version)}"
        yield f"mixed versions: {seen}; until all run one, the cluster behaves as the lowest{way}"
    yield from under_way(now)


def together(known: Collection[Version], wanted: Version) -> str:
    """Name both ways to one release: which of them is half done cannot be seen."""
    low, high = min(known), max(known)
    back = low if low.line == high.line else low.line
    return f"`upgrade --to {max(high, wanted)}` (or `downgrade --to {back}`) brings all to one release"


def under_way(now: ClusterState) -> Iterator[str]:
    """Say that a downgrade is under way, and what ends it; one to 3.5 also is how members write a snapshot for 3.7."""
    found = endpoints(now).values()
    for back in sorted({endpoint.downgrade for endpoint in found} - {""}):
        line, newest = back.rpartition(".")[0], max((endpoint.version for endpoint in found), key=order)
        begun = any(endpoint.version.startswith(f"{line}.") for endpoint in found)
        left = ", or left by an upgrade to 3.7 that was cut off" if line == "3.5" and not begun else ""
        yield (
            f"a downgrade to {line} is under way{left}: `upgrade --to {newest}` takes it back, "
            f"`downgrade --to {line}` goes on with it"
        )


def _room(cluster: ClusterSpec, now: ClusterState) -> Iterator[str]:
    for node in cluster.nodes:
        host = now.hosts.get(node.name)
        limit = quota_of(node, host) if host else None
        if host and host.endpoint and limit and host.endpoint.db_size >= NEARLY * limit:
            share = 100 * host.endpoint.db_size // limit
            inside = 100 * host.endpoint.db_in_use // limit
            cure = (
                "`defrag`"
                if host.endpoint.db_in_use < NEARLY * limit
                else "delete keys and `compact`, or raise the quota"
            )
            yield f"{node.name}: the database fills {share} % of its quota, {inside} % in use: {cure}"


def _lag(rows: Sequence[StatusRow]) -> Iterator[str]:
    for row in rows:
        if row.applied_lag is not None and row.applied_lag > LAG:
            yield f"{_name(row)} is {row.applied_lag} entries behind: a slow disk or link, or just started"


def _certificates(rows: Sequence[StatusRow]) -> Iterator[str]:
    for row in rows:
        if row.cert_days is None or row.cert_days >= CERT_DAYS:
            continue
        when = f"expires in {row.cert_days} days" if row.cert_days >= 0 else "has expired"
        yield f"{row.node}: a certificate {when}: `rotate-certs` renews it"


def _name(row: StatusRow) -> str:
    return row.node or f"member {row.id or 0:x}"


def order(version: str) -> tuple[int, ...]:
    """Return a key that orders versions as numbers; 3.7.0-rc.1 counts as 3.7.0."""
    try:
        parsed = Version.leading(version)
    except ValueError:
        return ()
    return parsed.major, parsed.minor, parsed.patch
