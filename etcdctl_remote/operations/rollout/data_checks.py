"""Check that all members have the same member list, and the same hash of keys and history at one revision.

A member whose data has diverged looks healthy, and a change of version would only keep the difference.
A member accepts no writes while it hashes (`hashByRev` holds the lock of its read transaction). So members are
asked one at a time, and large databases are skipped.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Mapping
from dataclasses import dataclass

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Refused
from ...observed import etcdctl
from ...observed.member_state import Member
from ...observed.state import ClusterState
from ...observed.unit_state import UnitConfig
from ...quantities import size
from ...remote.host import Command, Host
from ..session import Session

LARGEST = 1 << 28
"""The largest database to hash, in bytes. 65 MB took 0.1 s; 860 MB of small keys took up to 12 s on a busy machine."""
AT_NOW = 0
"""The revision that each member has when it is asked."""
WHOLE = 600
"""Seconds for a database of any size."""


@dataclass(frozen=True)
class Hash:
    """A member's hash. Two hashes are comparable only if their revisions and compacted revisions are equal."""

    revision: int
    compacted: int
    value: int


def left_out(now: ClusterState) -> str:
    """Explain why the data is not compared; empty if it is."""
    whole = now.largest_database
    if whole <= LARGEST:
        return ""
    return (
        f"the members' data is not compared: the database is large ({size(whole)}), and a member accepts no writes "
        "during the check. To compare it at a quiet time, run `etcdctl -c 'endpoint hashkv --cluster'`"
    )


def refuse_hash_mismatch(session: Session, now: ClusterState) -> None:
    """Refuse if members hold different data. If it cannot be compared, only warn."""
    asked = {name: host.installed for name, host in now.serving.items() if host.installed and host.endpoint}
    if len(asked) < 2 or left_out(now):
        return
    common = min(host.endpoint.revision for host in now.hosts.values() if host.endpoint)
    why = ""
    for revision in (common, AT_NOW):
        found: dict[str, Hash] = {}
        try:
            for name, config in asked.items():
                found[name] = hashed(session.fleet.hosts[name], config, revision)
        except Failed as problem:
            why = problem.message
            continue
        if len({(one.revision, one.compacted) for one in found.values()}) == 1:
            _refuse_different(session.cluster.name, found)
            return
        why = "they were not at the same revision"
    session.ui.tell(f"the members' data could not be compared: {why}")


def refuse_list_mismatch(cluster: ClusterSpec, now: ClusterState) -> None:
    """Refuse if members have different member lists.

    3.6 reads the list from a place that older patches of 3.5 did not keep up to date. A removed member may be back
    there, and a promoted one may be a learner again (etcd-io/etcd#19557, #20793).
    """
    lists = {name: _listed(host.members) for name, host in now.serving.items() if host.members}
    differ = minority(lists)
    if not differ:
        return
    raise Refused(
        f"the members of {cluster.name} have different member lists",
        f"if the difference persists, {advise_resync(differ, lists, cluster.name)}. Then run the task again",
        {name: f"lists {', '.join(sorted(found))}" for name, found in lists.items()},
    )


def held(session: Session, now: ClusterState) -> dict[str, Hash]:
    """Ask every healthy member for its hash, whatever the size. Meant for a cluster that rejects writes anyway."""
    asked = {name: host.installed for name, host in now.serving.items() if host.installed and host.endpoint}
    return {name: hashed(session.fleet.hosts[name], config, AT_NOW, WHOLE) for name, config in asked.items()}


def _listed(members: Collection[Member]) -> frozenset[str]:
    return frozenset(f"{member.id:x}{' (learner)' * member.learner}" for member in members)


def hashed(host: Host, config: UnitConfig, revision: int, wait: int = 30) -> Hash:
    """Ask one member for its hash; Failed where it has compacted that revision, or not reached it."""
    words = (
        *config.argv,
        f"--command-timeout={wait}s",
        "endpoint",
        "hashkv",
        f"--rev={revision}",
        "-w",
        "json",
    )
    about = "compute the hash of its data"
    command = Command(scripts.load("etcdctl/read"), words, about=about, writes=False, timeout=wait + 30.0)
    result = host.run(command)
    try:
        return _hash(result.text, revision)
    except ValueError as error:
        raise Failed(f"{host.name}: `endpoint hashkv` returned no hash: {result.text[:200]!r}") from error


def _hash(text: str, revision: int) -> Hash:
    """Read the output of `endpoint hashkv -w json` for one endpoint, skipping the warnings before it."""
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
    """Name the members whose answer differs from the most common one."""
    if not words:
        return []
    ((most, _),) = Counter(words.values()).most_common(1)
    return [name for name, word in words.items() if word != most]


def advise_resync(differ: Collection[str], words: Mapping[str, Hashable], cluster: str) -> str:
    """Advise how the members that differ get the data of the others."""
    if 2 * len(differ) >= len(words):
        return (
            "check each member (`etcdctl --node NODE -c 'get KEY'`) against what your applications expect before "
            "you replace one, because no majority agrees"
        )
    fixes = ", then ".join(f"`replace-node --name {name} --confirm {cluster}`" for name in differ)
    return f"run {fixes} to copy the data from the other members"
