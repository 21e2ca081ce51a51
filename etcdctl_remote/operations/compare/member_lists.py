"""Check that all members have the same member list. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...observed.diagnosis.remedies import Remedy, wording_of
from ...observed.member.member_state import Member
from ...observed.state import ClusterState


def refuse_list_mismatch(cluster: ClusterSpec, state: ClusterState) -> None:
    """Refuse if members have different member lists.

    etcd 3.6 reads the list from a place that older patches of 3.5 did not keep up to date. A removed member may be back
    there, and a promoted one may be a learner again (etcd-io/etcd#19557, #20793).
    """
    lists = {name: _describe_members(host.members) for name, host in state.serving.items() if host.members}
    counts = Counter(lists.values())
    if len(counts) < 2:
        return
    commonest_list, count = counts.most_common(1)[0]
    if 2 * count > len(lists):
        differing = (name for name in lists if lists[name] != commonest_list)
        commands = ", then ".join(wording_of(cluster, state).say(Remedy.REPLACE, name) for name in differing)
        fix = f"run {commands} to copy the data from the other members"
    else:
        fix = "check each list against the inventory before you replace a member, because no majority agrees"
    raise Refused(
        f"the members of {cluster.name} have different member lists",
        f"if the difference persists, {fix}. Then run the task again",
        {name: f"lists {listed}" for name, listed in lists.items()},
    )


def _describe_members(members: Collection[Member]) -> str:
    return ", ".join(
        sorted(f"{member.id:x} (learner)" if member.learner else f"{member.id:x}" for member in members)
    )
