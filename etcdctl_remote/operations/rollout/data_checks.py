"""Whether all members hold the same: who is a member, and etcd's own hash of keys and history at one revision.

Another release would only carry a difference along, and a member that has parted from the others looks well.
A member takes no write while it hashes (`hashByRev` holds the lock of its read transaction), so one
is asked after the other, and no big database.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Mapping
from dataclasses import dataclass

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Refused
from ...observed import etcdctl
from ...observed.state import ClusterState, Member, UnitConfig
from ...quantities import size
from ...remote.host import Command, Host
from ..session import Session

LARGEST = 1 << 28
"""Bytes of a database that is hashed: 65 MB took 0.1 s here, 860 MB of small keys up to twelve on a busy machine."""
AT_NOW = 0
"""The revision that each member has when it is asked."""
WHOLE = 600
"""Seconds for a database of any size."""


@dataclass(frozen=True)
class Hash:
    """What a member says it holds. Hashes tell something only at one revision, compacted to one revision."""

    revision: int
    compacted: int
    value: int


def left_out(now: ClusterState) -> str:
    """Say why nothing is compared; empty where it is."""
    whole = max((host.endpoint.db_size for host in now.hosts.values() if host.endpoint), default=0)
    if whole <= LARGEST:
        return ""
    return (
        f"the database has {size(whole)}: what the members hold is not compared, as none takes a write meanwhile; "
        "at a quiet hour `etcdctl -c 'endpoint hashkv --cluster'` does"
    )


def refuse_hash_mismatch(session: Session, now: ClusterState) -> None:
    """Refuse to go on where members hold different data; what could not be compared is told, and stops nobody."""
    asked = {
        name: host.told for name, host in now.hosts.items() if host.serving and host.told and host.endpoint
    }
    if len(asked) < 2 or left_out(now):
        return
    common = min(host.endpoint.revision for host in now.hosts.values() if host.endpoint)
    why = ""
    for revision in (common, AT_NOW):
        found: dict[str, Hash] = {}
        try:
            for name, told in asked.items():
                found[name] = hashed(session.fleet.hosts[name], told, revision)
        except Failed as problem:
            why = problem.message
            continue
        if len({(one.revision, one.compacted) for one in found.values()}) == 1:
            _refuse_different(session.cluster.name, found)
            return
        why = "they are never at one revision"
    session.ui.tell(f"what the members hold could not be compared: {why}")


def refuse_list_mismatch(cluster: ClusterSpec, now: ClusterState) -> None:
    """Refuse to go on where members disagree on who is one.

    3.6 reads the list from where older patches of 3.5 kept it badly: whom it removed may be back there, and whom it
    promoted a learner again (etcd-io/etcd#19557, #20793).
    """
    lists = {name: _listed(host.members) for name, host in now.hosts.items() if host.serving and host.members}
    differ = minority(lists)
    if not differ:
        return
    raise Refused(
        f"the members of {cluster.name} do not agree on who is one",
        f"if that stays so: {advise_resync(differ, lists, cluster.name)}. Then run the task again",
        {name: f"lists {', '.join(sorted(found))}" for name, found in lists.items()},
    )


def held(session: Session, now: ClusterState) -> dict[str, Hash]:
    """Ask all who serve for the hash of all that each has, whatever its size: for a cluster that takes no writes."""
    asked = {
        name: host.told for name, host in now.hosts.items() if host.serving and host.told and host.endpoint
    }
    return {name: hashed(session.fleet.hosts[name], told, AT_NOW, WHOLE) for name, told in asked.items()}


def _listed(members: Collection[Member]) -> frozenset[str]:
    return frozenset(f"{member.id:x}{' (learner)' * member.learner}" for member in members)


def hashed(host: Host, told: UnitConfig, revision: int, wait: int = 30) -> Hash:
    """Ask one member for its hash; Failed where it has compacted that revision, or not reached it."""
    words = (
        *told.argv,
        f"--command-timeout={wait}s",
        "endpoint",
        "hashkv",
        f"--rev={revision}",
        "-w",
        "json",
    )
    about = "hash what it holds"
    result = host.run(
        Command(scripts.load("etcdctl/read"), words, about=about, writes=False, timeout=wait + 30.0)
    )
    try:
        return _hash(result.text, revision)
    except ValueError as error:
        raise Failed(f"{host.name}: `endpoint hashkv` gave no hash: {result.text[:200]!r}") from error


def _hash(text: str, revision: int) -> Hash:
    """Read an answer of `endpoint hashkv -w json` for one endpoint; what stands before it are warnings."""
    at, compacted, value = etcdctl.hashed(text[text.index("[") :])
    return Hash(revision or at, compacted, value)


def _refuse_different(cluster: str, found: Mapping[str, Hash]) -> None:
    hashes = {name: one.value for name, one in found.items()}
    differ = minority(hashes)
    if not differ:
        return
    (revision,) = {one.revision for one in found.values()}
    raise Refused(
        f"the members hold different data at revision {revision}; nothing was changed",
        f"{advise_resync(differ, hashes, cluster)}. Then run the task again",
        {name: f"HashKV {value:08x}" for name, value in hashes.items()},
    )


def minority(words: Mapping[str, Hashable]) -> list[str]:
    """Name the members whose word differs from what most say; nobody where all say the same."""
    if not words:
        return []
    ((most, _),) = Counter(words.values()).most_common(1)
    return [name for name, word in words.items() if word != most]


def advise_resync(differ: Collection[str], words: Mapping[str, Hashable], cluster: str) -> str:
    """Say how those that differ get what the others have."""
    if 2 * len(differ) >= len(words):
        return (
            "no majority agrees: look at each member (`etcdctl --node N`), and compare with what applications know, before "
            "one is replaced"
        )
    ways = " then ".join(f"`replace-node --name {name} --confirm {cluster}`" for name in differ)
    return f"{ways}: it takes what the others hold"
