"""Compare running members by etcd's HashKV: a checksum of the keys and their history up to a revision.

A member applies no write while it hashes, so its clients wait. Members are therefore asked one at a time, and only if
that wait is short (see `stall.py`).

Hashes are tried before snapshots, which cost a download from every member. The first member hashes at its current
revision, and the others are asked for the hash at that same revision.
"""

from dataclasses import dataclass, replace

from ...engine.session.session import Session
from ...errors import Failed, Unreachable, message_without_host
from ...observed.host.unit_state import UnitConfig
from ...observed.state import ClusterState, clock
from ...plan.requests.choice import member_api
from ...remote.host import Host
from ...values.groups import grouped
from .comparison import Comparison
from .stall import prepare_hashes

CURRENT_REVISION = 0  # the revision number that asks a member for the hash at its current revision
ROUNDS = 3
"""How often the members are asked. A compaction between two answers spoils a round."""
LONGEST_HASH_SECONDS = 5.0
"""If one hash takes longer, the estimate of the stall was wrong. Snapshots then decide."""


@dataclass(frozen=True)
class Hash:
    """A member's hash. Two hashes are comparable only if their revisions and compacted revisions are equal."""

    revision: int
    compacted: int
    value: int


def group_by_hashes(session: Session, state: ClusterState, comparison: Comparison) -> Comparison:
    """Group the serving members by their hashes. One that gives no comparable hash is skipped."""
    # The furthest member chooses the revision. A member that has lost writes never reaches it, and so cannot agree.
    names = sorted(comparison.serving, key=lambda name: (-state.endpoints[name].revision, name))
    obstacles = prepare_hashes(session.fleet, state, names)
    names = [name for name in names if name not in obstacles]
    if len(names) == 1:
        obstacles[names.pop()] = "no other member can compute a hash"
    deadline = clock() + LONGEST_HASH_SECONDS * len(names)
    for _ in range(ROUNDS):
        hashes, failed, not_asked = _ask_each(session, state, names)
        obstacles |= not_asked
        if not_asked or not failed or clock() > deadline:  # too slow, complete, or out of time
            break
    groups = grouped((hashes[name], name) for name in sorted(hashes))
    return replace(
        comparison,
        groups=tuple(sorted(map(tuple, groups.values()), key=len, reverse=True)),
        revision=max((answer.revision for answer in groups), default=0),
        evidence={
            name: f"HashKV {answer.value:08x} at revision {answer.revision}"
            for name, answer in sorted(hashes.items())
        },
        skipped={**comparison.skipped, **obstacles, **failed},
        spared_from_hash=frozenset(obstacles),
    )


def _ask_each(
    session: Session, state: ClusterState, names: list[str]
) -> tuple[dict[str, Hash], dict[str, str], dict[str, str]]:
    """Ask the members in turn.

    Return the hashes that are comparable with the first, why other members gave none, and why the remaining members
    were not asked. Each is by node.
    """
    hashes: dict[str, Hash] = {}
    failed: dict[str, str] = {}
    for name in names:
        began = clock()
        first = next(iter(hashes.values()), None)
        # Never name the revision of a compaction: etcd would repeat the hash that it saved then, and hide later damage.
        revision = first.revision if first and first.revision > first.compacted else CURRENT_REVISION
        try:
            answer = ask_for_hash(session.fleet.hosts[name], state.installed[name], revision)
        except (Failed, Unreachable) as problem:
            failed[name] = message_without_host(name, problem)
        else:
            if first and (answer.revision, answer.compacted) != (first.revision, first.compacted):
                failed[name] = "its hash covers other revisions than those of the other members"
            else:
                hashes[name] = answer
        if (seconds := clock() - began) > LONGEST_HASH_SECONDS:
            reason = f"the hash of {name} took {seconds:.0f} s, and may have delayed its writes"
            return hashes, failed, dict.fromkeys(names[names.index(name) + 1 :], reason)
    return hashes, failed, {}


def ask_for_hash(host: Host, config: UnitConfig, revision: int) -> Hash:
    """Ask one member for its hash; Failed where it has compacted that revision, or not reached it."""
    newest, compacted, value = member_api(host, config.client, "compute the hash of its data").hash(revision)
    return Hash(revision or newest, compacted, value)
