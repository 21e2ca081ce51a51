"""Compare running members by etcd's HashKV: a checksum of the keys and their history up to a revision.

A member applies no write while it hashes, so its clients wait. Members are therefore asked one at a time, and only if
that wait is short (`python -m bench.compare` measures it).
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from ...errors import Failed, Unreachable, bare
from ...observed.host.unit_state import UnitConfig
from ...observed.member.member_state import CORRUPT
from ...observed.state import ClusterState
from ...plan.requests.choice import member_on
from ...remote.host import Host
from ..session.session import Session
from .comparison import Comparison

LARGEST = 128 << 20
"""Bytes in use of the largest database to hash. On a busy machine 1 GiB took 21 s, and writes time out after 5 to 7 s."""
NEWEST = 0
"""The revision that a member has when it is asked."""
ROUNDS = 3
"""How often the members are asked. A compaction between two answers spoils a round."""


@dataclass(frozen=True)
class Hash:
    """A member's hash. Two hashes are comparable only if their revisions and compacted revisions are equal."""

    revision: int
    compacted: int
    value: int


def may_hash(now: ClusterState) -> bool:
    """Whether a hash delays the writes of a member only briefly. Under the alarm CORRUPT there are none."""
    statuses = now.endpoints.values()
    corrupt = any(kind == CORRUPT for status in statuses for _, kind in status.alarms)
    return corrupt or all((status.db_in_use or status.db_size) <= LARGEST for status in statuses)


def by_hashes(session: Session, now: ClusterState, found: Comparison) -> Comparison:
    """Group the serving members by their hashes. One that gives no comparable hash is skipped."""
    # The furthest member chooses the revision. One that has lost writes never reaches it, so it cannot pass.
    names = sorted(found.serving, key=lambda name: (-now.endpoints[name].revision, name))
    if not may_hash(now):
        large = dict.fromkeys(names, "its database is so large that only snapshots are compared")
        return replace(found, skipped={**found.skipped, **large})
    for _ in range(ROUNDS):
        hashes, failed = _ask_each(session, now, names)
        if not failed:
            break
    groups: dict[Hash, list[str]] = {}
    for name in sorted(hashes):
        groups.setdefault(hashes[name], []).append(name)
    return replace(
        found,
        groups=tuple(sorted(map(tuple, groups.values()), key=len, reverse=True)),
        revision=max((each.revision for each in groups), default=0),
        seen={
            name: f"HashKV {one.value:08x} at revision {one.revision}" for name, one in sorted(hashes.items())
        },
        skipped={**found.skipped, **failed},
    )


def _ask_each(
    session: Session, now: ClusterState, names: list[str]
) -> tuple[dict[str, Hash], dict[str, str]]:
    """Return the hashes that are comparable with the first, and what the other members said."""
    hashes, failed = dict[str, Hash](), dict[str, str]()
    for name in names:
        first = next(iter(hashes.values()), None)
        # For the revision of a compaction, etcd repeats the hash that it saved then, and would hide later damage.
        revision = first.revision if first and first.revision > first.compacted else NEWEST
        try:
            answer = hashed(session.fleet.hosts[name], now.installed[name], revision)
        except (Failed, Unreachable) as problem:
            failed[name] = bare(name, problem)
            continue
        if first and (answer.revision, answer.compacted) != (first.revision, first.compacted):
            failed[name] = "its hash covers other revisions than those of the other members"
        else:
            hashes[name] = answer
    return hashes, failed


def hashed(host: Host, config: UnitConfig, revision: int) -> Hash:
    """Ask one member for its hash; Failed where it has compacted that revision, or not reached it."""
    newest, compacted, value = member_on(host, config.client, "compute the hash of its data").hash(revision)
    return Hash(revision or newest, compacted, value)
